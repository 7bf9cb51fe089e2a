import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;

import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.Stream;

/**
 * Records of `bytes` random bytes at full speed. They go to the partitions in turn, so a record's number follows from
 * its partition and offset. Its value begins with that number.
 * <pre>
 * write COUNT   answers with the seconds until the last acknowledgement
 * read          reads all that was written, and answers with the seconds
 * follow        reads what was written since the last read
 * cipher        answers with the TLS protocol and cipher that the clients' connections have
 * </pre>
 */
final class Bulk implements Clients.Load {
    final Target target;
    final KafkaProducer<byte[], byte[]> producer;
    final KafkaConsumer<byte[], byte[]> consumer;
    final byte[][] values;
    /** For each partition, the offset that the consumer must get next. */
    final long[] next;
    int written;

    Bulk(Target target) {
        this.target = target;
        producer = target.producer(Map.of());
        // The last fetch of a read waits at the end of the log, and the next read waits for that fetch.
        consumer = target.consumer(Map.of("fetch.max.wait.ms", 5));
        next = new long[partitions()];
        values = new byte[256][target.number("bytes")];
        Random random = new Random(1);
        for (byte[] value : values) random.nextBytes(value);
    }

    @Override
    public List<?> ask(String verb, List<String> words) {
        return switch (verb) {
            case "write" -> List.of(write(Integer.parseInt(words.get(0))));
            case "read" -> List.of(read());
            case "follow" -> List.of(follow());
            case "cipher" -> Stream.of(producer.metrics(), consumer.metrics())
                    .flatMap(metrics -> metrics.keySet().stream()).map(name -> name.tags())
                    .filter(tags -> tags.containsKey("cipher"))
                    .map(tags -> tags.get("protocol") + " with `" + tags.get("cipher") + "`").distinct().toList();
            default -> throw new IllegalArgumentException(verb);
        };
    }

    double write(int count) {
        var acknowledged = new AtomicInteger();
        long begin = System.nanoTime();
        for (int index = 0; index < count; index++) {
            int number = written++;
            // The producer has copied a value when `send` returns, so the array can be used again.
            byte[] value = ByteBuffer.wrap(values[number % values.length]).putInt(number).array();
            var record = new ProducerRecord<byte[], byte[]>(target.topic, number % partitions(), null, value);
            producer.send(record, (stored, error) -> {
                if (error != null) Clients.fail(error);
                if (number(stored.partition(), stored.offset()) == number) acknowledged.incrementAndGet();
            });
        }
        producer.flush();
        Clients.same("records acknowledged at their offsets", acknowledged.get(), count);
        return Clients.secondsSince(begin);
    }

    double read() {
        Arrays.fill(next, 0);
        target.partitions.forEach(partition -> consumer.seek(partition, 0));
        return follow();
    }

    double follow() {
        long begin = System.nanoTime();
        for (long missing = written - Arrays.stream(next).sum(); missing > 0; ) {
            var records = consumer.poll(Clients.PATIENCE);
            if (records.isEmpty()) throw new IllegalStateException(missing + " records did not arrive");
            for (var record : records) {
                if (record.offset() != next[record.partition()]++) {
                    throw new IllegalStateException("record " + checked(record) + " is out of order");
                }
                checked(record);
            }
            missing -= records.count();
        }
        return Clients.secondsSince(begin);
    }

    /** Returns the number of a record, which must be as it was written. */
    int checked(ConsumerRecord<byte[], byte[]> record) {
        int number = number(record.partition(), record.offset());
        byte[] value = record.value(), original = values[number % values.length];
        if (ByteBuffer.wrap(value).getInt() != number
                || !Arrays.equals(value, Integer.BYTES, value.length, original, Integer.BYTES, original.length)) {
            throw new IllegalStateException("record " + number + " was changed");
        }
        return number;
    }

    int number(int partition, long offset) {
        return (int) offset * partitions() + partition;
    }

    int partitions() {
        return target.partitions.size();
    }

    @Override
    public void close() {
        producer.close();
        consumer.close();
        target.mustHave(written);
    }
}
