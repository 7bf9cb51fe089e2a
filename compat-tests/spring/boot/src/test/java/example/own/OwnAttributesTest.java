package example.own;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.time.Duration;
import java.util.List;
import java.util.Set;
import org.apache.kafka.clients.admin.NewTopic;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.kafka.core.ProducerFactory;
import org.springframework.kafka.test.utils.KafkaTestUtils;
import org.springframework.test.annotation.DirtiesContext;
import ottla.junit.EmbeddedOttla;
import ottla.junit.EmbeddedOttlaBroker;

@SpringBootTest(properties = "spring.kafka.listener.auto-startup=false")
@EmbeddedOttla(count = 3, topics = "orders", seed = "classpath:seed.yaml", schemaRegistry = true, adminTimeout = 120)
@DirtiesContext
class OwnAttributesTest {
    @Autowired
    EmbeddedOttlaBroker kafka;

    @Test
    void everyBrokerHasAReplica() {
        var topics = kafka.doWithAdminFunction(admin -> admin.describeTopics(List.of("orders")).allTopicNames()
                .toCompletionStage().toCompletableFuture().join());
        assertThat(topics.get("orders").partitions()).hasSize(2)
                .allSatisfy(partition -> assertThat(partition.replicas()).hasSize(3));
        assertThat(kafka.getBrokersAsString()).isEqualTo(kafka.cluster().bootstrapServers());
        assertThat(kafka.cluster().log(1)).doesNotContain("again further down");
        assertThatThrownBy(kafka::broker).hasMessageContaining("call cluster()");
    }

    @Test
    void clientsGetTheRegistry(@Autowired ProducerFactory<?, ?> producers) {
        assertThat(kafka.schemaRegistryUrl()).startsWith("http://");
        assertThat(producers.getConfigurationProperties())
                .containsEntry("schema.registry.url", kafka.schemaRegistryUrl());
    }

    @Test
    void theSeedIsThere() {
        var wait = Duration.ofMinutes(2);
        var last = KafkaTestUtils.getOneRecord(kafka.getBrokersAsString(), "reader", "prices", 0, true, false, wait);
        assertThat(last.value()).isEqualTo("seven");
    }

    @Test
    void addedTopicsFollowResets() {
        kafka.addTopics(new NewTopic("gifts", 1, (short) 1));
        kafka.snapshot("gifts");
        kafka.reset();
        assertThat(kafka.getTopics()).isEqualTo(Set.of("orders"));
        kafka.addTopics("cards");
        kafka.restoreKeepingTopics("gifts");
        assertThat(kafka.getTopics()).isEqualTo(Set.of("orders", "gifts", "cards"));
        kafka.restore("gifts");
        assertThat(kafka.getTopics()).isEqualTo(Set.of("orders", "gifts"));
    }
}
