"""The packages of scripts/packages, each installed and used outside the checkout as docs/test/frameworks.md or docs/start/install.md says.

A section names a block of code after its language: ```sh install, ```sh test, or the file that it is (```go orders_test.go).
The packages are installed from their files, with the blocks file-NAME of docs/start/install.md, which a release does not replace.
compat-tests/packages has the projects that the pages are followed in. The files of docs/examples/tests are put into them,
and the blocks of docs/test/recipes.md into that of Python.
"""

import contextlib
import fcntl
import json
import os
import re
import shutil
import struct
import subprocess
import tempfile
import time
import traceback
import zipfile
from collections.abc import Iterator
from pathlib import Path
from unittest import mock

from tooling import names

from . import (cache, failed_tests, first_use, fixtures, holders, network, nodes, packages_dotnet, packages_names, packages_rust, process, shipped,
               strict_probe, summary)

PROJECTS = cache.COMPAT / "packages"
NOT_INHERITED = ("OTTLA_", "KAFKA_", "PYTHONPATH", "CARGO_TARGET_DIR", "NODES", "AS_VERSION", "SCHEMA_REGISTRY", "STRICT")
DOCS = cache.ROOT / "docs"
# Of each use: its section of docs/test/frameworks.md, and where its files of docs/examples/tests go.
SECTIONS = {"run": "Any command", "python": "Python", "node": "Node.js", "java": "Java", "go": "Go", "rust": "Rust", "dotnet": ".NET"}
EXAMPLES = {
    "python": ["checkout.py", "test_failures.py"],
    "node": ["checkout.mjs", "failures.test.mjs", "recipes.test.mjs"],
    "java": ["src/test/java/Checkout.java", "src/test/java/FailuresTest.java", "src/test/java/RecipesTest.java"],
    "go": ["checkout.go", "failures_test.go", "recipes_test.go"],
    "dotnet": ["Ottla.cs"],
}
GO_MODULE = (cache.ROOT / names.GO_DIRECTORY / "go.mod").read_text().split()[1]
# Headers that stand in for the binaries which cannot run here: by target, with npm's and pip's names of the platform.
FOREIGN = {
    "aarch64-apple-darwin": (struct.pack("<8I", 0xFEEDFACF, 0x0100_000C, 0, 2, 0, 0, 0, 0), "darwin-arm64", "macosx_11_0_arm64"),
    "x86_64-apple-darwin": (struct.pack("<8I", 0xFEEDFACF, 0x0100_0007, 3, 2, 0, 0, 0, 0), "darwin-x64", "macosx_14_0_x86_64"),
    "aarch64-unknown-linux-musl": (struct.pack("<6s12xH44x", b"\x7fELF\x02\x01", 183), "linux-arm64", "manylinux2014_aarch64"),
}


class Project:
    """A user's directory and shell."""

    def __init__(self, name: str, scratch: Path, report: summary.Report, users: dict[str, first_use.Program]) -> None:
        self.name, self.scratch, self.report, self.users = name, scratch, report, users
        self.directory, self.dist = scratch / "project", scratch / "built packages"
        self.directory.mkdir()
        self.env = {key: value for key, value in os.environ.items() if not key.startswith(NOT_INHERITED)}
        self.env.update(DIST=str(self.dist), TMPDIR=str(scratch))
        section = (DOCS / "test" / "frameworks.md").read_text().partition(f"\n## {SECTIONS.get(name)}\n")[2].partition("\n## ")[0]
        self.blocks: dict[str, str] = blocks_of(section) | blocks_of((DOCS / "start" / "install.md").read_text())
        if (PROJECTS / name).is_dir():
            shutil.copytree(PROJECTS / name, self.directory, dirs_exist_ok=True)
        for file in filter(lambda block: "." in block, self.blocks):
            (self.directory / file).write_text(self.blocks[file])
        for example in EXAMPLES.get(name, []):
            shutil.copy(DOCS / "examples" / "tests" / Path(example).name, self.directory / example)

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
        cache.command([cache.ROOT / "scripts" / "packages", "--binary", shipped.binary(), "--only", self.name, "--out", self.dist])
        if self.name not in ("go", "rust"):
            with self.case("each package with a binary has the notices"):
                missing = {name: shipped.missing_phrases(text) for name, text in shipped.notices_by_package(self.dist).items()}
                assert missing and not any(missing.values()), missing

    def build_foreign(self, *targets: str) -> None:
        for target in targets or FOREIGN:
            (self.scratch / target).write_bytes(FOREIGN[target][0])
            cache.command([cache.ROOT / "scripts" / "packages", "--target", target, "--binary", self.scratch / target,
                           "--only", self.name, "--out", self.dist])

    def install(self) -> None:
        self.build()
        self.shell(self.blocks[f"file-{self.name}"], tries=3)
        if client := self.blocks.get("install"):
            self.shell(client, tries=3)

    def follow_page(self, says: str) -> None:
        self.install()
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

    def shows_failed_tests(self, runners: dict[str, str]) -> None:
        """The tests that fail on purpose come last, because the page's command would run them too."""
        directory = shutil.copytree(PROJECTS / "failing" / self.name, self.directory / "failing", dirs_exist_ok=True)
        if self.name == "go":
            use_go_module(directory)
        for name, script in runners.items():
            for promise in failed_tests.CASES:
                with self.case(f"{name}: {promise.__name__.replace('_', ' ')}"):
                    promise(failed_tests.Runner(script, directory, self.env))


def blocks_of(page: str) -> dict[str, str]:
    return dict(re.findall(r"(?ms)^```\w+ (\S+)\n(.*?)^```", page))


def install_command(words: str) -> str:
    """The one block of docs/start/install.md that has these words."""
    blocks = re.findall(r"^```\w+[^\n]*\n(.*?)^```", (DOCS / "start" / "install.md").read_text(), re.MULTILINE | re.DOTALL)
    found = [block for block in blocks if words in block]
    assert len(found) == 1, f"docs/start/install.md has {len(found)} blocks with {words!r}"
    return found[0]


def main(only: list[str] | None) -> int:
    if unknown := set(only or []) - set(USES):
        raise SystemExit(f"no such package: {', '.join(unknown)}; there are {', '.join(USES)}")
    report = summary.Report("packages")
    with first_use.programs("franz-go") as users:
        # cargo compiles everything once more, so it is a suite of its own.
        for name in only or [name for name in USES if name != "cargo"]:
            if name == "debian" and (why := why_no_debian()):
                report.cannot_run(name, why)
            elif name == "dotnet" and not shutil.which("micromamba"):
                report.cannot_run(name, "Cannot fetch the .NET SDK. Install micromamba.")
            elif name == "maven" and not shutil.which("gpg"):
                report.cannot_run(name, "Cannot sign the bundle. Install gpg.")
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
    project.build_foreign()
    fixtures.write_recipes(project.directory)
    shutil.copy(strict_probe.__file__, project.directory)
    project.follow_page(says="= 82 passed in")
    for header, _, platform in FOREIGN.values():
        with project.case(f"pip chooses the wheel for {platform}"):
            project.shell('pip install --no-index --find-links "$DIST" --platform "$1" --only-binary :all: --target "$2" ottla',
                          platform, installed := project.scratch / platform)
            assert (installed / "ottla/ottla").read_bytes() == header and os.access(installed / "ottla/ottla", os.X_OK)
            assert "ottla_broker" in next(installed.glob("*.dist-info/METADATA")).read_text(), "there is no README"
    project.shell(".venv/bin/ottla --version", says=r"^ottla \d")
    with project.case("Kafka's console tools pass a file of records"):
        with project.holder("python", project.directory / "holder.py").serving() as (_, bootstrap):
            shipped.pass_file_of_records(bootstrap)
    project.keeps_promises("python", project.directory / "holder.py")
    project.shell("pip install pytest-xdist==3.9.0 execnet==2.1.2", tries=3)
    project.shows_failed_tests({"pytest": "pytest", "xdist": "pytest -n 1"})


def node(project: Project) -> None:
    project.env.update(npm_config_audit="false", npm_config_update_notifier="false")
    project.build_foreign()
    project.follow_page(says=r"pass 29\b")
    project.shell("node_modules/.bin/ottla --version", says=r"^ottla \d")
    with project.case("its command passes signals and the exit code on"):
        project.shell("node_modules/.bin/ottla run -- sh -c 'exit 7'", code=7)
        project.shell('node_modules/.bin/ottla --ephemeral --port 0 --ready-file "$1" & until [ -e "$1" ]; do kill -0 $!; sleep 0.01; done;'
                      " kill $!; wait $!", project.scratch / "ready", says="shut down completed")
    with project.case("its types fit its code and the page"):
        project.shell("node_modules/.bin/tsc --noEmit --strict --allowJs --checkJs --skipLibCheck --module nodenext --lib esnext --types node"
                      " node_modules/ottla/*.js holder.js *.test.mjs")
    project.keeps_promises("node", project.directory / "holder.js")
    # In a project of their own, which the installs for other platforms leave alone.
    project.shell("mkdir failing; cd failing; echo {} > package.json; npm install jest@30.5.2 vitest@5.1.2 vite@8", tries=3)
    project.shows_failed_tests({"node:test": "node --test of-node.js", "Jest": "node_modules/.bin/jest of-jest",
                                "Vitest": "node_modules/.bin/vitest run of-vitest"})
    node_on_other_platforms(project)


def node_on_other_platforms(project: Project) -> None:
    modules = project.directory / "node_modules"
    with project.case("nothing of Ottla comes from a registry"):
        locked = json.loads((project.directory / "package-lock.json").read_text())["packages"]
        sources = [package["resolved"] for path, package in locked.items() if "ottla" in path]
        assert len(sources) == 5 and all(source.startswith("file:vendor/") for source in sources), sources
    for header, platform, _ in FOREIGN.values():
        with project.case(f"the same lock file installs on {platform}"):
            project.shell('npm ci --prefer-offline --os "$1" --cpu "$2"', *platform.split("-"), tries=3)
            assert [binary.read_bytes() for binary in modules.glob("ottla*/ottla")] == [header]
            assert (modules / "ottla" / "README.md").exists()
    with project.case("it installs on FreeBSD, and says that there is no binary"):
        project.shell("npm ci --prefer-offline --os freebsd", tries=3)
        assert "the package with Ottla's binary, is not installed" in project.holder("node", project.directory / "holder.js").refusal()
    with project.case("the package for one platform needs no other file"):
        project.shell('mkdir ../alone; cd ../alone; echo {} > package.json; cp "$DIST"/ottla-*-linux-x64.tgz .;'
                      " npm install --offline --save-optional ./*.tgz; node_modules/.bin/ottla --version;"
                      """ node -e 'require("ottla").start().then((broker) => console.log(broker.bootstrapServers))'""",
                      says=r"(?m)^ottla \d.*\n127\.0\.0\.1:")


def java(project: Project) -> None:
    pom = project.directory / "pom.xml"
    pom.write_text(pom.read_text().replace("</dependencies>", project.blocks["file-java-dependency"] + "</dependencies>"))
    # Not the developer's own local repository, which the page would install into.
    repository = cache.directory() / "maven-repository"
    repository.mkdir(exist_ok=True)
    (project.scratch / "repository").symlink_to(repository)
    project.env["MAVEN_OPTS"] = f"{project.env.get('MAVEN_OPTS', '')} -XX:TieredStopAtLevel=1 -Dmaven.repo.local={project.scratch}/repository"
    with repository.with_suffix(".lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        shutil.rmtree(repository / "ottla", ignore_errors=True)
        project.follow_page(says="Tests run: 26, Failures: 0, Errors: 0, Skipped: 0")
        with project.case("OTTLA_CHAOS puts a test under chaos, and its failure says how to repeat it"):
            project.shell("OTTLA_CHAOS=7 OTTLA_CHAOS_ONLY=evict mvn -B test -Dtest=Failing", code=1,
                          says=r"(?s)creates failed\n.*ottla: chaos:\n.*OTTLA_CHAOS=7 OTTLA_CHAOS_ONLY=evict\n.*ottla: [^\n]*seed 7")
        with project.case("a failed test shows its records, warnings, failed requests and the UI, and an aborted one nothing"):
            project.shell("OTTLA_UI_ON_FAILURE=1s mvn -B test -Dtest=Failing", code=1, says=r"(?s)\A(?!.*isAborted failed).*creates failed\n"
                          r"(?!.*earlier-client. wrote).*happened to the records:\n.*own-client. wrote 1 record"
                          r".*warnings:\n[^\n]*num.partitons.*requests:\n[^\n]*INVALID_REPLICATION_FACTOR.*UI is at http://\S+ for 1 s")
    project.keeps_promises("java", "-XX:TieredStopAtLevel=1", "-XX:-UsePerfData", "-Djava.io.tmpdir=$TMPDIR",
                           "-cp", f"{project.directory}/target/test-classes:{project.dist}/*", "Holder")
    with project.case("the jar for macOS has its binary under the names that a JVM has there"):
        project.build_foreign("aarch64-apple-darwin")
        with zipfile.ZipFile(next(project.dist.glob("*-macos-arm64.jar"))) as jar:
            assert jar.read("ottla/junit/Mac OS X-aarch64/ottla") == FOREIGN["aarch64-apple-darwin"][0]


def go(project: Project) -> None:
    project.env.update(CGO_ENABLED="0", GOTOOLCHAIN="local")
    project.put_on_path(nodes.ottla_binary())
    # After a release the page uses the published path. The part go-names tests that the local one keeps working.
    use_go_module(project.directory)
    project.follow_page(says=r"(?s)(\n--- PASS.*?){23}")
    with project.case("gofmt and go vet find nothing"):
        project.shell('"$(go env GOROOT)/bin/gofmt" -l . && go vet "$1" ./holder', GO_MODULE, says=r"\A\Z")
    with project.case("it compiles for macOS"):
        project.shell('GOOS=darwin GOARCH=arm64 go build "$1"', GO_MODULE)
    project.shell("go build -o hold ./holder")
    project.keeps_promises(project.directory / "hold")
    with project.case("it says where it looks for the binary"):
        said = project.holder(project.directory / "hold").refusal(PATH=str(project.directory))
        assert "ottla cannot be run (OTTLA_BIN names the binary, or else it is on the PATH)" in said, said
    project.shows_failed_tests({"go test": "go test -count=1 ."})


def use_go_module(directory: Path) -> None:
    for file in directory.rglob("*.go"):
        file.write_text(names.with_go_module(file.read_text(), GO_MODULE))


def why_no_debian() -> str | None:
    if not shutil.which("deb-systemd-helper"):
        return "this system is not of Debian's family"
    return network.missing()


def debian(project: Project) -> None:
    project.build()
    project.shell('exec "$@"', PROJECTS / "debian.sh", project.directory, install_command("dpkg -i"), *first_use.COMMANDS["franz-go"]())


def run(project: Project) -> None:
    project.put_on_path(nodes.ottla_binary())
    project.env["KAFKA_NUM_PARTITIONS"] = "of the application"
    project.shell(project.blocks["test"], says=r"(?s)got first.*got first")
    with project.case("--strict reaches the brokers that the command starts"):
        project.shell("ottla run --strict -- printenv OTTLA_STRICT", says=r"(?m)^1$")


def binaries(project: Project) -> None:
    """scripts/packages packs no binary under the name of another platform."""
    arm = FOREIGN["aarch64-apple-darwin"][0]
    for_macos_13 = arm[:16] + struct.pack("<10I", 1, 24, 0, 0, 0x32, 24, 1, 13 << 16, 0, 0)
    for header, options, code, says in [
        (arm, "--target x86_64-apple-darwin", 1, "is not a macOS binary for amd64"),
        (arm, "--arch arm64", 1, "is not a Linux binary for arm64"),
        (FOREIGN["aarch64-unknown-linux-musl"][0], "--target aarch64-apple-darwin", 1, "is not a macOS binary for arm64"),
        (b"", "--target aarch64-apple-darwin", 1, "cut short"),
        (for_macos_13, "--target aarch64-apple-darwin", 1, "needs macOS 13.0"),
        (arm, "--target aarch64-apple-darwin --only debian", 2, "has no package debian"),
    ]:
        with project.case(f"refused: {says}"):
            (project.directory / "ottla").write_bytes(header)
            project.shell(f'"$1" --binary ottla --out "$DIST" --only go {options}', cache.ROOT / "scripts" / "packages", code=code, says=says)
            assert not project.dist.exists()


def cargo(project: Project) -> None:
    """Installs what is committed."""
    project.env.update(REPOSITORY=cache.ROOT.as_uri(), CARGO_INSTALL_ROOT=str(project.scratch))
    project.shell(install_command("cargo install --locked --git"), seconds=3600)
    binary = project.scratch / "bin" / "ottla"
    with project.case("an idle node takes little anonymous memory"), mock.patch.dict(os.environ, OTTLA_BIN=str(binary)):
        idle = process.idle_memory()
        print(f"  cargo: idle {idle.resident_mib:.1f} MiB resident, {idle.anonymous_mib:.1f} MiB of it anonymous", flush=True)
        assert idle.anonymous_mib <= process.IDLE_ANONYMOUS_MIB_MAX, idle
    with nodes.Ottla(binary=binary) as broker:
        with project.case("Kafka's console tools pass a file of records"):
            shipped.pass_file_of_records(broker.bootstrap)
        assert not (failures := first_use.failures(project.users, broker.bootstrap)), failures


USES = {"python": python, "node": node, "java": java, "go": go, "rust": packages_rust.use, "dotnet": packages_dotnet.use,
        "go-names": packages_names.go, "maven": packages_names.maven, "debian": debian, "run": run, "binaries": binaries, "cargo": cargo}
