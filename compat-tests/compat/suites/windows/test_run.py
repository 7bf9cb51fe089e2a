"""`ottla run`."""

import json

from . import downloads
from .stage import WineSandbox, with_parent

# Starts a grandchild of `ottla run`. Neither process ends by itself.
FAMILY = """\
import subprocess, sys
subprocess.call([sys.executable, "-c", "import time; print('grandchild runs', flush=True); time.sleep(3600)"])
"""


def test_cmd_file_is_found_on_the_path(stage: WineSandbox) -> None:
    script = "@ottla kafka-topics --bootstrap-server %KAFKA_BOOTSTRAP_SERVERS% --list\n@echo [%~1]\n@exit /b 7\n"
    folder = stage.write("my bin/tests.cmd", script).parent
    # npm puts a shell script next to each .cmd file.
    stage.write("my bin/tests", "#!/bin/sh\n")
    stage.variables["WINEPATH"] = f"{stage.wine.path(folder)};{stage.wine.path(stage.exe.parent)}"
    assert "orders\n[two words]\n" in stage.ottla("run", "--topic=orders", "--", "tests", "two words", code=7)
    stage.wait_for_no_leftovers()


def test_arguments_and_input_reach_the_command(stage: WineSandbox) -> None:
    words = ["two words", 'a "quote"', "C:\\my dir\\", "", "%PATH%", "a&b", "数据"]
    script = "import json, sys; print(json.dumps([*sys.argv[1:], input()]))"
    run = stage.start(*with_parent(stage.exe, "run", "--", downloads.python(), "-c", script, *words))
    run.tell("typed")
    assert json.loads(run.finish()) == [*words, "typed"]


def test_exit_code_keeps_32_bits(stage: WineSandbox) -> None:
    for code in (0x100, 0xC0000005):
        script = f"import ctypes; ctypes.windll.kernel32.ExitProcess({code})"
        run = stage.start(*with_parent("--print-exit-code", stage.exe, "run", "--", downloads.python(), "-c", script))
        assert run.wait_for(r"(?m)^exit code (0x\w+)\n")[1] == hex(code)


def test_missing_command_is_named(stage: WineSandbox) -> None:
    assert "no-such-command" in stage.ottla("run", "--", "no-such-command", code=127)
    stage.wait_for_no_leftovers()


def test_nothing_outlives_a_killed_run(stage: WineSandbox) -> None:
    run = stage.start(*with_parent(stage.exe, "run", "--", downloads.python(), stage.write("family.py", FAMILY)))
    run.wait_for("grandchild runs")
    assert any("time.sleep" in line for line in stage.wine.programs().values())
    run.tell("terminate")
    stage.wait_for_no_leftovers()


def test_command_controls_its_cluster(stage: WineSandbox) -> None:
    stage.variables["WINEPATH"] = stage.wine.path(stage.exe.parent)
    output = stage.ottla("run", "--nodes=3", "--", "cmd", "/c", "ottla cluster kill 2 && ottla cluster status")
    assert output.count("serving") == 2, output
    stage.wait_for_no_leftovers()
