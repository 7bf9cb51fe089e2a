package ottla.junit;

import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.List;
import java.util.Map;
import java.util.Set;

/** $OTTLA_BIN, or a copy of the binary in the jar. */
final class Binary implements AutoCloseable {
    static final String TEMPORARY = System.getProperty("java.io.tmpdir");

    final Path path;
    private Path directory;

    /** A copy goes into this directory, which must not exist yet. */
    Binary(Path directory) throws IOException {
        String named = System.getenv("OTTLA_BIN");
        if (named != null && !named.isEmpty()) {
            path = Path.of(named);
            return;
        }
        String platform = System.getProperty("os.name") + "-" + System.getProperty("os.arch");
        try (InputStream packed = Binary.class.getResourceAsStream(platform + "/ottla")) {
            if (packed == null) {
                throw new IllegalStateException("this jar has no ottla for " + platform + ", and OTTLA_BIN names none");
            }
            var ownerOnly = PosixFilePermissions.fromString("rwx------");
            this.directory = Files.createDirectory(directory, PosixFilePermissions.asFileAttribute(ownerOnly));
            path = directory.resolve("ottla");
            synchronized (Binary.class) {
                Files.copy(packed, path);
            }
            Files.setPosixFilePermissions(path, ownerOnly);
        }
    }

    /** Not during a copy: a binary cannot be run while another child, just forked, holds it open for writing. */
    static synchronized Process spawn(List<String> words, Map<String, String> variables) throws IOException {
        ProcessBuilder command = new ProcessBuilder(words).redirectErrorStream(true);
        // KAFKA_* of the application under test would configure the broker.
        command.environment().keySet().retainAll(Set.of("OTTLA_LOG", "PATH", "TZ"));
        command.environment().put("TMPDIR", TEMPORARY);
        command.environment().putAll(variables);
        return command.start();
    }

    /** Removes the copy and its directory, if they are still there. */
    @Override
    public void close() throws IOException {
        if (directory != null) {
            Files.deleteIfExists(path);
            Files.deleteIfExists(directory);
        }
    }
}
