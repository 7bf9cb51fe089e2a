package ottla.junit;

import java.util.HashSet;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/**
 * For {@code @RegisterExtension}: a {@link Broker} for each test, or in a static field one for the class and those
 * nested in it. A Spring context that has the broker's address keeps it running until the context closes, and a later
 * class with that context gets the same broker.
 */
public final class OttlaExtension extends BaseExtension
        implements BeforeAllCallback, BeforeEachCallback, AfterEachCallback, AfterAllCallback {
    private final Map<String, ?> settings;
    private final Options options;
    private Broker broker;
    /**
     * Classes and tests that have begun and not ended. JUnit may call `after` without `before`, so they are marked,
     * not counted.
     */
    private final Set<String> users = new HashSet<>();
    private final Map<Object, Broker> brokersOfSpringContexts = new ConcurrentHashMap<>();
    private volatile boolean isShared;

    /** With the default settings. */
    public OttlaExtension() {
        this(Map.of());
    }

    /** With these keys of Kafka's server.properties. */
    public OttlaExtension(Map<String, ?> settings) {
        this(settings, null);
    }

    /** With these keys, and the API versions of a Kafka release, such as "3.6". */
    public OttlaExtension(Map<String, ?> settings, String asVersion) {
        this(new Options().asVersion(asVersion), settings);
    }

    /** With these options and these keys. */
    public OttlaExtension(Options options, Map<String, ?> settings) {
        this.options = options;
        this.settings = Map.copyOf(settings);
    }

    /** The value for {@code bootstrap.servers}. */
    public String bootstrapServers() {
        return broker().bootstrapServers();
    }

    /** The value for {@code schema.registry.url}. It is empty without {@link Options#withSchemaRegistry}. */
    public String schemaRegistryUrl() {
        return broker().schemaRegistryUrl();
    }

    /** The running broker. */
    public synchronized Broker broker() {
        if (broker == null) {
            throw new IllegalStateException("no broker runs: the field needs @RegisterExtension, and JUnit starts it before the tests");
        }
        return broker;
    }

    @Override
    public void beforeAll(ExtensionContext context) {
        isShared = true;
        boolean mayHaveBroker = !brokersOfSpringContexts.isEmpty() && isSpringTest(context);
        begin(context, mayHaveBroker ? SpringContext.cachedFor(context) : Optional.empty());
    }

    @Override
    public void beforeEach(ExtensionContext context) {
        begin(context, Optional.empty());
        if (isShared) {
            markTestStart(context);
        }
        // Spring caches a context beyond its class, and its listeners take 30 s to stop without their broker.
        // A fixed port has to be free for the next class, whose broker then serves the context.
        if (isShared && !settings.containsKey("listeners") && isSpringTest(context)) {
            SpringContext.of(context).ifItUses(bootstrapServers(), this::keepFor, this::releaseSpringContext);
        }
    }

    @Override
    public void afterEach(ExtensionContext context) {
        markTestEnd(context);
        release(context.getUniqueId());
    }

    @Override
    public void afterAll(ExtensionContext context) {
        release(context.getUniqueId());
    }

    @Override
    synchronized Optional<Controls> brokerOf(ExtensionContext context) {
        return Optional.ofNullable(broker);
    }

    /** A class with another context gets a new broker, without the records and listeners of the classes before it. */
    private synchronized void begin(ExtensionContext context, Optional<Object> springContext) {
        if (users.isEmpty()) {
            broker = springContext.map(brokersOfSpringContexts::get).orElseGet(() -> options.start(settings));
        }
        users.add(context.getUniqueId());
    }

    private synchronized void release(String user) {
        if (users.remove(user)) {
            closeIfUnused(broker);
        }
    }

    /** Returns whether the context is new. */
    private synchronized boolean keepFor(Object springContext) {
        return brokersOfSpringContexts.putIfAbsent(springContext, broker) == null;
    }

    private synchronized void releaseSpringContext(Object springContext) {
        closeIfUnused(brokersOfSpringContexts.remove(springContext));
    }

    private void closeIfUnused(Broker released) {
        boolean isCurrent = released == broker;
        if (brokersOfSpringContexts.containsValue(released) || isCurrent && !users.isEmpty()) {
            return;
        }
        released.close();
        if (isCurrent) {
            broker = null;
        }
    }
}
