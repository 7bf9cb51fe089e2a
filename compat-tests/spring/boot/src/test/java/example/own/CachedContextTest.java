package example.own;

import static org.assertj.core.api.Assertions.assertThat;

import example.Orders;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.ClassOrderer;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Order;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.TestClassOrder;
import org.junit.jupiter.api.extension.RegisterExtension;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.kafka.core.KafkaTemplate;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.DynamicPropertyRegistry;
import org.springframework.test.context.DynamicPropertySource;
import ottla.junit.Broker;
import ottla.junit.OttlaExtension;

/** The extension's broker ends with the cached context that uses it, not with the class that started it. */
@TestClassOrder(ClassOrderer.OrderAnnotation.class)
class CachedContextTest {
    private static final List<Broker> BROKERS = new ArrayList<>();

    @SpringBootTest
    abstract static class Each {
        @RegisterExtension
        static final OttlaExtension KAFKA = new OttlaExtension();

        @DynamicPropertySource
        static void address(DynamicPropertyRegistry properties) {
            properties.add("spring.kafka.bootstrap-servers", KAFKA::bootstrapServers);
        }

        @Test
        void anOrderArrives(@Autowired KafkaTemplate<String, String> template, @Autowired Orders orders)
                throws Exception {
            BROKERS.add(KAFKA.broker());
            template.send("orders", "lamp");
            assertThat(orders.next()).isEqualTo("lamp");
        }
    }

    @Nested
    @Order(1)
    class First extends Each {}

    @Nested
    @Order(2)
    @SpringBootTest(properties = "shop.context=another")
    @DirtiesContext
    class WithAnotherContext extends Each {}

    @Nested
    @Order(3)
    @DirtiesContext
    class Second extends Each {}

    @AfterAll
    static void eachContextHadItsOwnBrokerWhichHasEnded() {
        assertThat(BROKERS.get(2)).isSameAs(BROKERS.get(0)).isNotSameAs(BROKERS.get(1));
        assertThat(BROKERS).allSatisfy(broker -> assertThat(broker.log()).contains("shut down completed"));
    }
}
