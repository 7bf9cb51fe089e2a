"""Where nodes and clusters keep their data between runs, and what a later run inherits."""

import os
import re
import signal
import tempfile
from pathlib import Path

from compat.runner import CannotRun
from compat.scripts import PATIENCE

from .stage import Job

SERVER = '--bootstrap-server "$(cat ready)"'
WRITES = f"seq 3 | ottla kafka-console-producer {SERVER} --topic t --sync"
READS = (
    f"ottla kafka-console-consumer {SERVER} --topic t --partition 0 --offset earliest --max-messages 3"
    f" --timeout-ms {PATIENCE}000"
)
NODE = """process.roles=broker,controller
node.id=1
log.dirs=data
listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0
controller.listener.names=CONTROLLER
"""


def with_state_dir(job: Job) -> Path:
    """Separates the state directory from the temporary one."""
    job.environment["XDG_STATE_HOME"] = str(job.path / "state")
    return job.path / "state"


def served(job: Job, arguments: str, script: str, **variables: str) -> str:
    """Returns the output of `script`, which runs while `ottla ARGUMENTS` serves."""
    waits = "until [ -e ready ]; do sleep 0.05; echo || exit; done"
    serves = f"ottla {arguments} --stop-with-stdin --ready-file ready"
    # The last `echo` keeps the pipe open until the script has ended.
    done = job.shell(f"rm -f ready out; {{ {waits}; {script} > out; echo; }} | {serves}", **variables)
    assert done.returncode == 0, done
    return (job.path / "out").read_text()


def test_a_node_with_a_file_starts_after_the_command_that_it_prints(job: Job) -> None:
    for quorum in ("bootstrap.servers=127.0.0.1:0", "voters=1@127.0.0.1:0"):
        (job.path / "my node").write_text(f"{NODE}controller.quorum.{quorum}\n")
        arguments, variables = "'my node' --override node.id=1", {"KAFKA_LOG_DIRS": f"it's {quorum[:6]}"}
        refused = job.shell(f"ottla {arguments}", **variables)
        assert refused.returncode == 1 and not (job.path / variables["KAFKA_LOG_DIRS"]).exists(), refused
        [command] = re.findall("`(ottla format .*)`", refused.stderr)
        formatted = job.shell(command)
        assert formatted.returncode == 0, formatted
        assert served(job, arguments, f"{WRITES}; {READS}", **variables) == "1\n2\n3\n"


def test_a_node_with_roles_from_variables_starts_after_the_command_that_it_prints(job: Job) -> None:
    pairs = (line.split("=") for line in f"{NODE}controller.quorum.voters=1@127.0.0.1:0".splitlines())
    variables = {f"KAFKA_{key.upper().replace('.', '_')}": value for key, value in pairs}
    refused = job.shell("ottla", **variables)
    assert refused.returncode == 1 and not (job.path / "data").exists(), refused
    [command] = re.findall("`(ottla format .*)`", refused.stderr)
    formatted = job.shell(command)
    assert formatted.returncode == 0, formatted
    assert served(job, "", f"{WRITES}; {READS}", **variables) == "1\n2\n3\n"


def test_a_node_with_roles_and_no_controller_listener_starts_with_the_cluster_id_that_it_prints(job: Job) -> None:
    arguments = "--port 0 --override process.roles=broker,controller --override log.dirs=data"
    refused = job.shell(f"ottla {arguments}")
    assert refused.returncode == 1, refused
    [cluster_id] = re.findall(r"once with CLUSTER_ID=([\w-]+)", refused.stderr)
    served(job, arguments, WRITES, CLUSTER_ID=cluster_id)
    assert served(job, arguments, READS) == "1\n2\n3\n"


def test_formatting_again_keeps_the_cluster_id(job: Job) -> None:
    (job.path / "node").write_text(f"{NODE}controller.quorum.bootstrap.servers=127.0.0.1:0\n")
    command = "ottla format -c node --standalone"
    done = job.shell(f"{command} && {command} --ignore-formatted --override log.dirs=data,more")
    assert done.returncode == 0, done
    ids = [re.findall("cluster.id=.+", (job.path / name / "meta.properties").read_text()) for name in ("data", "more")]
    assert ids[0] == ids[1] != []
    assert job.shell(command).returncode == 1


def test_a_cluster_forgets_the_overrides_of_an_earlier_run(job: Job) -> None:
    with_state_dir(job)
    describes = f"ottla kafka-configs {SERVER} --describe --all --broker 1"
    assert " log.retention.ms=1234 " in served(job, "cluster --nodes 1 --override log.retention.ms=1234", describes)
    later = served(job, "cluster --nodes 1", describes)
    assert " log.retention.ms=null " in later and " group.initial.rebalance.delay.ms=0 " in later, later
    assert " group.initial.rebalance.delay.ms=3000 " in served(job, "cluster --nodes 1 --strict", describes)


def test_a_directory_that_log_dirs_would_split_is_rejected(job: Job) -> None:
    for arguments in ("--port 0", "cluster --nodes 1", "cluster --nodes 1 --dir a,b"):
        done = job.shell(f"ottla {arguments}", XDG_STATE_HOME=str(job.path / "a,b"))
        assert done.returncode == 1 and "must have no comma" in done.stderr, done
    assert not (job.path / "a").exists()


def test_data_in_the_temporary_directory_survives_kills_while_it_moves_to_another_file_system(job: Job) -> None:
    if not os.access("/dev/shm", os.W_OK) or os.stat("/dev/shm").st_dev == job.path.stat().st_dev:
        raise CannotRun("A second file system is needed. Mount a tmpfs at /dev/shm, and set TMPDIR to a disk.")
    state = with_state_dir(job)
    for arguments, name in (("--port 0", "ottla-logs"), ("cluster --nodes 1", "ottla-cluster")):
        with tempfile.TemporaryDirectory(dir="/dev/shm") as temporary:
            # Releases that used the temporary directory wrote the same files.
            creates = f"ottla kafka-topics {SERVER} --create --topic wide --partitions 50"
            served(job, arguments, f"{creates}; {WRITES}", TMPDIR=temporary, XDG_STATE_HOME=temporary)
            job.environment["TMPDIR"] = temporary
            staging = state / f"{name}.moving"
            for sign in (staging / "partial", staging / "complete", state / name):
                with job.started(*arguments.split()) as process:
                    # A step takes less time than a sleep.
                    while not (sign.exists() or (state / name).exists()) and process.poll() is None:
                        pass
                    process.kill()
                    assert process.wait() == -signal.SIGKILL
            assert served(job, arguments, READS) == "1\n2\n3\n"
            assert list(Path(temporary).iterdir()) == [] and not staging.exists()
