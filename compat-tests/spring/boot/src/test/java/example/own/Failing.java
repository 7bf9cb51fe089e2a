package example.own;

import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.kafka.core.KafkaTemplate;
import ottla.junit.EmbeddedOttla;
import ottla.junit.EmbeddedOttlaBroker;

/** The suite runs this class by name, and reads what its failure shows. */
@SpringBootTest(properties = "spring.kafka.listener.auto-startup=false")
@EmbeddedOttla(topics = "orders")
class Failing {
    @Autowired
    EmbeddedOttlaBroker kafka;

    @Test
    void sends(@Autowired KafkaTemplate<String, String> template) throws Exception {
        kafka.fault("Produce").error("INVALID_RECORD");
        template.send("orders", "lamp").get();
    }

    @AfterEach
    void reset() {
        kafka.reset();
    }
}
