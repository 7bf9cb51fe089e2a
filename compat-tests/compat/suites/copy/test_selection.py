"""`--until` and `--partition` select an incident, and a consumer's permissions are enough to copy it."""

import re
import threading
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from compat.harness import same
from compat.support.reader import TIMEOUT, Client

from .orders import CURRENT_ID
from .source import NO_WAIT
from .stage import login, same_items

UNTIL = "--until 2020-01-01T00:00:06Z"


def says(copy, *texts):
    same([text for text in texts if text not in copy.succeeds().output], [])


def cut(option, slices, text, stage):
    copy = stage.copy(f"--topic events|compacted --group billing {UNTIL} {option}")
    says(copy, text, "including the records after --until", "current offsets", "events-0 from 7 to 6")
    client = Client(stage.load(copy).bootstrap)
    same(list(client.watermarks("events").values()), slices)
    wanted = [record for record in stage.source.records("events") if record.offset in range(*slices[record.partition])]
    same_items(client.records("events"), wanted)
    stage.compare(client, "compacted")


test_until_with_since = partial(cut, "--since 2020-01-01T00:00:02Z", [(2, 6), (2, 3)], "2020-01-01 00:00:06 UTC")
test_until_with_last = partial(cut, "--last 2", [(4, 6), (1, 3)], "--last counts back")


def test_partition(stage):
    copy = stage.copy("--topic events|compacted --partition 1 --group billing")
    says(copy, "Partition 1 does not exist in topic compacted", "outside --partition are empty")
    client = Client(stage.load(copy).bootstrap)
    same_items(client.records("events|compacted"), [it for it in stage.source.records("events") if it.partition == 1])
    same(list(client.committed("billing")), [("events", 1)])


def test_an_empty_selection_is_reported(stage):
    stage.copy("--topic events --partition 0,2").fails("--partition 2")
    says(stage.copy("--topic events --until 2019-01-01"), "no records of topic events")
    copy = stage.copy("--topic events --since 1h --until 2h")
    assert copy.process.wait(TIMEOUT.seconds) == 2 and "later than --since" in copy.output, copy.output


def test_settings_that_may_not_be_read_are_assumed(stage):
    stage.copy("--topic events", login("noconfigs")).fails("DESCRIBE_CONFIGS.*--allow-missing settings\\.")
    topics = "events|compacted|appended|transactions|trimmed|large"
    copy = stage.copy(f"--topic {topics} {NO_WAIT},settings", login("noconfigs"))
    says(copy, "DESCRIBE_CONFIGS", "assumes cleanup.policy=delete", "has every key")
    same(re.findall(r"Topic (\w+) has gaps", copy.output), ["compacted"])
    client = Client(stage.load(copy).bootstrap)
    stage.compare(client, topics)
    same(client.config("appended")["message.timestamp.type"], "LogAppendTime")


def test_a_topic_that_may_be_compacted_is_sliced_only_on_request(stage):
    for option in ("--last 2", "--since 2020-01-01", UNTIL):
        stage.copy(f"--topic compacted {option}", login("noconfigs")).fails("--allow-missing settings,keys")
    copy = stage.copy("--topic compacted --last 2 --allow-missing settings,keys", login("noconfigs"))
    says(copy, "misses the keys outside the slice")


def test_a_missing_topic_fails_the_copy_but_a_group_without_offsets_does_not(stage):
    stage.copy("--topic events|absent").fails("No topic matches --topic absent.*--allow-missing topics")
    says(stage.copy("--topic events|absent --allow-missing topics"), "No topic matches --topic absent")
    says(stage.copy("--topic events --group typo"), "No group of --group typo has committed offsets")
    says(stage.copy("--topic events", login("nogroups")), "only the groups that you may describe", "0 groups")


def copy_with_grant(stage, allowed, option="--allow-missing schemas"):
    """Copies through a registry that denies all other paths, whether or not they exist."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self):
            status, body = 403, b'{"error_code":40301,"message":"denied"}'
            if re.match(allowed, self.path):
                status, _, body = stage.source.registry.http(f"GET {self.path}")
            self.send_response_only(status)
            self.end_headers()
            self.wfile.write(body)

    server = stage.stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Handler))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    stage.stack.callback(server.shutdown)
    return stage.copy(f"--topic evolved --schema-registry http://127.0.0.1:{server.server_port} {option}")


def test_a_denied_subject_or_compatibility_level_fails_the_copy(stage):
    copy_with_grant(stage, "/schemas|/config", "").fails(
        "denies access to subject evolved-value,.*--allow-missing schemas"
    )
    copy_with_grant(stage, "/schemas|/subjects", "").fails("level of the registry.*--allow-missing registry-settings")
    copy_with_grant(stage, "/schemas|/subjects|/config/", "").fails("level of the registry\\.")
    says(copy_with_grant(stage, "/schemas|/config|/subjects/evolved-value", ""), "evolved-key, which may not exist")


def test_on_request_only_the_schemas_of_the_records_must_be_readable(stage):
    path = f"/schemas/ids/{CURRENT_ID}"
    for allowed in (r"/subjects/evolved-value/|/schemas/ids/\d+\?", "/schemas/ids/"):
        copy = copy_with_grant(stage, allowed)
        says(copy, "denies access to subject evolved-key")
        same("ottla-copy-" in copy.output, "evolved-value" not in allowed)
        same(stage.load(copy).registry.get(path)["schema"], stage.source.registry.get(path)["schema"])
    copy_with_grant(stage, "/config").fails("/schemas/ids/", "needs the permission")
