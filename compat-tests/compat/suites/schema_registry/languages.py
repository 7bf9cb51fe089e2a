"""Six clients in four languages write an order with each type of schema, and each reads what all have written.

A program of compat-tests/schema-clients reads one JSON object: `client`, `bootstrap`, `registry`, `schemas` (a folder),
`action` and `jobs`. It prints an object with a result for each job's topic, which is a text if the job failed.
`encode` only serializes a job's order, `write` also produces it, and `read` gives the order of the topic's one record.
A job's `how` is `register`, `lookup` (auto.register.schemas=false), `latest` (use.latest.version=true), or `header`
(the latest, with its GUID in a header).
"""

import json
import os
import shutil
import subprocess
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from compat import cache, summary

from . import CLIENTS, console, python
from .stage import TIMEOUT_SECONDS, Body, Registry, RegistryProcess, reference

# The suffix of each type's files, and the name by which an order refers to the customer.
TYPES = {"AVRO": ("avsc", "shop.Customer"), "JSON": ("json", "customer.json"), "PROTOBUF": ("proto", "customer.proto")}
FIRST, NESTED = "shop.Order", "shop.Shelf.Gift"
# These clients derive a schema from the value, without references, or spell it unlike the file. Only what they
# registered themselves can be looked up.
DERIVING = [("confluent-go", "JSON"), ("confluent-node", "AVRO"), ("confluent-node", "JSON")]
DERIVING += [(name, "PROTOBUF") for name in ("confluent-python", "confluent-go", "confluent-node")]
# Without normalization, a descriptor's maps are stored as explicit entries, which the clients for Go cannot parse.
SENDING_DESCRIPTORS = ("confluent-python", "confluent-node")


@dataclass(frozen=True)
class Job:
    writer: str
    type: str
    how: str
    message: str = FIRST

    @property
    def topic(self) -> str:
        return f"{self.writer}.{self.type}.{self.how}{'.nested' if self.message == NESTED else ''}"

    @property
    def order(self) -> Body:
        return {"item": f"café for {self.topic}", "count": 300, "customer": {"name": "Zoë"}}

    def skip_reason(self, reader: str) -> str | None:
        """Returns the client limitation that rules out this job for `reader` with any registry, or None."""
        if "kafkajs" in (self.writer, reader) and self.how == "header":
            return "kafkajs's has no ids in headers"
        if "kafkajs" in (self.writer, reader) and self.message == NESTED:
            return "kafkajs's neither writes nor reads the path of a Protobuf message"
        if (self.writer, self.how, self.message) == ("confluent-python", "header", NESTED):
            return "with use.latest.version, Python's finds no nested Protobuf message"
        if (self.writer, self.how) == ("console", "header"):
            return "the console producers put no ids into headers"
        if self.writer == "kafkajs" and self.how == "lookup":
            return "kafkajs's leaves the references out of a look-up"
        if self.writer == "kafkajs" != reader and self.type == "PROTOBUF":
            return "kafkajs's neither writes nor reads the path of a Protobuf message"
        return None


def exchange(node: RegistryProcess, names: list[str], report: summary.Report) -> None:
    jobs = [
        Job(name, kind, how) for name in names for kind in TYPES for how in ("register", "lookup", "latest", "header")
    ]
    jobs += [Job(name, "PROTOBUF", how, NESTED) for name in names for how in ("register", "header")]
    written = []
    for name in names:
        own = [job for job in jobs if job.writer == name and not job.skip_reason(name)]
        deriving = [job for job in own if job.how == "lookup" and (name, job.type) in DERIVING]
        for job in own:
            if job.type == "PROTOBUF" and name in SENDING_DESCRIPTORS:
                node.registry.call(f"PUT /config/{job.topic}-value", {"normalize": True})
            if job.how != "register" and job not in deriving:
                register_the_files(node.registry, job)
        run(node, name, "encode", deriving, how="register")
        results = run(node, name, "write", own)
        written += [
            job for job in own if report.check(f"write {job.topic}", not results[job.topic], results[job.topic])
        ]
    for name in names:
        own = [job for job in written if not job.skip_reason(name)]
        results = run(node, name, "read", own)
        for job in own:
            report.check(f"{name} reads {job.topic}", results[job.topic] == job.order, results[job.topic])
    # As in Confluent's registry, each client's spelling of the shared Protobuf import is a version of its own.
    versions = {
        subject: node.registry.get(f"/subjects/{subject}/versions") for subject in node.registry.get("/subjects")
    }
    more = {subject: numbers for subject, numbers in versions.items() if numbers != [1] and subject != "customer.proto"}
    report.check("no client made a second version of the same schema", not more, more)
    for lack in sorted({job.skip_reason(name) or "" for job in jobs for name in names} - {""}):
        print(f"  not applicable: {lack}")


def register_the_files(registry: Registry, job: Job) -> None:
    suffix, name = TYPES[job.type]
    customer, order = ((CLIENTS / "schemas" / f"{stem}.{suffix}").read_text() for stem in ("customer", "order"))
    registry.register(f"customer.{suffix}", {"schemaType": job.type, "schema": customer})
    references = [reference(name, f"customer.{suffix}")]
    registry.register(f"{job.topic}-value", {"schemaType": job.type, "schema": order, "references": references})


def run(node: RegistryProcess, name: str, action: str, jobs: list[Job], **changed: str) -> Any:
    if not jobs:
        return {}
    if name == "console":
        return {
            job.topic: read_by_console(node, job) if action == "read" else write_by_console(node, job) for job in jobs
        }
    listed = [{**asdict(job), "topic": job.topic, "order": job.order, **changed} for job in jobs]
    places = {"bootstrap": node.bootstrap, "registry": node.registry.url, "schemas": str(schemas())}
    work = json.dumps({"client": name, "action": action, "jobs": listed, **places})
    done = subprocess.run(
        command(name), input=work, capture_output=True, text=True, timeout=3 * TIMEOUT_SECONDS, check=False
    )
    assert done.returncode == 0, f"{name} {action}: {done.stderr[-3000:]}"
    return json.loads(done.stdout)


def write_by_console(node: RegistryProcess, job: Job) -> str | None:
    suffix, name = TYPES[job.type]
    customer = (CLIENTS / "schemas" / f"customer.{suffix}").read_text()
    node.registry.register(f"customer.{suffix}", {"schemaType": job.type, "schema": customer})
    properties: console.Properties = {
        "value.schema.file": CLIENTS / "schemas" / f"order.{suffix}",
        "value.refs": json.dumps([reference(name, f"customer.{suffix}")]),
        "value.schema.full.name": job.message,
        "auto.register.schemas": job.how == "register",
        "use.latest.version": job.how == "latest",
    }
    done = console.produce(node, job.type, job.topic, json.dumps(job.order), properties)
    return done.stderr if done.returncode else None


def read_by_console(node: RegistryProcess, job: Job) -> object:
    done = console.consume(node, job.type, job.topic, 1, {})
    return done.stderr if done.returncode else json.loads(done.stdout)


def schemas() -> Path:
    """Returns a folder with the schema files and protoc's output: `descriptors` and the Python modules."""
    sources = sorted((CLIENTS / "schemas").iterdir())

    def build(folder: Path) -> None:
        for source in sources:
            shutil.copy(source, folder)
        outputs = ["--python_out=.", "--descriptor_set_out=descriptors"]
        cache.command(
            [python(), "-m", "grpc_tools.protoc", "-I.", *outputs, "customer.proto", "order.proto"], cwd=folder
        )

    return Path(cache.ensure("schema-clients-schemas", [*sources, str(python())], build))


def command(name: str) -> list[str | Path]:
    if name == "confluent-python":
        return [python(), "-B", CLIENTS / "python" / "test_orders.py"]
    if name.endswith("-go"):
        return [cache.ensure("schema-clients-go", sorted((CLIENTS / "go").iterdir()), build_go) / "orders"]
    modules = cache.ensure("schema-clients-node", [CLIENTS / "node" / "package.json"], install_node) / "node_modules"
    return ["env", f"NODE_PATH={modules}", "node", CLIENTS / "node" / "orders.js"]


def build_go(folder: Path) -> None:
    # Confluent's serializers import its producer, which links librdkafka.
    # The Go from conda-forge has no default C compiler.
    env = {"CC": "gcc", **os.environ, "CGO_ENABLED": "1", "GOFLAGS": "-mod=readonly", "GOTOOLCHAIN": "local"}
    cache.command(
        ["go", "build", "-buildvcs=false", "-o", folder / "orders", "."], tries=3, cwd=CLIENTS / "go", env=env
    )


def install_node(folder: Path) -> None:
    shutil.copy(CLIENTS / "node" / "package.json", folder)
    quietly = ["--silent", "--no-audit", "--no-fund", "--no-package-lock", "--ignore-scripts"]
    cache.command(["npm", "install", *quietly], tries=3, cwd=folder)
