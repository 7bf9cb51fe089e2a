"""Forms of paths, topic names that are special on Windows, and data that moves between systems."""

import re
import shutil

from compat import harness, nodes
from compat.harness import overrides

from .client import Client
from .stage import SMALL_INTERNAL_TOPICS, TIMEOUT, WineSandbox

SPECIAL_TOPICS = ["aux", "con.x", "nul.x", "COM1.events", "ends.with.", "x" * 249]


def test_all_forms_name_the_same_directory(stage: WineSandbox) -> None:
    name = "new données 数据"
    path = stage.wine.path(stage.home / name)
    forms = [path, path.replace("\\", "/"), f"{path}\\", f".\\{name}", path[2:], f"\\\\?\\{path}"]
    forms += [f"{path}\\..\\{name}", f"Z:{stage.home / name}"]
    for count, form in enumerate(forms, 1):
        broker = stage.broker("--topic=forms", settings={"log.dirs": form})
        broker.client().write("forms", [form])
        assert broker.client().read("forms") == forms[:count], form
        broker.stop()
    assert (stage.home / name / "forms-0").is_dir()


def test_properties_file_with_escaped_backslashes(stage: WineSandbox) -> None:
    path = stage.wine.path(stage.data)
    node = nodes.Node({"log.dirs": path.replace("\\", "\\\\")}, stage.home)
    text = node.write_properties(*(f"127.0.0.1:{port}" for port in nodes.free_ports(2))).read_text()
    file = stage.write("my config/server.properties", text)
    stage.ottla("kafka-storage", "format", "--standalone", "-t", nodes.CLUSTER_ID, "-c", file)
    broker = stage.serve(stage.exe, file, "--stop-with-stdin")
    broker.client().round_trip()
    assert (stage.data / "orders-0").is_dir()
    assert '"logDir":"' + path.replace("\\", "\\\\") + '"' in stage.tool(broker, "kafka-log-dirs --describe")
    broker.stop()
    assert not re.search(r"WARN.*log\.dirs", broker.output()) and "\\\\?\\" not in broker.output()


def test_single_backslashes_are_explained(stage: WineSandbox) -> None:
    file = stage.write("server.properties", f"log.dirs={stage.wine.path(stage.data)}\n")
    assert "log.dirs in line 1 has a path with single backslashes" in stage.ottla(file, "--port=0", code=1)


def test_special_topic_names(stage: WineSandbox) -> None:
    broker = stage.broker()
    for topic in SPECIAL_TOPICS:
        broker.client().round_trip(topic)
        assert (stage.data / f"{topic}-0").is_dir(), topic
    broker.kill()
    broker = stage.broker(settings={"log.segment.delete.delay.ms": 0, "log.initial.task.delay.ms": 0})
    client = broker.client()
    for topic in SPECIAL_TOPICS:
        assert client.read(topic) == ["first", "second"], topic
        client.delete(topic)
    TIMEOUT.until("the directories are removed", lambda: not any(stage.data.glob("[!_]*-0*")))
    broker.stop()


def test_topics_that_differ_in_case_do_not_share_files(stage: WineSandbox) -> None:
    broker = stage.broker()
    broker.client().round_trip("orders")
    topics = ["kafka-topics", "--bootstrap-server", broker.bootstrap, "--topic=Orders"]
    stage.ottla(*topics, "--create")
    TIMEOUT.until("the conflict is logged", lambda: "holds a log of the topic orders" in broker.output())
    stage.ottla(*topics, "--delete")
    assert broker.client().read("orders") == ["first", "second"]
    broker.stop()


def test_data_moves_from_linux_to_windows_and_back(stage: WineSandbox) -> None:
    on_linux = stage.home / "linux"
    linux = harness.Process(stage.home, ["--port=0", *overrides({"log.dirs": on_linux, **SMALL_INTERNAL_TOPICS})], {})
    try:
        client = Client(linux.start().bootstrap)
        for topic in SPECIAL_TOPICS:
            client.round_trip(topic)
        linux.tool("kafka-consumer-groups --group billing --topic aux --reset-offsets --to-offset 1 --execute")
        linux.stop()
        shutil.move(on_linux, stage.data)

        windows = stage.broker()
        client = windows.client()
        for topic in SPECIAL_TOPICS:
            client.write(topic, ["third"])
            assert client.read(topic) == ["first", "second", "third"], topic
        stage.tool(windows, "kafka-consumer-groups --group billing --topic aux --reset-offsets --shift-by 1 --execute")
        client.round_trip("prn.windows")
        windows.stop()
        shutil.move(stage.data, on_linux)

        client = Client(linux.start().bootstrap)
        for topic in SPECIAL_TOPICS:
            assert client.read(topic) == ["first", "second", "third"], topic
        assert client.read("prn.windows") == ["first", "second"]
        assert client.committed("billing")["aux", 0][0] == 2
        linux.stop()
        assert "ERROR" not in linux.log() + windows.output(), linux.log()
    finally:
        linux.kill()
