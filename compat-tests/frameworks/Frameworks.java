import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.config.TopicConfig;
import org.apache.kafka.common.serialization.Deserializer;
import org.apache.kafka.common.serialization.LongDeserializer;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.Consumed;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.kstream.Produced;

import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Properties;
import java.util.TreeMap;
import java.util.concurrent.Callable;

/**
 * What the suite `frameworks` needs of Java. Prints a line per check: `NAME ok`, or `NAME fail WHY`.
 * <pre>
 * Frameworks streams BOOTSTRAP STATE_DIRECTORY    counts words, twice, the second time without its local state
 * Frameworks streams-group BOOTSTRAP STATE_DIRECTORY    the same in a streams group (KIP-1071) of two instances, of which one stops
 * Frameworks fill BOOTSTRAP                       makes what is to be mirrored: a topic with its own configuration, records, a group
 * Frameworks mirrored BOOTSTRAP ALIAS             whether a mirror of that is there
 * </pre>
 */
public final class Frameworks {
    static final int LINES = 2000;
    static final String[] WORDS = {"ant", "bee", "cat", "dog", "eel", "fox", "gnu", "hen"};

    static void check(String name, Callable<String> why) {
        String said;
        try {
            said = why.call();
        } catch (Exception e) {
            said = e.toString();
        }
        System.out.println(said == null ? name + " ok" : name + " fail " + said.replace('\n', ' '));
    }

    /** Null once `what` is null, else what it said last. */
    static String within(int seconds, Callable<String> what) throws Exception {
        long deadline = System.nanoTime() + seconds * 1_000_000_000L;
        String said;
        while ((said = what.call()) != null && System.nanoTime() < deadline) Thread.sleep(50);
        return said;
    }

    static String equal(Object expected, Object found) {
        return expected.equals(found) ? null : "expected " + expected + ", found " + found;
    }

    static void create(Admin admin, String topic, int partitions, Map<String, String> configs) throws Exception {
        admin.createTopics(List.of(new NewTopic(topic, partitions, (short) 1).configs(configs))).all().get();
    }

    static <V> List<ConsumerRecord<String, V>> readAll(String bootstrap, String topic, Deserializer<V> values) {
        return readAll(bootstrap, topic, values, "read_uncommitted");
    }

    static <V> List<ConsumerRecord<String, V>> readAll(String bootstrap, String topic, Deserializer<V> values, String isolation) {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "auto.offset.reset", "earliest", "isolation.level", isolation, "fetch.max.wait.ms", 100);
        var out = new java.util.ArrayList<ConsumerRecord<String, V>>();
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), values)) {
            var partitions = consumer.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList();
            consumer.assign(partitions);
            consumer.seekToBeginning(partitions);
            var ends = consumer.endOffsets(partitions);
            while (partitions.stream().anyMatch(p -> consumer.position(p) < ends.get(p))) consumer.poll(Duration.ofMillis(100)).forEach(out::add);
        }
        return out;
    }

    static void words(String bootstrap, Map<String, Long> expected) {
        try (var producer = new KafkaProducer<>(Map.of("bootstrap.servers", bootstrap), new StringSerializer(), new StringSerializer())) {
            for (int i = 0; i < LINES; i++) {
                String a = WORDS[i % WORDS.length], b = WORDS[i * 7 % 5];
                producer.send(new ProducerRecord<>("streams-in", "line-" + i, a + " " + b));
                expected.merge(a, 1L, Long::sum);
                expected.merge(b, 1L, Long::sum);
            }
        }
    }

    static KafkaStreams counting(String bootstrap, String state) {
        return counting(bootstrap, state, Map.of());
    }

    static KafkaStreams counting(String bootstrap, String state, Map<String, String> more) {
        var builder = new StreamsBuilder();
        builder.stream("streams-in", Consumed.with(Serdes.String(), Serdes.String()))
            .flatMapValues(line -> Arrays.asList(line.split(" ")))
            .groupBy((key, word) -> word, org.apache.kafka.streams.kstream.Grouped.with("by-word", Serdes.String(), Serdes.String()))
            .count(Materialized.as("counts"))
            .toStream().to("streams-out", Produced.with(Serdes.String(), Serdes.Long()));
        var config = new Properties();
        config.putAll(Map.of(StreamsConfig.APPLICATION_ID_CONFIG, "words", StreamsConfig.BOOTSTRAP_SERVERS_CONFIG, bootstrap,
            StreamsConfig.STATE_DIR_CONFIG, state, StreamsConfig.NUM_STREAM_THREADS_CONFIG, 2, StreamsConfig.COMMIT_INTERVAL_MS_CONFIG, 200,
            "repartition.purge.interval.ms", 200, StreamsConfig.consumerPrefix("auto.offset.reset"), "earliest"));
        config.putAll(more);
        var streams = new KafkaStreams(builder.build(), config);
        streams.start();
        return streams;
    }

    /** By default its members stay in their group until their sessions end. */
    static void leave(KafkaStreams streams) {
        streams.close(new KafkaStreams.CloseOptions().leaveGroup(true).timeout(Duration.ofSeconds(10)));
    }

    static String counted(String bootstrap, Map<String, Long> expected) throws Exception {
        return within(40, () -> {
            var found = new TreeMap<String, Long>();
            for (var record : readAll(bootstrap, "streams-out", new LongDeserializer())) found.put(record.key(), record.value());
            return equal(expected, found);
        });
    }

    static void delete(Path directory) throws Exception {
        try (var files = Files.walk(directory)) {
            for (Path file : files.sorted(java.util.Comparator.reverseOrder()).toList()) Files.delete(file);
        }
    }

    static void streams(String bootstrap, String state) throws Exception {
        var expected = new TreeMap<String, Long>();
        try (var admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            create(admin, "streams-in", 3, Map.of());
            create(admin, "streams-out", 2, Map.of("cleanup.policy", "compact"));
            words(bootstrap, expected);
            try (var streams = counting(bootstrap, state)) {
                check("streams: words are counted", () -> counted(bootstrap, expected));
                check("streams: the changelog is a compacted topic", () -> {
                    var resource = new ConfigResource(ConfigResource.Type.TOPIC, "words-counts-changelog");
                    return equal("compact", admin.describeConfigs(List.of(resource)).all().get().get(resource).get(TopicConfig.CLEANUP_POLICY_CONFIG).value());
                });
                check("streams: what has been repartitioned is deleted", () -> within(20, () -> {
                    var offsets = new HashMap<TopicPartition, OffsetSpec>();
                    for (int p = 0; p < 3; p++) offsets.put(new TopicPartition("words-by-word-repartition", p), OffsetSpec.earliest());
                    long deleted = admin.listOffsets(offsets).all().get().values().stream().mapToLong(o -> o.offset()).sum();
                    return deleted == 2 * LINES ? null : deleted + " of " + 2 * LINES;
                }));
                leave(streams);
            }
            delete(Path.of(state));
            words(bootstrap, expected);
            try (var streams = counting(bootstrap, state)) {
                check("streams: without its local state it goes on from the changelog", () -> counted(bootstrap, expected));
                check("streams: nothing is processed twice", () -> {
                    long lines = admin.listConsumerGroupOffsets("words").partitionsToOffsetAndMetadata().get().entrySet().stream()
                        .filter(e -> e.getKey().topic().equals("streams-in")).mapToLong(e -> e.getValue().offset()).sum();
                    return lines <= 2L * LINES ? null : "committed " + lines;
                });
                leave(streams);
            }
        }
    }

    /** At its partition's end: what lies far behind the last record that was mirrored is not translated. */
    static long committed(int partition) {
        return (LINES + 2 - partition) / 3;
    }

    static void fill(String bootstrap) throws Exception {
        try (var admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            create(admin, "mm-topic", 3, Map.of("retention.ms", "1234567890123", "max.message.bytes", "55555"));
            // Apache Kafka may refuse the first batch for a new partition and take the second, and the first is then lost.
            Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "compression.type", "lz4",
                "max.in.flight.requests.per.connection", 1);
            try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
                for (int i = 0; i < LINES; i++) producer.send(new ProducerRecord<>("mm-topic", i % 3, 1_700_000_000_000L + i, "key-" + i, "value-" + i));
            }
            var offsets = new HashMap<TopicPartition, OffsetAndMetadata>();
            for (int p = 0; p < 3; p++) offsets.put(new TopicPartition("mm-topic", p), new OffsetAndMetadata(committed(p), Optional.of(0), "at " + p));
            admin.alterConsumerGroupOffsets("mm-group", offsets).all().get();
        }
    }

    static void mirrored(String bootstrap, String alias) throws Exception {
        String topic = alias + ".mm-topic";
        try (var admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            check("the topic is mirrored", () -> within(180, () -> admin.listTopics().names().get().contains(topic) ? null : "no " + topic));
            check("every record is mirrored, once, in order", () -> within(60, () -> {
                var next = new int[] {0, 1, 2};
                var records = readAll(bootstrap, topic, new StringDeserializer());
                if (records.size() < LINES) return records.size() + " records";
                for (var record : records) {
                    int i = next[record.partition()];
                    next[record.partition()] += 3;
                    if (!record.key().equals("key-" + i) || !record.value().equals("value-" + i) || record.timestamp() != 1_700_000_000_000L + i) return "instead of " + i + ": " + record;
                }
                return records.size() == LINES ? null : records.size() + " records";
            }));
            check("its configuration is mirrored", () -> within(60, () -> {
                var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
                var config = admin.describeConfigs(List.of(resource)).all().get().get(resource);
                return equal("1234567890123 55555", config.get("retention.ms").value() + " " + config.get("max.message.bytes").value());
            }));
            check("the offsets of its group are translated", () -> within(60, () -> {
                var found = admin.listConsumerGroupOffsets("mm-group").partitionsToOffsetAndMetadata().get();
                for (int p = 0; p < 3; p++) {
                    var offset = found.get(new TopicPartition(topic, p));
                    if (offset == null || offset.offset() < 1 || offset.offset() > committed(p)) return "partition " + p + ": " + offset;
                }
                return null;
            }));
            check("heartbeats arrive", () -> within(60, () -> readAll(bootstrap, alias + ".heartbeats", new StringDeserializer()).isEmpty() ? "none" : null));
        }
    }

    public static void main(String[] args) throws Exception {
        switch (args[0]) {
            case "streams" -> streams(args[1], args[2]);
            case "streams-group" -> StreamsGroup.run(args[1], args[2]);
            case "fill" -> fill(args[1]);
            case "mirrored" -> mirrored(args[1], args[2]);
            default -> throw new IllegalArgumentException(args[0]);
        }
        Runtime.getRuntime().halt(0);
    }
}
