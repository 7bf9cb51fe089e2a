import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.extension.RegisterExtension;
import ottla.junit.OttlaExtension;

/** The suite runs this class by name, and expects one notice about strict mode for its two brokers. */
class Lenient {
    @RegisterExtension
    final OttlaExtension kafka = new OttlaExtension(Map.of());

    @RepeatedTest(2)
    void aMissingTopicIsCreatedAtOnce() {
        Map<String, Object> settings = Map.of("bootstrap.servers", kafka.bootstrapServers(), "client.id", "kafkajs");
        try (var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
            assertEquals(1, consumer.partitionsFor("orders").size());
        }
    }
}
