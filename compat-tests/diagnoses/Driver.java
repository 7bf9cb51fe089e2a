import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import org.apache.kafka.clients.consumer.CloseOptions;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Takes the steps that standard input names, with Java's client. See compat/suites/diagnoses/stage.py. */
public class Driver {
    static final Map<String, KafkaProducer<String, byte[]>> producers = new HashMap<>();
    static final Map<String, Member> members = new HashMap<>();

    public static void main(String[] arguments) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            List<String> words = List.of(line.split(" "));
            try {
                System.out.println("ok " + step(words.get(0), words.subList(1, words.size())));
            } catch (Exception error) {
                System.out.println("error " + error.toString().replace('\n', ' '));
            }
        }
        System.exit(0);
    }

    static String step(String verb, List<String> words) throws Exception {
        String name = words.isEmpty() ? null : words.get(0);
        switch (verb) {
            case "producer" -> producer(name, settingsOf(name, words.subList(1, words.size())));
            case "send" -> send(name, words.get(1), Integer.parseInt(words.get(2)), Integer.parseInt(words.get(3)));
            case "begin" -> producers.get(name).beginTransaction();
            case "commit" -> producers.get(name).commitTransaction();
            case "consumer" -> members.put(name, new Member(words.get(1), settingsOf(name, words.subList(2, words.size()))));
            case "state" -> {
                return members.get(name).partitions + " " + String.join(" ", members.get(name).records);
            }
            case "close" -> close(name, Duration.ofSeconds(30));
            case "clear" -> {
                var names = new ArrayList<>(members.keySet());
                names.addAll(producers.keySet());
                for (String each : names) {
                    close(each, Duration.ZERO);
                }
            }
            default -> throw new IllegalArgumentException("no such step: " + verb);
        }
        return "";
    }

    static Map<String, Object> settingsOf(String name, List<String> words) {
        Map<String, Object> settings = new HashMap<>(Map.of("client.id", name));
        words.stream().map(word -> word.split("=", 2)).forEach(pair -> settings.put(pair[0], pair[1]));
        return settings;
    }

    static void producer(String name, Map<String, Object> settings) {
        Object timeout = settings.remove("timeout.ms");
        settings.putAll(Map.of("max.block.ms", timeout, "delivery.timeout.ms", timeout, "request.timeout.ms", timeout, "linger.ms", 0));
        producers.put(name, new KafkaProducer<>(settings, new StringSerializer(), new ByteArraySerializer()));
        if (settings.containsKey("transactional.id")) {
            producers.get(name).initTransactions();
        }
    }

    static void send(String name, String topic, int count, int size) throws Exception {
        List<Future<?>> sent = new ArrayList<>();
        for (int number = 0; number < count; number++) {
            sent.add(producers.get(name).send(new ProducerRecord<>(topic, "key-" + number, new byte[size])));
        }
        for (Future<?> each : sent) {
            each.get();
        }
    }

    static void close(String name, Duration timeout) throws InterruptedException {
        if (producers.containsKey(name)) {
            producers.remove(name).close(timeout);
        } else {
            members.remove(name).close(timeout);
        }
    }

    static class Member {
        final List<String> records = new CopyOnWriteArrayList<>();
        final CountDownLatch closing = new CountDownLatch(1);
        final Map<String, Object> settings;
        final Object onRecord;
        final KafkaConsumer<byte[], byte[]> consumer;
        final Thread thread = new Thread(this::consume);
        volatile int partitions;
        volatile Duration closeTimeout = Duration.ZERO;

        Member(String topic, Map<String, Object> settings) {
            this.settings = settings;
            onRecord = settings.remove("on.record");
            settings.put("fetch.max.wait.ms", 200);
            consumer = new KafkaConsumer<>(settings, new ByteArrayDeserializer(), new ByteArrayDeserializer());
            consumer.subscribe(List.of(topic));
            thread.start();
        }

        void consume() {
            try {
                while (closing.getCount() > 0) {
                    poll();
                }
            } catch (InterruptedException error) {
                throw new IllegalStateException(error);
            } finally {
                consumer.close(CloseOptions.timeout(closeTimeout));
            }
        }

        void poll() throws InterruptedException {
            var batch = consumer.poll(Duration.ofMillis(100));
            partitions = consumer.assignment().size();
            for (var record : batch) {
                records.add(record.partition() + ":" + record.offset());
                if ("seek".equals(onRecord)) {
                    Thread.sleep(100);
                    consumer.seek(new TopicPartition(record.topic(), record.partition()), record.offset());
                } else if ("stall".equals(onRecord)) {
                    closing.await(2 * Long.parseLong((String) settings.get("max.poll.interval.ms")), TimeUnit.MILLISECONDS);
                }
            }
        }

        void close(Duration timeout) throws InterruptedException {
            closeTimeout = timeout;
            closing.countDown();
            thread.join();
        }
    }
}
