package uses;

import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import uses.Worker.Group;

import java.time.Duration;
import java.util.List;
import java.util.Map;

import static org.apache.kafka.clients.consumer.AcknowledgeType.ACCEPT;
import static org.apache.kafka.clients.consumer.AcknowledgeType.REJECT;
import static org.apache.kafka.clients.consumer.AcknowledgeType.RELEASE;
import static org.apache.kafka.clients.consumer.AcknowledgeType.RENEW;
import static uses.Expect.await;
import static uses.Expect.expect;

/** Share groups on one node. That a record does not come again is seen from the next one coming alone. */
final class Queues {
    private static final String DEAD_LETTERS = "errors.deadletterqueue.";
    private static final String REJECTED = "Offset rejected by client.";

    /** So many records in one batch, with the keys k0… and the values v0…. */
    private static void writeBatch(Trial trial, Topic topic, int count, String... settings) {
        try (var producer = trial.producer(Trial.with(settings, "linger.ms=600000"))) {
            for (int i = 0; i < count; i++) {
                producer.send(new ProducerRecord<>(topic.name, 0, "k" + i, "v" + i));
            }
            producer.flush();
        }
    }

    private static void expectOnlyTheNext(Topic topic, Worker worker) throws Exception {
        expect("what comes afterwards", List.of(topic.write("next", "v") + "x1"), worker.accept(1));
    }

    /** Releases the record 1 once, and rejects the record 3. */
    private static AcknowledgeType mixed(ConsumerRecord<String, String> record) {
        return Worker.shown(record).equals("1x1") ? RELEASE : record.offset() == 3 ? REJECT : ACCEPT;
    }

    @Use("A consumer with the default settings accepts what it has polled")
    static void acceptImplicitly(Trial trial) throws Exception {
        var topic = trial.topic();
        var group = Group.of(trial, topic);
        writeBatch(trial, topic, 3);
        var worker = group.join("share.acknowledgement.mode=implicit");
        expect("deliveries", "[0x1, 1x1, 2x1]", worker.take());
        expect("values", "[v0, v1, v2]", worker.held.stream().map(ConsumerRecord::value).toList());
        group.awaitLag(3);
        expect("the commit", "ok", worker.commit());
        group.awaitLag(0);
        worker.consumer.close();
        expectOnlyTheNext(topic, group.join());
    }

    @Use("Of one batch a record is released, and one rejected")
    static void releaseAndReject(Trial trial) throws Exception {
        var topic = trial.topic();
        var group = Group.of(trial, topic);
        writeBatch(trial, topic, 5);
        var worker = group.join();
        expect("deliveries", "[0x1, 1x1, 2x1, 3x1, 4x1]", worker.work(5, Queues::mixed));
        group.awaitLag(1);
        expect("again", "[1x2]", worker.accept(1));
        group.awaitLag(0);
        expectOnlyTheNext(topic, worker);
    }

    @Use("A record that is released again and again is given up")
    static void deliveryLimit(Trial trial) throws Exception {
        var topic = trial.topic();
        var group = Group.of(trial, topic, "share.delivery.count.limit=3");
        topic.write("k", "v");
        var worker = group.join();
        expect("deliveries", "[0x1, 0x2, 0x3]", worker.work(3, record -> RELEASE));
        group.awaitLag(0);
        expectOnlyTheNext(topic, worker);
    }

    @Use("What a member holds for too long goes to another one")
    static void lockRunsOut(Trial trial) throws Exception {
        var topic = trial.topic();
        var group = Group.of(trial, topic, "share.record.lock.duration.ms=1000");
        writeBatch(trial, topic, 2);
        var slow = group.join();
        // A poll that begins just as records arrive asks for more, and this member would get them again itself.
        slow.poll(Expect.PATIENCE);
        expect("deliveries", "[0x1, 1x1]", slow.held.stream().map(Worker::shown).toList());
        expect("the time for them", "Optional[1000]", slow.consumer.acquisitionLockTimeoutMs());
        group.set("share.record.lock.duration.ms=60000");
        var other = group.join();
        expect("the other one's", "[0x2, 1x2]", other.take());
        expect("the late commit", "InvalidRecordStateException", slow.settle(record -> ACCEPT));
        expect("the other one's commit", "ok", other.settle(record -> ACCEPT));
        group.awaitLag(0);
    }

    @Use("What a member holds when it closes goes to another one at once")
    static void closeReleases(Trial trial) throws Exception {
        var topic = trial.topic();
        var group = Group.of(trial, topic, "share.record.lock.duration.ms=60000");
        writeBatch(trial, topic, 3);
        var worker = group.join();
        worker.take();
        worker.consumer.acknowledge(worker.held.get(1));
        worker.consumer.close();
        expect("the other one's", "[0x2, 2x2]", group.join().accept(2));
        group.awaitLag(0);
    }

    @Use("A member keeps a record by renewing its lock, unless the group forbids that")
    static void renew(Trial trial) throws Exception {
        var topic = trial.topic();
        var group = Group.of(trial, topic);
        writeBatch(trial, topic, 2);
        var worker = group.join();
        expect("deliveries", "[0x1, 1x1]", worker.work(2, record -> record.offset() == 0 ? RENEW : ACCEPT));
        group.awaitLag(1);
        expect("still held", "[0x1]", worker.accept(1));
        group.awaitLag(0);
        group.set("share.renew.acknowledge.enable=false");
        topic.write("k", "v");
        worker.take();
        expect("a forbidden renewal", "InvalidRecordStateException", worker.settle(record -> RENEW));
    }

    @Use("max.poll.records cuts a batch only with share.acquire.mode=record_limit")
    static void acquireModes(Trial trial) throws Exception {
        var topic = trial.topic();
        writeBatch(trial, topic, 5);
        writeBatch(trial, topic, 3);
        // A group for each: a member may fetch ahead, and take what another one was to get.
        for (var mode : Map.of("record_limit", "[0x1, 1x1] [2x1, 3x1]", "batch_optimized", "[0x1, 1x1, 2x1, 3x1, 4x1] [5x1, 6x1, 7x1]").entrySet()) {
            var worker = Group.of(trial, mode.getKey(), topic.partition).join("max.poll.records=2", "share.acquire.mode=" + mode.getKey());
            expect(mode.getKey(), mode.getValue(), worker.accept(1) + " " + worker.accept(1));
        }
    }

    @Use("No more records are in flight than the group allows")
    static void locksAreLimited(Trial trial) throws Exception {
        var topic = trial.topic();
        var group = Group.of(trial, topic, "share.partition.max.record.locks=100");
        // The limit falls between two batches. The rest of a split batch is already in flight, so a prefetch could take it.
        writeBatch(trial, topic, 100);
        writeBatch(trial, topic, 50);
        var worker = group.join("share.acquire.mode=record_limit");
        expect("the first", 100, worker.take().size());
        expect("the commit", "ok", worker.settle(record -> ACCEPT));
        expect("the rest", 50, worker.accept(50).size());
        group.awaitLag(0);
    }

    @Use("With read_committed a group gets nothing of aborted and open transactions")
    static void isolation(Trial trial) throws Exception {
        var topic = trial.topic();
        var producer = trial.producer("transactional.id=" + trial.name);
        producer.initTransactions();
        // Records are at 0, 2, 4 and 6, and markers between them.
        for (Runnable end : List.<Runnable>of(producer::commitTransaction, producer::abortTransaction, producer::commitTransaction, () -> { })) {
            producer.beginTransaction();
            producer.send(new ProducerRecord<>(topic.name, "v")).get();
            end.run();
        }
        expect("read_uncommitted", "[0x1, 2x1, 4x1, 6x1]", Group.of(trial, trial.name + "-all", topic.partition).join().accept(4));
        var group = Group.of(trial, topic, "share.isolation.level=read_committed");
        var worker = group.join();
        expect("read_committed", "[0x1, 4x1]", worker.accept(2));
        producer.abortTransaction();
        expectOnlyTheNext(topic, worker);
        group.awaitLag(0);
    }

    @Use("share.auto.offset.reset says where a new group begins")
    static void offsetReset(Trial trial) throws Exception {
        var topic = trial.topic();
        long now = System.currentTimeMillis();
        for (int hours : new int[] {9, 7, 3, 1}) {
            topic.write("k", "v", now - Duration.ofHours(hours).toMillis());
        }
        topic.deleteBefore(1);
        for (var reset : Map.of("earliest", "[1x1, 2x1, 3x1]", "by_duration:PT5H", "[2x1, 3x1]").entrySet()) {
            var group = Group.of(trial, reset.getKey(), topic.partition, "share.auto.offset.reset=" + reset.getKey());
            expect(reset.getKey(), reset.getValue(), group.join().accept(reset.getValue().split(",").length));
        }
        // Nothing shows when the default, latest, has found its place: records are written until one comes.
        var worker = new Group(trial, trial.name, topic.partition).join();
        await("a new record comes", true, () -> {
            topic.write("k", "v");
            return worker.poll();
        });
        expect("latest has none of the old ones", true, worker.held.get(0).offset() > 3);
    }

    @Use("Records that are deleted while they wait for their next delivery do not come again")
    static void deletedRecords(Trial trial) throws Exception {
        var topic = trial.topic();
        var group = Group.of(trial, topic);
        writeBatch(trial, topic, 4);
        var worker = group.join();
        worker.take();
        topic.deleteBefore(4);
        expect("the commit", "ok", worker.settle(record -> RELEASE));
        expectOnlyTheNext(topic, worker);
        group.awaitLag(0);
    }

    private static void awaitLetters(Trial trial, String topic, String... wanted) throws Exception {
        await("the topic of dead letters is there", true, () -> trial.admin.listTopics().names().get().contains(topic));
        await("dead letters", List.of(wanted), () -> trial.read(new TopicPartition(topic, 0)).stream().map(Worker::letter).toList());
    }

    private static String letter(Trial trial, String copy, int offset, int count, String message) {
        return "%s topic:%s partition:0 offset:%d group:%2$s delivery.count:%d message:%s".formatted(copy, trial.name, offset, count, message);
    }

    @Use("Rejected records, and those over the delivery limit, are named in a dead-letter topic")
    static void deadLetters(Trial trial) throws Exception {
        var topic = trial.topic();
        var letters = new Topic(trial, "dlq." + trial.name, Trial.pairs(DEAD_LETTERS + "group.enable=true"));
        var group = Group.of(trial, topic, DEAD_LETTERS + "topic.name=" + letters.name, "share.delivery.count.limit=2");
        writeBatch(trial, topic, 5);
        var worker = group.join();
        worker.work(5, Queues::mixed);
        String rejected = letter(trial, "null=null", 3, 1, REJECTED);
        awaitLetters(trial, letters.name, rejected);
        expect("again", "[1x2]", worker.work(1, record -> RELEASE));
        awaitLetters(trial, letters.name, rejected, letter(trial, "null=null", 1, 2, "Offset delivery count exceeded the threshold."));
        group.awaitLag(0);
    }

    @Use("A dead-letter topic is made on first use, and gets copies of compressed records")
    static void deadLettersCopied(Trial trial) throws Exception {
        var topic = trial.topic();
        String letters = "dlq." + trial.name;
        trial.set(Trial.ALL_BROKERS, DEAD_LETTERS + "auto.create.topics.enable", "true");
        var group = Group.of(trial, topic, DEAD_LETTERS + "topic.name=" + letters, DEAD_LETTERS + "copy.record.enable=true");
        writeBatch(trial, topic, 2, "compression.type=gzip");
        group.join().work(2, record -> REJECT);
        awaitLetters(trial, letters, letter(trial, "k0=v0", 0, 1, REJECTED), letter(trial, "k1=v1", 1, 1, REJECTED));
        expect("its setting", "true DYNAMIC_TOPIC_CONFIG", trial.shown(new ConfigResource(ConfigResource.Type.TOPIC, letters), DEAD_LETTERS + "group.enable"));
        group.awaitLag(0);
        trial.set(Trial.ALL_BROKERS, DEAD_LETTERS + "auto.create.topics.enable", "false");
    }

    @Use("Dead letters fill several batches of a topic that takes small ones; a record that is too large is not copied")
    static void deadLettersLarge(Trial trial) throws Exception {
        var topic = trial.topic();
        var letters = new Topic(trial, "dlq." + trial.name, Trial.pairs(DEAD_LETTERS + "group.enable=true", "max.message.bytes=1000"));
        var group = Group.of(trial, topic, DEAD_LETTERS + "topic.name=" + letters.name, DEAD_LETTERS + "copy.record.enable=true");
        writeBatch(trial, topic, 12);
        var worker = group.join();
        worker.work(12, record -> REJECT);
        await("the first letters", "0..12", letters::range);
        topic.write("large", "v".repeat(2000));
        worker.work(1, record -> REJECT);
        await("the last letter", "0..13", letters::range);
        expect("keys", "[0:k0, 1:k1, 2:k2, 3:k3, 4:k4, 5:k5, 6:k6, 7:k7, 8:k8, 9:k9, 10:k10, 11:k11, 12:null]", letters.keys());
    }

    @Use("A topic that is not meant for dead letters gets none, and the group goes on")
    static void deadLettersRefused(Trial trial) throws Exception {
        var topic = trial.topic();
        var group = Group.of(trial, topic);
        var worker = group.join();
        var notEnabled = new Topic(trial, "dlq." + trial.name, Map.of());
        var withoutPrefix = new Topic(trial, "other." + trial.name, Trial.pairs(DEAD_LETTERS + "group.enable=true"));
        for (String name : List.of(notEnabled.name, withoutPrefix.name, "dlq.absent")) {
            group.set(DEAD_LETTERS + "topic.name=" + name);
            topic.write("k", "v");
            worker.work(1, record -> REJECT);
            group.awaitLag(0);
        }
        expect("letters", "0..0 0..0 false", notEnabled.range() + " " + withoutPrefix.range() + " " + trial.admin.listTopics().names().get().contains("dlq.absent"));
        trial.set(Trial.ALL_BROKERS, DEAD_LETTERS + "topic.name.prefix", "");
        group.set(DEAD_LETTERS + "topic.name=" + withoutPrefix.name);
        topic.write("k", "v");
        worker.work(1, record -> REJECT);
        await("a letter, where no prefix is asked for", "0..1", withoutPrefix::range);
    }

    @Use("After a restart what was settled stays so, and a released record has its count")
    static void restart(Trial trial) throws Exception {
        var topic = trial.topic();
        var group = Group.of(trial, topic);
        writeBatch(trial, topic, 5);
        var worker = group.join();
        worker.work(5, Queues::mixed);
        worker.consumer.close();
        Broker.restart();
        group.awaitLag(1);
        worker = group.join();
        // The first member may have fetched it once more before it closed.
        expect("deliveries", "[1x2]", worker.accept(1).toString().replace("x3", "x2"));
        group.awaitLag(0);
        expectOnlyTheNext(topic, worker);
    }
}
