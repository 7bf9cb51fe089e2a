package ottla.junit;

import java.util.Map;

/**
 * What is no key of server.properties: {@code new Options().withSchemaRegistry().start(settings)}. It is immutable,
 * and needs no JUnit.
 */
public final class Options {
    /** Null for the newest release. */
    final String asVersion;
    final boolean hasSchemaRegistry;

    /** The defaults. */
    public Options() {
        this(null, false);
    }

    private Options(String asVersion, boolean hasSchemaRegistry) {
        this.asVersion = asVersion;
        this.hasSchemaRegistry = hasSchemaRegistry;
    }

    /** These options, and the API versions of a Kafka release, such as "3.6". */
    public Options asVersion(String release) {
        return new Options(release, hasSchemaRegistry);
    }

    /** These options, and a schema registry at {@link Broker#schemaRegistryUrl}. */
    public Options withSchemaRegistry() {
        return new Options(asVersion, true);
    }

    /** As {@link Broker#start(Map)}, with these options. */
    public Broker start(Map<String, ?> settings) {
        return new Broker(settings, this);
    }

    /** As {@link Cluster#start(int, Map)}, with these options. */
    public Cluster startCluster(int nodes, Map<String, ?> settings) {
        return Cluster.startWith(nodes, settings, this);
    }
}
