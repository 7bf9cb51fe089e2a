package example;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatIllegalStateException;

import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.condition.EmbeddedKafkaCondition;
import org.springframework.kafka.test.utils.KafkaTestUtils;
import ottla.junit.EmbeddedOttla;

@EmbeddedOttla(value = 1, topics = {"early", "late"}, brokerProperties = {
        "listeners=EXTERNAL://localhost:0,CONTROLLER://localhost:0",
        "controller.listener.names=CONTROLLER", "process.roles=broker,controller",
        "listener.security.protocol.map=EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT"})
class WithoutContextTest {
    private final EmbeddedKafkaBroker broker;

    WithoutContextTest(EmbeddedKafkaBroker broker) {
        this.broker = broker;
    }

    @Test
    void consumersStartAtTheBeginningOrTheEnd() throws Exception {
        try (var producer = new KafkaProducer<Integer, String>(KafkaTestUtils.producerProps(broker));
                var fromBeginning = consumer("first");
                var fromEnd = consumer("second")) {
            producer.send(new ProducerRecord<>("early", 1, "before")).get();
            broker.consumeFromAllEmbeddedTopics(fromBeginning);
            assertThat(fromBeginning.assignment()).hasSize(4);
            assertThat(KafkaTestUtils.getSingleRecord(fromBeginning, "early").value()).isEqualTo("before");
            broker.consumeFromAnEmbeddedTopic(fromEnd, true, "early");
            producer.send(new ProducerRecord<>("early", 1, "after")).get();
            assertThat(KafkaTestUtils.getSingleRecord(fromEnd, "early").value()).isEqualTo("after");
            assertThatIllegalStateException().isThrownBy(() -> broker.consumeFromEmbeddedTopics(fromEnd, "other"))
                    .withMessageContaining("not in embedded topic list");
        }
    }

    private KafkaConsumer<Integer, String> consumer(String group) {
        return new KafkaConsumer<>(KafkaTestUtils.consumerProps(broker, group, false));
    }

    @Nested
    class Inner {
        @Test
        void theBrokerIsFoundWithoutAParameter() {
            assertThat(EmbeddedKafkaCondition.getBroker()).isSameAs(broker);
            assertThat(System.getProperty("spring.kafka.bootstrap-servers")).isEqualTo(broker.getBrokersAsString());
        }
    }
}
