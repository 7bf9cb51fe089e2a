"""The named blocks of docs/kerberos.md, run as they are printed but for their ports."""

import contextlib
import os
import re
import signal
import subprocess
from pathlib import Path

from .. import cache, nodes
from ..secured.stage import PATIENCE, Unexpected
from .realm import Realm
from .stage import Stage

PAGE = cache.ROOT / "docs" / "kerberos.md"


def run(stage: Stage) -> None:
    directory = stage.realms.directory / "manual"
    (directory / "bin").mkdir(parents=True)
    (directory / "bin" / "ottla").symlink_to(nodes.ottla_binary())
    blocks = dict(re.findall(r"(?ms)^```sh (\S+)\n(.*?)^```", PAGE.read_text()))
    script = "".join(blocks[name] for name in ("set-up", "kcat", "rotate", "kcat"))
    for printed, port in zip(("9092", "9093"), nodes.free_ports(2), strict=True):
        script = script.replace(f":{printed}", f":{port}")
    with Realm(directory, "EXAMPLE.COM") as realm, stage.case("the manual's commands set up a node and rotate its key"):
        variables = realm.kdc_variables()
        variables["PATH"] = f"{directory / 'bin'}:{variables['PATH']}"
        # It stands for /etc/krb5.conf.
        variables["JAVA_TOOL_OPTIONS"] = f"-Djava.security.krb5.conf={realm.config}"
        code, printed = shell(script, directory, variables)
        if code != 0 or printed.splitlines().count("hello") != 3:
            log = directory / "server.log"
            raise Unexpected(f"exit {code}: {printed[-1500:]}{log.read_text()[-1500:] if log.exists() else ''}")


def shell(script: str, directory: Path, variables: dict[str, str]) -> tuple[int | None, str]:
    """The node that the script leaves running ends with the script's process group."""
    with open(directory / "out", "wb") as out:
        process = subprocess.Popen(
            ["bash", "-o", "pipefail", "-ec", script],
            cwd=directory,
            env=variables,
            stdin=subprocess.DEVNULL,
            stdout=out,
            stderr=out,
            start_new_session=True,
        )
    code = None
    try:
        with contextlib.suppress(subprocess.TimeoutExpired):
            code = process.wait(4 * PATIENCE)
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)
        process.wait()
    return code, (directory / "out").read_text()
