import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.errors.*;

import java.util.*;

/** Completes ../java/Scenarios.java for the Java client 2.1.1, which sends the oldest requests that Kafka 4 accepts. */
final class VersionSpecific extends Scenarios {
    static final String CLIENT = "java-2.1";
    /** This client does not know the error code. */
    static final Class<? extends Throwable> INVALID_RECORD = UnknownServerException.class;

    static OffsetAndMetadata committed(Consumer<?, ?> consumer, TopicPartition partition) {
        return consumer.committed(partition);
    }

    static TopicDescription describeTopic(String topic) throws Exception {
        return admin.describeTopics(List.of(topic)).all().get().get(topic);
    }

    static void setOffsets(String group, Map<TopicPartition, OffsetAndMetadata> offsets) throws Exception {
        try (var consumer = consumer("group.id", group)) {
            consumer.assign(offsets.keySet());
            consumer.commitSync(offsets);
        }
    }

    /** Changes the configuration of a topic that was created with its own retention.ms. */
    static void checkConfigChanges(String topic) throws Exception {
        alter(topic, "max.message.bytes", "12345", "cleanup.policy", "delete,compact").get();
        Config config = describe(topic);
        same("12345", config.get("max.message.bytes").value());
        same("delete,compact", config.get("cleanup.policy").value());
        same("604800000", config.get("retention.ms").value());
    }

    /** This client replaces all of a topic's configuration. */
    static KafkaFuture<Void> alter(String topic, String... configs) {
        List<ConfigEntry> entries = new ArrayList<>();
        pairs(configs).forEach((key, value) -> entries.add(new ConfigEntry(key, value)));
        return admin.alterConfigs(Map.of(resource(topic), new Config(entries))).all();
    }

    static void register() {
        ALL.put("admin-topics", () -> {
            // -1 for a default came with a later client.
            String topic = topic(3);
            check(admin.listTopics().names().get().contains(topic), "not listed");
            TopicDescription seen = admin.describeTopics(List.of(topic)).all().get().get(topic);
            same(3, seen.partitions().size());
            same(1, seen.partitions().get(0).replicas().size());
            same(1, seen.partitions().get(0).isr().size());
            admin.createTopics(List.of(new NewTopic(name(), 3, (short) 1)), new CreateTopicsOptions().validateOnly(true)).all().get();
            String placed = name();
            admin.createTopics(List.of(new NewTopic(placed, Map.of(0, List.of(1), 1, List.of(1))))).all().get();
            same(2, admin.describeTopics(List.of(placed)).all().get().get(placed).partitions().size());
            admin.deleteTopics(List.of(topic)).all().get();
            check(!admin.listTopics().names().get().contains(topic), "still listed");
            fails(UnknownTopicOrPartitionException.class, admin.describeTopics(List.of(topic)).all());
        });

        ALL.put("admin-groups", () -> {
            String topic = topic(1), group = name();
            try (Member member = new Member(topic, "group.id", group, "client.id", "someone")) {
                until("all partitions", () -> member.assigned.size() == 1);
                var seen = admin.describeConsumerGroups(List.of(group)).all().get().get(group);
                same(ConsumerGroupState.STABLE, seen.state());
                same("range", seen.partitionAssignor());
                var one = seen.members().iterator().next();
                same("someone", one.clientId());
                same(Set.of(new TopicPartition(topic, 0)), one.assignment().topicPartitions());
                check(admin.listConsumerGroups().all().get().stream().anyMatch(g -> g.groupId().equals(group)), "not listed");
                fails(GroupNotEmptyException.class, admin.deleteConsumerGroups(List.of(group)).all());
            }
            until("an empty group", () -> admin.describeConsumerGroups(List.of(group)).all().get().get(group).state() == ConsumerGroupState.EMPTY);
            admin.deleteConsumerGroups(List.of(group)).all().get();
            fails(GroupIdNotFoundException.class, admin.deleteConsumerGroups(List.of(group)).all());
            same(ConsumerGroupState.DEAD, admin.describeConsumerGroups(List.of(group)).all().get().get(group).state());
        });

        ALL.put("admin-cluster", () -> {
            var cluster = admin.describeCluster();
            same(1, cluster.nodes().get().size());
            same(1, cluster.controller().get().id());
            same(22, cluster.clusterId().get().length());
        });

        ALL.put("error-config-alter", () -> {
            String topic = topic(1);
            fails(InvalidConfigurationException.class, alter(topic, "no.such.key", "1"));
            fails(InvalidConfigurationException.class, alter(topic, "segment.bytes", "1"));
            fails(UnknownTopicOrPartitionException.class, alter(name(), "retention.ms", "1"));
        });

        ALL.put("transaction-offsets", () -> Transactions.offsets(
            (producer, offsets, consumer, group) -> producer.sendOffsetsToTransaction(offsets, group)));
    }
}
