"""A restore keeps what the target topic has set itself, and holds it as older and managed clusters allow."""

from functools import partial

from confluent_kafka import Producer

from compat.harness import same
from compat.suites.copy.proxy import Proxy
from compat.suites.copy.source import numbered, write
from compat.support.frames import api_key

from .stage import ALTER_CONFIGS, UNCHANGED, Gate, Site, Stage
from .test_checks import small


def interrupt(site, copy, line):
    """Kills a restore at its first batch, and returns its output."""
    with Gate(site.bootstrap, 0) as gate:
        command = site.restore(copy, line, gate)
        assert gate.stops(command), command.output()
        command.kill()
    return command.output()


def prepared_topic(make_site, stage):
    site = make_site(stage)
    _, copy = small(site)
    own = {"retention.ms": "-1", "retention.bytes": "-1", "max.message.bytes": "5000000", "delete.retention.ms": "5"}
    name = site.create(1, own)
    interrupt(site, copy, f"--as {name}")
    site.restore(copy, f"--as {name}").ends_with(0)
    same({key: site.config(name)[key] for key in own}, own)

    name = site.create(1, {"retention.ms": "2592000000"})
    assert "alone, with --topic, and add --config retention.ms=2592000000" in interrupt(site, copy, f"--as {name}")
    site.restore(copy, f"--as {name}").ends_with(1, "--config retention.ms=VALUE", UNCHANGED)
    site.restore(copy, f"--as {name} --config retention.ms=2592000000").ends_with(0)
    same((len(site.records(name)), site.config(name)["retention.ms"]), (1, "2592000000"))


test_a_prepared_topic_keeps_its_settings_across_a_kill = partial(prepared_topic, Stage.one_node)
test_a_prepared_topic_keeps_its_settings_across_a_kill_on_kafka = partial(prepared_topic, Stage.kafka)


def test_the_retention_and_compaction_of_a_prepared_topic_are_checked(stage):
    site = Site(stage, stage.plain(settings={"log.retention.ms": -1}).start().bootstrap)
    _, copy = small(site, records=numbered("old", 3))
    name = site.create(1, {"retention.ms": "60000"})
    site.restore(copy, f"--as {name}").ends_with(1, "retention.ms=60000 would delete", UNCHANGED)
    name = site.create(1, {"cleanup.policy": "compact"})
    site.restore(copy, f"--as {name}").ends_with(1, "compaction would delete", "alone, with --topic", UNCHANGED)
    site.restore(copy, f"--as {name} --config cleanup.policy=compact").ends_with(0)


def test_the_policy_changes_only_for_records_without_a_key(stage):
    site, changes = stage.one_node(), []

    def note(_, request):
        if api_key(request) == ALTER_CONFIGS and b"cleanup.policy" in request:
            changes.append(request)
        return request

    for policy, key, count in (("compact,delete", "k", 0), ("delete", None, 0), ("compact", None, 1)):
        _, copy = small(site, records=[{"key": key, "value": "v"}])
        name = f"restored-{len(site.topics())}"
        with Proxy(site.bootstrap, hook=note) as proxy:
            site.restore(copy, f"--as {name} --config cleanup.policy={policy}", proxy).ends_with(0)
        config = site.config(name)
        same((len(changes), config["cleanup.policy"], config["min.compaction.lag.ms"]), (count, policy, "0"))


def test_kafka_3s_limit_on_timestamps_is_lifted_and_returns(stage):
    site = Site(stage, stage.plain("--as-version", "3.9").start().bootstrap)
    _, copy = small(stage.one_node(), {"retention.ms": "-1"}, numbered("old", 3))
    key = "message.timestamp.difference.max.ms"
    name = site.create(1, {key: "60000"})
    site.restore(copy, f"--as {name}").ends_with(0)
    same((len(site.records(name)), site.config(name)[key]), (3, "60000"))


def test_a_copy_without_settings_needs_a_policy(stage):
    site = stage.one_node()
    _, copy = small(site)
    seed = copy / "seed.yaml"
    seed.write_text(seed.read_text().replace("      config: {}\n", ""))
    site.restore(copy, "--as new").ends_with(
        1, "--config cleanup.policy=compact", "--allow missing-settings", UNCHANGED
    )
    site.restore(copy, "--as new --config cleanup.policy=compact").ends_with(0)
    site.restore(copy, "--as kept --allow missing-settings").ends_with(0)
    name = site.create(1, {"cleanup.policy": "compact", "retention.ms": "999999999"})
    site.restore(copy, f"--as {name}").ends_with(0)
    same([site.config(it)["retention.ms"] for it in ("kept", name)], ["-1", "999999999"])


def test_only_a_topic_that_has_lost_records_is_called_partial(stage):
    source, site = stage.one_node(), stage.one_node()
    short, _ = small(source)
    long = source.create(1)
    write(Producer(source.settings), long, [{"value": "v"}] * 3)
    allowed = "topics,settings,keys,open-transactions,deleted-records,schemas,groups"
    command = site.restore(source.copy(f"--topic topic.* --last 2 --until 2200-01-01 --allow-missing {allowed}"))
    command.ends_with(0, f"only a part of topic {long}: it was made with --last\\.")
    assert f"only a part of topic {short}" not in command.output(), command.output()
