import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Map;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.StreamsConfig;
import org.apache.kafka.streams.kstream.KTable;
import org.apache.kafka.streams.kstream.Materialized;
import org.apache.kafka.streams.state.Stores;

/** Joins orders with users by email address on each broker. Arguments: STATE_DIR ORDER_COUNT BOOTSTRAP... */
public class MaskedJoin {
    public static void main(String[] args) throws Exception {
        for (int at = 2; at < args.length; at++) {
            Path state = Files.createTempDirectory(Path.of(args[0]), "state");
            System.out.println("matched " + matches(args[at], state, Integer.parseInt(args[1])));
        }
    }

    static int matches(String bootstrap, Path state, int orders) throws Exception {
        CountDownLatch left = new CountDownLatch(orders);
        AtomicInteger matched = new AtomicInteger();
        StreamsBuilder builder = new StreamsBuilder();
        KTable<String, String> users = builder.table("users", Materialized.as(Stores.inMemoryKeyValueStore("users")));
        // A left join has a result for every order, so the end needs no timeout.
        builder.<String, String>stream("orders")
            .selectKey((key, json) -> json.replaceAll(".*\"email\": ?\"([^\"]*)\".*", "$1"))
            .leftJoin(users, (order, user) -> user == null ? 0 : 1)
            .foreach((email, match) -> {
                matched.addAndGet(match);
                left.countDown();
            });
        StreamsConfig config = new StreamsConfig(Map.of(
            "application.id", "join",
            "bootstrap.servers", bootstrap,
            "state.dir", state.toString(),
            "default.key.serde", Serdes.StringSerde.class,
            "default.value.serde", Serdes.StringSerde.class));
        try (KafkaStreams streams = new KafkaStreams(builder.build(), config)) {
            streams.start();
            left.await();
        }
        return matched.get();
    }
}
