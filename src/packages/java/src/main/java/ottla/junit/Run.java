package ottla.junit;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** One run of the binary. It serves when the constructor returns. */
final class Run {
    private static final int PATIENCE_SECONDS = 60;
    private static final int WARNINGS_SHOWN = 20;
    private static final int OUTPUT_LINES_SHOWN = 10;

    final String address;
    final List<String> adminUrls;
    final String registryUrl;
    final Optional<Chaos> chaos;
    private final StringBuffer log = new StringBuffer();
    private final CompletableFuture<Void> logEnded = new CompletableFuture<>();
    private final Path directory;
    private final Process process;
    private volatile String warningsAtStop;

    /** A cluster has null as adminPort: it chooses its own. */
    Run(Binary binary, List<String> arguments, String id, Map<String, ?> settings, Options options, String adminPort,
            String registryPort) throws IOException {
        directory = directory(id);
        Path readyFile = Path.of(directory + ".ready");
        List<String> words = new ArrayList<>(List.of(binary.path.toString()));
        words.addAll(arguments);
        words.addAll(List.of("--ephemeral", "--ephemeral-id=" + id, "--stop-with-parent", "--ready-file=" + readyFile));
        settings.forEach((key, value) -> words.add("--override=" + key + "=" + value));
        if (options.asVersion != null) {
            words.add("--as-version=" + options.asVersion);
        }
        options.topics.forEach(topic -> words.add("--topic=" + topic));
        if (options.seed != null) {
            words.add("--seed=" + options.seed);
        }
        if (options.isStrict()) {
            words.add("--strict");
        }
        chaos = options.chooseChaos();
        chaos.map(Chaos::flags).ifPresent(words::addAll);
        // A registry that the seed has enabled keeps its port at a restart.
        if (options.hasSchemaRegistry || !List.of("", "0").contains(registryPort)) {
            words.add("--schema-registry=" + registryPort);
        }
        var variables = new HashMap<>(Map.of("OTTLA_TEST_CONTROLS", "1", "OTTLA_REPORT_DIR", directory.toString()));
        variables.put("OTTLA_ADMIN_FILE", directory.resolve("admin").toString());
        variables.put("OTTLA_SCHEMA_REGISTRY_FILE", directory.resolve("schema-registry").toString());
        if (adminPort != null) {
            variables.put("OTTLA_ADMIN_LISTENER", adminPort);
        }
        if (Windows.IS_CURRENT) {
            variables.put("OTTLA_STOP_WITH_STDIN", "1");
        }
        if (Ui.isAskedFor() || options.hasUi) {
            variables.put("OTTLA_UI", "1");
        }
        CompletableFuture<Process> spawned = new CompletableFuture<>();
        Thread parent = new Thread(() -> run(words, variables, spawned), "ottla");
        parent.setDaemon(true);
        parent.start();
        try {
            process = spawned.join();
        } catch (CompletionException error) {
            String message = binary.path + " cannot be run (OTTLA_BIN names the binary)";
            throw new IllegalStateException(message, error.getCause());
        }
        address = waitFor(readyFile);
        adminUrls = List.of(read("admin").split(","));
        registryUrl = read("schema-registry");
        read("startup-warnings").lines().forEach(line -> System.err.println("ottla: " + line));
    }

    /** An --ephemeral-id. It is short, because a cluster has a socket in its directory, whose path has a limit. */
    static String newId() {
        return Long.toHexString(UUID.randomUUID().getLeastSignificantBits());
    }

    static Path directory(String id) {
        return Path.of(Binary.TEMPORARY, "ottla-" + id);
    }

    /** The last warnings of all nodes, also from earlier runs, and the end of this run's output. */
    List<String> lastLines() {
        String warnings = warningsAtStop == null ? read("warnings") : warningsAtStop;
        return Stream.concat(last(warnings, WARNINGS_SHOWN), last(log(), OUTPUT_LINES_SHOWN)).collect(Collectors.toList());
    }

    private static Stream<String> last(String text, int count) {
        return text.lines().skip(Math.max(0, text.lines().count() - count));
    }

    /** A missing file counts as empty. */
    private String read(String name) {
        try {
            return new String(Files.readAllBytes(directory.resolve(name)), StandardCharsets.UTF_8).strip();
        } catch (IOException missing) {
            return "";
        }
    }

    String log() {
        return log.toString();
    }

    void kill() {
        process.toHandle().destroyForcibly();
        awaitExit();
    }

    void stop() {
        if (warningsAtStop == null) {
            warningsAtStop = read("warnings");
        }
        if (Windows.IS_CURRENT) {
            // Here destroy would kill the broker, and leave its data behind.
            try {
                process.getOutputStream().close();
            } catch (IOException error) {
                process.toHandle().destroyForcibly();
            }
        } else {
            // Process.destroy would truncate the log.
            process.toHandle().destroy();
        }
        awaitExit();
    }

    private void awaitExit() {
        logEnded.completeOnTimeout(null, PATIENCE_SECONDS, TimeUnit.SECONDS).join();
        process.destroyForcibly().onExit().join();
    }

    /** For --stop-with-parent the parent is a thread, so this one lives as long as the broker. */
    private void run(List<String> words, Map<String, String> variables, CompletableFuture<Process> spawned) {
        try {
            Process child = Binary.spawn(words, variables);
            spawned.complete(child);
            try (var output = new BufferedReader(new InputStreamReader(child.getInputStream(), StandardCharsets.UTF_8))) {
                output.lines().forEach(line -> log.append(line + "\n"));
            }
        } catch (IOException | RuntimeException error) {
            spawned.completeExceptionally(error);
        } finally {
            logEnded.complete(null);
        }
    }

    private String waitFor(Path readyFile) {
        long begin = System.nanoTime();
        Optional<String> addresses;
        while ((addresses = take(readyFile)).isEmpty()) {
            boolean isLate = System.nanoTime() - begin > TimeUnit.SECONDS.toNanos(PATIENCE_SECONDS);
            if (isLate || !process.isAlive()) {
                stop();
                String what = isLate ? "did not serve within " + PATIENCE_SECONDS + " s" : "ended with exit code " + process.exitValue();
                throw new IllegalStateException("ottla " + what + ":\n" + log());
            }
            LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(1));
        }
        return addresses.get();
    }

    /** Reads and removes the file. Returns nothing if it is missing or, on Windows, still in use by another process. */
    private static Optional<String> take(Path readyFile) {
        try {
            String addresses = Files.readString(readyFile).strip();
            // A killed broker would leave the file behind, and the next start would seem ready at once.
            Files.delete(readyFile);
            return Optional.of(addresses);
        } catch (IOException missingOrInUse) {
            return Optional.empty();
        }
    }
}
