"""Makes a case of each example, named after its folder."""

import contextlib
import difflib
import os
import re
import shlex
import shutil
import signal
import subprocess
from functools import partial
from pathlib import Path

from compat import cache, frameworks, jdk, nodes
from compat.runner import Case, Run, Test

EXAMPLES = cache.ROOT / "docs" / "examples"
# These examples are skipped here, because the `chaos`, `containers` and `packages` suites run them.
ELSEWHERE = {"chaos", "compose", "tests"}
WITH_JVM = {"stream-processing", "connect", "mirror-maker"}
WITH_KAFKA_HOME = {"connect", "mirror-maker"}
KAFKA_SCRIPTS = {
    "connect-standalone.sh": "org.apache.kafka.connect.cli.ConnectStandalone",
    "connect-mirror-maker.sh": "org.apache.kafka.connect.mirror.MirrorMaker",
}
# For each kind of dependency file: the corresponding file of the other suites, and the pattern of a pinned version.
PINS = {
    "requirements.txt": ("clients/librdkafka/requirements.txt", r"\S+==\S+"),
    "go.mod": ("clients/franz-go/go.mod", r"\S+ v\d\S+"),
    "package.json": ("clients/kafkajs/package.json", r'"\S+": "\d[^"]+"'),
    "pom.xml": ("frameworks/pom.xml", r"version>\d+\.[\d.]+<"),
}
TIMEOUT_SECONDS = 400
# This allows for the download of Kafka's jars, three attempts at the setup, and the run.
DEADLINE_SECONDS = 6 * TIMEOUT_SECONDS
# This wrapper is the `ottla` on an example's PATH. It makes every `ottla run` fail on a diagnosis, even in a script.
STRICT_OTTLA = """#!/bin/sh
if [ "$1" = run ]; then shift; set -- run --fail-on all "$@"; fi
exec {binary} "$@"
"""


def tests(_: Run) -> list[Test]:
    names = sorted(path.name for path in EXAMPLES.iterdir() if path.is_dir() and path.name not in ELSEWHERE)
    is_full = os.environ.get("OTTLA_TEST_SIZE") == "full"
    examples = [
        Test(name, partial(follow, name), is_default=is_full or name not in WITH_JVM, deadline_seconds=DEADLINE_SECONDS)
        for name in names
    ]
    return [Test("index", partial(check_index, names)), *examples]


def check_index(names: list[str], case: Case) -> None:
    unlisted = [name for name in names if f"]({name}/" not in (EXAMPLES / "README.md").read_text()]
    case.check("README.md lists every example", not unlisted, f"not {unlisted}")
    case.check("the clients are those that the other suites test", not other_pins(names), f"not {other_pins(names)}")


def other_pins(names: list[str]) -> list[str]:
    return [
        f"{name}/{file}: {pin}"
        for name in names
        for file, (reference, pattern) in PINS.items()
        if (EXAMPLES / name / file).exists()
        for pin in re.findall(pattern, (EXAMPLES / name / file).read_text())
        if pin not in (cache.COMPAT / reference).read_text()
    ]


def follow(name: str, case: Case) -> None:
    """Follows the example's README."""
    home = case.directory()
    folder = home / name
    copy(name, folder)
    page = (folder / "README.md").read_text()
    blocks = dict(re.findall(r"^```\w+ (\S+)\n(.*?)^```", page, re.MULTILINE | re.DOTALL))
    environment = environment_of_a_user(home)
    if name in WITH_KAFKA_HOME:
        environment["KAFKA_HOME"] = str(kafka_home(home / "kafka"))

    # The setup gets three attempts, because registries sometimes time out. Its exported variables are passed to the
    # run.
    for _ in range(3):
        done = shell(f"{blocks.get('set-up', '')}export -p >../variables", folder, environment)
        if done.returncode == 0:
            done = shell(f". ../variables\n{blocks['run']}", folder, environment)
            break
    assert done.returncode == 0, (
        f"exit code {done.returncode} of\n{done.args}\n{done.stdout[-2000:]}{done.stderr[-4000:]}"
    )
    if done.stdout != blocks["output"]:
        lines = blocks["output"].splitlines(keepends=True), done.stdout.splitlines(keepends=True)
        difference = "".join(difflib.unified_diff(*lines, "README.md", "the output"))
        raise AssertionError(f"\n{difference}{done.stderr[-2000:]}")


def copy(name: str, folder: Path) -> None:
    """Copies an example without the files that earlier runs left in the checkout."""
    made = [Path(line).name for line in (EXAMPLES / ".gitignore").read_text().splitlines() if not line.startswith("#")]
    shutil.copytree(EXAMPLES / name, folder, ignore=shutil.ignore_patterns(*made))


def environment_of_a_user(home: Path) -> dict[str, str]:
    (home / "bin").mkdir()
    (home / "bin" / "ottla").write_text(STRICT_OTTLA.format(binary=shlex.quote(str(nodes.ottla_binary().resolve()))))
    (home / "bin" / "ottla").chmod(0o755)
    return {
        **{key: value for key, value in os.environ.items() if not key.startswith(("OTTLA_", "KAFKA_", "PYTHONPATH"))},
        "PATH": f"{home}/bin:{os.environ['PATH']}",
        "TMPDIR": str(home),
        "XDG_STATE_HOME": str(home),
        **cache.GO_VARIABLES,
        "JAVA_TOOL_OPTIONS": " ".join(jdk.FLAGS),
        "PIP_DISABLE_PIP_VERSION_CHECK": "1",
        "npm_config_audit": "false",
        "npm_config_prefer_offline": "true",
    }


def kafka_home(path: Path) -> Path:
    """Builds a substitute for Kafka's distribution, which no registry has, from its jars and launcher scripts.

    As in the real distribution, the file connectors are in libs/ but not on the class path.
    """
    (path / "bin").mkdir(parents=True)
    (path / "libs").symlink_to(frameworks.connect_jars())
    jars = [str(jar) for jar in sorted((path / "libs").iterdir()) if not jar.name.startswith("connect-file-")]
    for script, main_class in KAFKA_SCRIPTS.items():
        command = shlex.join(["java", "-cp", ":".join(jars), main_class])
        (path / "bin" / script).write_text(f'#!/bin/sh\nexec {command} "$@"\n')
        (path / "bin" / script).chmod(0o755)
    return path


def shell(script: str, folder: Path, environment: dict[str, str]) -> subprocess.CompletedProcess[str]:
    """Runs a script in its own process group, so that a hung example is killed with all its children."""
    with (folder.parent / "out").open("w+") as out, (folder.parent / "errors").open("w+") as errors:
        process = subprocess.Popen(
            ["bash", "-ec", script],
            cwd=folder,
            env=environment,
            stdin=subprocess.DEVNULL,
            stdout=out,
            stderr=errors,
            start_new_session=True,
        )
        try:
            process.wait(TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired:
            print(f"  {folder.name}: no end within {TIMEOUT_SECONDS} s", flush=True)
        finally:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
        code = process.wait()
    return subprocess.CompletedProcess(script, code, Path(out.name).read_text(), Path(errors.name).read_text())
