import java.util.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.*;
import org.apache.kafka.common.serialization.StringDeserializer;

/** A correct pipeline with the Java client. The argument is the group protocol: classic or consumer. */
public final class Pipeline {
    private static final String SHARE_GROUP = "workers";

    public static void main(String[] arguments) {
        Fixture.run(() -> {
            // This comes first, so that every node that knows the topic also knows the setting.
            var earliest = new AlterConfigOp(new ConfigEntry("share.auto.offset.reset", "earliest"), AlterConfigOp.OpType.SET);
            var group = new ConfigResource(ConfigResource.Type.GROUP, SHARE_GROUP);
            Fixture.ADMIN.incrementalAlterConfigs(Map.of(group, List.of(earliest))).all().get();
            Fixture.createTopics();
            Fixture.step("producing");
            for (int first = 0; first < Fixture.RECORDS; first += Fixture.BATCH) Fixture.produceBatch(first);
            Fixture.expect("The processed records", consume(arguments[0]), Fixture.input());
            copy(arguments[0]);
            Fixture.expect("The copied records", Fixture.readOutput(), Fixture.input());
            var all = Fixture.input().values().stream().flatMap(List::stream).toList();
            Fixture.expect("The share group's records", share(), new TreeSet<>(all));
        });
    }

    /** Processes at least once. It deduplicates by offset, so a record that was written twice still fails the test. */
    private static Map<String, List<String>> consume(String protocol) throws Exception {
        Fixture.step("consuming");
        var values = new TreeMap<String, List<String>>();
        var seen = new HashSet<String>();
        try (var consumer = member("billing", protocol)) {
            boolean uncommitted = false;
            while (Fixture.committed("billing") < Fixture.RECORDS) {
                for (var record : consumer.poll(Fixture.POLL)) {
                    if (seen.add(record.partition() + "@" + record.offset())) Fixture.append(values, record.key(), record.value());
                    uncommitted = true;
                }
                try {
                    if (uncommitted) consumer.commitSync();
                    uncommitted = false;
                } catch (CommitFailedException | RebalanceInProgressException error) {
                    System.err.println("The commit failed, and polling continues: " + error);
                }
            }
        }
        return values;
    }

    private static void copy(String protocol) {
        Fixture.step("copying in transactions");
        try (var consumer = member("copier", protocol); var producer = Fixture.producer(Map.of("transactional.id", "copier"))) {
            producer.initTransactions();
            var offsets = new HashMap<TopicPartition, OffsetAndMetadata>();
            while (offsets.values().stream().mapToLong(OffsetAndMetadata::offset).sum() < Fixture.RECORDS) {
                var records = consumer.poll(Fixture.POLL);
                consumer.resume(consumer.paused());
                if (records.isEmpty()) continue;
                producer.beginTransaction();
                try {
                    for (var record : records) producer.send(new ProducerRecord<>(Fixture.OUTPUT, record.partition(), record.key(), record.value()));
                    producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
                    producer.commitTransaction();
                    offsets.putAll(records.nextOffsets());
                } catch (ApplicationRecoverableException | OutOfOrderSequenceException | TimeoutException fatal) {
                    // Chaos must not fence a producer, or block it for max.block.ms.
                    throw fatal;
                } catch (KafkaException error) {
                    System.err.println("Aborting the transaction: " + error);
                    producer.abortTransaction();
                    for (var partition : records.partitions()) consumer.seek(partition, records.records(partition).get(0).offset());
                    // Back off for one poll: every attempt fails until a heartbeat reports the eviction.
                    consumer.pause(consumer.assignment());
                }
            }
        }
    }

    /** Processes records until the broker has an acknowledgement for each. */
    private static Set<String> share() throws Exception {
        Fixture.step("consuming in a share group");
        var values = new TreeSet<String>();
        var settings = Fixture.settings(Map.of("group.id", SHARE_GROUP, "max.poll.records", Fixture.BATCH));
        try (var consumer = new KafkaShareConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(Fixture.INPUT));
            while (values.size() < Fixture.RECORDS || shareLag() > 0) {
                for (var record : consumer.poll(Fixture.POLL)) values.add(record.value());
                for (var result : consumer.commitSync().values()) {
                    result.ifPresent(error -> System.err.println("An acknowledgement failed, and polling continues: " + error));
                }
            }
        }
        return values;
    }

    /** A partition whose lag is unknown counts as lagging. */
    private static long shareLag() throws Exception {
        var result = Fixture.ADMIN.listShareGroupOffsets(Map.of(SHARE_GROUP, new ListShareGroupOffsetsSpec()));
        return result.all().get().get(SHARE_GROUP).values().stream().mapToLong(info -> info == null ? 1 : info.lag().orElse(1L)).sum();
    }

    private static Consumer<String, String> member(String group, String protocol) {
        // Small polls make the test commit several times.
        var consumer = Fixture.consumer(Map.of("group.id", group, "group.protocol", protocol, "max.poll.records", Fixture.BATCH));
        // Without a listener, the consumer protocol's background thread can remove partitions between two polls.
        consumer.subscribe(List.of(Fixture.INPUT), new ConsumerRebalanceListener() {
            public void onPartitionsAssigned(Collection<TopicPartition> partitions) {}

            public void onPartitionsRevoked(Collection<TopicPartition> partitions) {}
        });
        return consumer;
    }
}
