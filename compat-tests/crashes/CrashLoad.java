import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Scanner;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Semaphore;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicReference;

/**
 * Load for a broker that is killed: idempotent producers, a producer that is not (into a topic that retention cuts), a writer of a compacted
 * topic, a committer of group offsets and a creator of topics. How many writers there are, their codecs and the sizes of their batches come
 * from a seed. Each remembers what was acknowledged. Reads lines: `progress` prints the count of acknowledged records, `stop` ends the load,
 * reads everything back and prints `NAME ok` or `NAME fail REASON` per property.
 */
public final class CrashLoad {
    static final int PARTITIONS = 3;
    static final String TOPIC = "load", COMPACTED = "compacted", CUT = "cut", GROUP = "committer";
    static final int KEYS = 500;
    static final long CUT_BYTES = 1_000_000;
    static final byte[] NOISE = new byte[1 << 20];
    static volatile boolean running = true;
    static final AtomicLong acknowledged = new AtomicLong();
    static final AtomicReference<Throwable> refused = new AtomicReference<>();
    static final Semaphore inFlight = new Semaphore(2000);

    /** The offset that each record of a partition was acknowledged with, by the number in its value. */
    static final class Acks {
        /** Acknowledged as a repetition of what was there before a crash: the answer names no offset. */
        static final long SOMEWHERE = -1;
        static final long NOT = -2;
        private long[] offsets = new long[1 << 16];
        private int count;

        synchronized void add(long number, long offset) {
            int at = (int) number;
            if (at >= offsets.length) offsets = Arrays.copyOf(offsets, Math.max(at + 1, 2 * offsets.length));
            while (count <= at) offsets[count++] = NOT;
            offsets[at] = offset >= 0 ? offset : SOMEWHERE;
        }

        synchronized long get(long number) {
            return number < count ? offsets[(int) number] : NOT;
        }

        synchronized int count() {
            return count;
        }
    }

    static Map<String, Object> config(String bootstrap, Object... pairs) {
        Map<String, Object> map = new ConcurrentHashMap<>();
        map.put("bootstrap.servers", bootstrap);
        map.put("reconnect.backoff.ms", 20);
        map.put("reconnect.backoff.max.ms", 100);
        for (int i = 0; i < pairs.length; i += 2) map.put((String) pairs[i], pairs[i + 1]);
        return map;
    }

    static void print(String name, boolean good, Object why) {
        System.out.println(name + (good ? " ok" : " fail " + why));
        System.out.flush();
    }

    static KafkaProducer<byte[], byte[]> producer(String bootstrap, boolean idempotent, String acks, String codec, Random random) {
        // Mostly small batches, so that a kill finds several of a partition in flight and the state of its producer matters.
        int batch = List.of(500, 2000, 2000, 16_384).get(random.nextInt(4)), linger = random.nextInt(4), inFlight = 1 + random.nextInt(5);
        System.out.println("writer: " + codec + ", acks=" + acks + (idempotent ? ", idempotent" : "") + ", batch.size=" + batch + ", linger.ms=" + linger
            + ", in flight " + inFlight);
        return new KafkaProducer<>(config(bootstrap, "enable.idempotence", idempotent, "acks", acks, "compression.type", codec,
            "batch.size", batch, "linger.ms", linger, "max.in.flight.requests.per.connection", inFlight,
            "retries", Integer.MAX_VALUE, "delivery.timeout.ms", 240_000, "request.timeout.ms", 3000),
            new ByteArraySerializer(), new ByteArraySerializer());
    }

    /** A number and bytes that no codec makes smaller. */
    static byte[] value(long number, int size) {
        return ByteBuffer.allocate(8 + size).putLong(number).put(NOISE, (int) (number * 7919 % (NOISE.length - size)), size).array();
    }

    /** Sends numbered records to these partitions in turn while the load runs. */
    static Thread writer(KafkaProducer<byte[], byte[]> producer, String topic, List<Integer> partitions, Acks[] acks, String name) {
        return new Thread(() -> {
            for (long i = 0; running; i++) {
                int partition = partitions.get((int) (i % partitions.size()));
                long number = i / partitions.size();
                byte[] value = value(number, 200);
                inFlight.acquireUninterruptibly();
                producer.send(new ProducerRecord<>(topic, partition, null, value), (metadata, error) -> {
                    inFlight.release();
                    if (error != null) {
                        refused.compareAndSet(null, error);
                    } else {
                        acks[partition].add(number, metadata.offset());
                        acknowledged.incrementAndGet();
                    }
                });
            }
        }, name);
    }

    public static void main(String[] args) throws Exception {
        String bootstrap = args[0];
        Random random = new Random(Long.parseLong(args[2]));
        random.nextBytes(NOISE);
        Admin admin = Admin.create(config(bootstrap));
        admin.createTopics(List.of(new NewTopic(TOPIC, PARTITIONS, (short) 1),
            new NewTopic(CUT, 1, (short) 1).configs(Map.of("retention.bytes", "" + CUT_BYTES, "segment.bytes", "1048576")),
            new NewTopic(COMPACTED, 1, (short) 1).configs(Map.of("cleanup.policy", "compact", "segment.bytes", "1048576",
                "segment.ms", "500", "min.cleanable.dirty.ratio", "0.01",
                "delete.retention.ms", "1000")))).all().get();

        List<String> codecs = List.of("none", "gzip", "snappy", "lz4", "zstd");
        List<KafkaProducer<byte[], byte[]>> producers = new ArrayList<>();
        List<Thread> threads = new ArrayList<>();
        Acks[] acks = {new Acks(), new Acks(), new Acks()}, cutAcks = {new Acks()};
        int writers = 1 + random.nextInt(PARTITIONS);
        for (int i = 0; i < writers; i++) {
            List<Integer> partitions = new ArrayList<>();
            for (int p = i; p < PARTITIONS; p += writers) partitions.add(p);
            // The first one's codec is asked for, so that each has its turn.
            String codec = i == 0 ? args[1] : codecs.get(random.nextInt(codecs.size()));
            producers.add(producer(bootstrap, true, "all", codec, random));
            threads.add(writer(producers.get(i), TOPIC, partitions, acks, "writer " + i));
        }
        KafkaProducer<byte[], byte[]> plain = producer(bootstrap, false, random.nextBoolean() ? "all" : "1", codecs.get(random.nextInt(codecs.size())), random);
        producers.add(plain);
        threads.add(writer(plain, CUT, List.of(0), cutAcks, "plain writer"));

        // Per key: the number of the newest record that was acknowledged. Every eighth is a tombstone.
        long[] newest = new long[KEYS];
        KafkaProducer<byte[], byte[]> keyed = producer(bootstrap, true, "all", codecs.get(random.nextInt(codecs.size())), random);
        producers.add(keyed);
        threads.add(new Thread(() -> {
            for (long i = 1; running; i++) {
                long number = i;
                int key = (int) ((i * 2654435761L >>> 8) % KEYS);
                // One in eight deletes its key.
                byte[] value = i % 8 == 0 ? null : value(number, 400);
                inFlight.acquireUninterruptibly();
                keyed.send(new ProducerRecord<>(COMPACTED, 0, ByteBuffer.allocate(4).putInt(key).array(), value), (metadata, error) -> {
                    inFlight.release();
                    if (error != null) refused.compareAndSet(null, error);
                    else newest[key] = number;
                });
            }
        }, "rewriter"));

        AtomicLong committed = new AtomicLong(-1);
        TopicPartition zero = new TopicPartition(TOPIC, 0);
        threads.add(new Thread(() -> {
            try (var consumer = new KafkaConsumer<>(config(bootstrap, "group.id", GROUP, "enable.auto.commit", false,
                    "default.api.timeout.ms", 5_000, "request.timeout.ms", 3_000), new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
                consumer.assign(List.of(zero));
                for (long offset = 0; running; offset++) {
                    try {
                        consumer.commitSync(Map.of(zero, new OffsetAndMetadata(offset)));
                        if (committed.getAndSet(offset) < 0) {
                            // Rolled every second, so that there is something to compact.
                            var roll = new AlterConfigOp(new ConfigEntry("segment.ms", "1000"), AlterConfigOp.OpType.SET);
                            admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.TOPIC, "__consumer_offsets"), List.of(roll)));
                        }
                    } catch (KafkaException e) {
                        // not acknowledged: it may or may not be there
                    }
                }
            }
        }, "committer"));

        Set<String> made = ConcurrentHashMap.newKeySet();
        threads.add(new Thread(() -> {
            for (int i = 0; running; i++) {
                String topic = "made-" + i;
                try {
                    admin.createTopics(List.of(new NewTopic(topic, 1, (short) 1))).all().get();
                    made.add(topic);
                    Thread.sleep(20);
                } catch (ExecutionException e) {
                    if (e.getCause() instanceof TopicExistsException) made.add(topic);
                } catch (InterruptedException e) {
                    return;
                }
            }
        }, "creator"));
        threads.forEach(Thread::start);
        System.out.println("started");

        Scanner lines = new Scanner(System.in);
        while (lines.hasNextLine()) {
            if (lines.nextLine().equals("stop")) break;
            System.out.println("acknowledged " + acknowledged.get());
        }
        running = false;
        for (Thread thread : threads) thread.join();
        for (var producer : producers) producer.close(Duration.ofSeconds(120));

        print("every record was acknowledged in the end", refused.get() == null, refused.get());
        checkLoad(bootstrap, acks, committed.get(), zero);
        checkCut(bootstrap, cutAcks[0]);
        Map<Integer, Long> found = new HashMap<>();
        String back = null;
        long read = 0, written = 0;
        TopicPartition compacted = new TopicPartition(COMPACTED, 0);
        try (var consumer = reader(bootstrap)) {
            consumer.assign(List.of(compacted));
            consumer.seekToBeginning(List.of(compacted));
            written = consumer.endOffsets(List.of(compacted)).get(compacted);
            long deadline = System.currentTimeMillis() + 60_000, last = -1;
            while (System.currentTimeMillis() < deadline && consumer.position(compacted) < written) {
                for (ConsumerRecord<byte[], byte[]> record : consumer.poll(Duration.ofMillis(100))) {
                    read++;
                    if (record.offset() <= last) back = "offset " + record.offset() + " after " + last;
                    last = record.offset();
                    int key = ByteBuffer.wrap(record.key()).getInt();
                    if (record.value() == null) found.remove(key);
                    else found.put(key, ByteBuffer.wrap(record.value()).getLong());
                }
            }
        }
        for (int key = 0; key < KEYS; key++) {
            Long value = found.get(key);
            boolean deleted = newest[key] == 0 || newest[key] % 8 == 0;
            if (deleted ? value != null : value == null || value != newest[key])
                back = "key " + key + " is " + value + ", acknowledged was " + newest[key] + (deleted ? " (deleted)" : "");
        }
        print("the newest value of every key is there, and deleted keys are not", back == null, back);
        checkCompacted(bootstrap, read, written);

        Set<String> names = admin.listTopics().names().get();
        List<String> gone = made.stream().filter(t -> !names.contains(t)).toList();
        print("no acknowledged topic is lost", gone.isEmpty(), gone);
        System.out.println("totals " + acknowledged.get() + " records, " + (committed.get() + 1) + " commits, " + made.size() + " topics");
        Runtime.getRuntime().halt(0);
    }

    /** Half of what can go must go: on a busy machine there are not many more records than keys. */
    static void checkCompacted(String bootstrap, long left, long written) throws Exception {
        long tooMany = KEYS + (written - KEYS) / 2, deadline = System.currentTimeMillis() + 120_000;
        TopicPartition compacted = new TopicPartition(COMPACTED, 0);
        try (var producer = new KafkaProducer<>(config(bootstrap), new ByteArraySerializer(), new ByteArraySerializer());
             var consumer = reader(bootstrap)) {
            consumer.assign(List.of(compacted));
            while (left >= tooMany && System.currentTimeMillis() < deadline) {
                // The cleaner may lag, and most records may be in the active segment, which only a write closes.
                producer.send(new ProducerRecord<>(COMPACTED, 0, new byte[] {0}, value(0, 400))).get();
                consumer.seekToBeginning(List.of(compacted));
                for (left = 0; consumer.position(compacted) < written; ) {
                    for (var record : consumer.poll(Duration.ofMillis(100))) left += record.offset() < written ? 1 : 0;
                }
            }
        }
        print("the compacted topic was compacted", left < tooMany, left + " of " + written + " records are left");
    }

    static KafkaConsumer<byte[], byte[]> reader(String bootstrap) {
        return new KafkaConsumer<>(config(bootstrap, "enable.auto.commit", false, "group.id", GROUP, "check.crcs", true,
            "auto.offset.reset", "earliest"), new ByteArrayDeserializer(), new ByteArrayDeserializer());
    }

    /** What idempotent producers wrote: everything, once, in order, at the offsets that were acknowledged. */
    static void checkLoad(String bootstrap, Acks[] acks, long committed, TopicPartition zero) {
        String lost = null, twice = null, order = null, moved = null;
        try (var consumer = reader(bootstrap)) {
            List<TopicPartition> all = new ArrayList<>();
            for (int p = 0; p < PARTITIONS; p++) all.add(new TopicPartition(TOPIC, p));
            consumer.assign(all);
            consumer.seekToBeginning(all);
            Map<TopicPartition, Long> ends = consumer.endOffsets(all);
            long[] last = new long[PARTITIONS], lastOffset = new long[PARTITIONS];
            Arrays.fill(last, -1);
            Arrays.fill(lastOffset, -1);
            long deadline = System.currentTimeMillis() + 180_000;
            while (System.currentTimeMillis() < deadline && all.stream().anyMatch(tp -> consumer.position(tp) < ends.get(tp))) {
                for (ConsumerRecord<byte[], byte[]> record : consumer.poll(Duration.ofMillis(100))) {
                    int p = record.partition();
                    long number = ByteBuffer.wrap(record.value()).getLong();
                    String here = "number " + number + " after " + last[p] + " at " + TOPIC + "-" + p + " offset " + record.offset();
                    if (number == last[p]) twice = here;
                    else if (number < last[p]) order = here;
                    else if (number > last[p] + 1) lost = here;
                    if (record.offset() != lastOffset[p] + 1) lost = "offset " + record.offset() + " after " + lastOffset[p];
                    long told = acks[p].get(number);
                    if (told >= 0 && told != record.offset()) moved = here + ", acknowledged with offset " + told;
                    last[p] = Math.max(last[p], number);
                    lastOffset[p] = record.offset();
                }
            }
            for (int p = 0; p < PARTITIONS; p++) {
                // Every record was acknowledged in the end.
                if (acks[p].count() != last[p] + 1) lost = TOPIC + "-" + p + " ends with number " + last[p] + " of " + acks[p].count();
            }
            OffsetAndMetadata kept = consumer.committed(Set.of(zero)).get(zero);
            print("no acknowledged commit is lost", committed < 0 || kept != null && kept.offset() >= committed,
                "acknowledged " + committed + ", found " + kept);
        }
        print("nothing acknowledged is lost", lost == null, lost);
        print("everything acknowledged is at its offset", moved == null, moved);
        print("nothing is there twice", twice == null, twice);
        print("the order is kept", order == null, order);
    }

    /** What a producer without a memory wrote to a topic that is cut: what was acknowledged and is not cut off is at its offset. */
    static void checkCut(String bootstrap, Acks acks) {
        String wrong = null;
        Map<Long, Long> numbers = new HashMap<>();
        TopicPartition cut = new TopicPartition(CUT, 0);
        long start, end, next = -1;
        try (var consumer = reader(bootstrap)) {
            consumer.assign(List.of(cut));
            consumer.seekToBeginning(List.of(cut));
            end = consumer.endOffsets(List.of(cut)).get(cut);
            long deadline = System.currentTimeMillis() + 60_000, gap = -1;
            while (System.currentTimeMillis() < deadline && consumer.position(cut) < end) {
                for (ConsumerRecord<byte[], byte[]> record : consumer.poll(Duration.ofMillis(100))) {
                    if (next >= 0 && record.offset() != next) gap = next;
                    numbers.put(record.offset(), ByteBuffer.wrap(record.value()).getLong());
                    next = record.offset() + 1;
                }
            }
            // It may have been cut while it was read.
            start = consumer.beginningOffsets(List.of(cut)).get(cut);
            if (gap >= start) wrong = "nothing at offset " + gap + " of [" + start + ", " + end + ")";
            if (next != end) wrong = "read up to " + next + " of " + end;
        }
        long last = -1;
        for (long number = 0; number < acks.count(); number++) {
            long told = acks.get(number);
            last = Math.max(last, told);
            if (told == Acks.NOT) wrong = "number " + number + " was never answered";
            else if (told >= start && !Long.valueOf(number).equals(numbers.get(told)))
                wrong = "number " + number + ", acknowledged with offset " + told + ", where " + numbers.get(told) + " is";
        }
        if (last >= end) wrong = "offset " + last + " was acknowledged, the end is " + end;
        print("of a topic that retention cuts nothing else is missing", wrong == null, wrong);
        // Segments are of a megabyte, of which one more than retention asks for may be left.
        if (end * 208 > 8 * CUT_BYTES) print("retention was at work", start > 0, "all of [0, " + end + ") is left");
        System.out.println("cut: offsets " + start + " to " + end + " are left");
    }
}
