"""Controllers added to a static quorum must not bootstrap a second cluster. This case belongs to `process`."""

import contextlib
import tempfile
from pathlib import Path

from . import harness, nodes, summary
from .waiting import eventually


def beside_a_running_one(report: summary.Report) -> None:
    ports = dict(enumerate(nodes.free_ports(3), start=1))
    with tempfile.TemporaryDirectory(prefix="ottla-founding-") as scratch, contextlib.ExitStack() as stack:

        def launch(id: int, voters: list[int]) -> harness.Process:
            home = Path(scratch, str(id))
            home.mkdir()
            settings = [
                "process.roles=controller",
                f"node.id={id}",
                f"listeners=CONTROLLER://127.0.0.1:{ports[id]}",
                "controller.listener.names=CONTROLLER",
                "controller.quorum.voters=" + ",".join(f"{it}@127.0.0.1:{ports[it]}" for it in voters),
            ]
            words = ["--ephemeral", *(f"--override={it}" for it in settings)]
            process = harness.Process(home, words, {"CLUSTER_ID": "b3R0bGEtY29tcGF0LXRlcw"}).launch()
            stack.callback(process.kill)
            return process

        launch(1, [1]).ready()
        added = [launch(id, [1, 2, 3]) for id in (2, 3)]
        # The message depends on whether a controller first hears of the existing quorum from a peer's response or from
        # the leader. One controller declining is enough, because the other then has no majority.
        lines = ["will not bootstrap", "The quorum already has committed metadata"]
        is_said = eventually(lambda: any(line in it.log() for it in added for line in lines))
        report.check("two added controllers found no second cluster", is_said, [it.log()[-500:] for it in added])
