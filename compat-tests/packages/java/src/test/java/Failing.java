import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import ottla.junit.OttlaExtension;

/** The suite runs this class by name, and reads what its failure shows. */
class Failing {
    @RegisterExtension
    static final OttlaExtension KAFKA = new OttlaExtension(Map.of("num.partitons", 3));

    @BeforeAll
    static void writeBeforeTheTests() throws Exception {
        send("earlier-client");
    }

    @Test
    void creates() throws Exception {
        send("own-client");
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", KAFKA.bootstrapServers()))) {
            admin.createTopics(List.of(new NewTopic("orders", 1, (short) 2))).all().get();
        }
    }

    @Test
    void isAborted() {
        Assumptions.abort();
    }

    private static void send(String clientId) throws Exception {
        Map<String, Object> config = Map.of("bootstrap.servers", KAFKA.bootstrapServers(), "client.id", clientId);
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>("payments", "paid")).get();
        }
    }
}
