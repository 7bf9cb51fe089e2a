package example.own;

import static org.assertj.core.api.Assertions.assertThat;

import example.Orders;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.kafka.core.KafkaTemplate;

/** The suite runs this class by name under `ottla run`. Without the variable it is refused before it connects. */
@SpringBootTest
class UnderRun {
    static {
        assertThat(System.getenv("SPRING_KAFKA_BOOTSTRAP_SERVERS")).isNotBlank();
    }

    @Test
    void anOrderArrives(@Autowired KafkaTemplate<String, String> template, @Autowired Orders orders) throws Exception {
        template.send("orders", "lamp");
        assertThat(orders.next()).isEqualTo("lamp");
    }
}
