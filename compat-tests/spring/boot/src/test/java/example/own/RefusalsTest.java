package example.own;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.junit.platform.engine.discovery.DiscoverySelectors.selectClass;

import java.net.InetAddress;
import java.net.ServerSocket;
import org.junit.jupiter.api.Test;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;
import org.junit.platform.launcher.listeners.SummaryGeneratingListener;
import org.springframework.core.NestedExceptionUtils;
import org.springframework.kafka.test.context.EmbeddedKafka;
import org.springframework.test.context.ContextCustomizerFactories;
import org.springframework.test.context.junit.jupiter.SpringJUnitConfig;
import ottla.junit.EmbeddedOttla;
import ottla.junit.EmbeddedOttlaBroker;

class RefusalsTest {
    abstract static class Refused {
        @Test
        void neverRuns() {
            throw new AssertionError("the annotation was accepted");
        }
    }

    @EmbeddedOttla(zookeeperPort = 2181)
    static class ZooKeeper extends Refused {}

    @EmbeddedOttla(count = 2, ports = {19092, 29092})
    static class Ports extends Refused {}

    @EmbeddedOttla(count = 2, brokerProperties = "listeners=PLAINTEXT://localhost:0")
    static class Listeners extends Refused {}

    @EmbeddedOttla(topics = "orders:3")
    static class Name extends Refused {}

    @EmbeddedOttla(brokerProperties = "num.partitions=many")
    static class Value extends Refused {}

    @EmbeddedOttla(brokerPropertiesLocation = "classpath:missing.properties")
    static class Location extends Refused {}

    @SpringJUnitConfig(Object.class)
    @EmbeddedOttla
    @EmbeddedKafka
    static class Both extends Refused {}

    @SpringJUnitConfig(Object.class)
    @EmbeddedOttla
    @ContextCustomizerFactories({})
    static class Hidden extends Refused {}

    @Test
    void whatCannotBeHonouredIsNamed() {
        assertThat(refusalOf(ZooKeeper.class)).contains("zookeeperPort is 2181");
        assertThat(refusalOf(Ports.class)).contains("ports is [19092, 29092]");
        assertThat(refusalOf(Listeners.class)).contains("brokerProperties has listeners=");
        assertThat(refusalOf(Name.class)).contains("topics has \"orders:3\"");
        assertThat(refusalOf(Value.class)).contains("num.partitions", "many");
        assertThat(refusalOf(Location.class)).contains("missing.properties");
        assertThat(refusalOf(Both.class)).contains("both @EmbeddedOttla and @EmbeddedKafka");
        assertThat(refusalOf(Hidden.class)).contains("hide those of @EmbeddedOttla");
    }

    /** The refusal shows that the port is used, and the test never has to release it. */
    @Test
    void aPortThatIsTakenIsNamed() throws Exception {
        try (var taken = new ServerSocket(0, 1, InetAddress.getByName("127.0.0.1"))) {
            var broker = new EmbeddedOttlaBroker(1, 1).kafkaPorts(taken.getLocalPort());
            assertThatThrownBy(broker::afterPropertiesSet).hasMessageContaining(":" + taken.getLocalPort());
        }
    }

    private static String refusalOf(Class<?> test) {
        var results = new SummaryGeneratingListener();
        var request = LauncherDiscoveryRequestBuilder.request().selectors(selectClass(test)).build();
        LauncherFactory.create().execute(request, results);
        Throwable failure = results.getSummary().getFailures().get(0).getException();
        return NestedExceptionUtils.getMostSpecificCause(failure).getMessage();
    }
}
