package ottla.junit;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/**
 * A new Kafka cluster with the nodes 1, 2, and so on, each of them broker and controller. It ends with this JVM at
 * the latest. What cannot be done to a node is an {@link IllegalStateException} with the reason.
 */
public final class Cluster extends Controls implements AutoCloseable {
    private final Path directory;
    private final Binary binary;
    private final Run run;

    /**
     * Returns when all nodes serve.
     *
     * @param settings keys of Kafka's server.properties, for every node
     * @throws IllegalStateException with the reason, if it does not start
     */
    public static Cluster start(int nodes, Map<String, ?> settings) {
        return start(nodes, settings, null);
    }

    /** As {@link #start(int, Map)}, and keeps to the API versions of a Kafka release, such as "3.6". */
    public static Cluster start(int nodes, Map<String, ?> settings, String asVersion) {
        return new Options().asVersion(asVersion).startCluster(nodes, settings);
    }

    static Cluster startWith(int nodes, Map<String, ?> settings, Options options) {
        try {
            return new Cluster(nodes, settings, options);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    private Cluster(int nodes, Map<String, ?> settings, Options options) throws IOException {
        String id = Run.newId();
        directory = Run.directory(id);
        // Restarts need the binary, so its copy is in the directory that the cluster removes at its end.
        binary = new Binary(directory);
        List<String> arguments = new ArrayList<>(List.of("cluster", "--nodes=" + nodes));
        arguments.addAll(options.portArguments());
        try {
            run = new Run(binary, arguments, id, settings, options, null, "0");
        } catch (RuntimeException error) {
            try (binary) {
                throw error;
            }
        }
        skipSeed(options);
    }

    /** The value for {@code bootstrap.servers}: the addresses of all nodes. */
    public String bootstrapServers() {
        return run.address;
    }

    /** {@code http://host:port} of each node's admin listener. */
    public List<String> adminUrls() {
        return urls();
    }

    /**
     * The value for {@code schema.registry.url}: the URLs of all nodes. It is empty without
     * {@link Options#withSchemaRegistry}.
     */
    public String schemaRegistryUrl() {
        return run.registryUrl;
    }

    @Override
    Optional<Chaos> chaos() {
        return run.chaos;
    }

    @Override
    List<String> urls() {
        return run.adminUrls;
    }

    /** What a node has logged so far. {@link #close} removes it. */
    public String log(int node) {
        try {
            return new String(Files.readAllBytes(directory.resolve("node-" + node + "/log")), StandardCharsets.UTF_8);
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }

    @Override
    List<String> lastLines() {
        return run.lastLines();
    }

    /** Ends a node as a crash does. */
    public void kill(int node) {
        ask("kill", node);
        pausedNodes.remove(node);
        silentNodes.add(node);
    }

    /** Freezes a node: its connections stay open, and it answers nothing. */
    public void pause(int node) {
        ask("pause", node);
        pausedNodes.add(node);
        silentNodes.add(node);
    }

    /** Lets a paused node go on. */
    public void resume(int node) {
        ask("resume", node);
        setRunning(node);
    }

    /** Stops a node cleanly if it runs, and starts it. Waits until it serves, unless most of the nodes are down. */
    public void restart(int node) {
        ask("restart", node);
        setRunning(node);
    }

    /** Makes the next in-sync replica the leader of a partition, and returns it. */
    public int moveLeader(String topic, int partition) {
        return move("leader", Map.of("topic", topic, "partition", partition));
    }

    /** Makes a node the leader of a partition, and returns it. */
    public int moveLeader(String topic, int partition, int to) {
        return move("leader", Map.of("topic", topic, "partition", partition, "to", to));
    }

    /** Makes the next in-sync replica the coordinator of a group, and returns it. */
    public int moveGroupCoordinator(String group) {
        return move("coordinator", Map.of("group", group));
    }

    /** Makes a node the coordinator of a group, and returns it. */
    public int moveGroupCoordinator(String group, int to) {
        return move("coordinator", Map.of("group", group, "to", to));
    }

    /** Makes the next in-sync replica the coordinator of a transactional id, and returns it. */
    public int moveTransactionCoordinator(String transactionalId) {
        return move("coordinator", Map.of("transactional_id", transactionalId));
    }

    /** Makes a node the coordinator of a transactional id, and returns it. */
    public int moveTransactionCoordinator(String transactionalId, int to) {
        return move("coordinator", Map.of("transactional_id", transactionalId, "to", to));
    }

    /** Ends all nodes and removes their data. A second call does nothing. */
    @Override
    public synchronized void close() {
        warnIfNoFault();
        for (int node = 1; node <= urls().size(); node++) {
            silentNodes.add(node);
        }
        run.stop();
    }

    private void setRunning(int node) {
        silentNodes.remove(node);
        pausedNodes.remove(node);
        completeStarts();
    }

    private int move(String path, Map<String, ?> fields) {
        return Integer.parseInt(post(path, fields).get("to").text());
    }

    private void ask(String action, int node) {
        isFaultCountComplete = false;
        try {
            var words = List.of(binary.path.toString(), "cluster", action, "" + node, "--dir=" + directory);
            Process asking = Binary.spawn(words, Map.of());
            String said = new String(asking.getInputStream().readAllBytes(), StandardCharsets.UTF_8);
            if (asking.onExit().join().exitValue() != 0) {
                throw new IllegalStateException(said.strip());
            }
        } catch (IOException error) {
            throw new IllegalStateException("the cluster in " + directory + " cannot be asked: " + error.getMessage(), error);
        }
    }
}
