package uses;

import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.AlterConfigOp.OpType;
import org.apache.kafka.clients.admin.ClassicGroupDescription;
import org.apache.kafka.clients.admin.Config;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.DescribeConfigsOptions;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Future;
import java.util.stream.Collectors;
import java.util.stream.Stream;

import static uses.Expect.await;

/** The clients of one case, which are closed at its end. Its topic and its group have the name of the case. */
final class Trial implements AutoCloseable {
    static final ConfigResource BROKER = new ConfigResource(ConfigResource.Type.BROKER, "1");
    static final ConfigResource ALL_BROKERS = new ConfigResource(ConfigResource.Type.BROKER, "");

    final String name;
    final Admin admin;
    private final String bootstrap;
    private final List<Runnable> closers = new ArrayList<>();

    Trial(String name, String bootstrap) {
        this.name = name;
        this.bootstrap = bootstrap;
        admin = Admin.create(clientSettings());
        closers.add(() -> admin.close(Duration.ZERO));
    }

    /** Settings are written KEY=VALUE everywhere. */
    static Map<String, String> pairs(String... settings) {
        return Stream.of(settings).map(text -> text.split("=", 2)).collect(Collectors.toMap(pair -> pair[0], pair -> pair[1], (a, b) -> b));
    }

    /** The settings, and the defaults that they do not name. */
    static String[] with(String[] settings, String... defaults) {
        return Stream.concat(Stream.of(defaults), Stream.of(settings)).toArray(String[]::new);
    }

    private Map<String, Object> clientSettings(String... own) {
        var all = new HashMap<String, Object>(pairs("bootstrap.servers=" + bootstrap, "retry.backoff.ms=10", "linger.ms=0",
                "fetch.max.wait.ms=10", "enable.auto.commit=false", "auto.offset.reset=earliest"));
        all.putAll(pairs(own));
        return all;
    }

    KafkaProducer<String, String> producer(String... settings) {
        var producer = new KafkaProducer<>(clientSettings(settings), new StringSerializer(), new StringSerializer());
        closers.add(() -> producer.close(Duration.ZERO));
        return producer;
    }

    KafkaConsumer<byte[], byte[]> consumer(String... settings) {
        var consumer = new KafkaConsumer<>(clientSettings(settings), new ByteArrayDeserializer(), new ByteArrayDeserializer());
        closers.add(consumer::close);
        return consumer;
    }

    KafkaShareConsumer<String, String> shareConsumer(String... settings) {
        var all = clientSettings(settings);
        all.keySet().removeAll(List.of("enable.auto.commit", "auto.offset.reset"));
        var consumer = new KafkaShareConsumer<>(all, new StringDeserializer(), new StringDeserializer());
        closers.add(consumer::close);
        return consumer;
    }

    Connection connect(String clientId) throws IOException {
        var connection = new Connection(bootstrap, clientId);
        closers.add(connection::close);
        return connection;
    }

    Topic topic(String... settings) throws Exception {
        return new Topic(this, name, pairs(settings));
    }

    /** Everything from the start of a partition to its present end. */
    List<ConsumerRecord<byte[], byte[]>> read(TopicPartition partition) throws Exception {
        try (var consumer = consumer()) {
            consumer.assign(List.of(partition));
            long end = consumer.endOffsets(List.of(partition)).get(partition);
            var records = new ArrayList<ConsumerRecord<byte[], byte[]>>();
            await("a reader reaches the end", true, () -> {
                consumer.poll(Duration.ofMillis(10)).forEach(records::add);
                return consumer.position(partition) >= end;
            });
            return records;
        }
    }

    Config config(ConfigResource resource) throws Exception {
        return admin.describeConfigs(List.of(resource), new DescribeConfigsOptions().includeSynonyms(true)).all().get().get(resource);
    }

    /** Value and source of a key, or "absent". */
    String shown(ConfigResource resource, String key) throws Exception {
        var entry = config(resource).get(key);
        return entry == null ? "absent" : entry.value() + " " + entry.source();
    }

    Future<Void> alter(ConfigResource resource, OpType operation, String key, String value) {
        return admin.incrementalAlterConfigs(Map.of(resource, List.of(new AlterConfigOp(new ConfigEntry(key, value), operation)))).all();
    }

    /** Returns when the broker shows the value. */
    void set(ConfigResource resource, String key, String value) throws Exception {
        alter(resource, OpType.SET, key, value).get();
        await(key, value, () -> Optional.ofNullable(config(resource).get(key)).map(ConfigEntry::value).orElse(null));
    }

    ClassicGroupDescription group() throws Exception {
        return admin.describeClassicGroups(List.of(name)).all().get().get(name);
    }

    @Override
    public void close() {
        closers.forEach(Runnable::run);
    }
}
