import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.Callback;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;

import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.Future;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.function.BooleanSupplier;

/**
 * A stream: a producer of records of `bytes` bytes at a steady rate, and a consumer of all partitions.
 * <pre>
 * run RATE COUNT      sends records that their keys spread over the partitions
 * single RATE COUNT   sends records to partition 0, each after the one before it has arrived
 * beside RATE NAME    as run, for as long as the {@link Bulk} of that name takes to read its records
 * </pre>
 * Each answers with the rate that was reached, and p50 and p99 from send to consumer in milliseconds. `beside` adds
 * the seconds of the read.
 */
final class Steady implements Clients.Load {
    /** More values than a batch holds, so that compression finds none twice. */
    static final int VALUES = 4096;
    static final int KEYS = 50_000;
    /** A value begins with this text and the digits of its record's number. */
    static final String OPENING = "{\"id\":\"";
    static final int DIGITS = 10;
    static final String[] STATES = {"created", "paid", "packed", "shipped", "delivered", "returned"};

    final String topic;
    final KafkaProducer<byte[], byte[]> producer;
    final KafkaConsumer<byte[], byte[]> consumer;
    final byte[][] keys = new byte[KEYS][];
    final byte[][] values = new byte[VALUES][];
    /** Records of earlier rounds, which is also the number of the next record. */
    int sent;
    /** Records of this round. The sender may lower it, before it sends the last one. */
    volatile int count;

    Steady(Target target) {
        topic = target.topic;
        consumer = target.consumer(Map.of());
        // A warm-up may have used the topic before.
        consumer.endOffsets(target.partitions).forEach(consumer::seek);
        producer = target.producer(Map.of());
        Random random = new Random(1);
        Arrays.setAll(keys, index -> ("customer-" + random.nextInt(10_000_000)).getBytes(StandardCharsets.UTF_8));
        Arrays.setAll(values, index -> order(random, target.number("bytes")));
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

    @Override
    public List<?> ask(String verb, List<String> words) throws Exception {
        int rate = Integer.parseInt(words.get(0));
        return switch (verb) {
            case "run", "single" -> round(rate, Integer.parseInt(words.get(1)), verb.equals("single"), () -> false);
            case "beside" -> beside(rate, (Bulk) Clients.LOADS.get(words.get(1)));
            default -> throw new IllegalArgumentException(verb);
        };
    }

    List<Double> beside(int rate, Bulk old) throws Exception {
        Future<Double> replay = Clients.inBackground(old::read);
        var answer = new ArrayList<>(round(rate, rate * (int) Clients.PATIENCE.toSeconds(), false, replay::isDone));
        answer.add(replay.get());
        return answer;
    }

    List<Double> round(int rate, int countMax, boolean oneAtATime, BooleanSupplier isOver) throws Exception {
        count = countMax;
        var sentAt = new AtomicLongArray(count);
        var arrived = new Semaphore(0);
        Future<long[]> waits = Clients.inBackground(() -> read(sentAt, arrived));
        Callback acknowledged = (metadata, error) -> {
            if (error != null) Clients.fail(error);
        };
        long begin = System.nanoTime();
        for (int index = 0; index < count; index++) {
            Clients.pace(begin, index, rate);
            if (isOver.getAsBoolean()) count = index + 1;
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
        double seconds = Clients.secondsSince(begin);
        long[] nanos = waits.get();
        producer.flush();
        sent += count;
        return Clients.paced(nanos, seconds);
    }

    /** Reads the records of one round, and returns the nanoseconds that each took. */
    long[] read(AtomicLongArray sentAt, Semaphore arrived) {
        long[] nanos = new long[sentAt.length()];
        int from = OPENING.length() + DIGITS;
        for (int received = 0; received < count; ) {
            var records = consumer.poll(Clients.PATIENCE);
            long now = System.nanoTime();
            if (records.isEmpty()) throw new IllegalStateException(count - received + " records did not arrive");
            for (var record : records) {
                byte[] value = record.value();
                int number = 0;
                for (int at = OPENING.length(); at < from; at++) number = number * 10 + value[at] - '0';
                int index = number - sent;
                if (index < 0 || index >= count || nanos[index] != 0) {
                    throw new IllegalStateException("record " + number + " arrived twice, or was never sent");
                }
                byte[] original = values[number % VALUES];
                if (!Arrays.equals(value, from, value.length, original, from, original.length)
                        || !Arrays.equals(record.key(), keys[number % KEYS])) {
                    throw new IllegalStateException("record " + number + " was changed");
                }
                nanos[index] = Math.max(1, now - sentAt.get(index));
            }
            received += records.count();
            arrived.release(records.count());
        }
        return Arrays.copyOf(nanos, count);
    }

    @Override
    public void close() {
        producer.close();
        consumer.close();
    }
}
