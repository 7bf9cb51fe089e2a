package ottla.junit;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;
import org.springframework.core.annotation.AliasFor;
import org.springframework.test.context.ContextCustomizerFactories;
import org.springframework.test.context.aot.DisabledInAotMode;

/**
 * Takes the place of spring-kafka's {@code @EmbeddedKafka}, with the same attributes. It needs spring-kafka-test 3.1
 * or later.
 *
 * <p>A Spring test gets an {@link EmbeddedOttlaBroker} as the bean {@code embeddedKafka}, which lives as long as the
 * context. Placeholders in topics, broker properties and locations are resolved. A test without a context gets the
 * broker as a parameter, and it lives as long as the class.
 */
@Target(ElementType.TYPE)
@Retention(RetentionPolicy.RUNTIME)
@Documented
@Inherited
@ExtendWith({EmbeddedOttlaVersionCheck.class, EmbeddedOttlaExtension.class})
// An entry in spring.factories would load this package in every Spring test that has the jar.
@ContextCustomizerFactories(EmbeddedOttlaCustomizer.Factory.class)
// A context that is prepared ahead of time cannot hold a broker that starts with the test.
@DisabledInAotMode
public @interface EmbeddedOttla {
    /** The same as {@link #count}. */
    @AliasFor("count")
    int value() default 1;

    /** The number of brokers, at most nine. */
    @AliasFor("value")
    int count() default 1;

    /** One port for each broker, or 0 for free ones. The ports of several brokers must be consecutive. */
    int[] ports() default {0};

    /** The partitions of each of {@link #topics}, and {@code num.partitions}. */
    int partitions() default 2;

    /** Topics that are there at the start and after each reset, with a replica on every broker. */
    String[] topics() default {};

    /** Keys of Kafka's server.properties, each as {@code key=value}. */
    String[] brokerProperties() default {};

    /** A Spring resource with more keys, such as "classpath:broker.properties". {@link #brokerProperties} win. */
    String brokerPropertiesLocation() default "";

    /** The property that gets the brokers' addresses, beside {@code spring.embedded.kafka.brokers}. */
    String bootstrapServersProperty() default EmbeddedOttlaBroker.BOOTSTRAP_SERVERS;

    /** How many seconds {@code addTopics} waits. */
    int adminTimeout() default 10;

    /** It has no effect, as in spring-kafka 4. The broker property {@code controlled.shutdown.enable} has. */
    boolean controlledShutdown() default false;

    /** An attribute of spring-kafka 3. Clients see a KRaft cluster with either value. */
    boolean kraft() default true;

    /** An attribute of spring-kafka 3. There is no ZooKeeper, so any port is refused. */
    int zookeeperPort() default 0;

    /** An attribute of spring-kafka 3. It has no effect, as there with {@code kraft = true}. */
    int zkConnectionTimeout() default 18_000;

    /** An attribute of spring-kafka 3. It has no effect, as there with {@code kraft = true}. */
    int zkSessionTimeout() default 18_000;

    /** A file for {@link Options#withSeed}, as a Spring resource such as "classpath:seed.yaml". */
    String seed() default "";

    /** Serves a schema registry, and sets {@code spring.kafka.properties.schema.registry.url} in the context. */
    boolean schemaRegistry() default false;

    /** Serves the web UI at {@link EmbeddedOttlaBroker#adminUrl}. */
    boolean ui() default false;

    /** Keeps to the API versions of a Kafka release, such as "3.6". */
    String asVersion() default "";

    /** Whether to inject faults: "true", "false", or a seed such as "7". By default, OTTLA_CHAOS decides. */
    String chaos() default "";

    /** The kinds of fault to inject, such as "evict". It implies {@link #chaos}. */
    String[] chaosOnly() default {};

    /** Whether to run in {@linkplain Options#withStrict strict mode}: "true" or "false". By default, OTTLA_STRICT decides. */
    String strict() default "";
}
