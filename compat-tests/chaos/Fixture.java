import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.serialization.*;

/** What the Java programs share: the deadline, clients with default settings, the input, and reading a topic to its end. */
final class Fixture {
    static final int RECORDS = 50, PARTITIONS = 3, BATCH = 10, DEADLINE_SECONDS = 240;
    static final Duration POLL = Duration.ofMillis(300);
    static final String INPUT = "orders", OUTPUT = "results", END = "end";
    static final Admin ADMIN = Admin.create(settings(Map.of()));
    private static final Producer<String, String> PRODUCER = producer(Map.of());
    private static volatile String step = "starting";

    interface Test {
        void run() throws Exception;
    }

    /** Runs the test under the deadline, and exits the JVM with its result. */
    static void run(Test test) {
        CompletableFuture.delayedExecutor(DEADLINE_SECONDS, TimeUnit.SECONDS)
            .execute(() -> fail(new TimeoutException("The test did not finish in " + DEADLINE_SECONDS + " seconds.")));
        try {
            test.run();
        } catch (Throwable error) {
            fail(error);
        }
        System.exit(0);
    }

    static void fail(Throwable error) {
        System.err.print("The test failed while " + step + ": ");
        error.printStackTrace();
        System.exit(1);
    }

    static void step(String name) {
        step = name;
        System.err.println(java.time.Instant.now() + " " + name);
    }

    static void expect(String what, Object found, Object wanted) {
        if (!found.equals(wanted)) throw new AssertionError(what + " are " + found + " instead of " + wanted + ".");
    }

    static Properties settings(Map<String, ?> own) {
        var all = new Properties();
        all.put("bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"));
        all.putAll(own);
        return all;
    }

    static Producer<String, String> producer(Map<String, ?> own) {
        return new KafkaProducer<>(settings(own), new StringSerializer(), new StringSerializer());
    }

    static Consumer<String, String> consumer(Map<String, ?> own) {
        var all = settings(own);
        all.putAll(Map.of("auto.offset.reset", "earliest", "isolation.level", "read_committed", "enable.auto.commit", false));
        return new KafkaConsumer<>(all, new StringDeserializer(), new StringDeserializer());
    }

    static Consumer<String, String> reader(String topic) {
        var consumer = consumer(Map.of());
        consumer.assign(IntStream.range(0, PARTITIONS).mapToObj(partition -> new TopicPartition(topic, partition)).toList());
        return consumer;
    }

    static void createTopics() throws Exception {
        step("creating topics");
        for (var name : List.of(INPUT, OUTPUT)) {
            try {
                ADMIN.createTopics(List.of(new NewTopic(name, Optional.of(PARTITIONS), Optional.empty()))).all().get();
            } catch (ExecutionException error) {
                // The client retries after a lost response, and then finds its own topic.
                if (!(error.getCause() instanceof TopicExistsException)) throw error;
            }
        }
    }

    /** Writes BATCH consecutive numbers. Each record's key is its partition. */
    static void produceBatch(int first) throws Exception {
        var sent = new ArrayList<Future<RecordMetadata>>();
        for (int number = first; number < first + BATCH; number++) {
            int partition = number % PARTITIONS;
            sent.add(PRODUCER.send(new ProducerRecord<>(INPUT, partition, "" + partition, "" + number)));
        }
        for (var result : sent) result.get();
    }

    /** Returns the values of the complete input by key. */
    static Map<String, List<String>> input() {
        var values = new TreeMap<String, List<String>>();
        for (int number = 0; number < RECORDS; number++) append(values, "" + number % PARTITIONS, "" + number);
        return values;
    }

    static void append(Map<String, List<String>> values, String key, String value) {
        values.computeIfAbsent(key, absent -> new ArrayList<>()).add(value);
    }

    /** Returns the sum of the group's committed offsets. */
    static long committed(String group) throws Exception {
        var offsets = ADMIN.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get();
        return offsets.values().stream().filter(Objects::nonNull).mapToLong(OffsetAndMetadata::offset).sum();
    }

    /** Returns the committed values by key. An END record is appended first, so that a trailing duplicate is read too. */
    static Map<String, List<String>> readOutput() throws Exception {
        step("reading the output");
        for (int partition = 0; partition < PARTITIONS; partition++) PRODUCER.send(new ProducerRecord<>(OUTPUT, partition, END, END)).get();
        var values = new TreeMap<String, List<String>>();
        try (var consumer = reader(OUTPUT)) {
            while (values.getOrDefault(END, List.of()).size() < PARTITIONS) {
                for (var record : consumer.poll(POLL)) append(values, record.key(), record.value());
            }
        }
        values.remove(END);
        return values;
    }
}
