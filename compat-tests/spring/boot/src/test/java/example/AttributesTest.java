package example;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.TopicExistsException;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.context.ApplicationContext;
import org.springframework.kafka.test.EmbeddedKafkaBroker;

class AttributesTest extends Attributes {
    @Autowired
    ApplicationContext context;

    @Test
    void beanAndPropertiesHaveSpringsNames() {
        assertThat(context.getBean("embeddedKafka")).isSameAs(broker);
        for (String name : List.of("shop.brokers", "spring.embedded.kafka.brokers")) {
            assertThat(context.getEnvironment().getProperty(name)).isEqualTo(broker.getBrokersAsString());
        }
        assertThat(System.getProperty("shop.brokers")).isEqualTo(broker.getBrokersAsString());
    }

    @Test
    void placeholdersAreResolvedAndTheAnnotationWinsOverTheFile() throws Exception {
        var node = new ConfigResource(ConfigResource.Type.BROKER, "0");
        try (Admin admin = admin()) {
            var config = admin.describeConfigs(List.of(node)).all().get().get(node);
            Map.of("message.max.bytes", "2000000", "log.retention.hours", "5", "num.partitions", "3",
                    "group.initial.rebalance.delay.ms", "0", "transaction.state.log.replication.factor", "1")
                    .forEach((key, value) -> assertThat(config.get(key).value()).as(key).isEqualTo(value));
            var topics = admin.describeTopics(List.of("refunds", "returns")).allTopicNames().get();
            assertThat(topics.values()).allSatisfy(topic -> assertThat(topic.partitions()).hasSize(3));
        }
        assertThat(broker.getPartitionsPerTopic()).isEqualTo(3);
    }

    @Test
    void topicsAreAddedOnce() {
        broker.addTopics("gifts");
        broker.addTopics(new NewTopic("coupons", 5, (short) 1));
        var results = broker.addTopicsWithResults("gifts", "cards");
        assertThat(results).containsEntry("cards", null);
        assertThat(results.get("gifts")).hasCauseInstanceOf(TopicExistsException.class);
        assertThat(broker.getTopics()).containsExactlyInAnyOrder("refunds", "returns", "gifts", "coupons", "cards");
        assertThatThrownBy(() -> broker.addTopics("gifts")).isInstanceOf(KafkaException.class);
        assertThatThrownBy(() -> broker.addTopics(new NewTopic("gifts", 1, (short) 1)))
                .isInstanceOf(IllegalArgumentException.class).hasMessageContaining("topic already exists");
        assertThatThrownBy(() -> broker.addTopics(new NewTopic("copies", 1, (short) 2)))
                .isInstanceOf(IllegalArgumentException.class).hasMessageContaining("replication factor");
    }

    private Admin admin() {
        return Admin.create(Map.of("bootstrap.servers", broker.getBrokersAsString()));
    }

    @Nested
    class Inner {
        @Test
        void sharesTheBroker(@Autowired EmbeddedKafkaBroker inner) {
            assertThat(inner).isSameAs(broker);
        }
    }
}
