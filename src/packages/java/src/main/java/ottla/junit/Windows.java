package ottla.junit;

import java.io.FileInputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.URL;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.concurrent.Semaphore;

/** What only Windows needs: a permanent copy of the binary, escaped arguments, and a reader of the console. */
final class Windows {
    static final boolean IS_CURRENT = System.getProperty("os.name").startsWith("Windows");

    private static Path extracted;
    private static InputStream enters;

    private Windows() {}

    /**
     * Returns a copy of the binary that all of the user's JVMs share. A running program cannot be deleted, so a copy for
     * each broker would outlast a killed JVM. The temporary directory is avoided, because other users may write to it.
     */
    static synchronized Path extract(URL packed) throws IOException {
        if (extracted == null || !Files.exists(extracted)) {
            String digest = Cache.digest(packed.openStream());
            Path file = Cache.path(digest);
            if (!Cache.hasDigest(file, digest)) {
                write(file, packed, digest);
            }
            extracted = file;
        }
        return extracted;
    }

    private static void write(Path file, URL packed, String digest) throws IOException {
        Path partial = Files.createTempFile(Files.createDirectories(file.getParent()), "ottla", ".tmp");
        try {
            try (InputStream content = packed.openStream(); OutputStream copy = Files.newOutputStream(partial)) {
                content.transferTo(copy);
            }
            Cache.move(partial, file, digest);
        } finally {
            // Unlike Files.delete, this does not fail the start if the file is in use.
            partial.toFile().delete();
        }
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
            Thread.ofPlatform().name("ottla-console").daemon().start(() -> countEnters(console, count));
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
}
