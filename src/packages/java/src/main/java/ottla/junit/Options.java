package ottla.junit;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;

/**
 * What is no key of server.properties: {@code new Options().withSchemaRegistry().start(settings)}. It is immutable,
 * and needs no JUnit.
 */
public final class Options {
    /** Null for the newest release. */
    final String asVersion;
    final boolean hasSchemaRegistry;
    final List<String> topics;
    /** Null without a seed. */
    final Path seed;
    final boolean hasUi;
    /** The port of the first node, or 0 for free ones. */
    private final int port;

    /** The defaults. */
    public Options() {
        this(null, false, List.of(), null, false, 0);
    }

    private Options(String asVersion, boolean hasSchemaRegistry, List<String> topics, Path seed, boolean hasUi,
            int port) {
        this.asVersion = asVersion;
        this.hasSchemaRegistry = hasSchemaRegistry;
        this.topics = List.copyOf(topics);
        this.seed = seed;
        this.hasUi = hasUi;
        this.port = port;
    }

    /** These options, and the API versions of a Kafka release, such as "3.6". */
    public Options asVersion(String release) {
        return new Options(release, hasSchemaRegistry, topics, seed, hasUi, port);
    }

    /** These options, and a schema registry at {@link Broker#schemaRegistryUrl}. */
    public Options withSchemaRegistry() {
        return new Options(asVersion, true, topics, seed, hasUi, port);
    }

    /**
     * These options, and more topics that are there at the start and after each reset.
     *
     * @param declared each as {@code NAME[:PARTITIONS[:REPLICAS[:CLEANUP_POLICY]]]}, such as "orders:3"
     */
    public Options withTopics(String... declared) {
        List<String> all = new ArrayList<>(topics);
        all.addAll(List.of(declared));
        return new Options(asVersion, hasSchemaRegistry, all, seed, hasUi, port);
    }

    /** These options, and the topics, schemas and records of a YAML or JSON file, at the start and after each reset. */
    public Options withSeed(Path file) {
        return new Options(asVersion, hasSchemaRegistry, topics, file.toAbsolutePath(), hasUi, port);
    }

    /** These options, and the web UI at {@link Broker#adminUrl}. OTTLA_UI=1 does the same for every broker. */
    public Options withUi() {
        return new Options(asVersion, hasSchemaRegistry, topics, seed, true, port);
    }

    /** As {@link Broker#start(Map)}, with these options. */
    public Broker start(Map<String, ?> settings) {
        return new Broker(settings, this);
    }

    /** As {@link Cluster#start(int, Map)}, with these options. */
    public Cluster startCluster(int nodes, Map<String, ?> settings) {
        return Cluster.startWith(nodes, settings, this);
    }

    Options withPort(int first) {
        return new Options(asVersion, hasSchemaRegistry, topics, seed, hasUi, first);
    }

    List<String> portArguments() {
        return port == 0 ? List.of() : List.of("--port=" + port);
    }
}
