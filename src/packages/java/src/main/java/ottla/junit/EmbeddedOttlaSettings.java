package ottla.junit;

import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.Collectors;

/** The keys of an {@link EmbeddedOttlaBroker}: the user's, over the defaults that spring-kafka 4 gives its brokers. */
final class EmbeddedOttlaSettings {
    private static final String PROTOCOLS = "listener.security.protocol.map";
    private static final List<String> OF_ONE_NODE = List.of("listeners", "advertised.listeners", PROTOCOLS);
    private static final String CONTROLLER_LISTENERS = "controller.listener.names";
    private static final List<String> OF_THE_QUORUM = List.of(
            CONTROLLER_LISTENERS, "process.roles", "controller.quorum.voters", "controller.quorum.bootstrap.servers");

    private EmbeddedOttlaSettings() {}

    static Map<String, String> of(Options options, int count, int partitions, Map<String, String> properties) {
        Map<String, String> given = withoutController(properties);
        Map<String, String> settings = new HashMap<>(Map.of(
                "num.partitions", "" + partitions,
                "default.replication.factor", "1",
                "min.insync.replicas", "1",
                "offsets.topic.replication.factor", "" + count,
                "transaction.state.log.replication.factor", "" + Math.min(3, count)));
        if (!options.isStrict()) {
            settings.put("group.initial.rebalance.delay.ms", "0");
        }
        if (count > 1) {
            refuseListeners(count, given);
        } else {
            settings.put("node.id", given.getOrDefault("broker.id", "0"));
            settings.putAll(externalListener(given));
        }
        settings.putAll(given);
        return settings;
    }

    /**
     * Spring's broker sets up its quorum itself, and never gives clients the controller's listener. Tests that set
     * listeners have to name that one too.
     */
    private static Map<String, String> withoutController(Map<String, String> properties) {
        String names = properties.getOrDefault(CONTROLLER_LISTENERS, "CONTROLLER");
        List<String> ofController = List.of(names.strip().split("\\s*,\\s*"));
        Map<String, String> rest = new HashMap<>(properties);
        rest.keySet().removeAll(OF_THE_QUORUM);
        for (String key : List.of("listeners", "advertised.listeners")) {
            rest.computeIfPresent(key, (unused, listeners) -> Arrays.stream(listeners.split(","))
                    .map(String::strip)
                    .filter(listener -> !ofController.contains(listener.replaceFirst(":.*", "")))
                    .collect(Collectors.joining(",")));
        }
        return rest;
    }

    private static void refuseListeners(int count, Map<String, String> given) {
        for (String key : OF_ONE_NODE) {
            if (given.containsKey(key)) {
                throw new IllegalStateException("brokerProperties has " + key + "=" + given.get(key) + ", but " + count
                        + " brokers choose their listeners themselves: use ports, or count = 1");
            }
        }
    }

    /** Spring's broker calls its listener EXTERNAL, so tests that configure it use that name without declaring it. */
    private static Map<String, String> externalListener(Map<String, String> given) {
        if (!given.getOrDefault("listeners", given.getOrDefault(PROTOCOLS, "")).contains("EXTERNAL:")) {
            return Map.of();
        }
        return Map.of(
                "listeners", "EXTERNAL://localhost:0",
                "inter.broker.listener.name", "EXTERNAL",
                PROTOCOLS, "EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT");
    }
}
