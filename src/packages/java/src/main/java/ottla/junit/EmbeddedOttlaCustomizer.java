package ottla.junit;

import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.MutablePropertySources;
import org.springframework.core.env.StandardEnvironment;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.context.EmbeddedKafka;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;
import org.springframework.test.context.MergedContextConfiguration;
import org.springframework.test.context.TestContextAnnotationUtils;

/** Gives a Spring context its broker. Classes with equal annotations share a cached context, and so the broker. */
final class EmbeddedOttlaCustomizer implements ContextCustomizer {
    private static final String REGISTRY_URL = "spring.kafka.properties.schema.registry.url";

    private final EmbeddedOttla annotation;

    private EmbeddedOttlaCustomizer(EmbeddedOttla annotation) {
        this.annotation = annotation;
    }

    @Override
    public void customizeContext(ConfigurableApplicationContext context, MergedContextConfiguration configuration) {
        var broker = new EmbeddedOttlaAttributes(annotation, context.getEnvironment()::resolvePlaceholders).start();
        // The broker is registered before every bean, so it is destroyed last, also if the context does not start.
        new SpringContext(context).onClose(EmbeddedKafkaBroker.BEAN_NAME, broker);
        context.getBeanFactory().registerSingleton(EmbeddedKafkaBroker.BEAN_NAME, broker);
        addProperties(context.getEnvironment().getPropertySources(), broker);
    }

    /** The system properties name the newest broker of the JVM. A cached context has to keep its own, at their rank. */
    private void addProperties(MutablePropertySources sources, EmbeddedOttlaBroker broker) {
        Map<String, Object> properties = new HashMap<>(broker.addressProperties());
        String registryUrl = annotation.schemaRegistry() ? broker.schemaRegistryUrl() : null;
        if (registryUrl != null) {
            properties.put(REGISTRY_URL, registryUrl);
        }
        InheritedAddresses.replace(sources, broker.getBrokersAsString(), registryUrl);
        var source = new MapPropertySource("embeddedOttla", properties);
        if (sources.contains(StandardEnvironment.SYSTEM_PROPERTIES_PROPERTY_SOURCE_NAME)) {
            sources.addBefore(StandardEnvironment.SYSTEM_PROPERTIES_PROPERTY_SOURCE_NAME, source);
        } else {
            sources.addFirst(source);
        }
    }

    @Override
    public boolean equals(Object other) {
        return other instanceof EmbeddedOttlaCustomizer that && annotation.equals(that.annotation);
    }

    @Override
    public int hashCode() {
        return annotation.hashCode();
    }

    static final class Factory implements ContextCustomizerFactory {
        @Override
        public ContextCustomizer createContextCustomizer(Class<?> test, List<ContextConfigurationAttributes> unused) {
            if (TestContextAnnotationUtils.hasAnnotation(test, EmbeddedKafka.class)) {
                throw new IllegalStateException(test.getName()
                        + " has or inherits both @EmbeddedOttla and @EmbeddedKafka: keep one of them");
            }
            EmbeddedOttla annotation = TestContextAnnotationUtils.findMergedAnnotation(test, EmbeddedOttla.class);
            return annotation == null ? null : new EmbeddedOttlaCustomizer(annotation);
        }
    }
}
