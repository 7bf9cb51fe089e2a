"""The five test packages inside Wine, through the programs that holders.py describes.

These cases unpack the packages on Linux. The smoke test in test_build.py installs them with pip and npm inside Wine.
"""

import shutil

from compat import cache, holders

from . import builds, downloads
from .builds import HOLDERS
from .client import Client
from .stage import Program, WineSandbox, Word, wait_until_down, with_parent

AWKWARD = 'a "b" c\\ %PATH% &d\\'


def hold(stage: WineSandbox, *command: Word) -> tuple[Program, str]:
    holder = stage.start(*with_parent(*command))
    bootstrap = holder.wait_for(r"(?m)^((?:127\.0\.0\.1|localhost):\S+)\n")[1]
    assert any(stage.temp.rglob("meta.properties")), "leftovers would not be seen"
    return holder, bootstrap


def ask(holder: Program, line: str) -> str:
    start = len(holder.output())
    holder.tell(line)
    answer = holder.wait_for(r"(?ms)\A(.*?)^idle\n", start)[1]
    assert not answer.startswith("error:"), f"{line}: {answer}"
    return answer


def restarts_and_stops_cleanly(stage: WineSandbox, *command: Word) -> None:
    holder, bootstrap = hold(stage, *command, "broker.rack", AWKWARD)
    client = Client(bootstrap)
    client.round_trip("con.x")
    assert client.admin.describe_cluster().result().nodes[0].rack == AWKWARD
    ask(holder, "kill")
    wait_until_down(bootstrap)
    for action in ("restart", "restart", "clear"):
        ask(holder, action)
    assert Client(bootstrap).read("con.x") == ["first", "second"]
    ask(holder, "stop")
    assert not any(stage.temp.rglob("meta.properties"))
    assert "shut down completed" in ask(holder, "log")
    holder.tell("end")
    holder.finish()
    stage.wait_for_no_leftovers()


def killed_test_leaves_nothing(stage: WineSandbox, action: str, *command: Word) -> None:
    holder, _ = hold(stage, *command)
    ask(holder, action)
    holder.tell("terminate")
    stage.wait_for_no_leftovers()


def controls_a_cluster(stage: WineSandbox, *command: Word) -> None:
    stage.variables["NODES"] = "3"
    holder, bootstrap = hold(stage, *command)
    ask(holder, "kill 2")
    wait_until_down(bootstrap.split(",")[1])
    assert [holders.is_down(address) for address in bootstrap.split(",")] == [False, True, False]
    ask(holder, "restart 2")
    assert holders.answers(bootstrap.split(",")[1])
    holder.tell("end")
    holder.finish()
    stage.wait_for_no_leftovers()


def keeps_promises(stage: WineSandbox, *command: Word) -> None:
    restarts_and_stops_cleanly(stage, *command)
    killed_test_leaves_nothing(stage, "clear", *command)
    # While the broker is down, the janitor must remove its data.
    killed_test_leaves_nothing(stage, "kill", *command)
    controls_a_cluster(stage, *command)


def test_python(stage: WineSandbox) -> None:
    (wheel,) = builds.packages(stage, "python").glob("*-win_amd64.whl")
    shutil.unpack_archive(wheel, stage.home, "zip")
    shutil.copy(HOLDERS / "python/holder.py", stage.home)
    keeps_promises(stage, downloads.python(), "holder.py")


def test_node(stage: WineSandbox) -> None:
    (package,) = builds.packages(stage, "node").glob("ottla-*-win32-x64.tgz")
    shutil.unpack_archive(package, stage.home / "node_modules")
    (stage.home / "node_modules/package").rename(stage.home / "node_modules/ottla")
    shutil.copy(HOLDERS / "node/holder.js", stage.home)
    keeps_promises(stage, downloads.node(), "holder.js")


def test_java(stage: WineSandbox) -> None:
    (jar,) = builds.packages(stage, "java").glob("*-windows-amd64.jar")
    release = f"--release={downloads.JAVA_RELEASE}"
    cache.command(["javac", release, "-cp", jar, "-d", stage.home, HOLDERS / "java/src/test/java/Holder.java"])
    flags = ["-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData"]
    keeps_promises(stage, downloads.java(), *flags, "-cp", f".;{stage.wine.path(jar)}", "Holder")


def test_go(stage: WineSandbox) -> None:
    stage.variables["WINEPATH"] = stage.wine.path(stage.exe.parent)
    keeps_promises(stage, builds.go_holder(stage.home / "holder"))


def test_rust(stage: WineSandbox) -> None:
    stage.variables["WINEPATH"] = stage.wine.path(stage.exe.parent)
    keeps_promises(stage, builds.rust_holder(stage.home / "holder"))
