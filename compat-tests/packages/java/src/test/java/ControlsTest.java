import static java.nio.charset.StandardCharsets.UTF_8;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.Proxy;
import java.net.URI;
import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.errors.ProducerFencedException;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.junit.jupiter.api.function.Executable;
import ottla.junit.Broker;
import ottla.junit.Cluster;
import ottla.junit.OttlaExtension;

/** The package's test controls, as far as the recipes do not use them. */
class ControlsTest {
    private static final String AWKWARD = "a \"b\" \\ {ü} $1 \"hits\":7";
    private static final ProducerRecord<String, String> ORDER = new ProducerRecord<>("orders", "paid");

    @RegisterExtension
    final OttlaExtension kafka = new OttlaExtension();

    @Test
    void everyFieldOfAFaultArrives() throws Exception {
        Broker broker = kafka.broker();
        var fault = broker.fault("Fetch").topic("orders").partition(0).clientId(AWKWARD).times(3)
                .delay(Duration.ofSeconds(2));
        broker.fault("Heartbeat").group("billing").duration(Duration.ofHours(1)).disconnect();
        broker.fault("EndTxn").transactionalId("till").loseReply();
        String faults = listed();
        for (String field : List.of("'topic':'orders'", "'partition':0", "'client_id':'a \\'b\\' \\\\ {ü} $1",
                "'times':3", "'delay_ms':2000", "'group':'billing'", "'for_ms':3600000", "'disconnect':true",
                "'transactional_id':'till'", "'lose_reply':true")) {
            assertTrue(faults.contains(field.replace('\'', '"')), field + " in " + faults);
        }
        assertEquals(0, fault.hits());
        broker.clearFaults();
        assertFalse(listed().contains("api"));
    }

    @Test
    void closeRemovesItsFaultAloneAndKeepsTheHits() throws Exception {
        var other = kafka.broker().fault("Fetch").disconnect();
        var fault = kafka.broker().fault("Produce").delay(Duration.ofMillis(1));
        try (fault; var producer = producer(kafka.bootstrapServers(), Map.of())) {
            producer.send(ORDER).get();
        }
        fault.close();
        assertEquals(List.of(1L, 0L), List.of(fault.hits(), other.hits()));
        assertFalse(listed().contains("Produce"));
    }

    @Test
    void aFaultThatIsGoneHasNoHitsAndNeedsNoRemoval() {
        Broker broker = kafka.broker();
        for (Runnable end : List.<Runnable>of(broker::clearFaults, broker::reset, broker::restart, broker::kill)) {
            try (var fault = broker.fault("Produce").disconnect()) {
                end.run();
                assertRefused(fault::hits, "are gone");
            }
        }
    }

    @Test
    void aHandleFromBeforeARestartLeavesNewFaultsAlone() throws Exception {
        var fault = kafka.broker().fault("Produce").disconnect();
        kafka.broker().restart();
        kafka.broker().fault("Produce").disconnect();
        fault.close();
        assertTrue(listed().contains("Produce"));
    }

    @Test
    void aRefusalHasTheReason() {
        assertRefused(() -> kafka.broker().fault("Produse{ü}$1").disconnect(), "\"Produse{ü}$1\"");
        assertRefused(() -> kafka.broker().restore("absent"), "absent");
        assertRefused(() -> new OttlaExtension(Map.of(), "0.7").beforeEach(null), "2.8");
    }

    @Test
    void aFencedProducerCannotCommit() throws Exception {
        try (var producer = producer(kafka.bootstrapServers(), Map.of("transactional.id", "till"))) {
            producer.initTransactions();
            producer.beginTransaction();
            producer.send(ORDER).get();
            kafka.broker().fence("till");
            assertThrows(ProducerFencedException.class, producer::commitTransaction);
        }
    }

    @Test
    void aBrokerWithSaslNeedsALogin() {
        try (var broker = Broker.start(Map.of(
                "listeners", "SASL_PLAINTEXT://127.0.0.1:0",
                "inter.broker.listener.name", "SASL_PLAINTEXT",
                "sasl.enabled.mechanisms", "PLAIN",
                "sasl.mechanism.inter.broker.protocol", "PLAIN",
                "listener.name.sasl_plaintext.plain.sasl.jaas.config",
                "org.apache.kafka.common.security.plain.PlainLoginModule"
                        + " required username=\"ann\" password=\"s:t\" user_ann=\"s:t\";"))) {
            String said = assertThrows(IllegalStateException.class, broker::reset).getMessage();
            assertFalse(said.contains("did not answer"), said);
            broker.login("ann", "s:t");
            assertEquals(0, broker.fault("Produce").disconnect().hits());
        }
    }

    @Test
    void leadersAndCoordinatorsMove() throws Exception {
        try (var cluster = Cluster.start(3, Map.of());
             var admin = Admin.create(Map.of("bootstrap.servers", cluster.bootstrapServers()));
             var producer = producer(cluster.bootstrapServers(), Map.of("transactional.id", "till"))) {
            producer.initTransactions();
            producer.partitionsFor("orders");
            admin.listConsumerGroupOffsets("billing").all().get();

            int to = (cluster.moveLeader("orders", 0) + 1) % 3 + 1;
            assertEquals(to, cluster.moveLeader("orders", 0, to));
            to = (cluster.moveGroupCoordinator("billing") + 1) % 3 + 1;
            assertEquals(to, cluster.moveGroupCoordinator("billing", to));
            to = (cluster.moveTransactionCoordinator("till") + 1) % 3 + 1;
            assertEquals(to, cluster.moveTransactionCoordinator("till", to));
            assertEquals(to, admin.describeTransactions(List.of("till")).description("till").get().coordinatorId());
            assertEquals(3, cluster.adminUrls().size());
        }
    }

    private String listed() throws Exception {
        var url = URI.create(kafka.broker().adminUrl() + "/control/faults").toURL();
        try (var input = url.openConnection(Proxy.NO_PROXY).getInputStream()) {
            return new String(input.readAllBytes(), UTF_8);
        }
    }

    private static void assertRefused(Executable control, String words) {
        String said = assertThrows(IllegalStateException.class, control).getMessage();
        assertTrue(said.contains(words), said);
    }

    private static KafkaProducer<String, String> producer(String servers, Map<String, ?> more) {
        var settings = new HashMap<String, Object>(more);
        settings.put("bootstrap.servers", servers);
        return new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
    }
}
