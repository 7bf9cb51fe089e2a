import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import ottla.junit.Broker;
import ottla.junit.Cluster;
import ottla.junit.Options;

/** Declared state, the UI, resets that keep topics, a fault's node, and the report. */
class OptionsTest {
    @Test
    void declaredStateIsBackAfterAReset(@TempDir Path directory) throws Exception {
        String yaml = "topics: [{name: prices, records: [{value: a}]}]";
        Path seed = Files.writeString(directory.resolve("a seed.yaml"), yaml);
        try (Broker broker = new Options().withTopics("orders:3").withSeed(seed).start(Map.of());
                Admin admin = Admin.create(Map.of("bootstrap.servers", broker.bootstrapServers()))) {
            broker.snapshot("declared");
            admin.createTopics(List.of(new NewTopic("gifts", 1, (short) 1))).all().get();
            broker.resetKeepingTopics();
            broker.restoreKeepingTopics("declared");
            assertEquals(Set.of("orders", "prices", "gifts"), admin.listTopics().names().get());
            broker.reset();
            assertEquals(Set.of("orders", "prices"), admin.listTopics().names().get());
            broker.restart();
            assertEquals(1, send(broker.bootstrapServers(), "prices", 0));
            assertEquals(0, send(broker.bootstrapServers(), "orders", 2));
        }
    }

    @Test
    void theUiIsServedWhenItIsAskedFor() throws Exception {
        try (Broker broker = new Options().withUi().start(Map.of())) {
            var page = (HttpURLConnection) URI.create(broker.adminUrl()).toURL().openConnection(Proxy.NO_PROXY);
            assertTrue(page.getContentType().startsWith("text/html"), page.getContentType());
            assertEquals("", broker.report());
        }
    }

    @Test
    void aFaultHitsItsNodeAloneAndIsReported() throws Exception {
        try (Cluster cluster = new Options().withTopics("orders:1:2").startCluster(2, Map.of());
                Admin admin = Admin.create(Map.of("bootstrap.servers", cluster.bootstrapServers()))) {
            send(Map.of("bootstrap.servers", cluster.bootstrapServers(), "acks", "1"), "orders", 0);
            var orders = admin.describeTopics(List.of("orders")).allTopicNames().get().get("orders");
            int leader = orders.partitions().get(0).leader().id();
            cluster.fault("Produce").node(3 - leader).error("RECORD_LIST_TOO_LARGE");
            assertEquals(1, send(cluster.bootstrapServers(), "orders", 0));
            cluster.fault("Produce").node(leader).error("INVALID_RECORD");
            assertThrows(ExecutionException.class, () -> send(cluster.bootstrapServers(), "orders", 0));
            String report = cluster.report();
            assertTrue(report.matches("(?s).*the last failed requests:\n.*INVALID_RECORD.*"), report);
            assertTrue(report.startsWith("ottla: diagnoses:\n  unsafe-producer: "), report);
            assertEquals(report.indexOf("unsafe-producer"), report.lastIndexOf("unsafe-producer"), report);
            assertFalse(report.contains("The test controls are on"), report);
        }
    }

    /** Returns the record's offset. */
    private static long send(String servers, String topic, int partition) throws Exception {
        return send(Map.of("bootstrap.servers", servers), topic, partition);
    }

    private static long send(Map<String, Object> settings, String topic, int partition) throws Exception {
        var text = new StringSerializer();
        try (var producer = new KafkaProducer<>(settings, text, text)) {
            return producer.send(new ProducerRecord<>(topic, partition, "key", "value")).get().offset();
        }
    }
}
