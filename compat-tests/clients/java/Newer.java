import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.serialization.StringDeserializer;

import java.time.Duration;
import java.util.*;
import java.util.function.Function;

/**
 * Reads with group.protocol=consumer, and in a share group, from a broker that may be too old for them.
 * Usage: Newer BOOTSTRAP TOPIC KIND…; prints `KIND record`, `KIND nothing` or `KIND ERROR` for `consumer` and `share`.
 */
public final class Newer {
    public static void main(String[] args) {
        for (String kind : List.of(args).subList(2, args.length)) {
            var config = new HashMap<String, Object>(Map.of("bootstrap.servers", args[0], "group.id", "java-" + kind));
            var text = new StringDeserializer();
            if (kind.equals("share")) {
                var consumer = new KafkaShareConsumer<>(config, text, text);
                consumer.subscribe(List.of(args[1]));
                System.out.println(kind + " " + first(consumer::poll));
            } else {
                config.put("group.protocol", "consumer");
                var consumer = new KafkaConsumer<>(config, text, text);
                consumer.subscribe(List.of(args[1]));
                System.out.println(kind + " " + first(consumer::poll));
            }
        }
        System.exit(0);
    }

    static String first(Function<Duration, ConsumerRecords<String, String>> poll) {
        try {
            // Short polls: the share consumer throws only at the end of one.
            for (int polls = 0; polls < 300; polls++) {
                if (!poll.apply(Duration.ofMillis(100)).isEmpty()) return "record";
            }
            return "nothing";
        } catch (RuntimeException error) {
            return error.toString();
        }
    }
}
