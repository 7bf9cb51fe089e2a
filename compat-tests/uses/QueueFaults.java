package uses;

import org.apache.kafka.clients.admin.ListTopicsOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.TopicPartitionInfo;
import uses.Worker.Group;

import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ExecutionException;
import java.util.stream.IntStream;

import static java.nio.charset.StandardCharsets.UTF_8;
import static uses.Expect.await;
import static uses.Expect.expect;

/** Share groups on three nodes: one is the share coordinator, one leads the partition, and one leads the dead-letter topic. */
final class QueueFaults {
    private static final String STATE_TOPIC = "__share_group_state";
    private static final int RECORDS = 300;

    @Use("The share coordinator is killed amid acknowledgements")
    static void coordinatorKilled(Trial trial) throws Exception {
        workThroughKill(trial, 0);
    }

    @Use("The partition's leader is killed amid acknowledgements")
    static void leaderKilled(Trial trial) throws Exception {
        workThroughKill(trial, 1);
    }

    /** The victim is so many nodes after the share coordinator. */
    private static void workThroughKill(Trial trial, int victim) throws Exception {
        int coordinator = coordinator(trial);
        var letters = topic(trial, "dlq." + trial.name, coordinator + 2, Map.of("errors.deadletterqueue.group.enable", "true"));
        var source = new TopicPartition(trial.name, 0);
        var group = Group.of(trial, trial.name, source, "share.record.lock.duration.ms=5000", "share.delivery.count.limit=10",
                "errors.deadletterqueue.topic.name=" + letters.topic(), "errors.deadletterqueue.copy.record.enable=true");
        // The source is made last, so that its leader has the group's settings when it serves.
        topic(trial, source.topic(), coordinator + 1, Map.of());
        var producer = trial.producer("batch.size=200");
        IntStream.range(0, RECORDS).forEach(i -> producer.send(new ProducerRecord<>(source.topic(), 0, "k", "" + i)));
        producer.flush();

        var worker = group.join("max.poll.records=20", "share.acquire.mode=record_limit");
        Set<Long> delivered = new TreeSet<>(), confirmed = new TreeSet<>();
        boolean isKilled = false;
        long deadline = System.nanoTime() + 3 * Expect.PATIENCE.toNanos();
        // An acknowledgement whose answer was lost may count. So the end is where the coordinator says.
        while (delivered.size() < RECORDS || !isDone(group)) {
            if (System.nanoTime() - deadline > 0) {
                throw new AssertionError(delivered.size() + " delivered, " + confirmed.size() + " confirmed, lag " + group.lag());
            }
            if (!worker.poll()) {
                continue;
            }
            for (var record : worker.held) {
                expect("value", record.offset(), record.value());
                expect(Worker.shown(record) + " was confirmed before", false, confirmed.contains(record.offset()));
                delivered.add(record.offset());
            }
            if (!isKilled && delivered.size() > RECORDS / 3) {
                Broker.kill(node(coordinator + victim));
                isKilled = true;
            }
            if (worker.settle(QueueFaults::verdict).equals("ok")) {
                worker.held.stream().filter(record -> verdict(record) != AcknowledgeType.RELEASE).forEach(record -> confirmed.add(record.offset()));
            }
        }
        await("dead letters", IntStream.range(0, RECORDS).filter(i -> i % 10 == 0).boxed().toList(),
                () -> trial.read(letters).stream().map(letter -> Integer.parseInt(new String(letter.value(), UTF_8))).distinct().sorted().toList());
        worker.consumer.close();
        Broker.start(node(coordinator + victim));
    }

    /** Some are released once, so that the state has holes. */
    private static AcknowledgeType verdict(ConsumerRecord<String, String> record) {
        return record.offset() % 10 == 0 ? AcknowledgeType.REJECT
                : record.offset() % 7 == 0 && record.deliveryCount().orElseThrow() == 1 ? AcknowledgeType.RELEASE : AcknowledgeType.ACCEPT;
    }

    private static boolean isDone(Group group) throws Exception {
        try {
            return group.lag() == 0;
        } catch (ExecutionException e) {
            return false;
        }
    }

    private static int node(int number) {
        return (number - 1) % 3 + 1;
    }

    /** There is one for all groups. A first group has its topic made. */
    private static int coordinator(Trial trial) throws Exception {
        if (!trial.admin.listTopics(new ListTopicsOptions().listInternal(true)).names().get().contains(STATE_TOPIC)) {
            var first = topic(trial, "first", 1, Map.of());
            trial.producer().send(new ProducerRecord<>(first.topic(), "v")).get();
            var worker = Group.of(trial, "first", first).join();
            worker.accept(1);
            worker.consumer.close();
        }
        return replicated(trial, STATE_TOPIC).leader().id();
    }

    private static TopicPartition topic(Trial trial, String name, int leader, Map<String, String> settings) throws Exception {
        var replicas = List.of(node(leader), node(leader + 1), node(leader + 2));
        trial.admin.createTopics(List.of(new NewTopic(name, Map.of(0, replicas)).configs(settings))).all().get();
        expect("the leader of " + name, node(leader), replicated(trial, name).leader().id());
        return new TopicPartition(name, 0);
    }

    private static TopicPartitionInfo replicated(Trial trial, String topic) throws Exception {
        var found = new TopicPartitionInfo[1];
        await("in-sync replicas of " + topic, 3, () -> {
            found[0] = trial.admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().get(0);
            return found[0].isr().size();
        });
        return found[0];
    }
}
