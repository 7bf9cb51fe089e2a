package example.own;

import static org.assertj.core.api.Assertions.assertThat;

import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.test.annotation.DirtiesContext;
import org.springframework.test.context.TestPropertySource;
import org.springframework.test.context.junit.jupiter.SpringJUnitConfig;
import ottla.junit.EmbeddedOttla;
import ottla.junit.EmbeddedOttlaBroker;

@SpringJUnitConfig(Object.class)
@TestPropertySource(properties = {"chaos.seed=7", "chaos.kind=delay"})
@EmbeddedOttla(chaos = "${chaos.seed}", chaosOnly = {"evict", "${chaos.kind}"})
@DirtiesContext
class ChaosTest {
    @Autowired
    EmbeddedOttlaBroker kafka;

    @Test
    void theAttributesAcceptPlaceholders() {
        assertThat(kafka.report()).contains("Chaos with seed 7", "OTTLA_CHAOS=7 OTTLA_CHAOS_ONLY=evict,delay");
    }
}
