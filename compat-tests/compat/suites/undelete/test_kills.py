"""Whatever is killed at whichever step, the topic returns with exactly its committed records and offsets."""

from functools import partial

from compat.suites.restore.stage import Gate

from .load import TOPIC, Load

# The key of Ottla's own API.
PEER = 0x4F74
UNDELETE = f"--topic {TOPIC}"
BEFORE_DELETION, AFTER_DELETION, DURING_UNDELETE, AFTER_UNDELETE = range(4)


def under_load(stage):
    stage.start(3)
    load = stage.case.enter(Load(stage))
    load.continues()
    return load


def the_controller(stage):
    return [stage.controller()]


def another_node(stage):
    controller = stage.controller()
    return [next(node for node in stage.cluster.nodes if node is not controller)]


def all_nodes(stage):
    return stage.cluster.nodes


def kill_at(step, choose, stage):
    """Each node leads a partition. A single victim stays down until the topic is back."""
    load, cluster = under_load(stage), stage.cluster
    victims = choose(stage)

    def reached(now):
        if now == step:
            for node in victims:
                node.kill()
            if not cluster.running():
                cluster.start(*victims)

    reached(BEFORE_DELETION)
    load.delete_topic()
    reached(AFTER_DELETION)
    if step == DURING_UNDELETE:
        with Gate(cluster.bootstrap, 0, [PEER]) as gate:
            command = stage.ottla(f"undelete {UNDELETE}", gate)
            assert gate.stops(command), command.output()
            gate.opened.set()
            reached(DURING_UNDELETE)
            # With a majority left, the command finds another broker by itself.
            assert command.ended() == 0 or choose is all_nodes, command.output()
    stage.undelete(UNDELETE)
    reached(AFTER_UNDELETE)
    if down := [node for node in victims if not node.process]:
        cluster.start(*down)
    load.continues()
    load.verify()


test_the_controller_before_the_deletion = partial(kill_at, BEFORE_DELETION, the_controller)
test_the_controller_after_the_deletion = partial(kill_at, AFTER_DELETION, the_controller)
test_the_controller_during_the_undelete = partial(kill_at, DURING_UNDELETE, the_controller)
test_the_controller_after_the_undelete = partial(kill_at, AFTER_UNDELETE, the_controller)
test_another_node_before_the_deletion = partial(kill_at, BEFORE_DELETION, another_node)
test_another_node_after_the_deletion = partial(kill_at, AFTER_DELETION, another_node)
test_another_node_during_the_undelete = partial(kill_at, DURING_UNDELETE, another_node)
test_another_node_after_the_undelete = partial(kill_at, AFTER_UNDELETE, another_node)
test_all_nodes_before_the_deletion = partial(kill_at, BEFORE_DELETION, all_nodes)
test_all_nodes_after_the_deletion = partial(kill_at, AFTER_DELETION, all_nodes)
test_all_nodes_during_the_undelete = partial(kill_at, DURING_UNDELETE, all_nodes)
test_all_nodes_after_the_undelete = partial(kill_at, AFTER_UNDELETE, all_nodes)


def test_the_command(stage):
    """Its request arrives before the next run, and then once more after it."""
    load = under_load(stage)
    load.delete_topic()
    with Gate(stage.cluster.bootstrap, 0, [PEER]) as gate:
        command = stage.ottla(f"undelete {UNDELETE}", gate)
        assert gate.stops(command), command.output()
        command.kill()
        gate.deliver()
        stage.undelete(UNDELETE)
        load.continues()
        gate.deliver()
    load.continues()
    load.verify()
