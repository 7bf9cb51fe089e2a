package ottla.junit;

import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.math.BigInteger;
import java.net.URL;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.StandardCopyOption;
import java.security.DigestInputStream;
import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.util.Objects;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;

/** What only Windows needs: a permanent copy of the binary, escaped arguments, and a reader of the console. */
final class Windows {
    static final boolean IS_CURRENT = System.getProperty("os.name").startsWith("Windows");

    private static final int MOVE_ATTEMPTS = 100;
    private static final long MOVE_DELAY_MS = 100;
    private static Path extracted;
    private static InputStream enters;

    private Windows() {}

    /**
     * Returns a copy of the binary that all of the user's JVMs share. A running program cannot be deleted, so a copy for
     * each broker would outlast a killed JVM. The temporary directory is avoided, because other users may write to it.
     */
    static synchronized Path extract(URL packed) throws IOException {
        if (extracted == null || !Files.exists(extracted)) {
            String digest = digest(packed.openStream());
            String home = Objects.requireNonNullElse(System.getenv("LOCALAPPDATA"), System.getProperty("user.home"));
            Path file = Path.of(home, "ottla-junit", digest, "ottla.exe");
            if (!hasDigest(file, digest)) {
                write(file, packed, digest);
            }
            extracted = file;
        }
        return extracted;
    }

    /** Java puts quotes around an argument, but by default does not escape those inside it, as in a JAAS setting. */
    static String escape(String argument) {
        boolean isEscapedByJava = "false".equalsIgnoreCase(System.getProperty("jdk.lang.Process.allowAmbiguousCommands"));
        return isEscapedByJava ? argument : argument.replaceAll("(\\\\*)\"", "$1$1\\\\\"");
    }

    /** Returns a stream with a newline for each Enter. The console's own stream does not support {@code available}. */
    static synchronized InputStream enters() throws IOException {
        if (enters == null) {
            InputStream console = new FileInputStream("CONIN$");
            Semaphore count = new Semaphore(0);
            Thread reader = new Thread(() -> countEnters(console, count), "ottla-console");
            reader.setDaemon(true);
            reader.start();
            enters = new InputStream() {
                @Override
                public int available() {
                    return count.availablePermits();
                }

                @Override
                public int read() {
                    count.acquireUninterruptibly();
                    return '\n';
                }
            };
        }
        return enters;
    }

    private static void countEnters(InputStream console, Semaphore count) {
        try (console) {
            for (int key = console.read(); key >= 0; key = console.read()) {
                if (key == '\n') {
                    count.release();
                }
            }
        } catch (IOException error) {
            System.err.println("ottla: the terminal cannot be read: " + error.getMessage());
        }
    }

    /** The move fails if another JVM already runs its copy, or while a virus scanner reads the new file. */
    private static void write(Path file, URL packed, String digest) throws IOException {
        Path partial = Files.createTempFile(Files.createDirectories(file.getParent()), "ottla", ".tmp");
        try {
            try (InputStream content = packed.openStream(); OutputStream copy = Files.newOutputStream(partial)) {
                content.transferTo(copy);
            }
            for (int attempt = 1; !hasDigest(file, digest); attempt++) {
                try {
                    Files.move(partial, file, StandardCopyOption.ATOMIC_MOVE);
                    return;
                } catch (IOException error) {
                    if (attempt == MOVE_ATTEMPTS) {
                        throw error;
                    }
                    LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(MOVE_DELAY_MS));
                }
            }
        } finally {
            // Unlike Files.delete, this does not fail the start if the file is in use.
            partial.toFile().delete();
        }
    }

    private static boolean hasDigest(Path file, String digest) {
        try {
            return digest(Files.newInputStream(file)).equals(digest);
        } catch (IOException missingOrInUse) {
            return false;
        }
    }

    /** Reads and closes the stream. The binary is never held in memory, because a test's heap may be small. */
    private static String digest(InputStream content) throws IOException {
        try (var reader = new DigestInputStream(content, MessageDigest.getInstance("SHA-256"))) {
            reader.transferTo(OutputStream.nullOutputStream());
            return new BigInteger(1, reader.getMessageDigest().digest(), 0, 16).toString(16);
        } catch (NoSuchAlgorithmException error) {
            throw new IllegalStateException(error);
        }
    }
}
