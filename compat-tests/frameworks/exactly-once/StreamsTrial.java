import org.apache.kafka.clients.producer.ProducerRecord;

import java.io.IOException;
import java.nio.file.Files;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.function.IntFunction;
import java.util.stream.IntStream;
import java.util.stream.Stream;

/**
 * Two instances of Orders. The first that crashes stays away, so its transaction has to time out. The second comes back, fences
 * its former self, and restores its stores from changelogs with aborted records in them.
 */
final class StreamsTrial extends Trial {
    private final Broker broker;
    private final String protocol;
    private final long beginMs = System.currentTimeMillis();

    StreamsTrial(String classpath, Broker broker, String protocol) {
        super(classpath);
        this.broker = broker;
        this.protocol = protocol;
    }

    @Override
    void run() throws Exception {
        broker.create(2, "orders", "payments", "totals", "paid", "counts");
        for (int i = 0; i < 2; i++) start("Orders", broker.bootstrap(), Files.createTempDirectory("state").toString(), protocol);
        expectExactResults("at first");
        expect("a standby follows a changelog", this::missingStandby);
        crash("totals");
        expectExactResults("when the other instance has taken over");
        crash("paid").start();
        expectExactResults("after a restart");
        expectAborted(broker, "totals");
        expectAborted(broker, "paid");
    }

    private String missingStandby() throws IOException {
        for (Worker worker : workers) {
            if (worker.log().contains(Orders.STANDBY_LOADED)) return null;
        }
        return "none has loaded anything";
    }

    /** Order number i is of the amount i. */
    @Override
    void feed(int from, int to) {
        broker.write(IntStream.range(from, to).boxed().flatMap(i -> Stream.of(
            new ProducerRecord<>("orders", null, beginMs + i, "order-" + i, "" + i),
            new ProducerRecord<>("payments", null, beginMs + i, "order-" + i, "payment-" + i))).toList());
    }

    @Override
    String mistake(int count) {
        String mistake = compare("totals", count, i -> Orders.customer(i) + " +" + i, increments("totals"));
        if (mistake == null) mistake = compare("counts", count, i -> Orders.customer(i) + "@" + window(i) + " +1", increments("counts"));
        if (mistake != null) return mistake;
        return compare("paid", count, i -> i + " payment-" + i, broker.committed("paid").stream().map(record -> record.value()).toList());
    }

    private long window(int order) {
        return (beginMs + order) / Orders.WINDOW_MS * Orders.WINDOW_MS;
    }

    /** What each update has added to its key. Unlike the sums, this does not depend on how partitions were interleaved. */
    private List<String> increments(String topic) {
        var sums = new HashMap<String, Long>();
        var increments = new ArrayList<String>();
        for (var record : broker.committed(topic)) {
            long sum = Long.parseLong(record.value());
            increments.add(record.key() + " +" + (sum - sums.getOrDefault(record.key(), 0L)));
            sums.put(record.key(), sum);
        }
        return increments;
    }

    private static String compare(String topic, int count, IntFunction<String> expected, List<String> found) {
        return difference(topic, IntStream.range(0, count).mapToObj(expected).sorted().toList(), found.stream().sorted().toList());
    }
}
