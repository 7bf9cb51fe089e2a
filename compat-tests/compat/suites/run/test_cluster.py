"""Local clusters, their subcommands, and the directories of temporary data."""

import contextlib
import errno
import os
import re
import shutil
import socket
import subprocess
from pathlib import Path

from compat import nodes
from compat.scripts import PATIENCE

from .stage import Job


def test_share_groups_work_with_fewer_than_three_nodes(job: Job) -> None:
    server = '--bootstrap-server "$KAFKA_BOOTSTRAP_SERVERS"'
    (job.path / "queue").write_text(
        f"echo work | ottla kafka-console-producer {server} --topic t\n"
        f"ottla kafka-configs {server} --alter --group g --add-config share.auto.offset.reset=earliest\n"
        f"ottla kafka-console-share-consumer {server} --topic t --group g --max-messages 1 --timeout-ms {PATIENCE}000\n"
    )
    done = job.shell("ottla run --nodes 2 -- sh -e queue")
    assert done.stdout.endswith("\nwork\n"), done


def test_a_cluster_stays_in_a_directory_whose_name_is_not_ascii(job: Job) -> None:
    assert job.shell('mkdir -p above/ü && TMPDIR="$PWD/above/ü" ottla run --nodes 2 -- true').returncode == 0
    assert len(list((job.path / "above").rglob("*"))) == 1


def test_a_cluster_runs_in_a_directory_too_long_for_the_path_of_a_socket(job: Job) -> None:
    deep = "d" * 200
    done = job.shell(f'mkdir {deep} && TMPDIR="$PWD/{deep}" ottla run --nodes 2 -- ottla cluster status')
    assert (done.returncode, done.stdout.count(" serving ")) == (0, 2), done


def test_the_command_controls_its_cluster(job: Job) -> None:
    steps = ["kill 2", "pause 3", "status", "resume 3", "restart 2", "status"]
    done = job.shell(f"ottla run --nodes 3 -- sh -ec '{'; '.join(f'ottla cluster {step}' for step in steps)}'")
    states = re.findall(r"^\d +(\w+) +localhost:\d+ +[-\d]+ +/\S+/node-\d/log$", done.stdout, re.MULTILINE)
    assert (done.returncode, states) == (0, ["serving", "down", "paused", *["serving"] * 3]), done


def thread_states(process: int) -> list[str]:
    """Leaves out the threads that are exiting, because Linux does not stop those."""
    pf_exiting = 4
    states = []
    for thread in Path(f"/proc/{process}/task").iterdir():
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):
            fields = (thread / "stat").read_text().rpartition(") ")[2].split()
            if not int(fields[6]) & pf_exiting:
                states.append(fields[0])
    return states


def test_pause_returns_when_every_thread_has_stopped(job: Job) -> None:
    with job.started("cluster", "--nodes", "1", "--dir", "data", "--ready-file", "ready"):
        job.wait_for("ready")
        node = int(job.shell("ottla cluster status --dir data").stdout.splitlines()[1].split()[3])
        # The main thread gets the signal and stops the others, so let it wait for a busy core.
        core = min(os.sched_getaffinity(0))
        busy = ["taskset", "--cpu-list", str(core), "timeout", str(PATIENCE), "sh", "-c", "while :; do :; done"]
        with subprocess.Popen(busy) as rival:
            os.sched_setaffinity(node, {core})
            os.setpriority(os.PRIO_PROCESS, node, 19)
            try:
                for _ in range(20):
                    assert job.shell("ottla cluster pause 1 --dir data").returncode == 0
                    states = thread_states(node)
                    assert set(states) == {"T"}, states
                    assert job.shell("ottla cluster resume 1 --dir data").returncode == 0
            finally:
                rival.terminate()


def test_the_port_of_a_killed_node_stays_reserved_and_refuses_connections(job: Job) -> None:
    with job.started("cluster", "--nodes", "1", "--dir", "data", "--ready-file", "ready"):
        job.wait_for("ready")
        address = ("127.0.0.1", int((job.path / "ready").read_text().rpartition(":")[2]))
        assert job.shell("ottla cluster kill 1 --dir data").returncode == 0
        with socket.socket() as client, socket.socket() as rival:
            assert client.connect_ex(address) == errno.ECONNREFUSED
            with contextlib.suppress(OSError):
                rival.bind(address)
            assert rival.getsockname() != address
        assert job.shell("ottla cluster restart 1 --dir data && ottla cluster stop --dir data").returncode == 0


def test_stop_returns_when_the_cluster_has_stopped_and_keeps_its_data(job: Job) -> None:
    with job.started("cluster", "--dir", "data", "--ready-file", "ready") as process:
        job.wait_for("ready")
        done = job.shell("ottla cluster pause 1 --dir data && ottla cluster stop", OTTLA_CLUSTER_DIR="data")
        assert (done.returncode, done.stdout) == (0, "node 1 is paused\nthe cluster has stopped\n"), done
        assert len(list(job.path.glob("data/node-*/data/.kafka_cleanshutdown"))) == 3
        assert process.wait(PATIENCE) == 0
    for action in ("status", "stop"):
        done = job.shell(f"ottla cluster {action} --dir data")
        assert done.returncode == 1 and "no cluster is running in data" in done.stderr, done


def test_no_option_is_silently_overruled_by_an_earlier_run(job: Job) -> None:
    def run_and_stop(options: str) -> str:
        cluster = f"ottla cluster --nodes 1 --dir data --ready-file ready {options} 2>&1"
        wait = "while [ ! -e ready ] && kill -0 $!; do sleep 0.05; done"
        return job.shell(f"{cluster} & {wait}; ottla cluster stop --dir data; wait").stdout

    first = run_and_stop("--topic orders:3")
    assert "bootstrap.servers=" in first and "differs" not in first, first
    port = nodes.free_ports(1)[0]
    changed = job.shell("ottla cluster --nodes 1 --dir data --topic orders:6")
    assert changed.returncode != 0 and "its partition count is 3 instead of 6" in changed.stderr, changed
    second = run_and_stop(f"--port {port} --topic orders:3 --override min.insync.replicas=2")
    assert f"bootstrap.servers=localhost:{port}\n" in second, second
    assert "min.insync.replicas=2 on the command line has no effect" in second, second
    third = run_and_stop("")
    assert third.endswith(first) and "differs" not in third, third


def test_a_second_ephemeral_cluster_with_the_same_id_leaves_the_first_alone(job: Job) -> None:
    arguments = ["cluster", "--nodes", "1", "--ephemeral", "--ephemeral-id", "the-same-id"]
    with job.started(*arguments, "--ready-file", "ready"):
        job.wait_for("ready")
        assert "already" in job.shell(f"ottla {' '.join(arguments)}").stderr
        assert job.shell("ottla cluster stop --dir $TMPDIR/ottla-the-same-id").returncode == 0


def test_a_second_ephemeral_node_with_the_same_id_leaves_the_first_alone(job: Job) -> None:
    arguments = ["--port", "0", "--ephemeral", "--ephemeral-id", "the-same-id"]
    with job.started(*arguments, "--ready-file", "ready") as first:
        job.wait_for("ready")
        assert "Failed to acquire lock" in job.shell(f"ottla {' '.join(arguments)}").stderr
        assert (job.temporary / "ottla-the-same-id" / "meta.properties").exists()
        first.terminate()
        assert first.wait(PATIENCE) == 0


def test_temporary_data_is_private_and_a_configured_directory_follows_the_umask(job: Job) -> None:
    for count in (1, 3):
        done = job.shell(f"umask 022; ottla run --nodes {count} -- sh -c 'ls -ld $TMPDIR/ottla-*'")
        assert {line[:10] for line in done.stdout.splitlines()} == {"drwx------"}, done
    for arguments, directory, permissions in (
        ("--port 0", job.temporary / "ottla-logs", 0o700),
        ("cluster --nodes 1 --port 0", job.temporary / "ottla-cluster", 0o700),
        ("--port 0 --override log.dirs=data", job.path / "data", 0o755),
    ):
        waits = "until [ -e ready ]; do sleep 0.05; echo || exit; done"
        done = job.shell(f"umask 022; rm -f ready; {waits} | ottla {arguments} --stop-with-stdin --ready-file ready")
        assert (done.returncode, directory.stat().st_mode & 0o777) == (0, permissions), done
        shutil.rmtree(directory)
