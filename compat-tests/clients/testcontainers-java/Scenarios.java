package example;

import io.strimzi.test.container.StrimziKafkaCluster;
import io.strimzi.test.container.StrimziKafkaCluster.StrimziKafkaClusterBuilder;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.net.URI;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.testcontainers.containers.Network;
import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.lifecycle.Startable;
import org.testcontainers.redpanda.RedpandaContainer;
import org.testcontainers.utility.DockerImageName;

/** Testcontainers' module starts the image that $IMAGE names; a group reads the $VALUE that was written. */
public class Scenarios {
    @SuppressWarnings("deprecation") // Most projects still have the class that starts ZooKeeper.
    public static void main(String[] args) throws Exception {
        var image = DockerImageName.parse(System.getenv("IMAGE"));
        switch (System.getenv("MODE")) {
            case "apache" -> use(new KafkaContainer(image), KafkaContainer::getBootstrapServers);
            case "confluent" -> use(new ConfluentKafkaContainer(image), ConfluentKafkaContainer::getBootstrapServers);
            case "zookeeper" -> use(new org.testcontainers.containers.KafkaContainer(image), kafka -> kafka.getBootstrapServers());
            case "substitute" -> {
                try (var network = Network.newNetwork()) {
                    var kafka = new KafkaContainer(image.asCompatibleSubstituteFor("apache/kafka"));
                    use(kafka.withNetwork(network).withListener("kafka:19092"), KafkaContainer::getBootstrapServers);
                }
            }
            case "registry" -> {
                var kafka = new KafkaContainer(image.asCompatibleSubstituteFor("apache/kafka"))
                    .withEnv("OTTLA_SCHEMA_REGISTRY", "8081")
                    .withExposedPorts(9092, 8081);
                use(kafka, started -> {
                    printSubjects("http://" + started.getHost() + ":" + started.getMappedPort(8081));
                    return started.getBootstrapServers();
                });
            }
            case "redpanda" -> useRedpanda(new RedpandaContainer(image));
            case "redpanda-substitute" -> {
                try (var network = Network.newNetwork()) {
                    var redpanda = new RedpandaContainer(image.asCompatibleSubstituteFor("redpandadata/redpanda"));
                    useRedpanda(redpanda.withNetwork(network).withListener("my-redpanda:19092"));
                }
            }
            case "strimzi" -> {
                System.setProperty("strimzi.test-container.kafka.custom.image", image.toString());
                use(new StrimziKafkaClusterBuilder().withNumberOfBrokers(1).build(), StrimziKafkaCluster::getBootstrapServers);
            }
            case "strimzi-cluster" -> {
                var cluster = new StrimziKafkaClusterBuilder().withImage(image.toString())
                    .withNumberOfBrokers(2).withDedicatedRoles().withNumberOfControllers(1);
                use(cluster.build(), StrimziKafkaCluster::getBootstrapServers);
            }
            default -> throw new IllegalArgumentException("no such mode");
        }
    }

    private static void useRedpanda(RedpandaContainer redpanda) throws Exception {
        use(redpanda, started -> {
            printSubjects(started.getSchemaRegistryAddress());
            return started.getBootstrapServers();
        });
    }

    private static void printSubjects(String registry) {
        try (var answer = URI.create(registry + "/subjects").toURL().openStream()) {
            System.out.println("subjects " + new String(answer.readAllBytes()).strip());
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    private static <C extends Startable> void use(C container, Function<C, String> address) throws Exception {
        try (container) {
            container.start();
            System.out.println("started");
            Map<String, Object> settings =
                Map.of("bootstrap.servers", address.apply(container), "group.id", "readers", "auto.offset.reset", "earliest");
            try (var producer = new KafkaProducer<>(settings, new StringSerializer(), new StringSerializer());
                 var consumer = new KafkaConsumer<>(settings, new StringDeserializer(), new StringDeserializer())) {
                producer.send(new ProducerRecord<>("orders", System.getenv("VALUE"))).get();
                consumer.subscribe(List.of("orders"));
                consumer.poll(Duration.ofMinutes(1)).forEach(record -> System.out.println("read " + record.value()));
            }
        }
    }
}
