package ottla.junit;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.security.DigestInputStream;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.HexFormat;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;

/** The binaries that all of a user's JVMs share. Each is in a directory that is named after its SHA-256. */
final class Cache {
    static final String VARIABLE = Windows.IS_CURRENT ? "LOCALAPPDATA" : "XDG_CACHE_HOME";

    private static final int MOVE_ATTEMPTS = 100;
    private static final long MOVE_DELAY_MS = 100;

    private Cache() {}

    static Path path(String digest) {
        String named = Binary.variable(VARIABLE);
        Path home = Path.of(System.getProperty("user.home"), Windows.IS_CURRENT ? "" : ".cache");
        Path root = named == null ? home : Path.of(named);
        return root.resolve(Path.of("ottla-junit", digest.substring(0, 32), Binary.NAME)).toAbsolutePath();
    }

    /** On Windows, the move fails if another JVM already runs its copy, or while a virus scanner reads the new file. */
    static void move(Path partial, Path file, String digest) throws IOException {
        for (int attempt = 1; !hasDigest(file, digest); attempt++) {
            try {
                Files.move(partial, file, StandardCopyOption.ATOMIC_MOVE);
                return;
            } catch (IOException error) {
                if (!Windows.IS_CURRENT || attempt == MOVE_ATTEMPTS) {
                    throw error;
                }
                LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(MOVE_DELAY_MS));
            }
        }
    }

    static boolean hasDigest(Path file, String digest) {
        try {
            return digest(Files.newInputStream(file)).equals(digest);
        } catch (IOException missingOrInUse) {
            return false;
        }
    }

    /** Reads and closes the stream. The binary is never held in memory, because a test's heap may be small. */
    static String digest(InputStream content) throws IOException {
        try (content; var reader = new DigestInputStream(content, MessageDigest.getInstance("SHA-256"))) {
            reader.transferTo(OutputStream.nullOutputStream());
            return HexFormat.of().formatHex(reader.getMessageDigest().digest());
        } catch (NoSuchAlgorithmException error) {
            throw new IllegalStateException(error);
        }
    }
}
