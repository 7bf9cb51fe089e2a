package ottla.junit;

import java.io.EOFException;
import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.RandomAccessFile;
import java.net.HttpURLConnection;
import java.net.URI;
import java.net.URLConnection;
import java.nio.channels.FileChannel;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.nio.file.StandardOpenOption;
import java.util.Objects;
import java.util.Properties;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.locks.LockSupport;

/**
 * Gets the binary for a jar that has none, as the one on Maven Central. scripts/tooling/maven.py records in that jar
 * where each binary is, and its SHA-256. No file is run unless it has that hash, so a mirror need not be trusted.
 */
final class Download {
    private static final int ATTEMPTS = 3;
    private static final int CONNECT_TIMEOUT_MS = Integer.getInteger("sun.net.client.defaultConnectTimeout", 10_000);
    private static final int READ_TIMEOUT_MS = Integer.getInteger("sun.net.client.defaultReadTimeout", 30_000);
    private static final int TOTAL_TIMEOUT_SECONDS = Integer.getInteger("ottla.download.timeout", 600);
    private static final int HTTP_TOO_MANY_REQUESTS = 429;
    private static final int BUFFER_BYTES = 1 << 16;

    /** Kept after a failure too, so that an offline machine waits for the timeouts once, and not in every test. */
    private static Download current;

    private final String url;
    private final long size;
    private final String digest;
    private final Path cached;
    private final CompletableFuture<Path> found = new CompletableFuture<>();
    /** Others may be able to write to the cache or the PATH, so brokers are copied from this file, which has no name. */
    private RandomAccessFile verified;

    private Download(Properties release) {
        String mirror = Binary.setting("ottla.download.url", "OTTLA_DOWNLOAD_URL");
        String base = Objects.requireNonNullElse(mirror, release.getProperty("base"));
        url = base.replaceFirst("/+$", "") + "/" + release.getProperty("archive");
        size = Long.parseLong(release.getProperty("size"));
        digest = release.getProperty("sha256");
        cached = Cache.path(digest);
    }

    static Download finished(String platform) throws IOException {
        Download download = started(platform);
        try {
            download.found.get();
            return download;
        } catch (ExecutionException error) {
            throw download.failure(error.getCause());
        } catch (InterruptedException error) {
            // The download continues for the next test.
            Thread.currentThread().interrupt();
            throw download.failure(error);
        }
    }

    /** For Windows, which runs the file in place: the cache is in the user's profile, which others cannot write to. */
    Path file() {
        return found.join();
    }

    synchronized void copyTo(Path file) throws IOException {
        try (OutputStream copy = Files.newOutputStream(file)) {
            byte[] buffer = new byte[BUFFER_BYTES];
            verified.seek(0);
            for (int count; (count = verified.read(buffer)) >= 0; ) {
                copy.write(buffer, 0, count);
            }
        }
    }

    /** Only a thread of its own lets one timeout cover the lock, name resolution, the headers and the whole archive. */
    private static synchronized Download started(String platform) throws IOException {
        if (current == null || current.isDeleted()) {
            current = new Download(describe(platform));
            current.found.orTimeout(TOTAL_TIMEOUT_SECONDS, TimeUnit.SECONDS);
            Thread thread = new Thread(current::run, "ottla-download");
            thread.setDaemon(true);
            thread.start();
        }
        return current;
    }

    private boolean isDeleted() {
        return Windows.IS_CURRENT && found.isDone() && !found.isCompletedExceptionally() && !Files.exists(file());
    }

    private IllegalStateException failure(Throwable error) {
        String reason = error instanceof Rejected ? error.getMessage() : error.toString();
        if (error instanceof TimeoutException) {
            reason = "the download, or that of another JVM, did not finish within " + TOTAL_TIMEOUT_SECONDS + " s";
        }
        String message = "Cannot download " + url + " to " + cached.getParent() + ": " + reason
                + ". Set OTTLA_BIN to an installed ottla, OTTLA_DOWNLOAD_URL to a mirror, " + Cache.VARIABLE
                + " to a writable directory, or the JVM's https.proxyHost and https.proxyPort to a proxy.";
        return new IllegalStateException(withoutCredentials(message), error);
    }

    private static Properties describe(String platform) throws IOException {
        try (InputStream content = Download.class.getResourceAsStream(platform + "/download.properties")) {
            if (content == null) {
                throw new IllegalStateException("this jar has no ottla for " + platform + ", and OTTLA_BIN names none");
            }
            Properties release = new Properties();
            release.load(content);
            return release;
        }
    }

    private void run() {
        try {
            Path file = find();
            if (!Windows.IS_CURRENT) {
                keepVerifiedCopy(file);
            }
            found.complete(file);
        } catch (IOException | RuntimeException | Error error) {
            found.completeExceptionally(error);
        }
    }

    private Path find() throws IOException {
        if (isRelease(cached.toFile())) {
            return cached;
        }
        for (String directory : Objects.requireNonNullElse(System.getenv("PATH"), "").split(File.pathSeparator)) {
            File installed = new File(directory, Binary.NAME);
            if (isRelease(installed)) {
                return installed.toPath().toAbsolutePath();
            }
        }
        downloadOnce();
        return cached;
    }

    private boolean isRelease(File file) {
        return file.length() == size && Cache.hasDigest(file.toPath(), digest);
    }

    private void keepVerifiedCopy(Path file) throws IOException {
        Path own = Files.createTempFile(Path.of(Binary.TEMPORARY), "ottla-", ".tmp");
        try (InputStream binary = Files.newInputStream(file); OutputStream copy = Files.newOutputStream(own)) {
            copy(binary, copy);
            verify(own);
            verified = new RandomAccessFile(own.toFile(), "r");
        } finally {
            Files.delete(own);
        }
    }

    /** The lock makes other JVMs wait for this download. The system releases it if this JVM is killed. */
    private void downloadOnce() throws IOException {
        Path directory = Files.createDirectories(cached.getParent());
        Path lockFile = directory.resolve("download.lock");
        Path partial = directory.resolve("download.partial");
        // A file lock belongs to the whole JVM, in which several class loaders may have loaded this class.
        synchronized (lockFile.toString().intern()) {
            try (FileChannel lock = FileChannel.open(
                    lockFile, StandardOpenOption.CREATE, StandardOpenOption.WRITE, LinkOption.NOFOLLOW_LINKS)) {
                lock.lock();
                try {
                    if (!isRelease(cached.toFile())) {
                        System.err.println("ottla: downloading " + withoutCredentials(url));
                        fetchWithRetries(partial);
                        verify(partial);
                        Cache.move(partial, cached, digest);
                    }
                } finally {
                    partial.toFile().delete();
                }
            }
        }
    }

    private void fetchWithRetries(Path partial) throws IOException {
        for (int attempt = 1; ; attempt++) {
            try {
                fetch(partial);
                return;
            } catch (IOException error) {
                if (error instanceof Rejected || attempt == ATTEMPTS) {
                    throw error;
                }
                LockSupport.parkNanos(TimeUnit.SECONDS.toNanos(attempt));
            }
        }
    }

    private void verify(Path file) throws IOException {
        String received = Cache.digest(Files.newInputStream(file));
        if (!received.equals(digest)) {
            throw new Rejected("its binary has the SHA-256 " + received + ", but this jar expects " + digest);
        }
    }

    /** Unlike java.net.http, a URLConnection also reads file: URLs, and times out while it reads the body. */
    private void fetch(Path partial) throws IOException {
        URLConnection connection = URI.create(url).toURL().openConnection();
        connection.setConnectTimeout(CONNECT_TIMEOUT_MS);
        connection.setReadTimeout(READ_TIMEOUT_MS);
        if (connection instanceof HttpURLConnection http) {
            int status = http.getResponseCode();
            if (status != HttpURLConnection.HTTP_OK) {
                String reason = "the server responded with HTTP status " + status;
                throw status >= 500 || status == HTTP_TOO_MANY_REQUESTS ? new IOException(reason) : new Rejected(reason);
            }
        }
        // A leftover could be a link to another file, so it is replaced and not overwritten.
        Files.deleteIfExists(partial);
        try (InputStream archive = connection.getInputStream();
                InputStream binary = Archive.openBinary(url, archive);
                OutputStream copy = Files.newOutputStream(partial, StandardOpenOption.CREATE_NEW)) {
            copy(binary, copy);
        }
    }

    /** Copies no more than the expected size, so that a wrong file cannot fill the disk. */
    private void copy(InputStream binary, OutputStream copy) throws IOException {
        byte[] buffer = new byte[BUFFER_BYTES];
        for (long left = size; left > 0; ) {
            int count = binary.read(buffer, 0, (int) Math.min(left, buffer.length));
            if (count < 0) {
                throw new EOFException("the binary ended after " + (size - left) + " of " + size + " bytes");
            }
            copy.write(buffer, 0, count);
            left -= count;
        }
    }

    private static String withoutCredentials(String text) {
        return text.replaceAll("://[^/\\s]*@", "://");
    }

    /** A failure that another attempt would repeat. */
    private static final class Rejected extends IOException {
        private static final long serialVersionUID = 1L;

        Rejected(String reason) {
            super(reason);
        }
    }
}
