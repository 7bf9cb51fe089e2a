package example.own;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.common.config.ConfigResource;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.TestPropertySource;
import org.springframework.test.context.junit.jupiter.SpringJUnitConfig;
import ottla.junit.EmbeddedOttla;
import ottla.junit.EmbeddedOttlaBroker;

@SpringJUnitConfig(Object.class)
@TestPropertySource(properties = "kafka.strict=true")
@EmbeddedOttla(strict = "${kafka.strict}")
@DirtiesContext
class StrictTest {
    @Autowired
    EmbeddedOttlaBroker kafka;

    @Test
    void groupsGetKafkasRebalanceDelay() throws Exception {
        Map<String, Object> servers = Map.of("bootstrap.servers", kafka.getBrokersAsString());
        try (var admin = Admin.create(servers)) {
            var broker = new ConfigResource(ConfigResource.Type.BROKER, "0");
            var settings = admin.describeConfigs(List.of(broker)).all().get().get(broker);
            assertThat(settings.get("group.initial.rebalance.delay.ms").value()).isEqualTo("3000");
        }
    }
}
