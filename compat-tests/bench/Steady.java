import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.IntStream;

/**
 * The streams of scripts/bench: a producer at a steady rate, and a consumer of all partitions. One JVM serves all
 * brokers of a run, so that the clients are equally warm for each. It answers each line of its input with one line.
 * <pre>
 * open NAME BOOTSTRAP TOPIC PARTITIONS REPLICAS BYTES COMPRESSION LINGER_MS   creates the topic and its two clients
 * run NAME RATE COUNT      sends records that their keys spread over the partitions
 * single NAME RATE COUNT   sends records to partition 0, each after the one before it has arrived
 * collect                  collects garbage now, so that the next round need not
 * close NAME
 * </pre>
 * `run` and `single` answer with the seconds that sending took, and p50 and p99 from send to consumer in milliseconds.
 * The program ends with an error if a record is refused, is changed, arrives twice or does not arrive.
 */
public final class Steady {
    static final Duration PATIENCE = Duration.ofSeconds(120);
    /** More values than a batch holds, so that compression finds none twice. */
    static final int VALUES = 4096;
    static final int KEYS = 50_000;
    /** A value begins with this text and the digits of its record's number. */
    static final String OPENING = "{\"id\":\"";
    static final int DIGITS = 10;
    static final String[] STATES = {"created", "paid", "packed", "shipped", "delivered", "returned"};
    static final ExecutorService READER = Executors.newSingleThreadExecutor();

    final String topic;
    final KafkaProducer<byte[], byte[]> producer;
    final KafkaConsumer<byte[], byte[]> consumer;
    final byte[][] keys = new byte[KEYS][];
    final byte[][] values = new byte[VALUES][];
    /** Records of earlier rounds, which is also the number of the next record. */
    int sent;

    public static void main(String[] args) throws Exception {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> fail(error));
        Map<String, Steady> streams = new HashMap<>();
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split(" ");
            String answer = "done";
            switch (words[0]) {
                case "open" -> streams.put(words[1], new Steady(words[2], words[3], Integer.parseInt(words[4]),
                        Short.parseShort(words[5]), Integer.parseInt(words[6]), words[7], words[8]));
                case "run", "single" -> answer = streams.get(words[1])
                        .round(Integer.parseInt(words[2]), Integer.parseInt(words[3]), words[0].equals("single"));
                case "collect" -> System.gc();
                case "close" -> streams.remove(words[1]).close();
                default -> throw new IllegalArgumentException(line);
            }
            System.out.println(answer);
        }
        Runtime.getRuntime().halt(0);
    }

    static void fail(Throwable error) {
        error.printStackTrace();
        Runtime.getRuntime().halt(1);
    }

    Steady(String bootstrap, String topic, int partitions, short replicas, int bytes, String compression,
           String lingerMs) throws Exception {
        this.topic = topic;
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", bootstrap))) {
            admin.createTopics(List.of(new NewTopic(topic, partitions, replicas))).all().get();
        }
        consumer = new KafkaConsumer<>(Map.of("bootstrap.servers", bootstrap, "allow.auto.create.topics", false),
                new ByteArrayDeserializer(), new ByteArrayDeserializer());
        var all = IntStream.range(0, partitions).mapToObj(index -> new TopicPartition(topic, index)).toList();
        consumer.assign(all);
        // A partition tells its position once it has a leader that serves it.
        consumer.seekToBeginning(all);
        all.forEach(partition -> consumer.position(partition, PATIENCE));
        producer = new KafkaProducer<>(
                Map.of("bootstrap.servers", bootstrap, "acks", "all", "compression.type", compression,
                        "linger.ms", lingerMs),
                new ByteArraySerializer(), new ByteArraySerializer());
        producer.partitionsFor(topic);
        Random random = new Random(1);
        Arrays.setAll(keys, index -> ("customer-" + random.nextInt(10_000_000)).getBytes(StandardCharsets.UTF_8));
        Arrays.setAll(values, index -> order(random, bytes));
    }

    /** An order in JSON of exactly so many bytes: the names of the fields repeat, and their values do not. */
    static byte[] order(Random random, int bytes) {
        var text = new StringBuilder(OPENING + "0".repeat(DIGITS) + "\",\"items\":[");
        while (text.length() < bytes) {
            text.append("{\"sku\":\"").append(Integer.toHexString(random.nextInt()))
                    .append("\",\"state\":\"").append(STATES[random.nextInt(STATES.length)])
                    .append("\",\"quantity\":").append(1 + random.nextInt(9))
                    .append(",\"price\":").append(random.nextInt(100_000) / 100.0)
                    .append(",\"updated\":").append(1_700_000_000_000L + random.nextInt(1_000_000_000)).append("},");
        }
        return (text.substring(0, bytes - 2) + "]}").getBytes(StandardCharsets.UTF_8);
    }

    String round(int rate, int count, boolean oneAtATime) throws Exception {
        var sentAt = new AtomicLongArray(count);
        var arrived = new Semaphore(0);
        Future<long[]> waits = READER.submit(() -> {
            try {
                return read(sentAt, arrived);
            } catch (RuntimeException error) {
                // The sender may be waiting for a record, and would never ask for this result.
                fail(error);
                throw error;
            }
        });
        Callback acknowledged = (metadata, error) -> {
            if (error != null) fail(error);
        };
        long begin = System.nanoTime();
        for (int index = 0; index < count; index++) {
            long due = begin + index * 1_000_000_000L / rate;
            for (long early; (early = due - System.nanoTime()) > 0; ) LockSupport.parkNanos(early);
            int number = sent + index;
            // The producer has copied a value when `send` returns, so the array can be used again.
            byte[] value = values[number % VALUES];
            for (int digit = DIGITS - 1, rest = number; digit >= 0; digit--, rest /= 10) {
                value[OPENING.length() + digit] = (byte) ('0' + rest % 10);
            }
            sentAt.set(index, System.nanoTime());
            producer.send(new ProducerRecord<>(topic, oneAtATime ? 0 : null, keys[number % KEYS], value), acknowledged);
            if (oneAtATime) arrived.acquire();
        }
        double seconds = (System.nanoTime() - begin) / 1e9;
        long[] nanos = waits.get();
        producer.flush();
        sent += count;
        Arrays.sort(nanos);
        return seconds + " " + nanos[count / 2] / 1e6 + " " + nanos[(int) (count * 99L / 100)] / 1e6;
    }

    /** Reads the records of one round, and returns the nanoseconds that each took. */
    long[] read(AtomicLongArray sentAt, Semaphore arrived) {
        long[] nanos = new long[sentAt.length()];
        int from = OPENING.length() + DIGITS;
        for (int missing = nanos.length; missing > 0; ) {
            var records = consumer.poll(PATIENCE);
            long now = System.nanoTime();
            if (records.isEmpty()) throw new IllegalStateException(missing + " records did not arrive");
            for (var record : records) {
                byte[] value = record.value();
                int number = 0;
                for (int at = OPENING.length(); at < from; at++) number = number * 10 + value[at] - '0';
                int index = number - sent;
                if (index < 0 || index >= nanos.length || nanos[index] != 0) {
                    throw new IllegalStateException("record " + number + " arrived twice, or was never sent");
                }
                byte[] original = values[number % VALUES];
                if (!Arrays.equals(value, from, value.length, original, from, original.length)
                        || !Arrays.equals(record.key(), keys[number % KEYS])) {
                    throw new IllegalStateException("record " + number + " was changed");
                }
                nanos[index] = Math.max(1, now - sentAt.get(index));
            }
            missing -= records.count();
            arrived.release(records.count());
        }
        return nanos;
    }

    void close() {
        producer.close();
        consumer.close();
    }
}
