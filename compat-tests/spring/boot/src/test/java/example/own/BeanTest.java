package example.own;

import static org.assertj.core.api.Assertions.assertThat;

import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.annotation.Bean;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.test.context.junit.jupiter.SpringJUnitConfig;
import ottla.junit.EmbeddedOttlaBroker;

@SpringJUnitConfig
class BeanTest {
    @Configuration
    static class Beans {
        @Bean
        EmbeddedKafkaBroker broker() {
            return new EmbeddedOttlaBroker(1, 4, "orders").brokerListProperty("bean.brokers");
        }
    }

    @Test
    void springStartsIt(@Autowired EmbeddedKafkaBroker broker) {
        assertThat(System.getProperty("bean.brokers")).isEqualTo(broker.getBrokersAsString());
        assertThat(broker.addTopicsWithResults("orders").get("orders")).hasMessageContaining("already exists");
    }

    @Test
    void thePortOfAnotherContextGivesWayToAFreeOne(@Autowired EmbeddedKafkaBroker first) {
        int taken = Integer.parseInt(first.getBrokersAsString().replaceFirst(".*:", ""));
        assertThat(addressOf(new EmbeddedOttlaBroker(1, 1).kafkaPorts(taken))).doesNotEndWith(":" + taken);
    }

    @Test
    void clientsNeverGetTheListenerOfTheController() {
        String listeners = "CONTROLLER://localhost:0, EXTERNAL://127.0.0.1:0";
        var broker = new EmbeddedOttlaBroker(1, 1).brokerProperty("listeners", listeners);
        assertThat(addressOf(broker)).startsWith("127.0.0.1:");
    }

    private static String addressOf(EmbeddedOttlaBroker broker) {
        broker.afterPropertiesSet();
        broker.destroy();
        return broker.getBrokersAsString();
    }
}
