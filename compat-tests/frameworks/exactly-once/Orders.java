import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.KeyValue;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.Topology;
import org.apache.kafka.streams.kstream.Grouped;
import org.apache.kafka.streams.kstream.JoinWindows;
import org.apache.kafka.streams.kstream.KStream;
import org.apache.kafka.streams.kstream.TimeWindows;
import org.apache.kafka.streams.processor.StandbyUpdateListener;
import org.apache.kafka.streams.processor.TaskId;

import java.time.Duration;
import java.util.Properties;

/** Orders BOOTSTRAP STATE_DIRECTORY PROTOCOL: a Streams application with an aggregation, a windowed count and a join, all in RocksDB. */
public final class Orders {
    static final long WINDOW_MS = 150;
    static final String STANDBY_LOADED = "a standby has loaded records";
    /** No record is ever too late. */
    private static final Duration GRACE = Duration.ofHours(1);

    public static void main(String[] args) {
        var config = new Properties();
        config.put("application.id", "orders");
        config.put("bootstrap.servers", args[0]);
        config.put("state.dir", args[1]);
        config.put("processing.guarantee", "exactly_once_v2");
        config.put("group.protocol", args[2]);
        // Without a cache every input has an output.
        config.put("statestore.cache.max.bytes", 0);
        config.put("default.key.serde", Serdes.StringSerde.class);
        config.put("default.value.serde", Serdes.StringSerde.class);
        // With the other protocol these are settings of the group.
        if (args[2].equals("classic")) {
            config.put("num.standby.replicas", 1);
            config.put("consumer.session.timeout.ms", 6000);
            config.put("consumer.heartbeat.interval.ms", 500);
        }
        config.put("producer.interceptor.classes", "Crash");
        var streams = new KafkaStreams(topology(), config);
        streams.setStandbyUpdateListener(new Standby());
        streams.start();
    }

    static String customer(long amount) {
        return "customer-" + amount % 7;
    }

    private static Topology topology() {
        var builder = new StreamsBuilder();
        KStream<String, String> orders = builder.stream("orders"), payments = builder.stream("payments");
        var window = Duration.ofMillis(WINDOW_MS);
        var byCustomer = orders.groupBy((order, amount) -> customer(Long.parseLong(amount)), Grouped.as("by-customer"));
        byCustomer.reduce((sum, amount) -> "" + (Long.parseLong(sum) + Long.parseLong(amount))).toStream().to("totals");
        byCustomer.windowedBy(TimeWindows.ofSizeAndGrace(window, GRACE)).count().toStream()
            .map((key, count) -> KeyValue.pair(key.key() + "@" + key.window().start(), "" + count)).to("counts");
        orders.join(payments, (amount, payment) -> amount + " " + payment, JoinWindows.ofTimeDifferenceAndGrace(window, GRACE)).to("paid");
        return builder.build();
    }

    private static final class Standby implements StandbyUpdateListener {
        @Override
        public void onBatchLoaded(TopicPartition partition, String store, TaskId task, long batchEnd, long size, long end) {
            System.out.println(STANDBY_LOADED);
        }

        @Override
        public void onUpdateStart(TopicPartition partition, String store, long start) {}

        @Override
        public void onUpdateSuspended(TopicPartition partition, String store, long offset, long end, SuspendReason reason) {}
    }
}
