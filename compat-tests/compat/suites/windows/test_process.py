"""Starting and stopping a node."""

import re
import shutil
import signal
import socket

from compat import holders, nodes

from .stage import WineSandbox, with_parent


def test_version(stage: WineSandbox) -> None:
    assert re.match(r"ottla \d", stage.ottla("--version"))


def test_default_directory_is_in_local_app_data_and_nothing_warns(stage: WineSandbox) -> None:
    broker = stage.serve(stage.exe, "--port=0", "--stop-with-stdin")
    broker.client().round_trip()
    broker.stop()
    [default] = stage.wine.drive_c.glob("users/*/AppData/Local/ottla-logs")
    assert (default / "orders-0").is_dir()
    shutil.rmtree(default)
    assert not re.search(r"ERROR|WARN", broker.output())


def test_end_of_stdin_stops_cleanly(stage: WineSandbox) -> None:
    stage.variables["OTTLA_STOP_WITH_STDIN"] = "1"
    broker = stage.serve(*with_parent(*stage.node_command()))
    broker.tell("input is ignored")
    broker.client().round_trip()
    assert not stage.stopped_cleanly()
    broker.stop()
    assert stage.stopped_cleanly()


def test_end_of_parent_stops_cleanly(stage: WineSandbox) -> None:
    parent = stage.serve(*with_parent(*stage.node_command(), "--stop-with-parent"))
    parent.client().round_trip()
    parent.kill()
    stage.wait_for_no_programs()
    assert stage.stopped_cleanly()


def test_ctrl_c_stops_cleanly(stage: WineSandbox) -> None:
    """Wine delivers SIGINT as CTRL_C_EVENT."""
    broker = stage.serve(*stage.node_command())
    broker.client().round_trip()
    broker.process.send_signal(signal.SIGINT)
    assert broker.ended() == 0 and stage.stopped_cleanly()


def test_kafka_server_stop_stops_cleanly(stage: WineSandbox) -> None:
    """The tool sees only the programs of this suite's Wine server."""
    node = nodes.Node({"log.dirs": "data"}, stage.home, id=7)
    address, controller = (f"127.0.0.1:{port}" for port in nodes.free_ports(2))
    file = node.write_properties(address, controller).name
    stage.ottla("format", "--standalone", "-c", file)
    server = stage.start(stage.exe, "kafka-server-start", file)
    server.wait_for("Kafka Server started")
    stage.start(stage.exe, "kafka-server-stop", "--node-id=8").ended()
    assert holders.answers(address)
    stage.ottla("kafka-server-stop", "--node-id=7")
    assert server.ended() == 0 and stage.stopped_cleanly()
    assert "No kafka server to stop" in stage.ottla("kafka-server-stop", "--node-id=7", code=1)


def test_ephemeral_data_is_removed(stage: WineSandbox) -> None:
    broker = stage.serve(stage.exe, "--ephemeral", "--port=0", "--stop-with-stdin")
    broker.client().round_trip()
    assert any(stage.temp.rglob("orders-0"))
    broker.stop()
    stage.wait_for_no_leftovers()


def test_locked_directory_is_refused(stage: WineSandbox) -> None:
    first = stage.broker()
    second = stage.start(*stage.node_command())
    assert second.ended() != 0
    assert re.search(r"(?i)lock|in use", second.output()) and stage.wine.path(stage.data) in second.output()
    first.client().round_trip()


def test_busy_port_is_refused(stage: WineSandbox) -> None:
    (port,) = nodes.free_ports(1)
    first = stage.broker(port=port)
    second = stage.start(stage.exe, "--ephemeral", f"--port={port}")
    assert second.ended() != 0
    assert re.search(rf"(?i){port}.*(in use|10048)", second.output())
    first.client().round_trip()


def test_every_address_of_localhost_is_served(stage: WineSandbox) -> None:
    (port,) = nodes.free_ports(1)
    stage.broker(port=port)
    for *_, address in socket.getaddrinfo("localhost", port, type=socket.SOCK_STREAM):
        assert holders.answers(f"{address[0]}:{port}"), address


def test_container_commands_say_that_they_are_unavailable(stage: WineSandbox) -> None:
    assert "not available on this system" in stage.ottla("rpk", "version", code=1)
