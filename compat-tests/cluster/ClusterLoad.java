import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.CreateTopicsOptions;
import org.apache.kafka.clients.admin.ListConsumerGroupOffsetsOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.ElectionType;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.ElectionNotNeededException;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;

import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.ArrayList;
import java.util.BitSet;
import java.util.Collection;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Scanner;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicIntegerArray;
import java.util.concurrent.atomic.AtomicLong;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

/**
 * Load for a cluster in which nodes fail, and what Jepsen's queue test checks of it. Producers (acks=all, idempotent but for the last) write
 * numbers into every partition; a reader follows all partitions, and the members of a group share them and commit. Reads lines:
 * `progress` prints how many records of each writer and partition were acknowledged, `slowest` the longest time in ms that one waited since it was last asked,
 * `cluster` the active controller and each partition's leader and ISR; `stop` ends the load, reads everything back and prints
 * `NAME ok` or `NAME fail REASON` per property. After `slow N`, a writer slows down in each partition that has acknowledged N more of its
 * records, until `fast`.
 */
public final class ClusterLoad {
    static final String TOPIC = "load", GROUP = "members";
    static final int PARTITIONS = 6, WRITERS = 3, PLAIN = WRITERS - 1, MEMBERS = 2;
    /** Of each writer: enough to have records in flight at every moment, and little enough that two cores carry a cluster besides. */
    static final long RECORDS_PER_SECOND = 1000;
    static final int VALUE_BYTES = 200;
    /** Of a writer, in one partition. */
    static final int UNANSWERED_MAX = 50;
    /** A slow writer divides its rate by this. */
    static final int SLOWDOWN = 80;
    /** How long readers have for what is left when the writers have ended. */
    static final long CATCH_UP_MS = 60_000;
    /** A voter that is well has asked the leader since, and was told that there is no more. */
    static final long CAUGHT_UP_MS = 2000;

    static final CrashLoad.Acks[][] acks = new CrashLoad.Acks[WRITERS][PARTITIONS];
    /** How many, by writer and partition. */
    static final AtomicLongArray acknowledged = new AtomicLongArray(WRITERS * PARTITIONS);
    static final AtomicLong slowest = new AtomicLong();
    static volatile boolean writing = true, reading = true;
    /** The values of `acknowledged` from which writers are slow, or null. */
    static volatile long[] slowFrom;

    /** What is at each offset of each partition, as somebody read it: the writer and its number. */
    static final class View {
        final List<List<Long>> partitions = new ArrayList<>();
        volatile String jump;

        View() {
            for (int p = 0; p < PARTITIONS; p++) partitions.add(new ArrayList<>());
        }

        synchronized void add(ConsumerRecord<byte[], byte[]> record) {
            List<Long> records = partitions.get(record.partition());
            if (record.offset() == records.size()) records.add(ByteBuffer.wrap(record.value()).getLong());
            else if (jump == null) jump = "offset " + record.offset() + " of partition " + record.partition() + " where " + records.size() + " was next";
        }

        synchronized long end(int partition) {
            return partitions.get(partition).size();
        }
    }

    static final View followed = new View();
    /** What the members of the group were given, and the newest commit of each partition that was acknowledged. */
    static final List<BitSet> given = new ArrayList<>();
    static final AtomicLongArray committed = new AtomicLongArray(PARTITIONS);
    static volatile String commitsBack, readerFailed;

    static long value(int writer, long number) {
        return (long) writer << 48 | number;
    }

    static String name(long value) {
        return "number " + (value & (1L << 48) - 1) + " of writer " + (value >> 48);
    }

    static Thread writer(int id, KafkaProducer<byte[], byte[]> producer) {
        return new Thread(() -> {
            long begin = System.nanoTime();
            long[] numbers = new long[PARTITIONS];
            AtomicIntegerArray unanswered = new AtomicIntegerArray(PARTITIONS);
            for (long i = 0; writing; i++) {
                int partition = (int) (i % PARTITIONS);
                long due = begin + (i + 1) * 1_000_000_000 / RECORDS_PER_SECOND;
                while (writing && System.nanoTime() < due) LockSupport.parkNanos(due - System.nanoTime());
                if (isSlow(id * PARTITIONS + partition) && i / PARTITIONS % SLOWDOWN != 0) continue;
                // The others go on meanwhile, and nothing piles up that would make later records look slow.
                if (unanswered.get(partition) >= UNANSWERED_MAX) continue;
                unanswered.incrementAndGet(partition);
                long number = numbers[partition]++, sent = System.nanoTime();
                byte[] value = ByteBuffer.allocate(VALUE_BYTES).putLong(value(id, number)).array();
                producer.send(new ProducerRecord<>(TOPIC, partition, null, value), (metadata, error) -> {
                    unanswered.decrementAndGet(partition);
                    if (error != null) {
                        CrashLoad.refused.compareAndSet(null, error);
                    } else {
                        acks[id][partition].add(number, metadata.offset());
                        acknowledged.incrementAndGet(id * PARTITIONS + partition);
                        slowest.accumulateAndGet(System.nanoTime() - sent, Math::max);
                    }
                });
            }
        }, "writer " + id);
    }

    static boolean isSlow(int index) {
        long[] from = slowFrom;
        return from != null && acknowledged.get(index) >= from[index];
    }

    static KafkaConsumer<byte[], byte[]> consumer(String bootstrap, Object... more) {
        Map<String, Object> config = CrashLoad.config(bootstrap, more);
        config.putAll(Map.of("enable.auto.commit", false, "check.crcs", true, "auto.offset.reset", "earliest", "request.timeout.ms", 5000));
        return new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer());
    }

    static List<TopicPartition> all() {
        return IntStream.range(0, PARTITIONS).mapToObj(p -> new TopicPartition(TOPIC, p)).toList();
    }

    /** Reads every partition from its beginning while the load runs. It never seeks: what goes back or is left out shows. */
    static Thread follower(String bootstrap) {
        return new Thread(() -> {
            try (var consumer = consumer(bootstrap)) {
                consumer.assign(all());
                while (reading) consumer.poll(Duration.ofMillis(100)).forEach(followed::add);
            } catch (KafkaException e) {
                readerFailed = "the follower: " + e;
            }
        }, "follower");
    }

    /** Handles its share of the records and commits. After a rebalance it may begin nowhere before what was committed. */
    static Thread member(String bootstrap, int id) {
        return new Thread(() -> {
            try (var consumer = consumer(bootstrap, "group.id", GROUP, "session.timeout.ms", 6000, "heartbeat.interval.ms", 1000)) {
                long[] floor = new long[PARTITIONS];
                Map<TopicPartition, OffsetAndMetadata> done = new HashMap<>();
                consumer.subscribe(List.of(TOPIC), new ConsumerRebalanceListener() {
                    @Override public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
                        done.clear(); // somebody else's from now on
                    }

                    @Override public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
                        for (TopicPartition tp : partitions) floor[tp.partition()] = committed.get(tp.partition());
                    }
                });
                while (reading) {
                    for (ConsumerRecord<byte[], byte[]> record : consumer.poll(Duration.ofMillis(100))) {
                        int p = record.partition();
                        if (record.offset() < floor[p])
                            commitsBack = "partition " + p + " was given from offset " + record.offset() + ", committed was " + floor[p];
                        floor[p] = record.offset() + 1;
                        synchronized (given) {
                            given.get(p).set((int) record.offset());
                        }
                        done.put(new TopicPartition(TOPIC, p), new OffsetAndMetadata(record.offset() + 1));
                    }
                    try {
                        if (!done.isEmpty()) consumer.commitSync(done);
                        done.forEach((tp, at) -> committed.accumulateAndGet(tp.partition(), at.offset(), Math::max));
                        done.clear();
                    } catch (KafkaException e) {
                        // Not acknowledged. It is tried again, or whoever has the partitions next is given the records again.
                    }
                }
            } catch (KafkaException e) {
                readerFailed = "member " + id + " of the group: " + e;
            }
        }, "member " + id);
    }

    /**
     * `cluster CONTROLLER VOTERS LEADER:ISR,ISR …`: the active controller, how many voters had all metadata lately, partition by partition. Who
     * is not there is -1, and nothing follows when nobody tells.
     */
    static String cluster(Admin admin) throws InterruptedException {
        try {
            var quorum = admin.describeMetadataQuorum().quorumInfo().get();
            long lately = System.currentTimeMillis() - CAUGHT_UP_MS;
            long voters = quorum.voters().stream().filter(v -> v.lastCaughtUpTimestamp().orElse(-1) >= lately).count();
            var partitions = admin.describeTopics(List.of(TOPIC)).allTopicNames().get().get(TOPIC).partitions();
            return "cluster " + quorum.leaderId() + " " + voters + " " + partitions.stream().map(p -> (p.leader() == null ? -1 : p.leader().id()) + ":"
                + p.isr().stream().map(Node::idString).collect(Collectors.joining(","))).collect(Collectors.joining(" "));
        } catch (ExecutionException e) {
            return "cluster -1 0";
        }
    }

    /** Has the first replica of each partition lead it; how many partitions that is refused for. */
    static long elect(Admin admin) throws InterruptedException {
        try {
            return admin.electLeaders(ElectionType.PREFERRED, Set.copyOf(all())).partitions().get().values().stream()
                .filter(error -> error.isPresent() && !(error.get() instanceof ElectionNotNeededException)).count();
        } catch (ExecutionException e) {
            return PARTITIONS;
        }
    }

    public static void main(String[] args) throws Exception {
        String bootstrap = args[0];
        Random random = new Random(Long.parseLong(args[1]));
        Admin admin = Admin.create(CrashLoad.config(bootstrap, "request.timeout.ms", 1000, "default.api.timeout.ms", 3000,
            "socket.connection.setup.timeout.ms", 500, "socket.connection.setup.timeout.max.ms", 500));
        // On the nodes 1 to 3, however many there are. Each leads as many partitions as the others.
        Map<Integer, List<Integer>> replicas = new HashMap<>();
        for (int p = 0; p < PARTITIONS; p++) replicas.put(p, List.of(1 + p % 3, 1 + (p + 1) % 3, 1 + (p + 2) % 3));
        // The first call of a JVM on a busy machine takes longer than the later ones may.
        try {
            admin.createTopics(List.of(new NewTopic(TOPIC, replicas)), new CreateTopicsOptions().timeoutMs(60_000)).all().get();
        } catch (ExecutionException e) {
            // The client repeats a request that took over a second, and then finds its own topic.
            if (!(e.getCause() instanceof TopicExistsException)) throw e;
        }

        List<String> codecs = List.of("none", "gzip", "snappy", "lz4", "zstd");
        List<KafkaProducer<byte[], byte[]>> producers = new ArrayList<>();
        List<Thread> writers = new ArrayList<>(), readers = new ArrayList<>();
        for (int p = 0; p < PARTITIONS; p++) given.add(new BitSet());
        for (int i = 0; i < WRITERS; i++) {
            for (int p = 0; p < PARTITIONS; p++) acks[i][p] = new CrashLoad.Acks();
            producers.add(CrashLoad.producer(bootstrap, i != PLAIN, "all", codecs.get(random.nextInt(codecs.size())), random));
            writers.add(writer(i, producers.get(i)));
        }
        readers.add(follower(bootstrap));
        for (int i = 0; i < MEMBERS; i++) readers.add(member(bootstrap, i));
        writers.forEach(Thread::start);
        readers.forEach(Thread::start);
        System.out.println("started");

        Scanner lines = new Scanner(System.in);
        for (String line = ""; !line.equals("stop") && lines.hasNextLine(); ) {
            line = lines.nextLine();
            String[] words = line.split(" ");
            switch (words[0]) {
                case "progress" -> System.out.println("acknowledged " + IntStream.range(0, acknowledged.length())
                    .mapToObj(i -> "" + acknowledged.get(i)).collect(Collectors.joining(" ")));
                case "slowest" -> System.out.println("slowest " + slowest.getAndSet(0) / 1_000_000);
                case "cluster" -> System.out.println(cluster(admin));
                case "elect" -> System.out.println("elected " + elect(admin));
                case "slow" -> slowFrom = IntStream.range(0, acknowledged.length()).mapToLong(i -> acknowledged.get(i) + Long.parseLong(words[1])).toArray();
                case "fast" -> slowFrom = null;
                default -> { }
            }
        }
        writing = false;
        for (Thread thread : writers) thread.join();
        for (var producer : producers) producer.close(Duration.ofSeconds(120));
        CrashLoad.print("every record was acknowledged in the end", CrashLoad.refused.get() == null, CrashLoad.refused.get());

        View log = new View();
        long[] ends = readBack(bootstrap, log);
        checkLog(log, ends);
        String behind = null;
        long deadline = System.currentTimeMillis() + CATCH_UP_MS;
        do {
            behind = behind(ends);
            Thread.sleep(20);
        } while (behind != null && readerFailed == null && System.currentTimeMillis() < deadline);
        reading = false;
        for (Thread thread : readers) thread.join();
        checkReaders(admin, log, ends, behind);
        System.out.println("totals " + IntStream.range(0, acknowledged.length()).mapToLong(acknowledged::get).sum() + " records");
        Runtime.getRuntime().halt(0);
    }

    /** Everything, as a new consumer finds it; returns where the partitions end. */
    static long[] readBack(String bootstrap, View log) {
        try (var consumer = consumer(bootstrap)) {
            consumer.assign(all());
            Map<TopicPartition, Long> found = consumer.endOffsets(all());
            long[] ends = all().stream().mapToLong(found::get).toArray();
            long deadline = System.currentTimeMillis() + CATCH_UP_MS;
            while (System.currentTimeMillis() < deadline && IntStream.range(0, PARTITIONS).anyMatch(p -> log.end(p) < ends[p]))
                consumer.poll(Duration.ofMillis(100)).forEach(log::add);
            return ends;
        }
    }

    /** What was acknowledged is there, at its offset; of idempotent producers once and in order. */
    static void checkLog(View log, long[] ends) {
        String lost = log.jump, moved = null, twice = null, order = null;
        for (int p = 0; p < PARTITIONS; p++) {
            List<Long> records = log.partitions.get(p);
            if (records.size() != ends[p]) lost = "partition " + p + " was read up to " + records.size() + " of " + ends[p];
            Set<Long> there = new HashSet<>(records);
            long[] last = new long[WRITERS];
            java.util.Arrays.fill(last, -1);
            for (int offset = 0; offset < records.size(); offset++) {
                long value = records.get(offset), number = value & (1L << 48) - 1;
                int writer = (int) (value >> 48);
                String here = name(value) + " after " + last[writer] + " at offset " + offset + " of partition " + p;
                if (writer != PLAIN && number == last[writer]) twice = here;
                else if (writer != PLAIN && number != last[writer] + 1) order = here;
                last[writer] = Math.max(last[writer], number);
            }
            for (int writer = 0; writer < WRITERS; writer++) {
                for (int number = 0; number < acks[writer][p].count(); number++) {
                    long value = value(writer, number), told = acks[writer][p].get(number);
                    if (told != CrashLoad.Acks.NOT && !there.contains(value)) lost = name(value) + " of partition " + p + ", acknowledged with offset " + told;
                    else if (told >= 0 && (told >= records.size() || records.get((int) told) != value))
                        moved = name(value) + " of partition " + p + ", acknowledged with offset " + told + ", is elsewhere";
                }
            }
        }
        CrashLoad.print("nothing acknowledged is lost", lost == null, lost);
        CrashLoad.print("everything acknowledged is at its offset", moved == null, moved);
        CrashLoad.print("nothing of an idempotent producer is there twice", twice == null, twice);
        CrashLoad.print("the order of an idempotent producer is kept", order == null, order);
    }

    /** Who has not seen everything yet, or null. */
    static String behind(long[] ends) {
        for (int p = 0; p < PARTITIONS; p++) {
            if (followed.end(p) < ends[p]) return "partition " + p + " was followed up to " + followed.end(p) + " of " + ends[p];
            int missed;
            synchronized (given) {
                missed = given.get(p).nextClearBit(0);
            }
            if (missed < ends[p]) return "offset " + missed + " of partition " + p + " (of " + ends[p] + ") was given to no member";
            if (committed.get(p) < ends[p]) return "partition " + p + " is committed up to " + committed.get(p) + " of " + ends[p];
        }
        return null;
    }

    /** Who read during the faults saw all of what is there now, and nothing else. */
    static void checkReaders(Admin admin, View log, long[] ends, String behind) throws Exception {
        String other = null, kept = commitsBack;
        for (int p = 0; p < PARTITIONS; p++) {
            List<Long> before = followed.partitions.get(p), now = log.partitions.get(p);
            for (int offset = 0; offset < Math.min(before.size(), now.size()); offset++) {
                if (!before.get(offset).equals(now.get(offset)))
                    other = "offset " + offset + " of partition " + p + " was " + name(before.get(offset)) + " and is " + name(now.get(offset));
            }
        }
        var offsets = admin.listConsumerGroupOffsets(GROUP, new ListConsumerGroupOffsetsOptions().timeoutMs(60_000))
            .partitionsToOffsetAndMetadata().get();
        for (TopicPartition tp : all()) {
            long acknowledged = committed.get(tp.partition());
            if (acknowledged > 0 && (offsets.get(tp) == null || offsets.get(tp).offset() < acknowledged))
                kept = tp + " is committed up to " + offsets.get(tp) + ", acknowledged was " + acknowledged;
        }
        CrashLoad.print("readers were never refused", readerFailed == null, readerFailed);
        CrashLoad.print("a reader's offsets neither go back nor jump", followed.jump == null, followed.jump);
        CrashLoad.print("what was read once is still there", other == null, other);
        CrashLoad.print("every record was seen by a reader and by a group", behind == null, behind);
        CrashLoad.print("a group's commits do not go back", kept == null, kept);
    }
}
