package ottla.junit;

import java.util.Locale;
import java.util.Objects;
import java.util.Set;

/** Chooses strict mode. */
final class Strict {
    private static final String VARIABLE = "OTTLA_STRICT";
    private static final Set<String> ON = Set.of("1", "true", "yes", "on");
    private static final Set<String> OFF = Set.of("", "0", "false", "no", "off");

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
}
