import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.IntStream;

/** A topic at a broker, and its clients. A key with a dot is a setting of all clients; the others are for the load. */
final class Target {
    final String topic;
    final List<TopicPartition> partitions;
    private final Map<String, String> values = new HashMap<>();

    Target(List<String> pairs) {
        pairs.stream().map(pair -> pair.split("=", 2)).forEach(pair -> values.put(pair[0], pair[1]));
        topic = text("topic");
        partitions = IntStream.range(0, number("partitions")).mapToObj(at -> new TopicPartition(topic, at)).toList();
    }

    boolean has(String key) {
        return values.containsKey(key);
    }

    String text(String key) {
        return values.get(key);
    }

    int number(String key) {
        return Integer.parseInt(text(key));
    }

    Map<String, Object> settings(Map<String, Object> more) {
        Map<String, Object> settings = new HashMap<>(values);
        settings.keySet().removeIf(key -> !key.contains("."));
        settings.putAll(more);
        return settings;
    }

    Admin admin() {
        return Admin.create(settings(Map.of()));
    }

    /** A producer that knows the topic. */
    KafkaProducer<byte[], byte[]> producer(Map<String, Object> more) {
        var producer = new KafkaProducer<>(settings(more), new ByteArraySerializer(), new ByteArraySerializer());
        producer.partitionsFor(topic);
        return producer;
    }

    /** A consumer at the beginning of all partitions. */
    KafkaConsumer<byte[], byte[]> consumer(Map<String, Object> more) {
        var settings = settings(more);
        settings.put("allow.auto.create.topics", false);
        var consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.assign(partitions);
        consumer.seekToBeginning(partitions);
        partitions.forEach(partition -> consumer.position(partition, Clients.PATIENCE));
        return consumer;
    }

    void mustHave(long records) {
        try (var consumer = consumer(Map.of())) {
            long stored = consumer.endOffsets(partitions).values().stream().mapToLong(Long::longValue).sum();
            Clients.same("the records of " + topic, stored, records);
        }
    }
}
