package ottla.junit;

import java.util.Arrays;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.function.Predicate;
import java.util.regex.Pattern;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.springframework.beans.factory.DisposableBean;
import org.springframework.beans.factory.support.DefaultSingletonBeanRegistry;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.core.env.EnumerablePropertySource;
import org.springframework.test.context.TestContextManager;
import org.springframework.test.context.junit.jupiter.SpringExtension;

/** The application context of a test. This class needs Spring, but not spring-kafka. */
final class SpringContext {
    /** Other properties are not read, because reading a dynamic one runs the user's code. */
    private static final Pattern MAY_BE_ADDRESS = Pattern.compile("(?i)kafka|bootstrap|broker");

    private final ConfigurableApplicationContext context;

    SpringContext(ConfigurableApplicationContext context) {
        this.context = context;
    }

    static SpringContext of(ExtensionContext test) {
        return new SpringContext((ConfigurableApplicationContext) SpringExtension.getApplicationContext(test));
    }

    /** The context of a test class, if an earlier class has left it in Spring's cache. This loads none. */
    static Optional<Object> cachedFor(ExtensionContext test) {
        boolean isCached = new TestContextManager(test.getRequiredTestClass()).getTestContext().hasApplicationContext();
        return isCached ? Optional.of(of(test).context) : Optional.empty();
    }

    /** If a property has this address, and `acquire` takes the context as new, `release` gets it when it closes. */
    void ifItUses(String address, Predicate<Object> acquire, Consumer<Object> release) {
        if (hasInAProperty(address) && acquire.test(context)) {
            onClose("ottla at " + address, () -> release.accept(context));
        }
    }

    /** Spring stops the listeners first, and then runs these actions and destroys its beans, the newest first. */
    void onClose(String name, DisposableBean action) {
        ((DefaultSingletonBeanRegistry) context.getBeanFactory()).registerDisposableBean(name, action);
    }

    <T> Optional<T> bean(String name, Class<T> type) {
        return Optional.of(name).filter(context::containsBean).map(context::getBean).filter(type::isInstance)
                .map(type::cast);
    }

    private boolean hasInAProperty(String address) {
        return context.getEnvironment().getPropertySources().stream()
                .filter(EnumerablePropertySource.class::isInstance)
                .flatMap(source -> Arrays.stream(((EnumerablePropertySource<?>) source).getPropertyNames())
                        .filter(MAY_BE_ADDRESS.asPredicate())
                        .map(source::getProperty))
                .anyMatch(value -> String.valueOf(value).contains(address));
    }
}
