"""`--chaos` and `--repeat`: seeds, reports and interruptions."""

import os
import pty
import re
import shlex
import signal

from compat import nodes
from compat.scripts import PATIENCE

from .stage import PRODUCES, TOPICS, WAITS, Job, read_until


def test_chaos_prints_its_seed_first_and_its_report_last(job: Job) -> None:
    done = job.shell(f"ottla run --chaos=7 --topic t -- sh -c 'echo started >&2; {PRODUCES}'")
    assert done.returncode == 0 and done.stderr.startswith("ottla: chaos with seed 7\nstarted\n"), done
    assert re.search(r"Chaos with seed 7 injected [1-9]", done.stderr) and "to repeat this" not in done.stderr, done
    done = job.shell("ottla run --chaos -- true")
    assert done.returncode == 0 and "ottla: warning: " in done.stderr and "cannot get" not in done.stderr, done


def test_injected_failures_are_printed_once(job: Job) -> None:
    options = "--chaos=7 --chaos-only error --topic t --ui-on-failure=0s"
    done = job.shell(f"ottla run {options} -- sh -c '{PRODUCES} 2>/dev/null; exit 3'")
    before, *reports = re.split(r"Chaos with seed 7 injected [1-9]", done.stderr)
    assert (done.returncode, len(reports)) == (3, 1) and "the web UI stays" in reports[0], done
    assert not re.search(r"\(chaos\)|\(fault |WARN Chaos", before), done


def test_repeat_stops_at_the_first_failure_and_prints_a_command_that_repeats_it(job: Job) -> None:
    # Creating the topic would fail on a reused broker.
    script = f'{TOPICS} --create --topic t >&2; printf "[%s]" $OTTLA_CHAOS $OTTLA_CHAOS_ONLY "$@"; echo'
    command = ["sh", "-ec", f"{script}; [ $OTTLA_CHAOS != 8 ]", "sh", "it's $a", "", "--", "--chaos", "1"]
    options = f"--repeat 5 --chaos-only=evict --log log --port {nodes.free_ports(1)[0]}"
    done = job.shell(f"ottla run {options} {shlex.join(command)}", OTTLA_CHAOS="7")
    first, second = (f"[{seed}][evict][it's $a][][--][--chaos][1]\n" for seed in (7, 8))
    assert (done.returncode, done.stdout) == (1, first + second), done
    assert "failed at seed 8, after 1 of 5 had passed" in done.stderr, done
    assert re.findall(r"pass --chaos=(\d+)", (job.path / "log").read_text()) == ["8"]
    line = done.stderr.splitlines()[-1]
    assert "--repeat" not in line and "--log log" in line, line
    again = job.shell(line)
    assert (again.returncode, again.stdout, again.stderr.splitlines()[-1]) == (1, second, line), again


def test_repeat_counts_faults_and_wraps_around_after_the_highest_seed(job: Job) -> None:
    script = f"[ $OTTLA_CHAOS != 1 ] || {PRODUCES}"
    done = job.shell(f"ottla run --chaos=4294967295 --repeat 2 --topic t -- sh -c '{script}'")
    closing = r"seed 1 passed with (\d+ faults?)\nottla: 2 seeds \(4294967295 to 1\) passed with \1; warning: 1 of"
    assert done.returncode == 0 and re.search(closing, done.stderr), done


def test_a_signal_or_a_diagnosis_stops_repeat(job: Job) -> None:
    script = f"trap 'exit 0' TERM; echo $OTTLA_CHAOS >> seeds; {WAITS}"
    with job.started("run", "--chaos=7", "--repeat=3", "--", "sh", "-c", script) as process:
        job.wait_for("address")
        process.terminate()
        assert (process.wait(PATIENCE), (job.path / "seeds").read_text()) == (128 + signal.SIGTERM, "7\n")
    options = "--chaos=7 --chaos-only evict --repeat 3 --topic t --fail-on unsafe-producer"
    done = job.shell(f"ottla run {options} -- sh -c '{PRODUCES} --request-required-acks 1'")
    assert done.returncode == 124 and "--chaos=7" in done.stderr.splitlines()[-1], done


def test_an_interrupted_run_prints_its_report_even_if_the_command_continues(job: Job) -> None:
    for number, trap in ((signal.SIGTERM, "-"), (signal.SIGTERM, '""'), (signal.SIGINT, '""')):
        (job.path / "address").unlink(missing_ok=True)
        fails = f"{TOPICS} --create --topic u --replication-factor 9"
        script = f"trap {trap} TERM INT; trap 'exit 9' USR1; echo $$ > pid; {PRODUCES}; {fails}; {WAITS}"
        keyboard, terminal = pty.openpty()
        with job.started("run", "--chaos=7", "--topic=t", "--", "sh", "-c", script, terminal=terminal) as process:
            job.wait_for("address")
            process.send_signal(number)
            shown = read_until(keyboard, b"Chaos with seed 7 injected")
            assert b"CreateTopics failed with" in shown and b"what happened to the records" in shown, shown
            if trap != "-":
                assert b"is still running after the signal" in shown, shown
                os.kill(int((job.path / "pid").read_text()), signal.SIGUSR1)
            assert process.wait(PATIENCE) == (128 + number if trap == "-" else 9)
        os.close(keyboard)
        os.close(terminal)


def test_the_chaos_report_needs_only_one_running_node(job: Job) -> None:
    done = job.shell("ottla run --chaos --nodes 3 -- ottla cluster kill 1")
    assert done.returncode == 0 and "missing from this report" in done.stderr, done
    done = job.shell("ottla run --chaos --nodes 2 -- ottla cluster stop")
    assert done.returncode == 0 and "cannot get the chaos report" in done.stderr, done


def test_a_signal_ends_the_wait_for_the_report_of_paused_nodes(job: Job) -> None:
    script = "ottla cluster pause 1 && ottla cluster pause 2 && kill $PPID"
    done = job.shell(f"ottla run --repeat 2 --nodes 2 -- sh -c '{script}'")
    assert done.returncode == 128 + signal.SIGTERM and "interrupted before a node responded" in done.stderr, done


def test_an_interrupted_run_says_that_a_paused_node_leaves_its_report_incomplete(job: Job) -> None:
    keyboard, terminal = pty.openpty()
    script = "trap '' TERM; ottla cluster pause 1 && kill $PPID; read line; ottla cluster resume 1"
    with job.started("run", "--chaos", "--nodes=2", "--", "sh", "-c", script, terminal=terminal) as process:
        assert b"is still running after the signal" in read_until(keyboard, b"the report is incomplete")
        os.write(keyboard, b"\n")
        process.wait(PATIENCE)
    os.close(keyboard)
    os.close(terminal)


def test_all_nodes_share_a_random_seed_also_after_a_restart(job: Job) -> None:
    with job.started("cluster", "--chaos", "--dir", "data", "--ready-file", "ready"):
        job.wait_for("ready")
        assert job.shell("ottla cluster restart 2 && ottla cluster stop", OTTLA_CLUSTER_DIR="data").returncode == 0
    seeds = re.findall(r"pass --chaos=(\d+)", "".join(log.read_text() for log in job.path.glob("data/node-*/log")))
    assert (len(seeds), len(set(seeds))) == (4, 1), seeds


def test_invalid_chaos_options_are_explained(job: Job) -> None:
    for line, code, said in [
        ("ottla run --chaos 7 -- true", 2, "write --chaos=7"),
        ("ottla cluster --chaos 7", 2, "write --chaos=7"),
        ("ottla --chaos 7", 2, "write --chaos=7"),
        ("ottla run --chaos=0 -- true", 2, "from 1 to 4294967295"),
        ("ottla run --repeat 0 -- true", 2, "--repeat"),
        ("OTTLA_CHAOS=maybe ottla run -- true", 125, 'OTTLA_CHAOS is "maybe"'),
        ("ottla run --chaos-only flood -- true", 125, "lost-response"),
        ("ottla run --chaos-only leader -- true", 125, "--nodes 3"),
        ("ottla cluster --nodes 1 --chaos-only leader", 1, "--nodes 3"),
    ]:
        done = job.shell(line)
        assert (done.returncode, said in done.stderr) == (code, True), done
