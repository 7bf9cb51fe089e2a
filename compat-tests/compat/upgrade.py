"""A cluster moves from the last release to this build and back, node by node, under load (compat-tests/cluster/ClusterLoad.java checks
what was acknowledged and read). Nothing new is used meanwhile, so the release opens what this build has written. Then it moves for
good, its features are raised, and a disk is replaced. Transactions with a broker of Apache Kafka are in mixed.py.

At gate size one of the three nodes moves back, and with $OTTLA_UPGRADE=full all do. The release's binary is built once, from the history.
"""

import os
import random
import re
import shutil
import signal
import subprocess
from pathlib import Path

from . import cache, cluster, mixed, nodes, oracles, summary, tools, workspace

# The commit of the last release, which scripts/keep-format sets.
BASELINE = "e87d974c"
# A metadata.version that it supports.
BASELINE_LEVEL = "4.4-IV2"


def is_known(commit: str) -> bool:
    """Whether this checkout has the history down to there."""
    found = subprocess.run(["git", "-C", cache.ROOT, "cat-file", "-e", f"{commit}^{{tree}}"], capture_output=True)
    return found.returncode == 0


def released_binary(commit: str, optimised: bool = True) -> Path:
    """What the suite `build` makes of the commit: a release build, or that of the tests."""
    profile, options = ("release", ["--release"]) if optimised else ("debug", ["--workspace", "--bins", "--examples"])

    def build(folder):
        source, target = folder / "source", folder / "target"
        source.mkdir()
        archive = subprocess.run(["git", "-C", cache.ROOT, "archive", commit], stdout=subprocess.PIPE, check=True).stdout
        # -m: as new files. With the commit's times cargo would take what was built of today's sources for theirs.
        subprocess.run(["tar", "-x", "-m", "-C", source], input=archive, check=True)
        if not optimised:
            # With today's profiles for the libraries, and none of its own crates optimised, it compiles in a fraction of the time.
            manifest, mark = source / "Cargo.toml", "[profile.dev]"
            profiles = re.sub(r"(?m)^ottla-.*\n", "", (cache.ROOT / "Cargo.toml").read_text().partition(mark)[2])
            manifest.write_text(manifest.read_text().partition(mark)[0] + mark + profiles)
        # Libraries that both use are built already.
        for own in [*workspace.TARGET.glob(profile), *workspace.TARGET.glob(f"*/{profile}")]:
            shutil.copytree(own, target / own.relative_to(workspace.TARGET), symlinks=True,
                            ignore=shutil.ignore_patterns("incremental", "examples", "ottla*", "libottla*"))
        # Not from its own directory: below this checkout cargo would join the flags of both, and build every library again.
        cache.command(["cargo", "build", "--locked", *options, "--quiet", "--manifest-path", source / "Cargo.toml"], cwd=cache.ROOT,
                      env={**os.environ, "CARGO_TARGET_DIR": str(target)})
        [binary] = target.glob(f"*/{profile}/ottla")
        assert binary.read_bytes() != nodes.ottla_binary().read_bytes(), f"{commit} was not built"
        binary.rename(folder / "ottla")
        shutil.rmtree(target)
        shutil.rmtree(source)

    return cache.ensure(f"released-{profile}-{commit}", [commit], build) / "ottla"


def move(run, report, moving, binary, name):
    for node in moving:
        code, _ = node.stop()
        report.check(f"node {node.id} stops cleanly before it is {name}", code == 0, f"code {code}")
        node.binary = binary
        node.start()
        took = run.is_in_sync()
        run.goes_on()
        print(f"  node {node.id} is {name}; all were in sync {took:.1f} s later", flush=True)


def move_for_good(run: cluster.Run, report: summary.Report, jvm: tools.ToolJvm) -> None:
    at = run.cluster.nodes[0].bootstrap
    move(run, report, run.cluster.nodes, nodes.ottla_binary(), "of this build for good")
    run.wait(lambda: tools.move_up(jvm, at).exit == 0, "the levels are not raised")
    level = tools.metadata_version(jvm, at)
    report.check("the levels are raised", level == tools.LATEST_LEVEL, level)
    run.goes_on()


def replace_disk(run: cluster.Run, report: summary.Report, jvm: tools.ToolJvm) -> None:
    """Raising the levels has made the quorum dynamic, and the files still name static voters."""
    first, *_, last = run.cluster.nodes
    last.stop()
    shutil.rmtree(last.data)
    last.start()
    at = ["--bootstrap-server", first.bootstrap]
    ran = jvm.run("kafka-metadata-quorum", [*at, "describe", "--replication"])
    directories = {row[-1]: row[1] for row in map(str.split, ran.out.splitlines()) if row[:1] == [str(last.id)]}
    report.check("a node with a new disk serves, without a vote", sorted(directories) == ["Follower", "Observer"], ran)
    remove = [*at, "remove-controller", "--controller-id", str(last.id), f"--controller-directory-id={directories['Follower']}"]
    run.wait(lambda: jvm.run("kafka-metadata-quorum", remove).exit == 0, "the lost voter is not removed")
    add = [*at, "--command-config", str(last.properties), "add-controller"]
    run.wait(lambda: jvm.run("kafka-metadata-quorum", add).exit == 0, "the new voter is not added")
    run.is_in_sync()
    run.goes_on()


def roll(report: summary.Report) -> None:
    seed = int(os.environ.get("OTTLA_SEED", "1"))
    print(f"seed {seed}", flush=True)
    full = os.environ.get("OTTLA_UPGRADE") == "full"
    released = released_binary(BASELINE, optimised=full)
    with tools.ToolJvm() as jvm, cluster.under_load("ottla", report, BASELINE, random.Random(seed), binary=released) as run:
        run.goes_on()
        moving = run.cluster.nodes if full else [run.any()]
        move(run, report, moving, nodes.ottla_binary(), "of this build")
        # A crash, too, leaves what the other opens.
        crashed = run.draw.choice(moving)
        crashed.process.send_signal(signal.SIGKILL)
        crashed.process.wait()
        crashed.binary = released
        crashed.start()
        run.is_in_sync()
        move(run, report, [node for node in moving if node is not crashed], released, "of the release again")
        move_for_good(run, report, jvm)
        replace_disk(run, report, jvm)
        oracles.formatted(jvm, report, "ottla", "ottla", "standalone", BASELINE_LEVEL, binary=released)


def main():
    report = summary.Report("upgrade")
    if is_known(BASELINE):
        roll(report)
    else:
        report.cannot_run(BASELINE, "This clone does not have the commit. Run `git fetch --unshallow`.")
    mixed.with_kafka(report)
    return report.close()
