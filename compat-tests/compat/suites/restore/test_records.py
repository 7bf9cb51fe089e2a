"""Every kind of record and topic of the suite `copy` arrives exactly, with its settings and its group."""

from functools import partial

from compat.harness import same
from compat.suites.copy.source import COMPARED, NO_WAIT, running_source
from compat.suites.copy.stage import same_items

from .stage import Site, Stage, contents

TOPICS = [*COMPARED, "large"]
SETTINGS = ["cleanup.policy", "retention.ms", "retention.bytes", "message.timestamp.type", "compression.type"]


def everything(make_site, stage):
    source, site = stage.case.run.shared(running_source, stage.case.run), make_site(stage)
    copy = Site(stage, source.bootstrap).copy(f"--topic {'|'.join(TOPICS)} {NO_WAIT},schemas:unusual")
    site.restore(copy).ends_with(0, f"of {len(TOPICS)} topics and 2 groups")
    for topic in TOPICS:
        same(site.partitions(topic), source.partitions(topic))
        same_items(contents(site.records(topic)), contents(source.records(topic)))
        same(*([each.config(topic)[key] for key in SETTINGS] for each in (site, source)))
    same_items(*(contents(each.records("events|compacted", "billing")) for each in (site, source)))
    same(site.committed("billing")["events", 0], (7, 'note: "é"'))
    config = site.config("configured")
    keys = ["min.insync.replicas", "segment.bytes", "leader.replication.throttled.replicas"]
    same([config[key] or "" for key in keys], ["2", "123456789", ""])


test_from_kafka_into_ottla = partial(everything, Stage.one_node)
test_from_kafka_into_kafka = partial(everything, Stage.kafka)
