package ottla.junit;

import java.io.FileDescriptor;
import java.io.FileOutputStream;
import java.io.PrintStream;
import java.util.Locale;
import java.util.Objects;
import java.util.Set;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Chooses strict mode, and prints the broker's notice that recommends it. */
final class Strict {
    private static final String VARIABLE = "OTTLA_STRICT";
    private static final Set<String> ON = Set.of("1", "true", "yes", "on");
    private static final Set<String> OFF = Set.of("", "0", "false", "no", "off");
    private static final Pattern NOTICE_LINE = Pattern.compile("\\[[^\\]]*\\] INFO (.*) \\(ottla\\.strict\\)");
    private static final AtomicBoolean IS_NOTICE_SHOWN = new AtomicBoolean();

    private Strict() {}

    /** The option has the syntax of OTTLA_STRICT, and that variable decides if the option is empty. */
    static boolean isOn(String option) {
        String value = option.isBlank() ? Objects.requireNonNullElse(System.getenv(VARIABLE), "") : option;
        String word = value.strip().toLowerCase(Locale.ROOT);
        if (!ON.contains(word) && !OFF.contains(word)) {
            String name = option.isBlank() ? VARIABLE : "strict";
            throw new IllegalStateException(name + " is \"" + value + "\": expected true, false, 1 or 0");
        }
        return ON.contains(word);
    }

    /** Prints the first notice that a client received a response which is more lenient than Kafka's. */
    static void showNotice(String logLine) {
        Matcher notice = NOTICE_LINE.matcher(logLine);
        if (notice.lookingAt() && !IS_NOTICE_SHOWN.getAndSet(true)) {
            // Test runners replace System.err, and may hide it after a pass. The descriptor must stay open.
            new PrintStream(new FileOutputStream(FileDescriptor.err), true).println("ottla: " + notice.group(1));
        }
    }
}
