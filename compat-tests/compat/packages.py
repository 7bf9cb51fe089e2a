"""The packages of scripts/packages, each installed and used outside the checkout as its page in docs/ci says.

A page names a block of code after its language: ```sh install, ```sh test, or the file that it is (```go greetings_test.go).
compat-tests/packages has the projects that the pages are followed in.
"""

import contextlib
import fcntl
import os
import re
import shutil
import subprocess
import tempfile
import textwrap
import time
import traceback
from collections.abc import Iterator
from pathlib import Path

from . import cache, first_use, holders, network, nodes, summary

PROJECTS = cache.COMPAT / "packages"
NOT_INHERITED = ("OTTLA_", "KAFKA_", "PYTHONPATH", "CARGO_TARGET_DIR")


class Project:
    """A user's directory and shell."""

    def __init__(self, name: str, scratch: Path, report: summary.Report, users: dict[str, first_use.Program]) -> None:
        self.name, self.scratch, self.report, self.users = name, scratch, report, users
        self.directory, self.dist = scratch / "project", scratch / "built packages"
        self.directory.mkdir()
        self.env = {key: value for key, value in os.environ.items() if not key.startswith(NOT_INHERITED)}
        self.env.update(DIST=str(self.dist), TMPDIR=str(scratch))
        page = cache.ROOT / "docs" / "ci" / f"{'README' if name == 'cargo' else name}.md"
        self.blocks: dict[str, str] = dict(re.findall(r"^```\w+ (\S+)\n(.*?)^```", page.read_text(), re.MULTILINE | re.DOTALL))
        if (PROJECTS / name).is_dir():
            shutil.copytree(PROJECTS / name, self.directory, dirs_exist_ok=True)
        for file in filter(lambda block: "." in block, self.blocks):
            (self.directory / file).write_text(self.blocks[file])

    @contextlib.contextmanager
    def case(self, what: str) -> Iterator[None]:
        try:
            yield
        except (AssertionError, RuntimeError, OSError, subprocess.SubprocessError):
            self.report.check(f"{self.name}: {what}", False, traceback.format_exc())
        else:
            self.report.check(f"{self.name}: {what}", True)

    def shell(self, script: str, *arguments: str | Path, says: str = "", code: int = 0, tries: int = 1, seconds: int = 600) -> None:
        """Registries time out now and then: `tries`. Maven asks them in the middle of a test run, too."""
        for attempt in range(1, 4):
            done = subprocess.run(["bash", "-ec", script, "bash", *arguments], cwd=self.directory, env=self.env, stdin=subprocess.DEVNULL,
                                  stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=seconds, check=False)
            if done.returncode == code or (attempt >= tries and "Could not transfer" not in done.stdout):
                break
        assert done.returncode == code and re.search(says, done.stdout), f"{script}: exit code {done.returncode}\n{done.stdout[-4000:]}"

    def build(self) -> None:
        cache.command([cache.ROOT / "scripts" / "packages", "--binary", nodes.ottla_binary(), "--only", self.name, "--out", self.dist])

    def follow_page(self, says: str) -> None:
        self.build()
        self.shell(self.blocks["install"], tries=3)
        self.shell(self.blocks["test"], says=says)

    def put_on_path(self, binary: Path) -> None:
        (self.scratch / "bin").mkdir()
        (self.scratch / "bin" / "ottla").symlink_to(binary)
        self.env["PATH"] = f"{self.scratch}/bin:{self.env['PATH']}"

    def holder(self, *command: str | Path) -> holders.Holder:
        temporary = tempfile.mkdtemp(dir=self.scratch, prefix="of a test ")
        words = [str(word).replace("$TMPDIR", temporary) for word in command]
        return holders.Holder(words, {**self.env, "TMPDIR": temporary}, Path(temporary), self.users)

    def keeps_promises(self, *command: str | Path) -> None:
        for promise in holders.CASES:
            with self.case(promise.__name__.replace("_", " ")):
                promise(self.holder(*command))


def main(only: list[str] | None) -> int:
    if unknown := set(only or []) - set(USES):
        raise SystemExit(f"no such package: {', '.join(unknown)}; there are {', '.join(USES)}")
    report = summary.Report("packages")
    is_full = os.environ.get("OTTLA_TEST_SIZE") == "full"
    with first_use.programs("franz-go") as users:
        # cargo compiles everything once more.
        for name in only or [name for name in USES if name != "cargo" or is_full]:
            if name == "debian" and (why := why_no_debian()):
                report.skip(name, why)
            else:
                use(name, report, users)
    return report.close()


def use(name: str, report: summary.Report, users: dict[str, first_use.Program]) -> None:
    begin = time.monotonic()
    with tempfile.TemporaryDirectory(prefix="ottla-compat-packages-", ignore_cleanup_errors=True) as scratch:
        project = Project(name, Path(scratch), report, users)
        try:
            with project.case("its page can be followed"):
                USES[name](project)
        finally:
            holders.kill_brokers_in(Path(scratch))
    print(f"  {name}: {time.monotonic() - begin:.0f} s", flush=True)


def python(project: Project) -> None:
    project.shell("python3 -m venv .venv")
    project.env.update(PATH=f"{project.directory}/.venv/bin:{project.env['PATH']}", PIP_CONSTRAINT="constraints.txt")
    project.follow_page(says="3 passed")
    project.shell(".venv/bin/ottla --version", says=r"^ottla \d")
    project.keeps_promises("python", project.directory / "holder.py")


def node(project: Project) -> None:
    project.env.update(npm_config_audit="false", npm_config_update_notifier="false")
    project.follow_page(says=r"pass 1\b")
    project.shell("node_modules/.bin/ottla --version", says=r"^ottla \d")
    with project.case("the project can be installed on a Mac"):
        (project.scratch / "mac.js").write_text('Object.defineProperty(process, "platform", { value: "darwin" });')
        project.shell('node --require "$1" "$(command -v npm)" ci --dry-run --offline', project.scratch / "mac.js")
    with project.case("its types fit its code and the page"):
        project.shell("node_modules/.bin/tsc --noEmit --strict --allowJs --checkJs --skipLibCheck --module node16 --lib es2022"
                      " node_modules/ottla/index.js holder.js greetings.test.mjs")
    project.keeps_promises("node", project.directory / "holder.js")


def java(project: Project) -> None:
    pom = project.directory / "pom.xml"
    pom.write_text(pom.read_text().replace("</dependencies>", project.blocks["dependency"] + "</dependencies>"))
    # Not the developer's own local repository, which the page would install into.
    repository = cache.directory() / "maven-repository"
    repository.mkdir(exist_ok=True)
    (project.scratch / "repository").symlink_to(repository)
    project.env["MAVEN_OPTS"] = f"{project.env.get('MAVEN_OPTS', '')} -XX:TieredStopAtLevel=1 -Dmaven.repo.local={project.scratch}/repository"
    with repository.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        shutil.rmtree(repository / "ottla", ignore_errors=True)
        project.follow_page(says="Tests run: 3, Failures: 0, Errors: 0, Skipped: 0")
    project.keeps_promises("java", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-Djava.io.tmpdir=$TMPDIR",
                           "-cp", f"{project.directory}/target/test-classes:{project.dist}/*", "Holder")


def go(project: Project) -> None:
    project.env.update(CGO_ENABLED="0", GOTOOLCHAIN="local")
    project.put_on_path(nodes.ottla_binary())
    project.follow_page(says="PASS: TestAGreetingArrives")
    with project.case("gofmt and go vet find nothing"):
        project.shell('"$(go env GOROOT)/bin/gofmt" -l . && go vet ottla/ottlatest ./holder', says=r"\A\Z")
    project.shell("go build -o hold ./holder")
    project.keeps_promises(project.directory / "hold")
    with project.case("it says where it looks for the binary"):
        said = project.holder(project.directory / "hold").refusal(PATH=str(project.directory))
        assert "ottla cannot be run (OTTLA_BIN names the binary, or else it is on the PATH)" in said, said


def why_no_debian() -> str | None:
    if not shutil.which("deb-systemd-helper"):
        return "this system is not of Debian's family"
    return network.missing()


def debian(project: Project) -> None:
    project.build()
    project.shell('exec "$@"', PROJECTS / "debian.sh", project.directory, project.blocks["install"], *first_use.COMMANDS["franz-go"]())


def github_actions(project: Project) -> None:
    project.put_on_path(nodes.ottla_binary())
    step = textwrap.dedent(project.blocks["step"].partition("run: |\n")[2])
    variables = project.scratch / "variables"
    project.env["GITHUB_ENV"] = str(variables)
    project.shell(step)
    assert not (failures := first_use.failures(project.users, variables.read_text().strip().removeprefix("BOOTSTRAP_SERVERS="))), failures
    with project.case("a refused start fails the step, with the reason"):
        project.env["KAFKA_NUM_PARTITIONS"] = "many"
        project.shell(step, code=1, says="Invalid value many for configuration num.partitions")


def cargo(project: Project) -> None:
    """Installs what is committed."""
    project.env.update(REPOSITORY=cache.ROOT.as_uri(), CARGO_INSTALL_ROOT=str(project.scratch))
    project.shell(project.blocks["install"], seconds=3600)
    with nodes.Ottla(binary=project.scratch / "bin" / "ottla") as broker:
        idle_mib = broker.resident_bytes() / 2**20
        print(f"  cargo: idle {idle_mib:.1f} MiB", flush=True)
        project.report.check("cargo: idle memory is at most 16 MiB", idle_mib <= 16, f"{idle_mib:.1f} MiB")
        assert not (failures := first_use.failures(project.users, broker.bootstrap)), failures


USES = {"python": python, "node": node, "java": java, "go": go, "debian": debian, "github-actions": github_actions, "cargo": cargo}
