import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.function.BooleanSupplier;
import java.util.function.Consumer;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;

/** The order service with the oldest and the newest Java client. ../count_orders.py describes the steps. */
public final class WithJava {
    private static final int ORDERS = 50, BATCH = 10, PARTITIONS = 3;

    public static void main(String[] steps) throws Exception {
        for (var step : steps) {
            System.err.println("step " + step);
            switch (step) {
                case "write" -> write();
                case "glance" -> glance();
                case "transact" -> transact();
                case "serve" -> serve();
                default -> throw new IllegalArgumentException(step);
            }
        }
    }

    private static void write() throws Exception {
        try (var producer = producer(Map.of())) {
            for (int first = 0; first < ORDERS; first += BATCH) {
                for (var sent : send(producer, "orders", first)) sent.get();
            }
        }
    }

    /** Commits no offsets, because the two versions have no method for that in common. */
    private static void transact() {
        try (var producer = producer(Map.of("transactional.id", "copier"))) {
            producer.initTransactions();
            for (int first = 0; first < ORDERS; first += BATCH) {
                producer.beginTransaction();
                send(producer, "results", first);
                // Without this, version 4.4 can send the commit before its records (docs/reference/differences.md).
                producer.flush();
                producer.commitTransaction();
            }
        }
    }

    private static void glance() {
        var seen = new HashSet<String>();
        consume("audit", () -> seen.size() == ORDERS, record -> seen.add(record.value()));
    }

    private static void serve() {
        var input = ForkJoinPool.commonPool().submit(() -> System.in.read());
        consume("billing", input::isDone, record -> System.out.printf("processed %d %d %s%n", record.partition(), record.offset(), record.value()));
    }

    private static void consume(String group, BooleanSupplier isDone, Consumer<ConsumerRecord<String, String>> process) {
        var settings = settings(Map.of("group.id", group, "auto.offset.reset", "earliest"));
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("orders"));
            while (!isDone.getAsBoolean()) consumer.poll(Duration.ofMillis(300)).forEach(process);
        }
    }

    private static List<Future<RecordMetadata>> send(Producer<String, String> producer, String topic, int first) {
        var sent = new ArrayList<Future<RecordMetadata>>();
        for (int order = first; order < first + BATCH; order++) {
            sent.add(producer.send(new ProducerRecord<>(topic, order % PARTITIONS, null, Integer.toString(order))));
        }
        return sent;
    }

    private static Producer<String, String> producer(Map<String, String> own) {
        return new KafkaProducer<>(settings(own), new StringSerializer(), new StringSerializer());
    }

    private static Properties settings(Map<String, String> own) {
        var all = new Properties();
        all.put("bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"));
        all.putAll(own);
        return all;
    }
}
