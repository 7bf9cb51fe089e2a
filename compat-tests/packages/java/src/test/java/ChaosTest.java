import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import ottla.junit.Broker;
import ottla.junit.Cluster;
import ottla.junit.Options;
import ottla.junit.Until;

/** The package's chaos options, and the controls evict and waitFor. */
@Timeout(120)
class ChaosTest {
    @Test
    void waitForAndEvictFollowAGroup() {
        var text = new StringDeserializer();
        try (Broker broker = new Options().withTopics("orders").start(Map.of());
                var consumer = new KafkaConsumer<>(
                        Map.of("bootstrap.servers", broker.bootstrapServers(), "group.id", "billing"), text, text)) {
            consumer.subscribe(List.of("orders"));
            while (consumer.assignment().isEmpty()) {
                consumer.poll(Duration.ofMillis(10));
            }
            broker.waitFor("billing", new Until().members(1).caughtUp().topics("orders"));
            Until empty = new Until().members(0).timeout(Duration.ofMillis(100));
            assertThrows(IllegalStateException.class, () -> broker.waitFor("billing", empty));
            assertThrows(IllegalStateException.class, () -> broker.evict("billing", "nobody"));
            assertEquals(List.of(consumer.groupMetadata().memberId()), broker.evict("billing"));
        }
    }

    @Test
    void theReportHasTheSeedAfterARestart() {
        Options options = new Options().withChaos(7).withChaosOnly("evict");
        try (Broker broker = options.start(Map.of());
                Cluster cluster = options.startCluster(1, Map.of());
                Broker calm = options.withoutChaos().start(Map.of())) {
            broker.restart();
            for (String report : List.of(broker.report(), cluster.report())) {
                assertTrue(report.matches("(?s).*chaos:\n.*seed 7.*OTTLA_CHAOS=7 OTTLA_CHAOS_ONLY=evict\n"), report);
            }
            assertFalse(calm.report().contains("chaos"));
        }
    }
}
