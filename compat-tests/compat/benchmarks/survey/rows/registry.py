"""The schema registry's REST API."""

import base64

from .. import fixtures, inputs, scram
from ..servers import PASSWORD, SECURED_OTTLA, USER, WITH_HTTP
from ..stage import Rows, Stage, Step

ROWS = Rows(WITH_HTTP)
SUBJECTS, FIELDS = 50, 20
# Each version adds a field. With this many, the later ones are hardly larger.
VERSIONED_FIELDS = 100


@ROWS.add("registry: list N subjects", SUBJECTS)
def list_subjects(stage: Stage) -> Step:
    registry = stage.http(stage.server.registry_url)
    subjects = sorted(fixtures.register(stage, registry))
    return stage.repeated_http(registry, "GET /subjects", None, lambda it: sorted(it) == subjects)


@ROWS.add("registry: a schema by its id, among N subjects", SUBJECTS, path="/schemas/ids/1")
@ROWS.add("registry: the latest version of one among N subjects", SUBJECTS, path="/subjects/{}/versions/latest")
def read(stage: Stage, path: str) -> Step:
    registry = stage.http(stage.server.registry_url)
    line = f"GET {path.format(stage.dice.choice(fixtures.register(stage, registry)))}"
    return stage.repeated_http(registry, line, None, lambda it: it["schema"])


@ROWS.add("registry: a schema by its id, for one among N SCRAM users", 10, SECURED_OTTLA)
def read_with_login(stage: Stage) -> Step:
    scram.many_users(stage)
    login = base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
    registry = stage.http(stage.server.registry_url, Authorization=f"Basic {login}")
    registry.call("POST /subjects/any/versions", inputs.schema("AVRO", inputs.field_names(stage.dice, FIELDS)))
    return stage.repeated_http(registry, "GET /schemas/ids/1", None, lambda it: it["schema"])


@ROWS.add("registry: register a schema beside N subjects", SUBJECTS)
def register(stage: Stage) -> Step:
    registry = stage.http(stage.server.registry_url)
    fixtures.register(stage, registry)

    def step() -> None:
        subject, schema = f"/subjects/{stage.name()}", inputs.schema("AVRO", inputs.field_names(stage.dice, FIELDS))
        with stage.clock.operation():
            registry.exchange(f"POST {subject}/versions", schema)
        for query in ("", "?permanent=true"):
            registry.exchange(f"DELETE {subject}{query}")

    return step


def look_up(stage: Stage, kind: str) -> Step:
    registry, schema = (
        stage.http(stage.server.registry_url),
        inputs.schema(kind, inputs.field_names(stage.dice, stage.size)),
    )
    registry.call("POST /subjects/any/versions", schema)
    return stage.repeated_http(registry, "POST /subjects/any", schema, lambda it: it["version"] == 1)


def check(stage: Stage, kind: str) -> Step:
    registry, fields = (
        stage.http(stage.server.registry_url),
        inputs.field_names(stage.dice, VERSIONED_FIELDS + stage.size),
    )
    registry.call("PUT /config/any", {"compatibility": "BACKWARD_TRANSITIVE"})
    for count in range(VERSIONED_FIELDS, len(fields)):
        registry.call("POST /subjects/any/versions", inputs.schema(kind, fields[:count]))
    line = "POST /compatibility/subjects/any/versions"
    return stage.repeated_http(registry, line, inputs.schema(kind, fields), lambda it: it["is_compatible"])


for each in ("AVRO", "PROTOBUF", "JSON"):
    ROWS.add(f"registry: look up a schema with N fields, {each}", FIELDS, kind=each)(look_up)
    ROWS.add(f"registry: check compatibility with N versions, {each}", 3, kind=each)(check)
