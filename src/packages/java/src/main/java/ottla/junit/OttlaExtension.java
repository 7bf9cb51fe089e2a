package ottla.junit;

import java.util.HashSet;
import java.util.Map;
import java.util.Set;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;

/** For {@code @RegisterExtension}: a {@link Broker} for each test, or in a static field one for the class and those nested in it. */
public final class OttlaExtension implements BeforeAllCallback, BeforeEachCallback, AfterEachCallback, AfterAllCallback {
    private final Map<String, ?> settings;
    private final Options options;
    private Broker broker;
    /** Classes and tests that have begun and not ended. JUnit may call `after` without `before`, so they are marked, not counted. */
    private final Set<String> users = new HashSet<>();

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
        beforeEach(context);
    }

    @Override
    public synchronized void beforeEach(ExtensionContext context) {
        if (broker == null) {
            broker = options.start(settings);
        }
        users.add(context.getUniqueId());
    }

    @Override
    public synchronized void afterEach(ExtensionContext context) {
        if (users.remove(context.getUniqueId()) && users.isEmpty()) {
            broker.close();
            broker = null;
        }
    }

    @Override
    public void afterAll(ExtensionContext context) {
        afterEach(context);
    }
}
