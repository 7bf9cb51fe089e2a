package ottla.junit;

import java.util.List;
import java.util.Locale;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ThreadLocalRandom;
import java.util.stream.Stream;

/**
 * The chaos settings of a broker or cluster. This package chooses the seed, so that it survives a restart and is known
 * while the broker is down.
 */
final class Chaos {
    private static final long SEED_MAX = 0xFFFF_FFFFL;
    /** All brokers of a JVM share the random seed, so that one value repeats a test that uses several. */
    private static final String RANDOM_SEED = Long.toString(ThreadLocalRandom.current().nextLong(999_999) + 1);
    private static final Set<String> ON = Set.of("true", "yes", "on");
    private static final Set<String> OFF = Set.of("false", "no", "off", "0");

    private final String seed;
    /** A comma-separated list, or empty for the default kinds. */
    private final String kinds;

    private Chaos(String seed, String kinds) {
        this.seed = seed;
        this.kinds = kinds;
    }

    /**
     * Returns nothing if chaos is off. The arguments have the syntax of OTTLA_CHAOS and OTTLA_CHAOS_ONLY, and these
     * variables supply whatever the arguments leave open.
     */
    static Optional<Chaos> choose(String chaos, String only) {
        String option = checked("chaos", chaos);
        String variable = checked("OTTLA_CHAOS", variable("OTTLA_CHAOS"));
        String kinds = (only.isEmpty() ? variable("OTTLA_CHAOS_ONLY") : only).replace(" ", "");
        String seed = Stream.of(option, variable).filter(Chaos::isSeed).findFirst().orElse(RANDOM_SEED);
        return Stream.of(option, only.isEmpty() ? "" : "on", variable, kinds.isEmpty() ? "" : "on")
                .filter(word -> !word.isEmpty())
                .findFirst()
                .filter(word -> !OFF.contains(word))
                .map(word -> new Chaos(seed, kinds));
    }

    List<String> flags() {
        return kinds.isEmpty() ? List.of("--chaos=" + seed) : List.of("--chaos=" + seed, "--chaos-only=" + kinds);
    }

    String howToRepeat() {
        return "To repeat this run, set OTTLA_CHAOS=" + seed + (kinds.isEmpty() ? "" : " OTTLA_CHAOS_ONLY=" + kinds);
    }

    private static String checked(String name, String value) {
        String word = value.strip().toLowerCase(Locale.ROOT);
        if (word.isEmpty() || ON.contains(word) || OFF.contains(word) || isSeed(word)) {
            return word;
        }
        throw new IllegalStateException(
                name + " is \"" + value + "\": expected true, false, or a seed from 1 to " + SEED_MAX);
    }

    private static boolean isSeed(String word) {
        return word.matches("0*[1-9]\\d{0,9}") && Long.parseLong(word) <= SEED_MAX;
    }

    private static String variable(String name) {
        return Objects.requireNonNullElse(System.getenv(name), "");
    }
}
