import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.common.TopicPartition;

import java.util.HashMap;
import java.util.List;
import java.util.Map;

/**
 * A consumer that commits an offset for each partition, and waits for the answer before it commits again.
 * <pre>
 * run SECONDS   answers with the number of commits, and the seconds that they took
 * </pre>
 */
final class Commits implements Clients.Load {
    final Target target;
    final KafkaConsumer<byte[], byte[]> consumer;
    final Map<TopicPartition, OffsetAndMetadata> offsets = new HashMap<>();
    long commits;

    Commits(Target target) {
        this.target = target;
        consumer = target.consumer(Map.of("group.id", target.topic, "enable.auto.commit", false));
        commit();
    }

    @Override
    public List<?> ask(String verb, List<String> words) {
        double seconds = Double.parseDouble(words.get(0));
        long before = commits, begin = System.nanoTime();
        do commit(); while (Clients.secondsSince(begin) < seconds);
        return List.of(commits - before, Clients.secondsSince(begin));
    }

    void commit() {
        var offset = new OffsetAndMetadata(++commits);
        target.partitions.forEach(partition -> offsets.put(partition, offset));
        consumer.commitSync(offsets);
    }

    @Override
    public void close() {
        Clients.same("the committed offsets", consumer.committed(offsets.keySet()), offsets);
        consumer.close();
    }
}
