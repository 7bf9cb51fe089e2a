package ottla.junit;

import java.util.HashSet;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/**
 * For {@code @RegisterExtension}: a {@link Broker} for each test, or in a static field one for the class and those
 * nested in it. A Spring context that has the broker's address keeps it running until the context closes.
 */
public final class OttlaExtension extends BaseExtension
        implements BeforeAllCallback, BeforeEachCallback, AfterEachCallback, AfterAllCallback {
    private final Map<String, ?> settings;
    private final Options options;
    private Broker broker;
    /**
     * Classes, tests and Spring contexts that have begun and not ended. JUnit may call `after` without `before`, so
     * they are marked, not counted.
     */
    private final Set<Object> users = new HashSet<>();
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
        begin(context);
    }

    @Override
    public void beforeEach(ExtensionContext context) {
        begin(context);
        // Spring caches a context beyond its class, and its listeners take 30 s to stop without their broker.
        // A fixed port has to be free for the next class, whose broker then serves the context.
        if (isShared && !settings.containsKey("listeners") && isSpringTest(context)) {
            SpringContext.of(context).ifItUses(bootstrapServers(), this::acquire, this::release);
        }
    }

    @Override
    public void afterEach(ExtensionContext context) {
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

    private synchronized void begin(ExtensionContext context) {
        if (broker == null) {
            broker = options.start(settings);
        }
        acquire(context.getUniqueId());
    }

    /** Returns whether the user is new. */
    private synchronized boolean acquire(Object user) {
        return users.add(user);
    }

    private synchronized void release(Object user) {
        if (users.remove(user) && users.isEmpty()) {
            broker.close();
            broker = null;
        }
    }
}
