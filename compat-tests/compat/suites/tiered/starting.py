"""Tests valid and invalid settings on one node with a directory as its store."""

from compat import process, replies, tools
from compat.harness import OTTLA, Process, temporary_process
from compat.nodes import ottla_binary
from compat.runner import Case

from . import segments
from .stage import EARLIEST, TOPIC, TieredCluster
from .stores import AIVEN, URL, Directory, aiven_settings

NAME = "long"
REFUSED = {
    "remote.log.storage.manager.class.name": "com.example.Store",
    "remote.log.metadata.manager.class.name": "com.example.Metadata",
    "rsm.config.storage.backend.class": f"{AIVEN}.storage.tape.TapeStorage",
    "rsm.config.encryption.enabled": "true",
    "rsm.config.segment.format": "iceberg",
}


def refusals(case: Case) -> None:
    def arguments(settings: dict[str, str]) -> list[str]:
        overrides = [word for key, value in settings.items() for word in ("--override", f"{key}={value}")]
        return [*process.any_port(), *overrides]

    def is_rejected(what: str, settings: dict[str, str], key: str) -> None:
        node = Process(case.directory(), arguments(settings), {})
        case.stack.callback(node.kill)
        code, is_ready = node.launch().ended(), (node.home / "ready").exists()
        case.check(what, code == 1 and key in node.log() and not is_ready, f"exit code {code}: {node.log()[-400:]}")

    with Directory() as store:
        good = {**aiven_settings("filesystem.FileSystemStorage"), "rsm.config.storage.root": str(store.root)}
        with temporary_process(*arguments(good)) as node:
            case.check("Aiven's keys start a node, without a warning", " WARN " not in node.log(), node.log())
        for key, value in REFUSED.items():
            is_rejected(f"{key}={value}", {**good, key: value}, key)
        for url in (f"tape://{store.root}", "no url"):
            is_rejected(f"{URL}={url}", {URL: url}, URL)
        switch = {"remote.log.storage.system.enable": "true"}
        is_rejected("tiered storage without a store", switch, URL)


def one_setting(case: Case) -> None:
    with Directory() as store, TieredCluster(case, store, [OTTLA], {}) as stage:
        (node,) = stage.nodes
        has_metadata_topic(stage)
        stage.create(NAME, [node])
        stage.write(NAME, 5)
        base = stage.tiered(NAME)
        stage.store_is_as_recorded("at first")
        stage.read("at first", NAME)
        has_metrics(stage)
        for time, offset in (("earliest", 0), ("earliest-local", base), ("latest-tiered", base - 1)):
            options = ["--bootstrap-server", node.bootstrap, "--topic", NAME, "--time", time]
            ran = tools.own([ottla_binary(), "kafka-get-offsets", *options])
            case.check(f"kafka-get-offsets --time {time}", ran.out == f"{NAME}:0:{offset}\n", ran)

        node.stop()
        start_and_verify(stage, "after a stop")
        node.kill()
        start_and_verify(stage, "after a kill")
        node.stop()
        start_without_store(stage)
        start_and_verify(stage, "after a start without the setting")
        stage.tiered(NAME)
        case.check("no remote storage warning is logged", not node.store_warnings(), node.store_warnings()[:3])

        count = len(stage.objects(NAME)) / len(segments.SUFFIXES)
        stage.configure(TOPIC, NAME, {"retention.bytes": 1})
        stage.expect("retention empties the store", lambda: not store.objects(), store.objects)
        stage.expect("deletions are counted", lambda: node.topic_metric("remotedeleterequests_total", NAME) >= count)
        for gauge in ("remotedeletelagbytes", "remotedeletelagsegments", "remotelogsizebytes"):
            expect_metric(stage, gauge, 0)


def start_and_verify(stage: TieredCluster, when: str) -> None:
    stage.start(*stage.nodes)
    stage.read(when, NAME)
    stage.write(NAME, 1)


def start_without_store(stage: TieredCluster) -> None:
    """The node must either fail to start, or serve without the topic."""
    (node,) = stage.nodes
    url = node.settings.pop(URL)
    try:
        stage.start(node)
    except RuntimeError as refusal:
        stage.case.check("a start without the setting is refused for that", "remote" in str(refusal), refusal)
    else:
        answer = stage.listed(node, NAME, EARLIEST)
        stage.case.check("without the setting no later log start offset is reported", answer["offset"] <= 0, answer)
    node.stop()
    node.settings[URL] = url


def has_metadata_topic(stage: TieredCluster) -> None:
    (node,) = stage.nodes
    partitions = stage.wait("there is no metadata topic", lambda: stage.partitions(node, segments.TOPIC))
    replicas = [partition["replicaNodes"] for partition in partitions]
    stage.case.check("the metadata topic has 50 partitions, with one replica", replicas == [[1]] * 50, replicas)
    answer = stage.ask(
        node,
        "DescribeConfigs",
        4,
        {"resources": [{"resourceType": TOPIC, "resourceName": segments.TOPIC, "configurationKeys": None}]},
    )
    for key, value in {"cleanup.policy": "delete", "retention.ms": "-1", "flush.messages": "1"}.items():
        found = replies.at(answer, f"/results/0/configs/name={key}/value")
        stage.case.check(f"the metadata topic has {key}={value}", found == value, found)


def has_metrics(stage: TieredCluster) -> None:
    (node,) = stage.nodes
    sizes = [size for name, size in stage.objects(NAME).items() if name.endswith(".log")]
    exact = {
        "remotecopybytes_total": sum(sizes),
        "remotecopyrequests_total": len(sizes),
        "remotelogsizebytes": sum(sizes),
        "remotelogmetadatacount": len(sizes),
        "remotecopylagbytes": 0,
        "remotecopylagsegments": 0,
        "remotecopyerrors_total": 0,
        "remotefetcherrors_total": 0,
    }
    for name, value in exact.items():
        expect_metric(stage, name, value)
    for name, least in {"remotefetchbytes_total": sum(sizes), "remotefetchrequests_total": len(sizes)}.items():
        stage.case.check(
            f"{name} is at least {least}", node.topic_metric(name, NAME) >= least, node.topic_metric(name, NAME)
        )


def expect_metric(stage: TieredCluster, metric: str, value: int) -> None:
    def found() -> float:
        return stage.nodes[0].topic_metric(metric, NAME)

    stage.expect(f"{metric} is {value}", lambda: found() == value, found)
