package ottla.junit;

import java.util.HashMap;
import java.util.Map;
import java.util.Optional;

/**
 * Where {@link Controls#records} begins: at the start of the test, or at the last reset. A start is an opaque string
 * from the broker, or empty for the beginning. JUnit runs a test on the thread of its callbacks.
 */
final class Starts {
    /** For threads without a start of their own. It is no later than the start of any running test. */
    private String shared = "";
    private final Map<Thread, String> ofTests = new HashMap<>();

    /** Begins the test of this thread, and returns what ends it. Without a new start, it keeps the previous one. */
    synchronized Runnable begin(Optional<String> start) {
        Thread test = Thread.currentThread();
        if (ofTests.isEmpty()) {
            shared = start.orElse(shared);
        }
        ofTests.put(test, start.orElse(shared));
        return () -> end(test);
    }

    /** For a reset, after which the earlier offsets mean nothing. */
    synchronized void replaceAll(String start) {
        shared = start;
        ofTests.replaceAll((test, earlier) -> start);
    }

    synchronized String current() {
        return ofTests.getOrDefault(Thread.currentThread(), shared);
    }

    private synchronized void end(Thread test) {
        ofTests.remove(test);
    }
}
