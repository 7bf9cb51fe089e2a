"""Lints the files in .github, and checks their permissions, pins, caches and versions."""

import json
import os
import re
import shutil
import subprocess
from pathlib import Path
from typing import Any

from compat import cache
from compat.support.github_runner import read_yaml
from tooling import dist, helm
from tooling.publication import REGISTRIES

from .stage import PACKAGE, Stage

ACTIONLINT, SHELLCHECK = "1.7.12", "0.11.0"
WORKFLOWS = sorted(cache.ROOT.glob(".github/workflows/*.yml"))
ACTIONS = sorted(cache.ROOT.glob(".github/actions/*/action.yml"))
# These actions restore a cache unless the named input is false.
CACHING_BY_DEFAULT = {"actions/setup-node": "package-manager-cache", "actions/setup-go": "cache"}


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


def test_actionlint_finds_nothing(stage: Stage) -> None:
    # actionlint reads workflows only, so each action becomes a workflow with its inputs, outputs and steps.
    for path in ACTIONS:
        action = read_yaml(path)
        inputs = {name: {"type": "string"} for name in action.get("inputs", {})}
        job = {"runs-on": "ubuntu-24.04", "steps": action["runs"]["steps"]}
        if "outputs" in action:
            job["outputs"] = {name: output["value"] for name, output in action["outputs"].items()}
        workflow = {"on": {"workflow_call": {"inputs": inputs} if inputs else {}}, "jobs": {"action": job}}
        (stage.home / f"{path.parent.name}.yml").write_text(json.dumps(workflow, indent=1))
    assert not (found := actionlint(*WORKFLOWS, *stage.home.iterdir())), found


def test_zizmor_finds_nothing(_: Stage) -> None:
    zizmor = cache.virtual_environment("zizmor", cache.COMPAT / "workflows" / "zizmor.txt").with_name("zizmor")
    command = [zizmor, "--offline", "--strict-collection", "--format=plain", *WORKFLOWS, *ACTIONS]
    done = subprocess.run(command, cwd=cache.ROOT, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout + done.stderr


def test_no_expression_is_pasted_into_a_shell(_: Stage) -> None:
    owners = [*jobs().values(), *(read_yaml(path)["runs"] for path in ACTIONS)]
    scripts = [step["run"] for owner in owners for step in owner.get("steps", []) if "run" in step]
    assert len(scripts) > 10 and not (pasted := [script for script in scripts if "${{" in script]), pasted


def test_only_jobs_that_publish_may_write_and_they_wait_for_the_tests(_: Stage) -> None:
    assert all(read_yaml(path)["permissions"] == {"contents": "read"} for path in WORKFLOWS)
    special = {name: (job["permissions"], job["needs"]) for name, job in jobs().items() if "permissions" in job}
    identifies = {"contents": "read", "id-token": "write"}
    attests = identifies | {"attestations": "write"}
    assert special == {
        "release/publish": (attests | {"contents": "write"}, ["test", "try", "try-windows"]),
        "release/image": (attests | {"packages": "write"}, "publish"),
        "release/pypi": (identifies, ["tag", "publish"]),
        "release/npm": (identifies, ["tag", "publish"]),
    }, special


def test_a_manual_run_stops_before_publishing_and_each_registry_is_optional(_: Stage) -> None:
    assert set(read_yaml(cache.ROOT / ".github" / "workflows" / "release.yml")["on"]) == {"push", "workflow_dispatch"}
    publishing = {name: job for name, job in jobs().items() if re.search("publish (?!check)", " ".join(commands(job)))}
    assert publishing.pop("release/publish")["if"] == "github.event_name == 'push'"
    # GitHub skips a job that needs a skipped one, unless its condition has a function such as always().
    assert all("publish" in job["needs"] for job in publishing.values()), publishing
    optional = {f"release/{name}": f"contains(needs.tag.outputs.registries, '{name}')" for name in REGISTRIES}
    assert {name: job.get("if") for name, job in publishing.items()} == {"release/image": None, **optional}


def test_a_failed_platform_does_not_cancel_the_others(_: Stage) -> None:
    assert {job["strategy"].get("fail-fast") for job in jobs().values() if "strategy" in job} == {"false"}


def test_only_maven_central_has_stored_secrets(_: Stage) -> None:
    assert [name for name, job in jobs().items() if "secrets." in json.dumps(job)] == ["release/maven"]


def test_every_foreign_action_is_pinned_to_a_commit_that_dependabot_moves(_: Stage) -> None:
    # The files are read as text, because the version is in a comment.
    uses = [use for path in WORKFLOWS + ACTIONS for use in re.findall(r"(?m)^[ -]*uses: *(.*)", path.read_text())]
    loose = [use for use in uses if not re.fullmatch(r"\./\S+|\S+@[0-9a-f]{40} # v\d+\.\d+\.\d+", use)]
    assert len(uses) > 10 and not loose, f"not of the form ACTION@COMMIT # vX.Y.Z: {loose}"
    updates = read_yaml(cache.ROOT / ".github" / "dependabot.yml")["updates"]
    [watched] = (update["directories"] for update in updates if update["package-ecosystem"] == "github-actions")
    assert watched == ["/", "/.github/actions/*"], watched


def test_tests_have_a_cache_and_what_is_published_has_none(_: Stage) -> None:
    cached = {name for name, job in jobs().items() if any(map(restores_a_cache, steps_of(job)))}
    assert cached == {"test/linux", "test/affected", "test/macos", "test/action"}, cached


def test_jobs_install_rust_before_a_script_needs_it(_: Stage) -> None:
    for name, job in jobs().items():
        before_rust = re.split("rustup toolchain install|scripts/toolchain rust", "\n".join(commands(job)))[0]
        early = re.findall(r"scripts/(?:release|packages|image|lint|gather-release(?!.* --check))", before_rust)
        assert not early, f"{name} runs {early} without Rust"


def test_every_shard_of_the_full_tests_runs_each_night(_: Stage) -> None:
    nightly = read_yaml(cache.ROOT / ".github" / "workflows" / "nightly.yml")
    [schedule], job = nightly["on"]["schedule"], nightly["jobs"]["full"]
    assert re.fullmatch(r"\d+ \d+ \* \* \*", schedule["cron"]), schedule
    [step] = (step for step in job["steps"] if step.get("run") == 'scripts/test --full --shard "$SHARD"')
    assert step["env"]["SHARD"] == "${{ matrix.shard }}/${{ strategy.job-total }}", step
    shards = [str(number + 1) for number in range(len(job["strategy"]["matrix"]["shard"]))]
    assert job["strategy"] == {"fail-fast": "false", "matrix": {"shard": shards}}, job["strategy"]
    assert int(step["timeout-minutes"]) < int(job["timeout-minutes"]) <= 360, "GitHub ends a job after six hours"
    assert "--privileged" in job["container"]["options"], "suites make namespaces and mounts"


def test_a_pull_request_runs_the_suites_that_it_touches(_: Stage) -> None:
    job = jobs()["test/affected"]
    assert job["if"] == "github.event_name == 'pull_request'" and "scripts/test --affected HEAD^1" in commands(job)
    assert job["container"] == jobs()["nightly/full"]["container"], "the same suites need the same container"


def test_the_advisories_are_checked_before_a_tag_and_for_it(_: Stage) -> None:
    job = jobs()["test/advisories"]
    assert "scripts/lint advisories" in commands(job) and not {"if", "continue-on-error"} & set(job), job
    assert {"push", "pull_request"} <= set(read_yaml(cache.ROOT / jobs()["release/test"]["uses"])["on"])


def test_what_is_repeated_of_cargo_toml_is_the_same(_: Stage) -> None:
    rust = PACKAGE["rust-version"]
    assert {read_yaml(path)["env"]["RUSTUP_TOOLCHAIN"] for path in WORKFLOWS} == {rust}
    dockerfile = (cache.ROOT / "src" / "packages" / "image" / "Dockerfile").read_text()
    assert re.findall(r"rust:([\d.]+)|image\.version=(\S+)", dockerfile) == [(rust, ""), ("", PACKAGE["version"])]
    targets = jobs()["release/binary"]["strategy"]["matrix"]["target"]
    assert sorted([*targets, jobs()["release/binary-windows"]["env"]["TARGET"]]) == sorted(dist.TARGETS)
