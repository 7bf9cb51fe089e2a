import java.util.*;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.state.Stores;

/** Counts records by key, exactly once. The argument is classic, or consumer for its counterpart, the streams protocol. */
public final class StreamsCount {
    private static final String APPLICATION = "counter";

    public static void main(String[] arguments) {
        Fixture.run(() -> {
            Fixture.createTopics();
            count(arguments[0].equals("classic") ? "classic" : "streams");
            var found = new TreeMap<String, Integer>();
            Fixture.readOutput().forEach((key, values) -> {
                // The cache may skip counts, but none may repeat or decrease.
                var counts = values.stream().map(Integer::valueOf).toList();
                Fixture.expect("The counts of key " + key, counts, counts.stream().distinct().sorted().toList());
                found.put(key, counts.get(counts.size() - 1));
            });
            var wanted = new TreeMap<String, Integer>();
            Fixture.input().forEach((key, values) -> wanted.put(key, values.size()));
            Fixture.expect("The final counts", found, wanted);
        });
    }

    private static void count(String protocol) throws Exception {
        var builder = new StreamsBuilder();
        builder.stream(Fixture.INPUT, Consumed.with(Serdes.String(), Serdes.String()))
            .groupByKey()
            .count(Materialized.as(Stores.inMemoryKeyValueStore("counts")))
            .toStream()
            .mapValues(count -> count.toString())
            .to(Fixture.OUTPUT, Produced.with(Serdes.String(), Serdes.String()));
        var settings = Fixture.settings(
            Map.of("application.id", APPLICATION, "processing.guarantee", "exactly_once_v2", "group.protocol", protocol, "state.dir", "state"));
        try (var streams = new KafkaStreams(builder.build(), settings); var output = Fixture.reader(Fixture.OUTPUT)) {
            streams.setUncaughtExceptionHandler(error -> {
                Fixture.fail(error);
                return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
            });
            streams.start();
            // Each batch gets its own transaction, so that an eviction makes Streams restore earlier counts.
            for (int first = 0; first < Fixture.RECORDS; first += Fixture.BATCH) {
                Fixture.step("counting from record " + first);
                Fixture.produceBatch(first);
                while (Fixture.committed(APPLICATION) < first + Fixture.BATCH) output.poll(Fixture.POLL);
            }
        }
    }
}
