package ottla.junit;

import org.junit.jupiter.api.extension.Extension;

/**
 * Rejects a spring-kafka-test that {@link EmbeddedOttlaBroker} cannot be linked with.
 *
 * <p>JUnit creates all extensions before it calls any, and creating {@link EmbeddedOttlaExtension} links that class.
 * So the constructor checks, and this class names no type of Spring.
 */
final class EmbeddedOttlaVersionCheck implements Extension {
    /** It is a class before spring-kafka 3.1, and an interface since. */
    private static final String BROKER = "org.springframework.kafka.test.EmbeddedKafkaBroker";

    EmbeddedOttlaVersionCheck() {
        Class<?> broker;
        try {
            broker = Class.forName(BROKER, false, EmbeddedOttlaVersionCheck.class.getClassLoader());
        } catch (ClassNotFoundException missing) {
            throw rejection("it is not on the class path. Add it");
        }
        if (!broker.isInterface()) {
            String version = broker.getPackage().getImplementationVersion();
            throw rejection("the class path has " + (version == null ? "an older one" : version) + ". Upgrade it");
        }
    }

    private static IllegalStateException rejection(String causeAndAdvice) {
        return new IllegalStateException("@EmbeddedOttla needs spring-kafka-test 3.1 (Spring Boot 3.2) or later, but "
                + causeAndAdvice + ", or remove the annotation and run the build with a broker: ottla run -- mvn test");
    }
}
