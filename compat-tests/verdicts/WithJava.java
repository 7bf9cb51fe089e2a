import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewPartitions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.TransactionState;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Naive programs for the Java client. See compat/suites/verdicts for the rules. */
public class WithJava {
    interface Program {
        void run() throws Exception;
    }

    static final String NAME = System.getenv("UNIQUE_NAME");
    static final Map<String, Program> PROGRAMS = Map.of(
        "first-group", WithJava::firstGroup,
        "first-transaction", WithJava::firstTransaction,
        "state-after-commit", WithJava::stateAfterCommit,
        "produce-to-missing-topic", () -> produce(null),
        "partitions-of-missing-topic", WithJava::partitionsOfMissingTopic,
        "create-then-describe", WithJava::createThenDescribe,
        "add-partitions-then-produce", WithJava::addPartitionsThenProduce);

    public static void main(String[] args) {
        if (args.length == 0) {
            System.out.println(String.join(" ", PROGRAMS.keySet()));
            return;
        }
        try {
            PROGRAMS.get(args[0]).run();
        } catch (Exception | AssertionError error) {
            System.out.println("FAILED: " + (error instanceof ExecutionException ? error.getCause() : error));
            System.exit(1);
        }
    }

    static void firstGroup() {
        try (var consumer = consumer()) {
            long started = System.nanoTime();
            consumer.subscribe(List.of("orders"));
            while (true) {
                for (var record : consumer.poll(Duration.ofMillis(100))) {
                    check(record.value().equals("hello"), "received " + record.value());
                    System.out.println("first record after " + (System.nanoTime() - started) / 1_000_000 + " ms");
                    return;
                }
            }
        }
    }

    static void firstTransaction() throws Exception {
        try (var producer = producer(Map.of("transactional.id", NAME))) {
            producer.initTransactions();
            for (int i = 0; i < 2; i++) {
                producer.beginTransaction();
                producer.send(new ProducerRecord<>("events", "hello")).get();
                producer.commitTransaction();
            }
        }
    }

    static void stateAfterCommit() throws Exception {
        try (var producer = producer(Map.of("transactional.id", NAME)); var admin = Admin.create(config(Map.of()))) {
            producer.initTransactions();
            for (int i = 0; i < 50; i++) {
                producer.beginTransaction();
                producer.send(new ProducerRecord<>("events", "hello")).get();
                producer.commitTransaction();
                var state = admin.describeTransactions(List.of(NAME)).description(NAME).get().state();
                check(state == TransactionState.COMPLETE_COMMIT, "the state is " + state);
            }
        }
    }

    static void partitionsOfMissingTopic() {
        try (var consumer = consumer()) {
            check(!consumer.partitionsFor(NAME).isEmpty(), "the topic has no partitions");
        }
    }

    static void createThenDescribe() throws Exception {
        try (var admin = Admin.create(config(Map.of()))) {
            admin.createTopics(List.of(new NewTopic(NAME, 3, (short) 1))).all().get();
            var topic = admin.describeTopics(List.of(NAME)).allTopicNames().get().get(NAME);
            check(topic.partitions().size() == 3, "partitions are missing");
        }
    }

    static void addPartitionsThenProduce() throws Exception {
        try (var admin = Admin.create(config(Map.of()))) {
            admin.createTopics(List.of(new NewTopic(NAME, 1, (short) 1))).all().get();
            admin.createPartitions(Map.of(NAME, NewPartitions.increaseTo(2))).all().get();
            produce(1);
        }
    }

    static void produce(Integer partition) throws Exception {
        try (var producer = producer(Map.of())) {
            producer.send(new ProducerRecord<>(NAME, partition, "key", "hello")).get();
        }
    }

    static KafkaProducer<String, String> producer(Map<String, Object> settings) {
        return new KafkaProducer<>(config(settings), new StringSerializer(), new StringSerializer());
    }

    static KafkaConsumer<String, String> consumer() {
        var config = config(Map.of("group.id", NAME, "auto.offset.reset", "earliest"));
        return new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    }

    static Map<String, Object> config(Map<String, Object> settings) {
        var config = new HashMap<>(settings);
        config.put("bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"));
        return config;
    }

    static void check(boolean condition, String failure) {
        if (!condition) {
            throw new AssertionError(failure);
        }
    }
}
