"""Checks and lints the workflows in .github, and runs the steps of the action (runner.py)."""

import hashlib
import json
import os
import re
import shlex
import shutil
import subprocess
import tarfile
import tempfile
import tomllib
import traceback
import zipfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

from tooling import dist, helm

from . import cache, nodes, runner, strict_probe, summary
from .harness import IS_GATE
from .runner import Job, read_yaml
from .waiting import eventually

ACTIONLINT, SHELLCHECK = "1.7.12", "0.11.0"
WORKFLOWS = sorted(cache.ROOT.glob(".github/workflows/*.yml"))
ACTIONS = sorted(cache.ROOT.glob(".github/actions/*/action.yml"))
PACKAGE = tomllib.loads((cache.ROOT / "Cargo.toml").read_text())["workspace"]["package"]
ARCHIVE = f"ottla-1.2.3-{dist.NATIVE}.tar.gz"
# These actions restore a cache unless the named input is false.
CACHING_BY_DEFAULT = {"actions/setup-node": "package-manager-cache", "actions/setup-go": "cache"}
# These stubs replace cargo and rustup, because a build takes minutes. Each records how it was called.
TOOL_STUB = """#!/bin/bash
echo "${0##*/} $1 in $PWD with $RUSTUP_TOOLCHAIN${RUSTFLAGS:-}" >>"$CALLS"
while [ $# -gt 0 ] && [ "$1" != --root ]; do shift; done
[ $# -eq 0 ] || cp "$READY" "$2/bin/ottla"
"""
CASES: list[Callable[[Path, str], None]] = []


def main() -> int:
    report = summary.Report("workflows")
    with tempfile.TemporaryDirectory(prefix="ottla-workflows-") as directory:
        release = Path(directory, "release")
        publish(release, program_in(Path(directory)))
        with runner.github("v1.2.3", release) as server:
            for number, check in enumerate(CASES):
                home = Path(directory, f"case {number}")
                home.mkdir()
                try:
                    check(home, server)
                    report.check(check.__name__, True)
                except (AssertionError, LookupError, RuntimeError, OSError, ValueError, subprocess.SubprocessError):
                    report.check(check.__name__, False, traceback.format_exc())
    return int(report.close())


def program_in(directory: Path) -> Path:
    """Returns the program to install. In the gate it is a launcher, because unpacking a debug build takes seconds."""
    binary, launcher = nodes.ottla_binary().resolve(), directory / "launcher"
    if not IS_GATE:
        return binary
    launcher.write_text(f'#!/bin/sh\nexec {shlex.quote(str(binary))} "$@"\n')
    launcher.chmod(0o755)
    return launcher


def publish(release: Path, program: Path) -> None:
    """Publishes archives for this machine and Windows, one with a wrong checksum, and one missing from SHA256SUMS."""
    release.mkdir()
    with tarfile.open(release / ARCHIVE, "w:gz", compresslevel=0) as archive:
        archive.add(program, "ottla")
    damaged, unlisted = (f"ottla-1.2.3-{processor}-apple-darwin.tar.gz" for processor in ("aarch64", "x86_64"))
    for name in (damaged, unlisted):
        os.link(release / ARCHIVE, release / name)
    digest = hashlib.sha256((release / ARCHIVE).read_bytes()).hexdigest()
    windows = release / "ottla-1.2.3-x86_64-pc-windows-gnu.zip"
    with zipfile.ZipFile(windows, "w") as zipped:
        zipped.write(program, "ottla.exe")
    sums = {damaged: digest[::-1], ARCHIVE: digest, windows.name: hashlib.sha256(windows.read_bytes()).hexdigest()}
    (release / "SHA256SUMS").write_text("".join(f"{value}  {name}\n" for name, value in sums.items()))


def case(function: Callable[[Path, str], None]) -> Callable[[Path, str], None]:
    CASES.append(function)
    return function


def actionlint(*files: Path) -> str:
    """Returns actionlint's findings. It also runs shellcheck on each script, if that is installed."""

    def build(folder: Path) -> None:
        module = f"github.com/rhysd/actionlint/cmd/actionlint@v{ACTIONLINT}"
        cache.command(["go", "install", module], tries=3, cwd=folder, env={**os.environ, "GOBIN": str(folder)})

    if shutil.which("micromamba"):
        programs = helm.from_conda_forge("actionlint", f"actionlint={ACTIONLINT}", f"shellcheck={SHELLCHECK}")
    else:
        programs = cache.ensure("actionlint-built", [ACTIONLINT], build)
    env = {**os.environ, "PATH": f"{programs}{os.pathsep}{os.environ['PATH']}"}
    done = subprocess.run([programs / "actionlint", *files], cwd=cache.ROOT, env=env, capture_output=True, text=True)
    return f"exit code {done.returncode}\n{done.stdout}{done.stderr}" if done.returncode else ""


def jobs() -> dict[str, Any]:
    return {f"{path.stem}/{name}": job for path in WORKFLOWS for name, job in read_yaml(path)["jobs"].items()}


def steps_of(owner: Any) -> list[Any]:
    """Returns the steps of a job, with the project's own actions expanded inline."""
    steps = []
    for step in owner.get("steps", []):
        is_ours = step.get("uses", "").startswith("./")
        steps += steps_of(read_yaml(cache.ROOT / step["uses"] / "action.yml")["runs"]) if is_ours else [step]
    return steps


def commands(job: Any) -> list[str]:
    return [step["run"] for step in steps_of(job) if "run" in step]


def restores_a_cache(step: Any) -> bool:
    action, inputs = step.get("uses", "").partition("@")[0], step.get("with", {})
    switch = CACHING_BY_DEFAULT.get(action)
    switches = ({switch: "true"} if switch else {}) | inputs
    return "cache" in action or any("cache" in name and value != "false" for name, value in switches.items())


@case
def actionlint_finds_nothing(home: Path, _: str) -> None:
    # actionlint reads workflows only, so each action becomes a workflow with its inputs, outputs and steps.
    for path in ACTIONS:
        action = read_yaml(path)
        inputs = {name: {"type": "string"} for name in action.get("inputs", {})}
        job = {"runs-on": "ubuntu-24.04", "steps": action["runs"]["steps"]}
        if "outputs" in action:
            job["outputs"] = {name: output["value"] for name, output in action["outputs"].items()}
        workflow = {"on": {"workflow_call": {"inputs": inputs} if inputs else {}}, "jobs": {"action": job}}
        (home / f"{path.parent.name}.yml").write_text(json.dumps(workflow, indent=1))
    assert not (found := actionlint(*WORKFLOWS, *home.iterdir())), found


@case
def no_expression_is_pasted_into_a_shell(*_: object) -> None:
    owners = [*jobs().values(), *(read_yaml(path)["runs"] for path in ACTIONS)]
    scripts = [step["run"] for owner in owners for step in owner.get("steps", []) if "run" in step]
    assert len(scripts) > 10 and not (pasted := [script for script in scripts if "${{" in script]), pasted


@case
def only_jobs_that_publish_may_write_and_they_wait_for_the_tests(*_: object) -> None:
    assert all(read_yaml(path)["permissions"] == {"contents": "read"} for path in WORKFLOWS)
    special = {name: (job["permissions"], job["needs"]) for name, job in jobs().items() if "permissions" in job}
    assert special == {
        "release/publish": ({"contents": "write", "packages": "write"}, ["test", "try", "try-windows"]),
        "release/pypi": ({"id-token": "write"}, "publish"),
        "release/npm": ({"id-token": "write"}, "publish"),
    }, special


@case
def every_foreign_action_is_pinned_to_a_commit_that_dependabot_moves(*_: object) -> None:
    # The files are read as text, because the version is in a comment.
    uses = [use for path in WORKFLOWS + ACTIONS for use in re.findall(r"(?m)^[ -]*uses: *(.*)", path.read_text())]
    loose = [use for use in uses if not re.fullmatch(r"\./\S+|\S+@[0-9a-f]{40} # v\d+\.\d+\.\d+", use)]
    assert len(uses) > 10 and not loose, f"not of the form ACTION@COMMIT # vX.Y.Z: {loose}"
    updates = read_yaml(cache.ROOT / ".github" / "dependabot.yml")["updates"]
    [watched] = (update["directories"] for update in updates if update["package-ecosystem"] == "github-actions")
    assert watched == ["/", "/.github/actions/*"], watched


@case
def tests_have_a_cache_and_what_is_published_has_none(*_: object) -> None:
    cached = {name for name, job in jobs().items() if any(map(restores_a_cache, steps_of(job)))}
    assert cached == {"test/linux", "test/affected", "test/macos", "test/action"}, cached


@case
def jobs_install_rust_before_a_script_needs_it(*_: object) -> None:
    for name, job in jobs().items():
        before_rust = re.split("rustup toolchain install|scripts/toolchain rust", "\n".join(commands(job)))[0]
        early = re.findall(r"scripts/(?:release|packages|image|lint|gather-release(?!.* --check))", before_rust)
        assert not early, f"{name} runs {early} without Rust"


@case
def every_shard_of_the_full_tests_runs_each_night(*_: object) -> None:
    nightly = read_yaml(cache.ROOT / ".github" / "workflows" / "nightly.yml")
    [schedule], job = nightly["on"]["schedule"], nightly["jobs"]["full"]
    assert re.fullmatch(r"\d+ \d+ \* \* \*", schedule["cron"]), schedule
    [step] = (step for step in job["steps"] if step.get("run") == 'scripts/test --full --shard "$SHARD"')
    assert step["env"]["SHARD"] == "${{ matrix.shard }}/${{ strategy.job-total }}", step
    shards = [str(number + 1) for number in range(len(job["strategy"]["matrix"]["shard"]))]
    assert job["strategy"] == {"fail-fast": "false", "matrix": {"shard": shards}}, job["strategy"]
    assert int(step["timeout-minutes"]) < int(job["timeout-minutes"]) <= 360, "GitHub ends a job after six hours"
    assert "--privileged" in job["container"]["options"], "suites make namespaces and mounts"


@case
def a_pull_request_runs_the_suites_that_it_touches(*_: object) -> None:
    job = jobs()["test/affected"]
    assert job["if"] == "github.event_name == 'pull_request'" and "scripts/test --affected HEAD^1" in commands(job)
    assert job["container"] == jobs()["nightly/full"]["container"], "the same suites need the same container"


@case
def the_advisories_are_checked_before_a_tag_and_for_it(*_: object) -> None:
    job = jobs()["test/advisories"]
    assert "scripts/lint advisories" in commands(job) and not {"if", "continue-on-error"} & set(job), job
    assert {"push", "pull_request"} <= set(read_yaml(cache.ROOT / jobs()["release/test"]["uses"])["on"])


@case
def what_is_repeated_of_cargo_toml_is_the_same(*_: object) -> None:
    rust = f"{PACKAGE['rust-version']}.0"
    assert {read_yaml(path)["env"]["RUSTUP_TOOLCHAIN"] for path in WORKFLOWS} == {rust}
    dockerfile = (cache.ROOT / "src" / "packages" / "image" / "Dockerfile").read_text()
    assert re.findall(r"rust:([\d.]+)|image\.version=(\S+)", dockerfile) == [(rust, ""), ("", PACKAGE["version"])]
    targets = jobs()["release/binary"]["strategy"]["matrix"]["target"]
    assert sorted([*targets, jobs()["release/binary-windows"]["env"]["TARGET"]]) == sorted(dist.TARGETS)


@case
def the_action_installs_a_release_and_starts_nothing_unasked(home: Path, server: str) -> None:
    for ref, version in (("v1.2.3", ""), ("main", "v1.2.3"), ("v9.9.9", "1.2.3")):
        with Job(home, server) as job:
            assert job.uses(ref, version=version) == {"bootstrap-servers": "", "log": ""}
            assert job.run("command -v ottla").startswith(str(job.temporary))
            assert "KAFKA_BOOTSTRAP_SERVERS" not in job.env and not job.cache.exists()


@case
def the_action_takes_the_zip_archive_on_windows(home: Path, server: str) -> None:
    # The archive holds this machine's binary, so the stub of Git Bash's cygpath leaves paths as they are.
    (home / "cygpath").write_text('#!/bin/sh\necho "$2"\n')
    (home / "cygpath").chmod(0o755)
    with Job(home, server, RUNNER_OS="Windows", RUNNER_ARCH="X64", PATH=f"{home}:{os.environ['PATH']}") as job:
        job.uses("v1.2.3", start="true", topics="orders")
        assert "orders" in job.run('ottla.exe kafka-topics --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --list')


@case
def the_action_says_why_it_installs_nothing(home: Path, server: str) -> None:
    for variables, ref, version, reason in (
        ({"RUNNER_OS": "macOS", "RUNNER_ARCH": "ARM64"}, "v1.2.3", "", r"has the SHA-256 \w+, but SHA256SUMS has \w+"),
        ({"RUNNER_OS": "macOS", "RUNNER_ARCH": "X64"}, "v1.2.3", "", "SHA256SUMS has none for it"),
        ({"RUNNER_ARCH": "X86"}, "v1.2.3", "", "the runner is Linux on X86; expected Linux or macOS"),
        ({}, "v9.9.9", "", f"cannot download {server}/{runner.REPOSITORY}/releases/download/v9.9.9/"),
        ({}, "v1.2.3", "$(id)", r"version is '\$\(id\)'; expected a release"),
    ):
        with Job(home, server, **variables) as job:
            expect_refusal(job, reason, ref, version=version)
            assert not list(job.temporary.rglob("ottla"))


@case
def the_action_builds_another_ref_once_for_each_state_of_its_sources(home: Path, server: str) -> None:
    checkout, tools, calls = home / "checkout", home / "tools", home / "calls"
    for folder in (runner.ACTION, ".cargo", "src/cli"):
        shutil.copytree(cache.ROOT / folder, checkout / folder)
    for file in ("Cargo.toml", "Cargo.lock"):
        shutil.copy(cache.ROOT / file, checkout)
    tools.mkdir()
    for tool in ("cargo", "rustup"):
        (tools / tool).write_text(TOOL_STUB)
        (tools / tool).chmod(0o755)
    stubs = {
        "PATH": f"{tools}{os.pathsep}{os.environ['PATH']}",
        "CALLS": str(calls),
        "READY": str(program_in(home)),
    }
    unpacked = home / "_actions" / runner.REPOSITORY / "main"
    a_build = [
        f"{call} in {unpacked} with {PACKAGE['rust-version']}.0" for call in ("rustup toolchain", "cargo install")
    ]
    for source, builds in (("one", 1), ("one", 1), ("two", 2)):
        (checkout / "src" / "changing.rs").write_text(source)
        with Job(home, server, RUSTUP_TOOLCHAIN="of the job", RUSTFLAGS="of the job", **stubs) as job:
            job.uses("main", checkout)
            assert job.run("command -v ottla").startswith(str(job.temporary))
        assert calls.read_text().splitlines() == a_build * builds, calls.read_text()


@case
def the_action_starts_a_broker_that_does_not_see_the_variables_of_the_job(home: Path, server: str) -> None:
    [port], rack = nodes.free_ports(1), """a b='c' "d" $(id) *"""
    with Job(home, server, KAFKA_COMPRESSION_TYPE="none", KAFKA_BOOTSTRAP_SERVERS="of the job") as job:
        outputs = job.uses(
            "v1.2.3", start="true", port=str(port), overrides=f"num.partitions=3\n\n broker.rack={rack}\n"
        )
        assert outputs["bootstrap-servers"] == job.env["KAFKA_BOOTSTRAP_SERVERS"]
        assert outputs["bootstrap-servers"].endswith(f":{port}") and job.env["KAFKA_COMPRESSION_TYPE"] == "none"
        assert "PartitionCount: 3" in create_topic(job, replicas=1)
        assert rack in job.run('ottla kafka-broker-api-versions --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS"')
        assert eventually(lambda: "Kafka Server started" in Path(outputs["log"]).read_text())


@case
def the_action_starts_a_cluster_that_later_steps_control(home: Path, server: str) -> None:
    with Job(home, server) as job:
        job.uses("v1.2.3", start="true", nodes="3")
        assert "ReplicationFactor: 3" in create_topic(job, replicas=3)
        assert re.search(r"(?m)^2 +down", job.run("ottla cluster kill 2; ottla cluster status || true"))
        job.run("ottla cluster stop")


@case
def the_action_starts_a_schema_registry(home: Path, server: str) -> None:
    with Job(home, server) as job:
        job.uses("v1.2.3", cache.ROOT, **{"start": "true", "schema-registry": "0"})
        assert job.run('curl --silent --fail --noproxy "*" "$SCHEMA_REGISTRY_URL/subjects"').strip() == "[]"


@case
def the_action_starts_chaos(home: Path, server: str) -> None:
    with Job(home, server) as job:
        expect_refusal(job, "chaos is 'much'; expected true, false", "v1.2.3", start="true", chaos="much")
        expect_refusal(job, "chaos and chaos-only need 'start: true'", "v1.2.3", chaos="true")
        job.uses("v1.2.3", cache.ROOT, **{"start": "true", "chaos": "7", "chaos-only": "evict"})
        assert job.run('echo "$OTTLA_CHAOS $OTTLA_CHAOS_ONLY"').split() == ["7", "evict"]
        assert '"seed":7' in job.run('curl --silent --fail --noproxy "*" "$OTTLA_ADMIN_URL/control/chaos"')


@case
def the_action_enables_strict_mode(home: Path, server: str) -> None:
    with Job(home, server) as job:
        expect_refusal(job, "strict is 'very'; expected true or false", "v1.2.3", strict="very")
        job.uses("v1.2.3", cache.ROOT, strict="true")
        assert job.run('echo "$OTTLA_STRICT"').strip() == "true"
        for strict in ("false", "true"):
            address = job.uses("v1.2.3", cache.ROOT, start="true", strict=strict)["bootstrap-servers"]
            assert strict_probe.is_strict(address) == (strict == "true")


@case
def the_action_declares_topics(home: Path, server: str) -> None:
    (home / "seed.yaml").write_text("topics: [{name: c, records: [{value: 1}]}]")
    with Job(home, server) as job:
        job.uses("v1.2.3", cache.ROOT, start="true", topics="a:2\nb\n", seed=str(home / "seed.yaml"))
        offsets = job.run('ottla kafka-get-offsets --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS"')
        assert offsets.split() == ["a:0:0", "a:1:0", "b:0:0", "c:0:1"], offsets


@case
def the_action_says_why_no_broker_starts(home: Path, server: str) -> None:
    with Job(home, server) as job:
        expect_refusal(job, "start is 'yes'; expected true or false", "v1.2.3", start="yes")
        expect_refusal(job, "'several'.*--nodes", "v1.2.3", start="true", nodes="several")
        reason = "Invalid value many for configuration num.partitions"
        expect_refusal(job, reason, "v1.2.3", start="true", overrides="num.partitions=many")


def create_topic(job: Job, replicas: int) -> str:
    """Creates a topic, and returns its description once the queried broker knows it."""
    topics = 'ottla kafka-topics --bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS" --topic t'
    describe = f"for _ in $(seq 600); do {topics} --describe && break; sleep 0.1; done"
    return job.run(f"{topics} --create --replication-factor {replicas}; {describe}")


def expect_refusal(job: Job, reason: str, ref: str, **inputs: str) -> None:
    try:
        job.uses(ref, cache.ROOT, **inputs)
    except RuntimeError as said:
        assert re.search(reason, str(said)), said
    else:
        raise AssertionError(f"the action succeeded, instead of saying: {reason}")
