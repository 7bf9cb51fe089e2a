package ottla.junit;

import java.io.IOException;
import java.io.StringReader;
import java.nio.file.Path;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;
import java.util.function.UnaryOperator;
import org.springframework.core.io.DefaultResourceLoader;
import org.springframework.core.io.Resource;
import org.springframework.core.io.support.PropertiesLoaderUtils;

/** Turns the attributes of an {@link EmbeddedOttla} into a running broker. */
final class EmbeddedOttlaAttributes {
    private final EmbeddedOttla annotation;
    private final UnaryOperator<String> placeholders;

    EmbeddedOttlaAttributes(EmbeddedOttla annotation, UnaryOperator<String> placeholders) {
        this.annotation = annotation;
        this.placeholders = placeholders;
    }

    EmbeddedOttlaBroker start() {
        if (annotation.zookeeperPort() != 0) {
            throw new IllegalStateException(
                    "zookeeperPort is " + annotation.zookeeperPort() + ", but Ottla has no ZooKeeper: leave it out");
        }
        String[] topics = Arrays.stream(annotation.topics()).map(placeholders).toArray(String[]::new);
        var broker = new EmbeddedOttlaBroker(options(), annotation.count(), annotation.partitions(), topics);
        broker.brokerProperties(brokerProperties());
        broker.adminTimeout(annotation.adminTimeout());
        if (!Arrays.equals(annotation.ports(), new int[] {0})) {
            broker.kafkaPorts(annotation.ports());
        }
        if (!annotation.bootstrapServersProperty().isBlank()) {
            broker.brokerListProperty(annotation.bootstrapServersProperty());
        }
        broker.afterPropertiesSet();
        return broker;
    }

    private Options options() {
        Options options = new Options().withStrictSetting(placeholders.apply(annotation.strict()));
        if (!annotation.seed().isBlank()) {
            options = options.withSeed(seed());
        }
        if (annotation.schemaRegistry()) {
            options = options.withSchemaRegistry();
        }
        if (annotation.ui()) {
            options = options.withUi();
        }
        if (!annotation.asVersion().isBlank()) {
            options = options.asVersion(placeholders.apply(annotation.asVersion()));
        }
        String kinds = placeholders.apply(String.join(",", annotation.chaosOnly()));
        return options.withChaosSettings(placeholders.apply(annotation.chaos()), kinds);
    }

    private Path seed() {
        try {
            return resource(annotation.seed()).getFile().toPath();
        } catch (IOException error) {
            throw unreadable("seed", annotation.seed(), error);
        }
    }

    private Map<String, String> brokerProperties() {
        Map<String, String> all = new HashMap<>();
        String location = annotation.brokerPropertiesLocation();
        if (!location.isBlank()) {
            try {
                PropertiesLoaderUtils.loadProperties(resource(location))
                        .forEach((key, value) -> all.put((String) key, placeholders.apply((String) value)));
            } catch (IOException error) {
                throw unreadable("brokerPropertiesLocation", location, error);
            }
        }
        for (String line : annotation.brokerProperties()) {
            Properties parsed = new Properties();
            try {
                parsed.load(new StringReader(placeholders.apply(line)));
            } catch (IOException | IllegalArgumentException error) {
                throw unreadable("brokerProperties", line, error);
            }
            parsed.forEach((key, value) -> all.put((String) key, (String) value));
        }
        return all;
    }

    private Resource resource(String location) {
        return new DefaultResourceLoader().getResource(placeholders.apply(location));
    }

    private static IllegalStateException unreadable(String attribute, String value, Exception cause) {
        return new IllegalStateException(attribute + " \"" + value + "\" cannot be read: " + cause.getMessage(), cause);
    }
}
