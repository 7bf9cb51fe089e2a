import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.Arrays;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.concurrent.atomic.AtomicReference;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

/** The loads of the benchmark of tiered storage. Reads lines "BOOTSTRAP - WHAT TOPIC NUMBERS", and answers each with a list of numbers. */
public class Tiers {
    static final byte[] VALUE = new byte[1024];
    static final Duration PATIENCE = Duration.ofMinutes(3);

    public static void main(String[] args) throws Exception {
        new Random(1).nextBytes(VALUE);
        Map<String, Admin> admins = new HashMap<>();
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = lines.readLine()) != null; ) {
            String[] words = line.split(" ");
            Admin admin = admins.computeIfAbsent(words[0], address -> Admin.create(Map.of("bootstrap.servers", address)));
            int[] numbers = Arrays.stream(words).skip(4).mapToInt(Integer::parseInt).toArray();
            var tiers = new Tiers(words[0], admin, words[3]);
            System.out.println(switch (words[2]) {
                case "create" -> tiers.create(numbers[0], numbers[1]);
                case "fill" -> tiers.fill(numbers[0]);
                case "stream" -> tiers.stream(numbers[0], numbers[1]);
                case "drain" -> tiers.drain();
                default -> throw new IllegalArgumentException(line);
            });
        }
    }

    final String bootstrap, topic;
    final Admin admin;

    Tiers(String bootstrap, Admin admin, String topic) {
        this.bootstrap = bootstrap;
        this.admin = admin;
        this.topic = topic;
    }

    List<Double> create(int partitions, int segmentBytes) throws Exception {
        var configs = Map.of("remote.storage.enable", "true", "local.retention.bytes", "1", "segment.bytes", "" + segmentBytes);
        admin.createTopics(List.of(new NewTopic(topic, partitions, (short) 1).configs(configs))).all().get();
        return List.of();
    }

    List<Double> fill(int records) {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap);
        var failure = new AtomicReference<Exception>();
        try (var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
            int partitions = producer.partitionsFor(topic).size();
            for (int sent = 0; sent < records; sent++) {
                producer.send(new ProducerRecord<>(topic, sent % partitions, null, VALUE), (metadata, error) -> failure.compareAndSet(null, error));
            }
        }
        if (failure.get() != null) throw new IllegalStateException(failure.get());
        return List.of();
    }

    /** Answers with p50 and p99 from send to acknowledgement in ms, and how many records went to the store meanwhile. */
    List<Double> stream(int rate, int count) throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "linger.ms", 0);
        var partition = new TopicPartition(topic, 0);
        var failure = new AtomicReference<Exception>();
        var record = new ProducerRecord<byte[], byte[]>(topic, 0, null, VALUE);
        long[] nanos = new long[count];
        long tiered;
        try (var producer = new KafkaProducer<>(config, new ByteArraySerializer(), new ByteArraySerializer())) {
            producer.send(record).get();
            tiered = -offset(partition, OffsetSpec.latestTiered());
            long begin = System.nanoTime();
            for (int index = 0; index < count; index++) {
                long due = begin + index * 1_000_000_000L / rate;
                for (long early; (early = due - System.nanoTime()) > 0; ) LockSupport.parkNanos(early);
                int at = index;
                long sent = System.nanoTime();
                producer.send(record, (metadata, error) -> {
                    nanos[at] = System.nanoTime() - sent;
                    failure.compareAndSet(null, error);
                });
            }
            producer.flush();
            tiered += offset(partition, OffsetSpec.latestTiered());
        }
        if (failure.get() != null) throw new IllegalStateException(failure.get());
        Arrays.sort(nanos);
        return List.of(nanos[count / 2] / 1e6, nanos[(int) (count * 99L / 100)] / 1e6, (double) tiered);
    }

    /** Reads what is in the store alone. Answers with the bytes of its values, and the seconds from the first poll on. */
    List<Double> drain() throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", bootstrap, "auto.offset.reset", "none");
        try (var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            Map<TopicPartition, Long> ends = new HashMap<>(), next = new HashMap<>();
            for (var info : consumer.partitionsFor(topic)) {
                var partition = new TopicPartition(topic, info.partition());
                ends.put(partition, offset(partition, OffsetSpec.earliestLocal()));
                next.put(partition, 0L);
            }
            consumer.assign(ends.keySet());
            next.forEach(consumer::seek);
            long begin = System.nanoTime();
            for (var left = new HashSet<>(ends.keySet()); !left.isEmpty(); ) {
                var records = consumer.poll(PATIENCE);
                if (records.isEmpty()) throw new IllegalStateException("nothing comes from " + next + " on");
                for (var partition : records.partitions()) {
                    var taken = records.records(partition);
                    var last = taken.get(taken.size() - 1);
                    long end = next.merge(partition, (long) taken.size(), Long::sum);
                    if (last.offset() + 1 != end || !Arrays.equals(last.value(), VALUE)) throw new IllegalStateException("wrong: " + last);
                    if (end >= ends.get(partition) && left.remove(partition)) consumer.pause(List.of(partition));
                }
            }
            double seconds = (System.nanoTime() - begin) / 1e9;
            return List.of((double) next.values().stream().mapToLong(Long::longValue).sum() * VALUE.length, seconds);
        }
    }

    long offset(TopicPartition partition, OffsetSpec spec) throws Exception {
        return admin.listOffsets(Map.of(partition, spec)).partitionResult(partition).get().offset();
    }
}
