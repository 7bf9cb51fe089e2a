import com.fasterxml.jackson.databind.ObjectMapper;

import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.Config;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.ListTopicsOptions;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.RecordsToDelete;
import org.apache.kafka.clients.admin.ScramCredentialInfo;
import org.apache.kafka.clients.admin.ScramMechanism;
import org.apache.kafka.clients.admin.TopicDescription;
import org.apache.kafka.clients.admin.TransactionState;
import org.apache.kafka.clients.admin.UserScramCredentialUpsertion;
import org.apache.kafka.clients.consumer.ConsumerGroupMetadata;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.UnsupportedVersionException;
import org.apache.kafka.common.quota.ClientQuotaAlteration;
import org.apache.kafka.common.quota.ClientQuotaEntity;
import org.apache.kafka.common.quota.ClientQuotaFilter;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;

/**
 * Fills a broker with a bit of everything, changes it, and says everything that can be read of it. One command per line on standard
 * input, one line of JSON per answer:
 *
 * <pre>
 * fill ADDRESS         topics, records of every codec, transactions, groups, configurations, quotas, credentials
 * change ADDRESS N     round N: what clients and administrators do to all of that
 * transactions ADDRESS N     more transactions; one stays open
 * look ADDRESS         everything as {"what": ["line", …], …}
 * </pre>
 */
public final class InPlace {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final String[] CODECS = {"none", "gzip", "snappy", "lz4", "zstd"};
    /** Transactions that are left open outlive their producer's connection only if nobody closes it. */
    private static final List<KafkaProducer<String, String>> OPEN = new ArrayList<>();

    public static void main(String[] args) throws Exception {
        PrintStream out = System.out;
        System.setOut(System.err);
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = in.readLine()) != null;) {
            String[] words = line.split(" ");
            Object answer;
            try (Admin admin = Admin.create(Map.of("bootstrap.servers", words[1], "request.timeout.ms", "60000", "default.api.timeout.ms", "120000"))) {
                answer = switch (words[0]) {
                    case "fill" -> fill(admin, words[1]);
                    case "change" -> change(admin, words[1], Integer.parseInt(words[2]));
                    case "transactions" -> transactions(admin, words[1], Integer.parseInt(words[2]));
                    case "look" -> look(admin, words[1]);
                    default -> throw new IllegalArgumentException(line);
                };
            } catch (Exception e) {
                e.printStackTrace();
                answer = Map.of("error", String.valueOf(e));
            }
            out.println(JSON.writeValueAsString(answer));
            out.flush();
        }
    }

    // ---- Writing ----

    private static Map<String, Object> fill(Admin admin, String address) throws Exception {
        List<NewTopic> topics = new ArrayList<>();
        topics.add(new NewTopic("codecs", 5, (short) 1));
        topics.add(new NewTopic("compacted", 2, (short) 1).configs(Map.of("cleanup.policy", "compact", "segment.bytes", "1048576",
            "min.cleanable.dirty.ratio", "0.01")));
        topics.add(new NewTopic("transacted", 3, (short) 1));
        topics.add(new NewTopic("left-open", 1, (short) 1));
        topics.add(new NewTopic("stamped", 1, (short) 1).configs(Map.of("message.timestamp.type", "LogAppendTime")));
        topics.add(new NewTopic("segments", 1, (short) 1).configs(Map.of("segment.bytes", "1048576", "index.interval.bytes", "100")));
        topics.add(new NewTopic("cut", 1, (short) 1));
        topics.add(new NewTopic("recompressed", 1, (short) 1).configs(Map.of("compression.type", "zstd")));
        topics.add(new NewTopic("grows", 1, (short) 1));
        topics.add(new NewTopic("deleted-0", 2, (short) 1));
        topics.add(new NewTopic("again", 1, (short) 1));
        for (int i = 0; i < 40; i++) topics.add(new NewTopic("many-" + i, 1 + i % 3, (short) 1));
        admin.createTopics(topics).all().get();
        write(address, 0);
        StringBuilder large = new StringBuilder("x".repeat(1000));
        try (KafkaProducer<String, String> producer = producer(address, Map.of("batch.size", "16384"))) {
            for (int i = 0; i < 3000; i++) producer.send(new ProducerRecord<>("segments", "k" + i, i + " " + large));
            for (int i = 0; i < 3000; i++) producer.send(new ProducerRecord<>("compacted", i % 2, "k" + i % 50, i + " " + large));
        }
        admin.deleteRecords(Map.of(new TopicPartition("cut", 0), RecordsToDelete.beforeOffset(3))).all().get();
        commit(admin, "readers", Map.of(new TopicPartition("codecs", 0), 5L, new TopicPartition("codecs", 1), 7L));
        commit(admin, "leavers", Map.of(new TopicPartition("codecs", 0), 1L));
        consume(address, "members");
        change(admin, address, 0);
        return Map.of();
    }

    /** A few records for everybody, with each codec. */
    private static void write(String address, int round) throws Exception {
        for (int codec = 0; codec < CODECS.length; codec++) {
            try (KafkaProducer<String, String> producer = producer(address, Map.of("compression.type", CODECS[codec]))) {
                for (int i = 0; i < 20; i++) {
                    String value = CODECS[codec] + " " + round + " " + i;
                    producer.send(new ProducerRecord<>("codecs", codec, "k" + i, value));
                    producer.send(new ProducerRecord<>("compacted", i % 2, "k" + i % 5, value));
                    producer.send(new ProducerRecord<>("cut", 0, null, value));
                    producer.send(new ProducerRecord<>("grows", "k" + i, value));
                    producer.send(new ProducerRecord<>("again", 0, "k" + i, value));
                    producer.send(new ProducerRecord<>("many-" + i, "k" + i, value));
                }
                producer.send(new ProducerRecord<>("stamped", 0, "k", CODECS[codec] + round));
                producer.send(new ProducerRecord<>("recompressed", 0, "k", CODECS[codec] + round));
                producer.send(new ProducerRecord<>("transacted", codec % 3, "plain", CODECS[codec] + round));
                producer.send(new ProducerRecord<>("left-open", 0, "plain", CODECS[codec] + round));
                producer.send(new ProducerRecord<>("compacted", 0, "gone" + round, codec < 4 ? "" + codec : null));
            }
        }
    }

    private static Map<String, Object> change(Admin admin, String address, int round) throws Exception {
        write(address, round + 1);
        admin.createTopics(List.of(new NewTopic("made-" + round, 2, (short) 1), new NewTopic("deleted-" + (round + 1), 2, (short) 1))).all().get();
        admin.deleteTopics(List.of("deleted-" + round, "again")).all().get();
        eventually(() -> !admin.listTopics().names().get().contains("again"));
        admin.createTopics(List.of(new NewTopic("again", 1, (short) 1))).all().get();
        admin.createPartitions(Map.of("grows", NewPartitions.increaseTo(round + 2))).all().get();
        eventually(() -> admin.describeTopics(List.of("again", "grows")).allTopicNames().get().get("grows").partitions().size() == round + 2);
        ConfigResource topic = new ConfigResource(ConfigResource.Type.TOPIC, "many-1");
        ConfigResource broker = new ConfigResource(ConfigResource.Type.BROKER, "1");
        ConfigResource all = new ConfigResource(ConfigResource.Type.BROKER, "");
        admin.incrementalAlterConfigs(Map.of(
            topic, List.of(set("retention.ms", "10000000" + round), round % 2 == 0 ? set("segment.ms", "900000" + round) : delete("segment.ms")),
            broker, List.of(round % 2 == 0 ? set("log.cleaner.backoff.ms", "1500" + round) : delete("log.cleaner.backoff.ms")),
            all, List.of(set("message.max.bytes", "20000" + round + "0")))).all().get();
        commit(admin, "readers", Map.of(new TopicPartition("codecs", 0), 10L + round, new TopicPartition("codecs", 4), (long) round));
        commit(admin, "made-by-" + round, Map.of(new TopicPartition("codecs", 2), (long) round));
        if (round > 0) admin.deleteConsumerGroups(List.of("made-by-" + (round - 1))).all().get();
        consume(address, "members");
        admin.deleteRecords(Map.of(new TopicPartition("cut", 0), RecordsToDelete.beforeOffset(3 + round * 10L))).all().get();
        supported(() -> admin.alterClientQuotas(List.of(
            new ClientQuotaAlteration(new ClientQuotaEntity(Map.of("user", "u" + round)),
                List.of(new ClientQuotaAlteration.Op("producer_byte_rate", 1e9 + round))),
            new ClientQuotaAlteration(new ClientQuotaEntity(new HashMap<>() {{ put("client-id", null); }}),
                List.of(new ClientQuotaAlteration.Op("consumer_byte_rate", 2e9 + round))))).all().get());
        supported(() -> admin.alterUserScramCredentials(List.of(new UserScramCredentialUpsertion("ann" + round,
            new ScramCredentialInfo(ScramMechanism.SCRAM_SHA_256, 4096 + round), "secret"))).all().get());
        return Map.of();
    }

    private static Map<String, Object> transactions(Admin admin, String address, int round) throws Exception {
        for (KafkaProducer<String, String> old : OPEN) old.close(Duration.ZERO);
        OPEN.clear();
        try (KafkaProducer<String, String> producer = producer(address, Map.of("transactional.id", "writer", "compression.type", CODECS[round % 5]))) {
            producer.initTransactions();
            for (int i = 0; i < 6; i++) {
                producer.beginTransaction();
                for (int k = 0; k < 7; k++) producer.send(new ProducerRecord<>("transacted", k % 3, "t" + k, (i % 2 == 0 ? "committed " : "aborted ") + round + " " + i));
                producer.sendOffsetsToTransaction(Map.of(new TopicPartition("codecs", 3), new OffsetAndMetadata(round * 10L + i)),
                    new ConsumerGroupMetadata("transacting"));
                if (i % 2 == 0) producer.commitTransaction();
                else producer.abortTransaction();
            }
        }
        KafkaProducer<String, String> open = producer(address, Map.of("transactional.id", "open", "transaction.timeout.ms", "850000"));
        open.initTransactions();
        open.beginTransaction();
        for (int i = 0; i < 5; i++) open.send(new ProducerRecord<>("left-open", 0, "open", "open " + round + " " + i));
        open.flush();
        OPEN.add(open);
        eventually(() -> admin.describeTransactions(List.of("writer")).description("writer").get().state() == TransactionState.COMPLETE_ABORT);
        return Map.of();
    }

    /** A classic group with a member that reads and leaves. */
    private static void consume(String address, String group) {
        Map<String, Object> config = new HashMap<>(Map.of("bootstrap.servers", address, "group.id", group, "auto.offset.reset", "earliest",
            "enable.auto.commit", "false", "max.poll.records", "10"));
        try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("codecs"));
            long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(120);
            while (consumer.poll(Duration.ofMillis(100)).isEmpty() && System.nanoTime() < end) { }
            consumer.commitSync();
        }
    }

    private static void commit(Admin admin, String group, Map<TopicPartition, Long> offsets) throws Exception {
        Map<TopicPartition, OffsetAndMetadata> all = new HashMap<>();
        offsets.forEach((partition, offset) -> all.put(partition, new OffsetAndMetadata(offset, Optional.of(0), "note " + offset)));
        admin.alterConsumerGroupOffsets(group, all).all().get();
    }

    private static AlterConfigOp set(String key, String value) {
        return new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET);
    }

    private static AlterConfigOp delete(String key) {
        return new AlterConfigOp(new ConfigEntry(key, ""), AlterConfigOp.OpType.DELETE);
    }

    private static KafkaProducer<String, String> producer(String address, Map<String, Object> more) {
        Map<String, Object> config = new HashMap<>(more);
        config.put("bootstrap.servers", address);
        config.putIfAbsent("linger.ms", "5");
        return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    }

    private static void eventually(Callable<Boolean> condition) throws Exception {
        long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(120);
        while (System.nanoTime() < end) {
            try {
                if (condition.call()) return;
            } catch (ExecutionException e) {
                // not yet
            }
            Thread.sleep(20);
        }
        throw new IllegalStateException("did not come true");
    }

    /** False when the broker does not serve the API: what is stored must survive it all the same. */
    private static boolean supported(Callable<?> call) throws Exception {
        try {
            call.call();
            return true;
        } catch (ExecutionException e) {
            if (e.getCause() instanceof UnsupportedVersionException) return false;
            throw e;
        }
    }

    // ---- Reading ----

    private static Map<String, List<String>> look(Admin admin, String address) throws Exception {
        Map<String, List<String>> seen = new TreeMap<>();
        Set<String> names = new TreeSet<>(admin.listTopics(new ListTopicsOptions().listInternal(true)).names().get());
        Map<String, TopicDescription> topics = new TreeMap<>(admin.describeTopics(names).allTopicNames().get());
        List<TopicPartition> partitions = new ArrayList<>();
        topics.forEach((name, topic) -> {
            add(seen, "topics", name + " " + topic.topicId() + " " + topic.partitions().size() + (topic.isInternal() ? " internal" : ""));
            if (!topic.isInternal()) topic.partitions().forEach(p -> partitions.add(new TopicPartition(name, p.partition())));
        });

        List<ConfigResource> resources = new ArrayList<>();
        names.forEach(name -> resources.add(new ConfigResource(ConfigResource.Type.TOPIC, name)));
        resources.add(new ConfigResource(ConfigResource.Type.BROKER, ""));
        resources.add(new ConfigResource(ConfigResource.Type.BROKER, "1"));
        Map<ConfigResource, Config> configs = admin.describeConfigs(resources).all().get();
        Set<String> compacted = new HashSet<>();
        for (ConfigResource resource : resources) {
            TreeMap<String, String> own = new TreeMap<>();
            for (ConfigEntry entry : configs.get(resource).entries()) {
                if (entry.name().equals("cleanup.policy") && entry.value().contains("compact")) compacted.add(resource.name());
                if (entry.source().name().startsWith("DYNAMIC_") && (resource.type() == ConfigResource.Type.TOPIC) == (entry.source() == ConfigEntry.ConfigSource.DYNAMIC_TOPIC_CONFIG))
                    own.put(entry.name(), entry.value());
            }
            if (!own.isEmpty()) add(seen, "configurations", resource + " " + own);
        }

        for (var group : new TreeMap<>(groups(admin)).entrySet()) {
            add(seen, "groups", group.getKey() + " " + group.getValue());
            TreeMap<String, String> committed = new TreeMap<>();
            admin.listConsumerGroupOffsets(group.getKey()).partitionsToOffsetAndMetadata().get()
                .forEach((partition, offset) -> committed.put(partition.toString(), offset.offset() + " " + offset.leaderEpoch() + " " + offset.metadata()));
            committed.forEach((partition, offset) -> add(seen, "committed offsets", group.getKey() + " " + partition + " " + offset));
        }

        admin.describeTransactions(List.of("writer", "open")).all().get().forEach((id, found) -> add(seen, "transactions", id + " " + found));

        supported(() -> {
            TreeSet<String> lines = new TreeSet<>();
            admin.describeClientQuotas(ClientQuotaFilter.all()).entities().get()
                .forEach((entity, values) -> lines.add(new TreeMap<>(entity.entries()) + " " + new TreeMap<>(values)));
            return seen.put("quotas", new ArrayList<>(lines));
        });
        supported(() -> {
            TreeSet<String> lines = new TreeSet<>();
            admin.describeUserScramCredentials().all().get().forEach((user, described) -> lines.add(user + " " + described));
            return seen.put("credentials", new ArrayList<>(lines));
        });
        for (String isolation : List.of("read_uncommitted", "read_committed")) read(address, isolation, partitions, compacted, seen);
        return seen;
    }

    private static Map<String, String> groups(Admin admin) throws Exception {
        Map<String, String> groups = new HashMap<>();
        admin.listGroups().all().get().forEach(group -> groups.put(group.groupId(), group.protocol() + " " + group.groupState().get()));
        return groups;
    }

    /** Of a compacted topic the last record of each key counts: what was cleaned meanwhile is nobody's business. */
    private static void read(String address, String isolation, List<TopicPartition> partitions, Set<String> compacted, Map<String, List<String>> seen) {
        Map<String, Object> config = Map.of("bootstrap.servers", address, "isolation.level", isolation, "enable.auto.commit", "false",
            "max.poll.records", "5000", "fetch.max.wait.ms", "20");
        try (KafkaConsumer<String, String> consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(partitions);
            Map<TopicPartition, Long> begin = consumer.beginningOffsets(partitions);
            Map<TopicPartition, Long> end = consumer.endOffsets(partitions);
            Map<TopicPartition, Map<String, String>> found = new HashMap<>();
            consumer.seekToBeginning(partitions);
            long deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(60);
            while (partitions.stream().anyMatch(p -> consumer.position(p) < end.get(p))) {
                if (System.nanoTime() > deadline) throw new IllegalStateException("not all can be read");
                for (ConsumerRecord<String, String> record : consumer.poll(Duration.ofMillis(100))) {
                    String value = record.value() == null ? null : record.value().length() > 60 ? record.value().substring(0, 12) + "… " + record.value().hashCode() : record.value();
                    TopicPartition partition = new TopicPartition(record.topic(), record.partition());
                    String key = compacted.contains(record.topic()) ? record.key() : String.valueOf(record.offset());
                    Map<String, String> lines = found.computeIfAbsent(partition, p -> new TreeMap<>());
                    if (value == null && compacted.contains(record.topic())) lines.remove(key);
                    else lines.put(key, record.offset() + " " + record.timestampType() + " " + record.timestamp() + " " + record.key() + "=" + value + " " + record.leaderEpoch().isPresent());
                }
            }
            for (TopicPartition partition : partitions) {
                add(seen, "ends, " + isolation, partition + " " + begin.get(partition) + " to " + end.get(partition));
                found.getOrDefault(partition, Map.of()).values().forEach(line -> add(seen, "records, " + isolation, partition + " " + line));
            }
        }
    }

    private static void add(Map<String, List<String>> seen, String what, String line) {
        seen.computeIfAbsent(what, w -> new ArrayList<>()).add(line);
    }
}
