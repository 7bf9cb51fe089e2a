package example;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.quarkus.test.junit.QuarkusTest;
import io.smallrye.mutiny.Multi;
import jakarta.inject.Inject;
import java.time.Duration;
import org.eclipse.microprofile.config.inject.ConfigProperty;
import org.eclipse.microprofile.reactive.messaging.Channel;
import org.eclipse.microprofile.reactive.messaging.Emitter;
import org.junit.jupiter.api.Test;

@QuarkusTest
class OrdersTest {
    @Inject @Channel("written") Emitter<String> written;
    @Inject @Channel("read") Multi<String> read;
    @ConfigProperty(name = "kafka.bootstrap.servers") String address;

    @Test
    void whatIsWrittenIsRead() {
        assertEquals(System.getenv("KAFKA_BOOTSTRAP_SERVERS"), address);
        written.send("lamp");
        assertEquals("lamp", read.toUni().await().atMost(Duration.ofMinutes(2)));
    }
}
