package example;

import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.annotation.Configuration;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.test.context.TestPropertySource;
import org.springframework.test.context.junit.jupiter.SpringJUnitConfig;
import ottla.junit.EmbeddedOttla;

/** The classes of this package pass with spring-kafka's own annotation too. */
@SpringJUnitConfig(Attributes.Empty.class)
@TestPropertySource(properties = {"shop.topic=refunds", "shop.bytes=2000000"})
@EmbeddedOttla(
        partitions = 3,
        topics = {"${shop.topic}", "${shop.other:returns}"},
        brokerProperties = {"message.max.bytes = ${shop.bytes}", ""},
        brokerPropertiesLocation = "classpath:${shop.file:broker}.properties",
        bootstrapServersProperty = "shop.brokers",
        controlledShutdown = true,
        adminTimeout = 120)
abstract class Attributes {
    @Autowired
    EmbeddedKafkaBroker broker;

    @Configuration
    static class Empty {}
}
