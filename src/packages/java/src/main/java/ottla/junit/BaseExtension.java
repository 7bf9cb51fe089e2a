package ottla.junit;

import java.util.Arrays;
import java.util.Objects;
import java.util.Optional;
import java.util.stream.Stream;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.LifecycleMethodExecutionExceptionHandler;
import org.junit.jupiter.api.extension.TestExecutionExceptionHandler;
import org.junit.platform.commons.support.AnnotationSupport;
import org.opentest4j.TestAbortedException;

/**
 * What the JUnit extensions share. They show a failure when it is thrown: an {@code @AfterEach} method may reset the
 * broker, and with it the failed requests. This class loads nothing of Spring.
 */
abstract class BaseExtension implements TestExecutionExceptionHandler, LifecycleMethodExecutionExceptionHandler {
    private static final String SPRING_EXTENSION = "org.springframework.test.context.junit.jupiter.SpringExtension";
    /** Each test stores its own mark for each broker, because tests can run in parallel. */
    private static final ExtensionContext.Namespace MARKS = ExtensionContext.Namespace.create(BaseExtension.class);

    abstract Optional<? extends Controls> brokerOf(ExtensionContext context);

    /** Makes the report and the {@link Controls#records} of this test leave out the records of earlier tests. */
    void markTestStart(ExtensionContext test) {
        brokerOf(test).ifPresent(broker -> {
            broker.mark().ifPresent(mark -> test.getStore(MARKS).put(broker, mark));
            test.getStore(MARKS).put(this, broker.starts().begin(broker.askStart()));
        });
    }

    /** It does not look for the broker, because that would reload a Spring context that the test has closed. */
    void markTestEnd(ExtensionContext test) {
        Optional.ofNullable(test.getStore(MARKS).remove(this, Runnable.class)).ifPresent(Runnable::run);
    }

    /** Whether Spring's extension is declared for the test's class, or for one that encloses it. */
    static boolean isSpringTest(ExtensionContext context) {
        return Stream.iterate(context, Objects::nonNull, inner -> inner.getParent().orElse(null))
                .flatMap(each -> each.getTestClass().stream())
                .flatMap(type -> AnnotationSupport.findRepeatableAnnotations(type, ExtendWith.class).stream())
                .flatMap(declared -> Arrays.stream(declared.value()))
                .flatMap(type -> Stream.<Class<?>>iterate(type, Objects::nonNull, Class::getSuperclass))
                .anyMatch(type -> type.getName().equals(SPRING_EXTENSION));
    }

    @Override
    public void handleTestExecutionException(ExtensionContext context, Throwable failure) throws Throwable {
        throw shown(context, failure);
    }

    @Override
    public void handleBeforeAllMethodExecutionException(ExtensionContext context, Throwable failure) throws Throwable {
        throw shown(context, failure);
    }

    @Override
    public void handleBeforeEachMethodExecutionException(ExtensionContext context, Throwable failure) throws Throwable {
        throw shown(context, failure);
    }

    @Override
    public void handleAfterEachMethodExecutionException(ExtensionContext context, Throwable failure) throws Throwable {
        throw shown(context, failure);
    }

    @Override
    public void handleAfterAllMethodExecutionException(ExtensionContext context, Throwable failure) throws Throwable {
        throw shown(context, failure);
    }

    private Throwable shown(ExtensionContext context, Throwable failure) {
        if (failure instanceof TestAbortedException || context.getExecutionException().isPresent()) {
            return failure;
        }
        String method = context.getTestMethod().map(test -> "." + test.getName()).orElse("");
        String test = context.getRequiredTestClass().getSimpleName() + method;
        try {
            brokerOf(context).ifPresent(broker ->
                    broker.showFailure(test, Optional.ofNullable(context.getStore(MARKS).get(broker, String.class))));
        } catch (RuntimeException error) {
            failure.addSuppressed(error);
        }
        return failure;
    }
}
