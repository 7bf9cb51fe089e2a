package ottla.junit;

import java.util.HashMap;
import java.util.List;
import java.util.Map;

/** The keys of an {@link EmbeddedOttlaBroker}: the user's, over the defaults that spring-kafka 4 gives its brokers. */
final class EmbeddedOttlaSettings {
    private static final String PROTOCOLS = "listener.security.protocol.map";
    private static final List<String> OF_ONE_NODE = List.of("listeners", "advertised.listeners", PROTOCOLS);

    private EmbeddedOttlaSettings() {}

    static Map<String, String> of(int count, int partitions, Map<String, String> given) {
        Map<String, String> settings = new HashMap<>(Map.of(
                "num.partitions", "" + partitions,
                "default.replication.factor", "1",
                "min.insync.replicas", "1",
                "offsets.topic.replication.factor", "" + count,
                "transaction.state.log.replication.factor", "" + Math.min(3, count),
                "group.initial.rebalance.delay.ms", "0"));
        if (count > 1) {
            refuseListeners(count, given);
        } else {
            settings.put("node.id", given.getOrDefault("broker.id", "0"));
            settings.putAll(externalListener(given));
        }
        settings.putAll(given);
        return settings;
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
