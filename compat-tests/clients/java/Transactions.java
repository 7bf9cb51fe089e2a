import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.Producer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.ProducerFencedException;

import java.util.List;
import java.util.Map;

/** The scenarios with transactions. Like Scenarios.java, this file is compiled with each Java client. */
final class Transactions {
    /** The old client names a group, the new one its member. */
    interface OffsetSender {
        void send(Producer<?, ?> producer, Map<TopicPartition, OffsetAndMetadata> offsets, Consumer<?, ?> consumer, String group);
    }

    static void isolation() throws Exception {
        String topic = Scenarios.topic(1);
        try (var producer = transactional(Scenarios.name())) {
            begin(producer, topic, "a");
            producer.commitTransaction();
            begin(producer, topic, "b");
            producer.abortTransaction();
            begin(producer, topic, "c");
            sees(topic, "read_uncommitted", "0 a", "2 b", "4 c");
            sees(topic, "read_committed", "0 a");
            producer.commitTransaction();
            sees(topic, "read_committed", "0 a", "4 c");
        }
    }

    static void fenced() throws Exception {
        String topic = Scenarios.topic(1), id = Scenarios.name();
        try (var first = transactional(id)) {
            begin(first, topic, "a");
            try (var second = transactional(id)) {
                begin(second, topic, "b");
                try {
                    first.commitTransaction();
                    throw new AssertionError("no error");
                } catch (ProducerFencedException expected) {
                    second.commitTransaction();
                }
            }
        }
        sees(topic, "read_committed", "2 b");
    }

    static void offsets(OffsetSender sender) throws Exception {
        String topic = Scenarios.topic(1), group = Scenarios.name();
        var source = new TopicPartition(Scenarios.topic(1), 0);
        Scenarios.produce(source.topic(), 0, 2);
        try (var producer = transactional(Scenarios.name()); var consumer = Scenarios.consumer("group.id", group)) {
            consumer.subscribe(List.of(source.topic()));
            Scenarios.read(consumer, 2);
            begin(producer, topic, "a");
            sender.send(producer, Map.of(source, new OffsetAndMetadata(1)), consumer, group);
            producer.commitTransaction();
            begin(producer, topic, "b");
            sender.send(producer, Map.of(source, new OffsetAndMetadata(2)), consumer, group);
            producer.abortTransaction();
            begin(producer, topic, "c");
            producer.commitTransaction();
        }
        Scenarios.same(1L, Scenarios.admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get().get(source).offset());
    }

    private static KafkaProducer<byte[], byte[]> transactional(String id) {
        var producer = Scenarios.producer("transactional.id", id);
        producer.initTransactions();
        return producer;
    }

    /** Begins a transaction with one record, which is in the log afterwards. */
    private static void begin(KafkaProducer<byte[], byte[]> producer, String topic, String value) throws Exception {
        producer.beginTransaction();
        Scenarios.send(producer, topic, null, value);
    }

    private static void sees(String topic, String isolation, String... expected) {
        var records = Scenarios.readAll(topic, expected.length, "isolation.level", isolation);
        Scenarios.same(List.of(expected), records.stream().map(r -> r.offset() + " " + Scenarios.text(r.value())).toList());
    }
}
