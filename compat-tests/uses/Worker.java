package uses;

import org.apache.kafka.clients.admin.ListShareGroupOffsetsSpec;
import org.apache.kafka.clients.admin.SharePartitionOffsetInfo;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Function;
import java.util.stream.Collectors;
import java.util.stream.Stream;

import static java.nio.charset.StandardCharsets.UTF_8;
import static uses.Expect.await;
import static uses.Expect.expect;

/** A member of a share group that acknowledges each record by itself. A delivery is shown as OFFSETxCOUNT. */
final class Worker {
    final KafkaShareConsumer<String, String> consumer;
    final List<ConsumerRecord<String, String>> held = new ArrayList<>();

    /** A share group that reads one partition. */
    record Group(Trial trial, String name, TopicPartition partition) {
        /** It begins with the earliest record, unless a setting says otherwise. */
        static Group of(Trial trial, String name, TopicPartition partition, String... settings) throws Exception {
            var group = new Group(trial, name, partition);
            group.set("share.auto.offset.reset=earliest");
            group.set(settings);
            return group;
        }

        static Group of(Trial trial, Topic topic, String... settings) throws Exception {
            return of(trial, trial.name, topic.partition, settings);
        }

        void set(String... settings) throws Exception {
            for (var setting : Trial.pairs(settings).entrySet()) {
                trial.set(new ConfigResource(ConfigResource.Type.GROUP, name), setting.getKey(), setting.getValue());
            }
        }

        Worker join(String... settings) {
            return new Worker(this, settings);
        }

        /** Records that are not settled, as the share coordinator has it; -1 if it does not know. */
        long lag() throws Exception {
            var offsets = trial.admin.listShareGroupOffsets(Map.of(name, new ListShareGroupOffsetsSpec())).all().get().get(name);
            return Optional.ofNullable(offsets.get(partition)).flatMap(SharePartitionOffsetInfo::lag).orElse(-1L);
        }

        void awaitLag(long lag) throws Exception {
            await("the lag of " + name, lag, this::lag);
        }
    }

    private Worker(Group group, String... settings) {
        consumer = group.trial.shareConsumer(Trial.with(settings, "group.id=" + group.name, "share.acknowledgement.mode=explicit"));
        consumer.subscribe(List.of(group.partition.topic()));
    }

    static String shown(ConsumerRecord<?, ?> record) {
        return record.offset() + "x" + record.deliveryCount().orElse((short) -1);
    }

    /** KEY=VALUE and the headers of a dead letter. */
    static String letter(ConsumerRecord<byte[], byte[]> record) {
        Function<byte[], String> text = bytes -> bytes == null ? null : new String(bytes, UTF_8);
        var headers = Stream.of(record.headers().toArray()).map(h -> h.key().replace("__dlq.errors.", "") + ":" + text.apply(h.value()));
        return text.apply(record.key()) + "=" + text.apply(record.value()) + " " + headers.collect(Collectors.joining(" "));
    }

    /** Whether there are records. */
    boolean poll() {
        return poll(Duration.ofMillis(20));
    }

    boolean poll(Duration timeout) {
        held.clear();
        consumer.poll(timeout).forEach(held::add);
        return !held.isEmpty();
    }

    /** The records of the next poll that has any. */
    List<String> take() throws Exception {
        await("records come", true, this::poll);
        return held.stream().map(Worker::shown).toList();
    }

    /** Acknowledges what it has taken. "ok", or the name of the exception. */
    String settle(Function<ConsumerRecord<String, String>, AcknowledgeType> verdict) {
        held.forEach(record -> consumer.acknowledge(record, verdict.apply(record)));
        return commit();
    }

    String commit() {
        var results = consumer.commitSync(Expect.PATIENCE).values();
        var failure = results.stream().flatMap(Optional::stream).findFirst();
        return failure.map(e -> e.getClass().getSimpleName()).orElse(results.isEmpty() ? "nothing" : "ok");
    }

    /** Takes and settles until there were so many deliveries. They are sorted: how they are spread over polls is open. */
    List<String> work(int deliveries, Function<ConsumerRecord<String, String>, AcknowledgeType> verdict) throws Exception {
        var all = new ArrayList<String>();
        while (all.size() < deliveries) {
            all.addAll(take());
            expect("the commit of " + held.size(), "ok", settle(verdict));
        }
        return all.stream().sorted().toList();
    }

    List<String> accept(int deliveries) throws Exception {
        return work(deliveries, record -> AcknowledgeType.ACCEPT);
    }
}
