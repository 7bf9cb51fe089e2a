import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import ottla.junit.Broker;
import ottla.junit.Options;
import ottla.junit.OttlaExtension;
import ottla.junit.StoredRecord;
import ottla.junit.Until;

class CheckoutTest {
    @RegisterExtension
    static final OttlaExtension KAFKA = new OttlaExtension(new Options().withTopics("carts", "orders", "orders.dlq"), Map.of());

    @Test
    void checkout() throws Exception {
        Broker broker = KAFKA.broker();
        Process service = new ProcessBuilder(System.getenv("CHECKOUT"), broker.bootstrapServers())
                .redirectError(ProcessBuilder.Redirect.INHERIT)
                .start();
        try {
            broker.produce("carts", "c1", Map.of("id", 9007199254740993L, "cents", 1999));
            StoredRecord order = broker.records("orders", 1).get(0);
            assertEquals("c1", order.key());
            assertEquals(Map.of("cart", 9007199254740993L, "total", "19.99"), order.value());
            broker.waitFor("checkout", new Until().caughtUp());
            assertEquals(1, broker.records("orders").size());
            assertEquals(List.of(), broker.records("orders.dlq"));
        } finally {
            service.destroy();
        }
    }
}
