package ottla.junit;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;

/** An empty Kafka broker on a free port. It ends with this JVM at the latest. This class needs no JUnit. */
public final class Broker implements AutoCloseable {
    private static final int PATIENCE_SECONDS = 60;
    private static final String TEMPORARY = System.getProperty("java.io.tmpdir");

    private final ByteArrayOutputStream log = new ByteArrayOutputStream();
    private final CompletableFuture<Void> logEnded = new CompletableFuture<>();
    private final Process process;
    private final String bootstrapServers;

    /**
     * Returns when the broker serves.
     *
     * @param settings keys of Kafka's server.properties
     * @throws IllegalStateException with the reason, if it does not start
     */
    public static Broker start(Map<String, ?> settings) {
        // One at a time: a binary cannot be run while another child, just forked, holds it open for writing.
        synchronized (Broker.class) {
            try (Binary binary = new Binary()) {
                return new Broker(binary.path(), settings);
            } catch (IOException error) {
                throw new UncheckedIOException(error);
            }
        }
    }

    private Broker(Path binary, Map<String, ?> settings) throws IOException {
        Path readyFile = Path.of(TEMPORARY, "ottla-" + UUID.randomUUID() + ".ready");
        ProcessBuilder command = command(binary, readyFile, settings);
        CompletableFuture<Process> spawned = new CompletableFuture<>();
        Thread parent = new Thread(() -> run(command, spawned), "ottla");
        parent.setDaemon(true);
        parent.start();
        try {
            process = spawned.join();
        } catch (CompletionException error) {
            throw new IllegalStateException(binary + " cannot be run (OTTLA_BIN names the binary)", error.getCause());
        }
        bootstrapServers = waitFor(readyFile);
    }

    /** The value for {@code bootstrap.servers}. */
    public String bootstrapServers() {
        return bootstrapServers;
    }

    /** What the broker has logged so far. */
    public String log() {
        return log.toString(StandardCharsets.UTF_8);
    }

    /** Ends the broker and removes its data. A second call does nothing. */
    @Override
    public void close() {
        // Process.destroy would cut the log off.
        process.toHandle().destroy();
        logEnded.completeOnTimeout(null, PATIENCE_SECONDS, TimeUnit.SECONDS).join();
        process.destroyForcibly().onExit().join();
    }

    private static ProcessBuilder command(Path binary, Path readyFile, Map<String, ?> settings) {
        List<String> words = new ArrayList<>(List.of(binary.toString(), "--ephemeral", "--stop-with-parent", "--ready-file=" + readyFile));
        Map<String, Object> all = new HashMap<>(settings);
        all.putIfAbsent("listeners", "PLAINTEXT://127.0.0.1:0");
        all.forEach((key, value) -> words.add("--override=" + key + "=" + value));
        ProcessBuilder command = new ProcessBuilder(words).redirectErrorStream(true);
        // KAFKA_* of the application under test would configure the broker.
        command.environment().keySet().retainAll(Set.of("OTTLA_LOG", "PATH", "TZ"));
        command.environment().put("TMPDIR", TEMPORARY);
        return command;
    }

    /** For --stop-with-parent the parent is a thread, so this one lives as long as the broker. */
    private void run(ProcessBuilder command, CompletableFuture<Process> spawned) {
        try {
            Process child = command.start();
            spawned.complete(child);
            try (InputStream output = child.getInputStream()) {
                output.transferTo(log);
            }
            // The broker does not know a key of the settings, and the test would run with the default unnoticed.
            log().lines()
                    .filter(line -> line.contains("is no key of a broker") || line.contains("were supplied but are not used"))
                    .forEach(line -> System.err.println("ottla: " + line));
        } catch (IOException | RuntimeException error) {
            spawned.completeExceptionally(error);
        } finally {
            logEnded.complete(null);
        }
    }

    private String waitFor(Path readyFile) throws IOException {
        long begin = System.nanoTime();
        while (!Files.exists(readyFile)) {
            boolean isLate = System.nanoTime() - begin > TimeUnit.SECONDS.toNanos(PATIENCE_SECONDS);
            if (isLate || !process.isAlive()) {
                close();
                String what = isLate ? "did not serve within " + PATIENCE_SECONDS + " s" : "ended with exit code " + process.exitValue();
                throw new IllegalStateException("ottla " + what + ":\n" + log());
            }
            LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(1));
        }
        return Files.readString(readyFile).strip();
    }
}
