package ottla.junit;

import java.util.Optional;
import java.util.function.UnaryOperator;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ConditionEvaluationResult;
import org.junit.jupiter.api.extension.ExecutionCondition;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.condition.EmbeddedKafkaCondition;
import org.springframework.test.context.TestContextAnnotationUtils;
import org.springframework.test.util.ReflectionTestUtils;
import org.springframework.util.ReflectionUtils;

/** JUnit's side of {@link EmbeddedOttla}. It shows failures, and owns the broker of a class without a context. */
final class EmbeddedOttlaExtension extends BaseExtension
        implements ExecutionCondition, BeforeEachCallback, AfterEachCallback, ParameterResolver, AfterAllCallback {
    private static final ExtensionContext.Namespace BROKERS = ExtensionContext.Namespace.create(EmbeddedOttla.class);
    private static final String BROKER = "broker";
    private static final String CONDITIONS_FIELD = "BROKERS";

    /** A condition runs before constructors and all callbacks, which may need the address. */
    @Override
    public ConditionEvaluationResult evaluateExecutionCondition(ExtensionContext context) {
        if (!isSpringTest(context) && ownBroker(context).isEmpty()) {
            Class<?> test = context.getRequiredTestClass();
            EmbeddedOttla annotation = AnnotatedElementUtils.findMergedAnnotation(test, EmbeddedOttla.class);
            EmbeddedOttlaBroker broker = new EmbeddedOttlaAttributes(annotation, UnaryOperator.identity()).start();
            context.getStore(BROKERS).put(BROKER, broker);
        }
        ownBroker(context).ifPresent(EmbeddedOttlaExtension::setBrokerOfCondition);
        return ConditionEvaluationResult.enabled("@EmbeddedOttla disables no test");
    }

    /** Without this check, a context that lacks the broker would silently use one at localhost:9092. */
    @Override
    public void beforeEach(ExtensionContext context) {
        Class<?> test = context.getRequiredTestClass();
        if (TestContextAnnotationUtils.hasAnnotation(test, EmbeddedOttla.class) && brokerOf(context).isEmpty()) {
            throw new IllegalStateException("the @ContextCustomizerFactories of " + test.getName()
                    + " hide those of @EmbeddedOttla: move one of the two annotations to a superclass");
        }
        markTestStart(context);
    }

    @Override
    public void afterEach(ExtensionContext context) {
        markTestEnd(context);
    }

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        Class<?> type = parameter.getParameter().getType();
        boolean isBroker = type == EmbeddedKafkaBroker.class || type == EmbeddedOttlaBroker.class;
        return isBroker && ownBroker(context).isPresent();
    }

    @Override
    public Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
        return ownBroker(context).orElseThrow();
    }

    /** A store finds the values of enclosing classes too, but removes only its own. */
    @Override
    public void afterAll(ExtensionContext context) {
        EmbeddedOttlaBroker broker = context.getStore(BROKERS).remove(BROKER, EmbeddedOttlaBroker.class);
        if (broker != null) {
            setBrokerOfCondition(null);
            broker.destroy();
        }
    }

    @Override
    Optional<EmbeddedOttlaBroker> brokerOf(ExtensionContext context) {
        if (!isSpringTest(context)) {
            return ownBroker(context);
        }
        return SpringContext.of(context).bean(EmbeddedKafkaBroker.BEAN_NAME, EmbeddedOttlaBroker.class);
    }

    private static Optional<EmbeddedOttlaBroker> ownBroker(ExtensionContext context) {
        return Optional.ofNullable(context.getStore(BROKERS).get(BROKER, EmbeddedOttlaBroker.class));
    }

    /** Tests call EmbeddedKafkaCondition.getBroker(), which has no setter. A later release may lack the field. */
    @SuppressWarnings("unchecked")
    private static void setBrokerOfCondition(EmbeddedKafkaBroker broker) {
        if (ReflectionUtils.findField(EmbeddedKafkaCondition.class, CONDITIONS_FIELD, ThreadLocal.class) != null) {
            Object brokers = ReflectionTestUtils.getField(EmbeddedKafkaCondition.class, CONDITIONS_FIELD);
            ((ThreadLocal<EmbeddedKafkaBroker>) brokers).set(broker);
        }
    }
}
