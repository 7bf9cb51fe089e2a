"""The part of the suite `process` about help, mistyped commands, completions and the cluster's address.

The doctor's default of localhost:9092 is in the suite `tutorial`, which has its own network namespace.
"""

import os
import subprocess
import tempfile
from pathlib import Path

from . import nodes, summary

UNOPTIMISED = "This is an unoptimised build. Use `cargo run --release` for the fast one."


def check(report: summary.Report) -> None:
    help_screens(report)
    mistyped_commands(report)
    files_named_like_commands(report)
    completions(report)
    doctor_address(report)
    own_addresses(report)
    unoptimised_notice(report)


def shell(script: str) -> subprocess.CompletedProcess[str]:
    """Runs a script in an empty directory, with `ottla` on the PATH and no input."""
    with tempfile.TemporaryDirectory(prefix="ottla-cli-") as home:
        Path(home, "ottla").symlink_to(nodes.ottla_binary())
        return subprocess.run(
            ["bash", "-c", script],
            cwd=home,
            env={"PATH": f"{home}:{os.environ['PATH']}", "TMPDIR": home, "XDG_STATE_HOME": home},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=120,
            check=False,
        )


def help_screens(report: summary.Report) -> None:
    lines = shell("ottla -h").stdout.splitlines()
    report.check("-h fits on one screen", 0 < len(lines) <= 24 and max(map(len, lines)) <= 80, lines)
    for columns, limit in [(60, 60), (200, 100)]:
        for command in ("ottla --help", "ottla help run"):
            text = shell(f"COLUMNS={columns} {command}").stdout
            widest = max(map(len, text.splitlines()))
            is_good = limit - 10 < widest <= limit and "\nTesting:\n" in text and "\x1b" not in text
            report.check(f"{command} has headings, and wraps at {limit} of {columns} columns", is_good, text)
    done = shell("ottla version")
    report.check(
        "ottla version", (done.returncode, done.stdout, done.stderr) == (0, shell("ottla --version").stdout, ""), done
    )


def mistyped_commands(report: summary.Report) -> None:
    for line, code, expected in [
        ("ottla docter", 1, "`ottla doctor`"),
        ("mkdir docter; ottla docter", 1, "`ottla doctor`"),
        ("ottla docter --bootstrap-server x", 2, "`ottla doctor`"),
        ("ottla docter --help >/dev/null", 0, "`ottla doctor`"),
        ("ottla help docter", 2, "`ottla doctor`"),
        ("ottla rnu -- make test", 2, "`ottla run`"),
        ("ottla kafka-topcis --list", 1, "`ottla kafka-topics`"),
        ("ottla kafka-topcis.sh --help", 1, "`ottla kafka-topics`"),
        ("ottla help kafka-topcis", 1, "`ottla kafka-topics`"),
        ("ottla topics --list", 1, "`ottla kafka-topics`"),
        ("ottla cluster stauts", 2, "exists: 'status'"),
        ("ottla --ephemerl", 2, "'--ephemeral'"),
        ("ottla --port 0 cluster", 1, "must come before its options"),
        ("ottla --port 0 help", 1, "`ottla --help`?"),
        ("ottla help version", 2, "`ottla --version`?"),
        ("ottla start", 1, "to start a broker, run `ottla`"),
        ("ottla serve --port 0", 1, "to start a broker, run `ottla`"),
        ("ottla banana", 1, "`ottla --help`"),
    ]:
        done = shell(line)
        report.check(line, (done.returncode, done.stdout) == (code, "") and expected in done.stderr, done)


def files_named_like_commands(report: summary.Report) -> None:
    # The error about the invalid value shows that the node has read the file.
    for name in ("docter", "start", "topics", "kafka-topcis"):
        for options in ("", " --port 0"):
            done = shell(f"echo num.partitions=zero > {name}; ottla {name}{options}")
            report.check(f"ottla {name}{options} reads an existing file", "Invalid value zero" in done.stderr, done)
    done = shell("echo num.partitions=zero > version; ottla version")
    report.check("a file does not replace a command", done.returncode == 0 and done.stdout.startswith("ottla "), done)


def completions(report: summary.Report) -> None:
    for typed, expected in [
        ("doc", "doctor"),
        ("kafka-top", "kafka-topics"),
        ("--ephem", "--ephemeral"),
        ("cluster pa", "pause"),
        ("accept-loss --y", "--yes"),
        ("jan", ""),
    ]:
        words = ["ottla", *typed.split()]
        done = shell(
            f"ottla completions bash > completions; . ./completions; COMP_WORDS=(ottla {typed}); "
            f'COMP_CWORD={len(words) - 1}; _ottla ottla {words[-1]} {words[-2]}; echo "${{COMPREPLY[*]}}"'
        )
        report.check(f"completion of `ottla {typed}`", (done.stdout.strip(), done.stderr) == (expected, ""), done)


def doctor_address(report: summary.Report) -> None:
    # A source that must be ignored has an invalid address, with which the doctor would fail before it connects.
    ignoring_variable = "KAFKA_BOOTSTRAP_SERVERS=invalid ottla doctor --command-config file"
    for source, script in [
        ("KAFKA_BOOTSTRAP_SERVERS", "ottla doctor"),
        ("the variable if the file has no address", "echo client.id=a > file; ottla doctor --command-config file"),
        ("the file before the variable", f"echo bootstrap.servers=$own > file; {ignoring_variable}"),
        ("librdkafka's name", f"echo metadata.broker.list=$own > file; {ignoring_variable}"),
        ("the variable if the file agrees", "echo KAFKA_BROKERS=$own > file; ottla doctor --command-config file"),
        ("the option first", f"echo bootstrap.servers=invalid > file; {ignoring_variable} --bootstrap-server $own"),
    ]:
        done = shell(f"ottla run -- sh -c 'own=$KAFKA_BOOTSTRAP_SERVERS; {script} --timeout 60'")
        report.check(f"the doctor uses {source}", done.stdout.startswith("Cluster "), done)
    for file, code, expected in [("<(echo client.id=a)", 2, "not a regular file"), ("absent", 1, "absent")]:
        done = shell(f"ottla run -- bash -c 'ottla doctor --command-config {file}'")
        report.check(f"doctor --command-config {file}", done.returncode == code and expected in done.stderr, done)


def own_addresses(report: summary.Report) -> None:
    for line in ("balance", "copy --topic t --to slice", "accept-loss --topic t --partition 0", "can-stop 1"):
        done = shell(f"ottla run --topic t:1 -- ottla {line}")
        # The only broker cannot stop.
        is_connected = done.returncode == (3 if line.startswith("can-stop") else 0)
        is_named = "(KAFKA_BOOTSTRAP_SERVERS)" in done.stderr
        report.check(f"`ottla {line}` uses the variable, and says so", is_connected and is_named, done)


def unoptimised_notice(report: summary.Report) -> None:
    done = shell("ottla --version && ottla config && ottla random-uuid && ottla run --nodes 2 -- ottla cluster status")
    is_quiet = done.returncode == 0 and UNOPTIMISED not in done.stdout + done.stderr
    report.check("tools, --version and `ottla run` do not mention the build", is_quiet, done)
    expected = {"debug": 1, "release": 0, "dist": 0, "tested": 0}.get(cargo_profile())
    if expected is None:
        report.skip("the notice of an unoptimised build", "the binary's directory does not name its cargo profile")
        return
    for command, prefix in [("ottla", "] INFO "), ("ottla cluster --nodes 2", "ottla: ")]:
        done = shell(
            f"{command} --port 0 --ephemeral --stop-with-parent --ready-file ready 2>&1 & "
            "until [ -e ready ]; do kill -0 $! || exit 1; sleep 0.01; done; kill $!; wait $!"
        )
        is_good = (done.returncode, done.stdout.count(prefix + UNOPTIMISED)) == (0, expected)
        report.check(f"{command} prints the notice once, and only if the build is unoptimised", is_good, done)


def cargo_profile() -> str:
    """Derives the binary's profile from its directory. scripts/test chooses the profile by the test size."""
    directory = nodes.ottla_binary().resolve().parent
    if directory.parent.name == "under-test":
        return "release" if os.environ.get("OTTLA_TEST_SIZE") == "full" else "debug"
    return directory.name
