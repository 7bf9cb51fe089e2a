package example.own;

import static org.assertj.core.api.Assertions.assertThat;
import static org.awaitility.Awaitility.await;

import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.stream.Collectors;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.OffsetSpec;
import org.apache.kafka.common.TopicPartition;
import org.awaitility.core.ConditionFactory;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.annotation.Import;
import org.springframework.kafka.annotation.KafkaListener;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.test.annotation.DirtiesContext;
import ottla.junit.EmbeddedOttla;
import ottla.junit.EmbeddedOttlaBroker;

/** Listeners and a template that keep running, with their default settings, while the broker is reset. */
@SpringBootTest
@Import(ResetsTest.Listeners.class)
@EmbeddedOttla(topics = {"orders", "payments"}, partitions = ResetsTest.PARTITIONS)
@DirtiesContext
class ResetsTest {
    static final int PARTITIONS = 3;
    private static final int RESETS = 50;
    private static final ConditionFactory PATIENTLY =
            await().atMost(Duration.ofMinutes(2)).pollInterval(Duration.ofMillis(20)).pollInSameThread();

    @Autowired
    EmbeddedOttlaBroker kafka;
    @Autowired
    KafkaTemplate<String, String> template;
    @Autowired
    Listeners listeners;
    private final List<String> sent = new ArrayList<>();

    static class Listeners {
        final Queue<String> classic = new ConcurrentLinkedQueue<>();
        final Queue<String> consumer = new ConcurrentLinkedQueue<>();
        final Queue<String> latest = new ConcurrentLinkedQueue<>();

        @KafkaListener(topics = "payments", groupId = "latest", properties = "auto.offset.reset=latest")
        void fromTheEnd(String payment) {
            latest.add(payment);
        }

        @KafkaListener(topics = "payments", groupId = "classic", concurrency = "2")
        void inClassicProtocol(String payment) {
            classic.add(payment);
        }

        @KafkaListener(topics = "payments", groupId = "consumer", properties = "group.protocol=consumer")
        void inConsumerProtocol(String payment) {
            consumer.add(payment);
        }
    }

    @Test
    void eachNewRecordArrivesOnce() throws Exception {
        List<Runnable> ways = List.of(kafka::reset, kafka::resetKeepingTopics, () -> kafka.restore("paid"),
                () -> kafka.restoreKeepingTopics("paid"), kafka::reset);
        List<Long> millis = new ArrayList<>();
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", kafka.getBrokersAsString()))) {
            // Spring commits the position of this listener when it gets its partitions.
            awaitCommitOfTheEnd(admin, "latest", "start");
            sendAndReceive(admin, "start");
            kafka.snapshot("paid");
            for (int round = 0; round < RESETS; round++) {
                long begin = System.nanoTime();
                ways.get(round % ways.size()).run();
                millis.add(Duration.ofNanos(System.nanoTime() - begin).toMillis());
                sendAndReceive(admin, "reset " + round);
            }
        }
        millis.sort(null);
        System.out.println("figure: a reset under running listeners takes " + millis.get(RESETS / 2) + " ms (median), "
                + millis.get(RESETS - 1) + " ms at most");
    }

    private void sendAndReceive(Admin admin, String round) throws Exception {
        for (int at = 0; at < 2 * PARTITIONS; at++) {
            String value = round + ", record " + at;
            template.send("payments", at % PARTITIONS, "key", value).get();
            sent.add(value);
        }
        var received = Map.of("classic", listeners.classic, "consumer", listeners.consumer, "latest", listeners.latest);
        for (String group : received.keySet()) {
            awaitCommitOfTheEnd(admin, group, round);
            assertThat(received.get(group)).as(round + ": " + group).containsExactlyInAnyOrderElementsOf(sent);
        }
    }

    /** A group that has committed the end of the log reads nothing again, so no duplicate can come later. */
    private static void awaitCommitOfTheEnd(Admin admin, String group, String round) throws Exception {
        var partitions = IntStream.range(0, PARTITIONS).boxed()
                .collect(Collectors.toMap(at -> new TopicPartition("payments", at), at -> OffsetSpec.latest()));
        var ends = admin.listOffsets(partitions).all().get();
        PATIENTLY.alias(round + ": " + group + " commits the end").ignoreExceptions().until(() -> {
            var committed = admin.listConsumerGroupOffsets(group).partitionsToOffsetAndMetadata().get();
            return ends.keySet().stream().allMatch(each -> committed.get(each).offset() == ends.get(each).offset());
        });
    }
}
