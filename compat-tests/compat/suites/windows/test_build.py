"""What the workflows run on a Windows runner: the unit tests of ottla-os, and scripts/smoke-windows."""

import re
import shutil
import zipfile
from pathlib import Path

from compat import cache

from . import builds, downloads
from .stage import TARGET, WineSandbox, Word, with_parent

TIMEOUT_SECONDS = 900


def run_smoke_script(stage: WineSandbox, *arguments: Word) -> None:
    smoke = stage.start(downloads.python(), cache.ROOT / "scripts" / "smoke-windows", *arguments)
    assert smoke.process.wait(TIMEOUT_SECONDS) == 0, smoke.output()
    assert re.search(r"[1-9]\d* passed, 0 failed", smoke.output())


def test_os_unit_tests(stage: WineSandbox) -> None:
    program = builds.cargo(cache.ROOT, "test", "--locked", "--no-run", "--lib", "-p", "ottla-os", "--features=tokio")
    tests = stage.start(*with_parent(program, "--quiet"))
    assert tests.process.wait(TIMEOUT_SECONDS) == 0, tests.output()
    assert re.search(r"test result: ok\. [1-9]", tests.output())


def test_smoke_script_with_the_binary(stage: WineSandbox) -> None:
    run_smoke_script(stage, stage.exe)


def test_smoke_script_with_the_packages(stage: WineSandbox) -> None:
    release = builds.packages(stage, "python", "node", "java")
    version = next(release.glob("*.whl")).name.split("-")[1]
    with zipfile.ZipFile(release / f"ottla-{version}-{TARGET}.zip", "w") as archive:
        archive.write(stage.exe, "ottla.exe")
    # node.exe comes without npm. This machine's npm is plain JavaScript, so it runs on Windows too.
    shutil.copytree(Path(str(shutil.which("npm"))).resolve().parents[1], stage.home / "bin" / "npm-package")
    npm = stage.write("bin/npm.cmd", '@node "%~dp0npm-package\\bin\\npm-cli.js" %*\n')
    folders = [stage.wine.path(program.parent) for program in (npm, downloads.node(), downloads.java())]
    stage.variables |= {"WINEPATH": ";".join(folders), "npm_config_update_notifier": "false"}
    run_smoke_script(stage, release, "--only=wheel", "--only=npm", "--only=jar")
