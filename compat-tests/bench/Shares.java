import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.AlterConfigOp;
import org.apache.kafka.clients.admin.ConfigEntry;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

import java.util.BitSet;
import java.util.List;
import java.util.Map;

/**
 * A share group of one member, which takes the records of a {@link Bulk}.
 * <pre>
 * write COUNT   as in Bulk
 * take          takes and accepts the records that are new, and answers with the seconds
 * </pre>
 */
final class Shares implements Clients.Load {
    final Bulk bulk;
    final KafkaShareConsumer<byte[], byte[]> consumer;
    final BitSet taken = new BitSet();

    Shares(Target target) throws Exception {
        bulk = new Bulk(target);
        try (Admin admin = target.admin()) {
            var group = new ConfigResource(ConfigResource.Type.GROUP, target.topic);
            var earliest = new ConfigEntry("share.auto.offset.reset", "earliest");
            var change = new AlterConfigOp(earliest, AlterConfigOp.OpType.SET);
            admin.incrementalAlterConfigs(Map.of(group, List.of(change))).all().get();
        }
        consumer = new KafkaShareConsumer<>(target.settings(Map.of("group.id", target.topic)),
                new ByteArrayDeserializer(), new ByteArrayDeserializer());
        consumer.subscribe(List.of(target.topic));
        consumer.setAcknowledgementCommitCallback((offsets, error) -> {
            if (error != null) Clients.fail(error);
        });
    }

    @Override
    public List<?> ask(String verb, List<String> words) {
        return verb.equals("take") ? List.of(take()) : bulk.ask(verb, words);
    }

    double take() {
        long begin = System.nanoTime();
        for (int missing = bulk.written - taken.cardinality(); missing > 0; ) {
            var records = consumer.poll(Clients.PATIENCE);
            if (records.isEmpty()) throw new IllegalStateException(missing + " records did not arrive");
            for (var record : records) {
                int number = bulk.checked(record);
                if (taken.get(number)) throw new IllegalStateException("record " + number + " arrived twice");
                taken.set(number);
            }
            missing -= records.count();
        }
        // The last acknowledgements wait behind a fetch that finds nothing, which says nothing about the rate.
        double seconds = Clients.secondsSince(begin);
        consumer.commitSync();
        return seconds;
    }

    @Override
    public void close() {
        consumer.close();
        bulk.close();
    }
}
