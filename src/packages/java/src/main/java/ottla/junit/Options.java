package ottla.junit;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * The options that are not in server.properties: {@code new Options().withSchemaRegistry().start(settings)}. It is
 * immutable, and needs no JUnit.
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
    /** These two have the syntax of OTTLA_CHAOS and OTTLA_CHAOS_ONLY, and are empty if not set. */
    private final String chaos;
    private final String chaosOnly;
    /** It has the syntax of OTTLA_STRICT, and is empty if not set. */
    private final String strict;

    /** The defaults. */
    public Options() {
        this(null, false, List.of(), null, false, 0, "", "", "");
    }

    private Options(String asVersion, boolean hasSchemaRegistry, List<String> topics, Path seed, boolean hasUi,
            int port, String chaos, String chaosOnly, String strict) {
        this.asVersion = asVersion;
        this.hasSchemaRegistry = hasSchemaRegistry;
        this.topics = List.copyOf(topics);
        this.seed = seed;
        this.hasUi = hasUi;
        this.port = port;
        this.chaos = chaos;
        this.chaosOnly = chaosOnly;
        this.strict = strict;
    }

    /** These options, and the API versions of a Kafka release, such as "3.6". */
    public Options asVersion(String release) {
        return new Options(release, hasSchemaRegistry, topics, seed, hasUi, port, chaos, chaosOnly, strict);
    }

    /** These options, and a schema registry at {@link Broker#schemaRegistryUrl}. */
    public Options withSchemaRegistry() {
        return new Options(asVersion, true, topics, seed, hasUi, port, chaos, chaosOnly, strict);
    }

    /**
     * These options, and more topics that are there at the start and after each reset.
     *
     * @param declared each as {@code NAME[:PARTITIONS[:REPLICAS[:CLEANUP_POLICY]]]}, such as "orders:3"
     */
    public Options withTopics(String... declared) {
        List<String> all = new ArrayList<>(topics);
        all.addAll(List.of(declared));
        return new Options(asVersion, hasSchemaRegistry, all, seed, hasUi, port, chaos, chaosOnly, strict);
    }

    /** These options, and the topics, schemas and records of a YAML or JSON file, at the start and after each reset. */
    public Options withSeed(Path file) {
        Path absolute = file.toAbsolutePath();
        return new Options(asVersion, hasSchemaRegistry, topics, absolute, hasUi, port, chaos, chaosOnly, strict);
    }

    /** These options, and the web UI at {@link Broker#adminUrl}. OTTLA_UI=1 does the same for every broker. */
    public Options withUi() {
        return new Options(asVersion, hasSchemaRegistry, topics, seed, true, port, chaos, chaosOnly, strict);
    }

    /** Injects faults, with the seed in OTTLA_CHAOS or else a random one. */
    public Options withChaos() {
        return withChaosSettings("true", chaosOnly);
    }

    /** Injects faults with a fixed seed, from 1 to 4294967295. */
    public Options withChaos(long chaosSeed) {
        if (chaosSeed < 1) {
            throw new IllegalArgumentException("chaosSeed is " + chaosSeed + ": expected a seed from 1 to 4294967295");
        }
        return withChaosSettings(Long.toString(chaosSeed), chaosOnly);
    }

    /** Injects only these kinds of fault, such as "evict". It implies {@link #withChaos()}. */
    public Options withChaosOnly(String... kinds) {
        return withChaosSettings(chaos, String.join(",", kinds));
    }

    /** Disables chaos, even if OTTLA_CHAOS is set. */
    public Options withoutChaos() {
        return withChaosSettings("false", chaosOnly);
    }

    /** Gives clients Kafka's waits and its known bugs. By default, OTTLA_STRICT decides. */
    public Options withStrict() {
        return withStrictSetting("true");
    }

    /** Disables strict mode, even if OTTLA_STRICT is set. */
    public Options withoutStrict() {
        return withStrictSetting("false");
    }

    /** As {@link Broker#start(Map)}, with these options. */
    public Broker start(Map<String, ?> settings) {
        return new Broker(settings, this);
    }

    /** As {@link Cluster#start(int, Map)}, with these options. */
    public Cluster startCluster(int nodes, Map<String, ?> settings) {
        return Cluster.startWith(nodes, settings, this);
    }

    Options withChaosSettings(String value, String kinds) {
        return new Options(asVersion, hasSchemaRegistry, topics, seed, hasUi, port, value, kinds, strict);
    }

    /** Every call gives the same settings, because a JVM's environment and its random seed do not change. */
    Optional<Chaos> chooseChaos() {
        return Chaos.choose(chaos, chaosOnly);
    }

    Options withStrictSetting(String value) {
        return new Options(asVersion, hasSchemaRegistry, topics, seed, hasUi, port, chaos, chaosOnly, value);
    }

    boolean isStrict() {
        return Strict.isOn(strict);
    }

    Options withPort(int first) {
        return new Options(asVersion, hasSchemaRegistry, topics, seed, hasUi, first, chaos, chaosOnly, strict);
    }

    List<String> portArguments() {
        return port == 0 ? List.of() : List.of("--port=" + port);
    }
}
