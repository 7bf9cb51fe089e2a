import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.*;
import org.apache.kafka.common.errors.*;

import java.time.Duration;
import java.util.*;
import java.util.concurrent.TimeUnit;

/** The calls and scenarios that differ in the Java client 2.1.1, or that it does not support. */
final class VersionSpecific extends Scenarios {
    static final String CLIENT = "java";
    static final Class<? extends Throwable> INVALID_RECORD = InvalidRecordException.class;

    static OffsetAndMetadata committed(Consumer<?, ?> consumer, TopicPartition partition) {
        return consumer.committed(Set.of(partition)).get(partition);
    }

    static TopicDescription describeTopic(String topic) throws Exception {
        return admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic);
    }

    static void setOffsets(String group, Map<TopicPartition, OffsetAndMetadata> offsets) throws Exception {
        admin.alterConsumerGroupOffsets(group, offsets).all().get();
    }

    /** Changes the configuration of a topic that was created with its own retention.ms. */
    static void checkConfigChanges(String topic) throws Exception {
        alter(topic, AlterConfigOp.OpType.SET, "max.message.bytes", "12345").get();
        alter(topic, AlterConfigOp.OpType.APPEND, "cleanup.policy", "compact").get();
        alter(topic, AlterConfigOp.OpType.DELETE, "retention.ms", "").get();
        Config config = describe(topic);
        same("12345", config.get("max.message.bytes").value());
        same("delete,compact", config.get("cleanup.policy").value());
        same("604800000", config.get("retention.ms").value());
        alter(topic, AlterConfigOp.OpType.SUBTRACT, "cleanup.policy", "compact").get();
        same("delete", describe(topic).get("cleanup.policy").value());
    }

    static KafkaFuture<Void> alter(String topic, AlterConfigOp.OpType type, String key, String value) {
        return admin.incrementalAlterConfigs(
            Map.of(resource(topic), List.of(new AlterConfigOp(new ConfigEntry(key, value), type)))).all();
    }

    static GroupType typeOf(String group) throws Exception {
        return admin.describeConsumerGroups(List.of(group)).all().get().get(group).type();
    }

    static void register() {
        ALL.put("group-cooperative", () -> twoMembers("org.apache.kafka.clients.consumer.CooperativeStickyAssignor"));

        ALL.put("group-killed-member", () -> {
            String topic = topic(2), group = name();
            Object[] with = {"group.id", group, "session.timeout.ms", "6000", "heartbeat.interval.ms", "300"};
            Member lost = new Member(topic, with);
            until("all partitions", () -> lost.assigned.size() == 2);
            lost.closer = consumer -> consumer.close(CloseOptions.groupMembershipOperation(CloseOptions.GroupMembershipOperation.REMAIN_IN_GROUP));
            lost.close();
            long begin = System.nanoTime();
            try (Member next = new Member(topic, with)) {
                until("the partitions of the lost member", () -> next.assigned.size() == 2);
            }
            check(System.nanoTime() - begin > TimeUnit.SECONDS.toNanos(3), "removed before its session had ended");
        });

        ALL.put("static-member", () -> {
            String topic = topic(4), group = name();
            Object[] a = {"group.id", group, "group.instance.id", "a", "session.timeout.ms", "20000", "heartbeat.interval.ms", "300"};
            Object[] b = {"group.id", group, "group.instance.id", "b", "session.timeout.ms", "20000", "heartbeat.interval.ms", "300"};
            try (Member first = new Member(topic, a)) {
                Member second = new Member(topic, b);
                until("two and two", () -> first.assigned.size() == 2 && second.assigned.size() == 2);
                Set<TopicPartition> had = Set.copyOf(second.assigned);
                int assignments = first.assignments;
                second.close();
                try (Member back = new Member(topic, b)) {
                    until("the same partitions", () -> back.assigned.equals(had));
                }
                same(assignments, first.assignments);
            }
        });

        ALL.put("static-member-fenced", () -> {
            String topic = topic(2), group = name();
            Object[] with = {"group.id", group, "group.instance.id", "a", "heartbeat.interval.ms", "300"};
            try (Member first = new Member(topic, with)) {
                until("all partitions", () -> first.assigned.size() == 2);
                try (Member second = new Member(topic, with)) {
                    until("the older is fenced", () -> first.error instanceof FencedInstanceIdException);
                    until("all partitions", () -> second.assigned.size() == 2);
                }
            }
        });

        ALL.put("consumer-group-resume", () -> {
            String topic = topic(1), group = name();
            produce(topic, 0, 10);
            try (var consumer = consumer("group.id", group, "group.protocol", "consumer")) {
                consumer.subscribe(List.of(topic));
                read(consumer, 4);
                consumer.commitSync(Map.of(new TopicPartition(topic, 0), new OffsetAndMetadata(4)));
            }
            try (var consumer = consumer("group.id", group, "group.protocol", "consumer")) {
                consumer.subscribe(List.of(topic));
                same(4L, read(consumer, 6).get(0).offset());
                same(GroupType.CONSUMER, typeOf(group));
            }
        });

        ALL.put("consumer-group-shared", () -> share("group.id", name(), "group.protocol", "consumer"));

        ALL.put("consumer-group-mixed", () -> {
            String topic = topic(4), group = name();
            try (Member classic = new Member(topic, "group.id", group, "heartbeat.interval.ms", "300")) {
                until("all partitions", () -> classic.assigned.size() == 4);
                try (Member modern = new Member(topic, "group.id", group, "group.protocol", "consumer")) {
                    until("two and two", () -> classic.assigned.size() == 2 && modern.assigned.size() == 2);
                    check(Collections.disjoint(classic.assigned, modern.assigned), "assigned twice");
                    same(GroupType.CONSUMER, typeOf(group));
                }
                until("all partitions again", () -> classic.assigned.size() == 4);
                same(GroupType.CLASSIC, typeOf(group));
                same(null, classic.error);
            }
        });

        ALL.put("consumer-group-pattern", () -> {
            String prefix = name();
            produce(prefix + "-one", 0, 1);
            produce(prefix + "-1", 0, 1);
            try (var consumer = consumer("group.id", name(), "group.protocol", "consumer")) {
                consumer.subscribe(new SubscriptionPattern(prefix + "-[a-z]+"));
                same(prefix + "-one", read(consumer, 1).get(0).topic());
                same(Set.of(new TopicPartition(prefix + "-one", 0)), consumer.assignment());
                produce(prefix + "-two", 0, 1);
                // A broker matches a group's patterns again after ten seconds at the earliest.
                until("a record of the later topic", () -> consumer.poll(Duration.ofMillis(100)).records(prefix + "-two").iterator().hasNext());
            }
        });

        ALL.put("auto-create-refused", () -> {
            String topic = name();
            try (var consumer = consumer("group.id", name(), "allow.auto.create.topics", "false")) {
                consumer.subscribe(List.of(topic));
                for (int i = 0; i < 8; i++) consumer.poll(Duration.ofMillis(50));
            }
            check(!admin.listTopics().names().get().contains(topic), "it was made");
        });

        ALL.put("admin-topics", () -> {
            String topic = name();
            var made = admin.createTopics(List.of(new NewTopic(topic, Optional.empty(), Optional.empty())));
            same(1, made.numPartitions(topic).get());
            same(1, made.replicationFactor(topic).get());
            Uuid id = made.topicId(topic).get();
            check(made.config(topic).get().entries().size() > 20, "few configurations were returned");
            check(admin.listTopics().names().get().contains(topic), "not listed");
            TopicDescription seen = admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic);
            same(id, seen.topicId());
            same(1, seen.partitions().get(0).replicas().size());
            same(1, seen.partitions().get(0).isr().size());
            same(topic, admin.describeTopics(TopicCollection.ofTopicIds(List.of(id))).allTopicIds().get().get(id).name());
            admin.createTopics(List.of(new NewTopic(name(), 3, (short) -1)), new CreateTopicsOptions().validateOnly(true)).all().get();
            admin.deleteTopics(TopicCollection.ofTopicIds(List.of(id))).all().get();
            check(!admin.listTopics().names().get().contains(topic), "still listed");
            fails(UnknownTopicOrPartitionException.class, admin.describeTopics(List.of(topic)).allTopicNames());
        });

        ALL.put("admin-groups", () -> {
            String topic = topic(1), group = name();
            try (Member member = new Member(topic, "group.id", group, "client.id", "someone")) {
                until("all partitions", () -> member.assigned.size() == 1);
                var seen = admin.describeConsumerGroups(List.of(group)).all().get().get(group);
                same(GroupState.STABLE, seen.groupState());
                same("range", seen.partitionAssignor());
                var one = seen.members().iterator().next();
                same("someone", one.clientId());
                same(Set.of(new TopicPartition(topic, 0)), one.assignment().topicPartitions());
                check(admin.listGroups().all().get().stream().anyMatch(g -> g.groupId().equals(group)), "not listed");
                fails(GroupNotEmptyException.class, admin.deleteConsumerGroups(List.of(group)).all());
            }
            until("an empty group", () -> admin.describeConsumerGroups(List.of(group)).all().get().get(group).groupState() == GroupState.EMPTY);
            admin.deleteConsumerGroups(List.of(group)).all().get();
            fails(GroupIdNotFoundException.class, admin.deleteConsumerGroups(List.of(group)).all());
            fails(GroupIdNotFoundException.class, admin.describeConsumerGroups(List.of(group)).all());
        });

        ALL.put("admin-list-offsets", () -> {
            String topic = topic(1);
            TopicPartition tp = new TopicPartition(topic, 0);
            same(-1L, admin.listOffsets(Map.of(tp, OffsetSpec.maxTimestamp())).partitionResult(tp).get().offset());
            try (var producer = producer()) {
                for (long t : new long[] {1000, 5000, 3000}) producer.send(new ProducerRecord<>(topic, 0, t, null, bytes("x"))).get();
            }
            same(0L, admin.listOffsets(Map.of(tp, OffsetSpec.earliest())).partitionResult(tp).get().offset());
            same(3L, admin.listOffsets(Map.of(tp, OffsetSpec.latest())).partitionResult(tp).get().offset());
            var max = admin.listOffsets(Map.of(tp, OffsetSpec.maxTimestamp())).partitionResult(tp).get();
            same(1L, max.offset());
            same(5000L, max.timestamp());
            same(1L, admin.listOffsets(Map.of(tp, OffsetSpec.forTimestamp(2000))).partitionResult(tp).get().offset());
            same(-1L, admin.listOffsets(Map.of(tp, OffsetSpec.forTimestamp(9000))).partitionResult(tp).get().offset());
            same(0L, admin.listOffsets(Map.of(tp, OffsetSpec.earliestLocal())).partitionResult(tp).get().offset());
            same(-1L, admin.listOffsets(Map.of(tp, OffsetSpec.latestTiered())).partitionResult(tp).get().offset());
        });

        ALL.put("admin-cluster", () -> {
            var cluster = admin.describeCluster();
            same(1, cluster.nodes().get().size());
            same(1, cluster.controller().get().id());
            same(22, cluster.clusterId().get().length());
            var quorum = admin.describeMetadataQuorum().quorumInfo().get();
            same(1, quorum.leaderId());
            same(1, quorum.voters().size());
            check(admin.describeFeatures().featureMetadata().get().finalizedFeatures().containsKey("metadata.version"), "no metadata.version");
        });

        ALL.put("error-config-alter", () -> {
            String topic = topic(1);
            fails(InvalidConfigurationException.class, alter(topic, AlterConfigOp.OpType.SET, "no.such.key", "1"));
            fails(InvalidConfigurationException.class, alter(topic, AlterConfigOp.OpType.SET, "segment.bytes", "1"));
            fails(InvalidConfigurationException.class, alter(topic, AlterConfigOp.OpType.APPEND, "retention.ms", "1"));
            fails(UnknownTopicOrPartitionException.class, alter(name(), AlterConfigOp.OpType.SET, "retention.ms", "1"));
        });

        ALL.put("transaction-offsets", () -> Transactions.offsets(
            (producer, offsets, consumer, group) -> producer.sendOffsetsToTransaction(offsets, consumer.groupMetadata())));
    }
}
