package uses;

import org.apache.kafka.clients.admin.ListTopicsOptions;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.protocol.Errors;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.time.Duration;
import java.util.List;

import static uses.Expect.await;
import static uses.Expect.expect;

/** What operators do to the whole node. These cases run last, since they touch the groups and topics of all others. */
final class Maintenance {
    private static final String OFFSETS = "__consumer_offsets";

    @Use("A broker is restarted under an idle application, whose records have all been deleted.")
    static void idleRestart(Trial t) throws Exception {
        var topic = t.topic();
        topic.write("a", "v");
        var reader = t.consumer("auto.offset.reset=none");
        reader.assign(List.of(topic.partition));
        reader.seek(topic.partition, 0);
        await("records", 1, () -> reader.poll(Duration.ofMillis(10)).count());
        var member = new Member(t, null);
        member.joinAndSync();
        topic.deleteBefore(1);
        Broker.restart();
        await("offsets", "1..1", topic::range);
        // A declared difference (docs/reference/differences.md): Ottla still recognises a retry of the deleted batch.
        expect("producers", Broker.IS_KAFKA ? "[]" : "[0]", topic.sequences());
        member.reconnect();
        await("the member goes on", Errors.NONE, member::heartbeat);
        expect("the client id that it never sent", "", t.group().members().iterator().next().clientId());
        expect("the producer goes on", 1, topic.write("b", "v"));
        await("the reader goes on", 1, () -> reader.poll(Duration.ofMillis(10)).count());
    }

    @Use("On a full disk, operators stop the broker, move a partition to another volume and leave a symbolic link.")
    static void linkedPartition(Trial t) throws Exception {
        var topic = threeSegments(t, t.name);
        Broker.whileStopped(() -> moveAndLink(topic.directory()));
        await("offsets", "0..3", topic::range);
        topic.write("d", "v");
        expect("records", "[0:a, 1:b, 2:c, 3:d]", topic.keys());
    }

    @Use("Operators move single segment files to another volume and link them.")
    static void linkedSegments(Trial t) throws Exception {
        var topic = threeSegments(t, t.name);
        Broker.whileStopped(() -> {
            moveAndLink(topic.segment(0));
            moveAndLink(topic.segment(2));
        });
        await("it serves", 0, () -> topic.lookUp(OffsetSpec.earliest()).offset());
        expect("offsets", "0..3", topic.range());
        expect("the file of the active segment", 70, Files.size(topic.segment(2)));
        expect("size", 210, topic.bytes());
        expect("records", "[0:a, 1:b, 2:c]", topic.keys());
    }

    private static void moveAndLink(Path path) throws IOException {
        Files.createSymbolicLink(path, Files.move(path, Broker.DATA.resolveSibling(path.getFileName())));
    }

    @Use("Operators remove segment files of a stopped broker: the oldest for room, or one that is damaged, of which they keep a copy.")
    static void removedSegments(Trial t) throws Exception {
        var oldest = threeSegments(t, t.name + "-oldest");
        var middle = threeSegments(t, t.name + "-middle");
        var newest = threeSegments(t, t.name + "-newest");
        Broker.whileStopped(() -> {
            Files.delete(oldest.segment(0));
            Files.move(middle.segment(1), Path.of(middle.segment(1) + ".bak"));
            Files.delete(newest.segment(2));
        });
        expect("without the oldest", "[1:b, 2:c]", oldest.keys());
        expect("without the middle one", "[0:a, 2:c]", middle.keys());
        expect("without the newest", "[0:a, 1:b]", newest.keys());
    }

    @Use("Operators restore a topic by copying the segment files that a backup has into the directory of a new topic.")
    static void restoredSegments(Trial t) throws Exception {
        var source = threeSegments(t, t.name + "-source");
        var whole = t.topic("retention.ms=-1");
        var recent = new Topic(t, t.name + "-recent", Trial.pairs("retention.ms=-1"));
        Broker.whileStopped(() -> {
            for (int offset = 0; offset < 3; offset++) {
                Files.copy(source.segment(offset), whole.segment(offset), StandardCopyOption.REPLACE_EXISTING);
            }
            // The indexes of the empty segment would be believed.
            for (String suffix : List.of("index", "timeindex")) {
                Files.deleteIfExists(whole.directory().resolve("%020d.%s".formatted(0, suffix)));
            }
            Files.copy(source.segment(2), recent.segment(2));
        });
        expect("all segments", "[0:a, 1:b, 2:c]", whole.keys());
        expect("by time", 1, whole.lookUp(OffsetSpec.forTimestamp(2000)).offset());
        expect("the newest alone", "[2:c]", recent.keys());
        expect("the next offset", 3, recent.write("d", "v"));
    }

    private static Topic threeSegments(Trial t, String name) throws Exception {
        var topic = new Topic(t, name, Trial.pairs("retention.ms=-1", "segment.ms=100"));
        topic.writeSegments("a", "b", "c");
        return topic;
    }

    @Use("A script that wipes a test cluster deletes every topic, __consumer_offsets too, and the next tests use groups.")
    static void wipe(Trial t) throws Exception {
        var topic = t.topic();
        topic.commit(t.name, 5).get();
        t.admin.deleteTopics(t.admin.listTopics(new ListTopicsOptions().listInternal(true)).names().get()).all().get();
        await("groups", 0, () -> t.admin.listGroups().all().get().size());
        var next = t.topic();
        expect("the old commit", -1, next.committed(t.name));
        var member = new Member(t, "app");
        member.joinAndSync();
        expect("a new commit", Errors.NONE, member.commit(1));
        expect("the new offsets topic", "compact DYNAMIC_TOPIC_CONFIG",
                t.shown(new ConfigResource(ConfigResource.Type.TOPIC, OFFSETS), "cleanup.policy"));
    }
}
