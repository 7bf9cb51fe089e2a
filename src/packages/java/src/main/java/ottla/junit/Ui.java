package ottla.junit;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.FileInputStream;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.time.Duration;
import java.util.Locale;
import java.util.Objects;
import java.util.Set;
import java.util.regex.Pattern;

/** The variables OTTLA_UI and OTTLA_UI_ON_FAILURE, and the wait after a failed test. */
final class Ui {
    private static final String ALWAYS = "OTTLA_UI";
    private static final String ON_FAILURE = "OTTLA_UI_ON_FAILURE";
    private static final Set<String> ON = Set.of("1", "true", "yes", "on");
    private static final Set<String> OFF = Set.of("", "0", "false", "no", "off");
    private static final Pattern TIME = Pattern.compile("\\d{1,6}[sm]");
    private static final Duration DEFAULT_WAIT = Duration.ofMinutes(10);
    private static final long POLL_MS = 50;
    /** Maven and Gradle take the standard streams of a test's JVM for themselves. */
    private static final String TERMINAL = Windows.IS_CURRENT ? "CONOUT$" : "/dev/tty";

    private Ui() {}

    /** Whether a variable switches the UI on. A wrong value is an {@link IllegalStateException}. */
    static boolean isAskedFor() {
        String always = valueOf(ALWAYS);
        if (!ON.contains(always) && !OFF.contains(always)) {
            throw new IllegalStateException(ALWAYS + " is \"" + always + "\": expected true, false, 1 or 0");
        }
        return !waitAfterFailure().isZero() || ON.contains(always);
    }

    /** Returns at once without OTTLA_UI_ON_FAILURE. Tests that fail in parallel take turns, as each needs its Enter. */
    static synchronized void keepOpen(String test, String url) {
        Duration wait = waitAfterFailure();
        if (wait.isZero()) {
            return;
        }
        String address = "ottla: " + test + " failed. Its broker's UI is at " + url + "/";
        System.err.println(address + " for " + wait.toSeconds() + " s");
        try (InputStream keys = Windows.IS_CURRENT ? Windows.enters() : new FileInputStream(TERMINAL);
                OutputStream screen = new FileOutputStream(TERMINAL)) {
            screen.write(("\n" + address + "\nottla: Enter goes on, Ctrl-C ends the tests\n").getBytes(UTF_8));
            waitForEnter(keys, wait);
        } catch (IOException noTerminal) {
            waitForEnter(InputStream.nullInputStream(), wait);
        }
    }

    /** It polls, because a read cannot be ended, and would take the Enter that is meant for the next failure. */
    private static void waitForEnter(InputStream keys, Duration wait) {
        long begin = System.nanoTime();
        try {
            while (System.nanoTime() - begin < wait.toNanos()) {
                if (keys.available() == 0) {
                    Thread.sleep(POLL_MS);
                } else if (keys.read() == '\n') {
                    return;
                }
            }
        } catch (InterruptedException interruption) {
            Thread.currentThread().interrupt();
        } catch (IOException error) {
            System.err.println("ottla: the terminal cannot be read: " + error.getMessage());
        }
    }

    private static Duration waitAfterFailure() {
        String value = valueOf(ON_FAILURE);
        if (OFF.contains(value)) {
            return Duration.ZERO;
        }
        if (ON.contains(value)) {
            return DEFAULT_WAIT;
        }
        if (!TIME.matcher(value).matches()) {
            String allowed = "expected 1, 0, or a time such as 30s or 5m";
            throw new IllegalStateException(ON_FAILURE + " is \"" + value + "\": " + allowed);
        }
        return Duration.parse("PT" + value);
    }

    private static String valueOf(String variable) {
        return Objects.requireNonNullElse(System.getenv(variable), "").strip().toLowerCase(Locale.ROOT);
    }
}
