"""Copy and fetch quotas throttle transfers, and can be lifted while the broker runs."""

from compat.harness import KAFKA, Case

from .stage import BROKER, TieredCluster, metadata_topic
from .stores import AivenDirectory, Directory

NAME = "long"
COPY, FETCH = "remote.log.manager.copy", "remote.log.manager.fetch"
UNLIMITED = 2**63 - 1
# A single transfer keeps the measured rate above the quota for hours.
SETTINGS = {
    f"{kind}.{key}": value
    for kind in (COPY, FETCH)
    for key, value in (("max.bytes.per.second", "1"), ("quota.window.size.seconds", "3600"))
}


def run(case: Case) -> None:
    kind = AivenDirectory if case.target == KAFKA else Directory
    with kind() as store, TieredCluster(case, store, [case.target], {**metadata_topic(1), **SETTINGS}) as stage:
        (node,) = stage.nodes
        stage.create(NAME, [node])
        stage.write(NAME, 5)
        stage.wait("the first segment is not copied", lambda: node.local_start(NAME) > 0)
        stage.let_retention_run()
        copied = [name for name in store.objects() if name.endswith(".log")]
        case.check("above the quota nothing is copied", len(copied) == 1 and len(node.segments(NAME)) > 3, copied)
        stage.configure(BROKER, "", {f"{COPY}.max.bytes.per.second": UNLIMITED})
        base = stage.tiered(NAME)

        stage.wait("the first Fetch is not served", lambda: stage.fetch(NAME, 0)[1])
        # Fetch from a later segment, because Ottla's quota limits reads from the store, not data that it has already
        # read.
        answer = stage.fetch(NAME, base - 1)
        case.check("above the quota a Fetch is empty, without an error", answer == (0, []), str(answer)[:300])
        case.check("local records are served meanwhile", stage.fetch(NAME, base)[1])
        with stage.reading("when the quota is lifted", NAME):
            stage.configure(BROKER, "", {f"{FETCH}.max.bytes.per.second": UNLIMITED})
