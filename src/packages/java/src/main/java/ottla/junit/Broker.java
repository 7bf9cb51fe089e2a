package ottla.junit;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.Collectors;

/** A new Kafka broker on a free port. It ends with this JVM at the latest. This class needs no JUnit. */
public final class Broker extends Controls implements AutoCloseable {
    private final String id = Run.newId();
    private final Map<String, Object> settings;
    private final Options options;
    private final List<Run> runs = new CopyOnWriteArrayList<>();
    private Janitor janitor;
    private boolean isClosed;

    /**
     * Returns when the broker serves.
     *
     * @param settings keys of Kafka's server.properties
     * @throws IllegalStateException with the reason, if it does not start
     */
    public static Broker start(Map<String, ?> settings) {
        return start(settings, null);
    }

    /** As {@link #start(Map)}, and keeps to the API versions of a Kafka release, such as "3.6". */
    public static Broker start(Map<String, ?> settings, String asVersion) {
        return new Options().asVersion(asVersion).start(settings);
    }

    Broker(Map<String, ?> settings, Options options) {
        this.options = options;
        this.settings = new HashMap<>(settings);
        this.settings.putIfAbsent("listeners", "PLAINTEXT://127.0.0.1:0");
        serve(options.portArguments(), "0");
        skipSeed(options);
    }

    /** The value for {@code bootstrap.servers}. */
    public String bootstrapServers() {
        return runs.get(0).address;
    }

    /** {@code http://host:port} of the admin listener, which serves the web UI with {@link Options#withUi}. */
    public String adminUrl() {
        return String.join("", urls());
    }

    /** The value for {@code schema.registry.url}. It is empty without {@link Options#withSchemaRegistry}. */
    public String schemaRegistryUrl() {
        return runs.get(0).registryUrl;
    }

    @Override
    Optional<Chaos> chaos() {
        return runs.get(0).chaos;
    }

    @Override
    List<String> urls() {
        return runs.get(0).adminUrls;
    }

    /** What the broker has logged so far, also before restarts. */
    public String log() {
        return runs.stream().map(Run::log).collect(Collectors.joining());
    }

    @Override
    List<String> lastLines() {
        return runs.get(runs.size() - 1).lastLines();
    }

    /** Ends the broker as a crash does. Its data stay for {@link #restart}. */
    public synchronized void kill() {
        if (isClosed) {
            throw new IllegalStateException("the broker is stopped, and its data are removed");
        }
        // A broker that is down cannot remove its data when this JVM ends.
        if (janitor == null) {
            try {
                janitor = new Janitor(id);
            } catch (IOException error) {
                throw new UncheckedIOException(error);
            }
        }
        silentNodes.add(1);
        isFaultCountComplete = false;
        runs.get(runs.size() - 1).kill();
    }

    /**
     * Kills the broker if it runs, and returns when it serves again, with the same address and data.
     *
     * @throws IllegalStateException with the reason, if it does not start. It is then closed.
     */
    public synchronized void restart() {
        kill();
        String port = bootstrapServers().substring(bootstrapServers().lastIndexOf(':') + 1);
        String adminPort = adminUrl().substring(adminUrl().lastIndexOf(':') + 1);
        try {
            serve(settings.get("listeners").toString().contains(":0") ? List.of("--port", port) : List.of(), adminPort);
        } catch (RuntimeException error) {
            close();
            throw error;
        }
        silentNodes.clear();
        janitor.dismiss();
        janitor = null;
        completeStarts();
    }

    /** Ends the broker and removes its data. A second call does nothing. */
    @Override
    public synchronized void close() {
        warnIfNoFault();
        isClosed = true;
        silentNodes.add(1);
        runs.get(runs.size() - 1).stop();
        if (janitor != null) {
            janitor.removeDirectory();
            janitor = null;
        }
    }

    /** The copy of the binary goes as soon as it runs, so that a killed JVM does not leave it behind. */
    private void serve(List<String> arguments, String adminPort) {
        String registryPort = runs.isEmpty() ? "0" : schemaRegistryUrl().replaceFirst(".*:", "");
        try (Binary binary = new Binary(Run.directory(Run.newId()))) {
            runs.add(new Run(binary, arguments, id, settings, options, adminPort, registryPort));
        } catch (IOException error) {
            throw new UncheckedIOException(error);
        }
    }
}
