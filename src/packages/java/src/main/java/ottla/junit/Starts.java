package ottla.junit;

import java.util.HashMap;
import java.util.Map;
import java.util.function.UnaryOperator;

/**
 * Where {@link Controls#records} begins: at the start of the test, or at the last reset. A start is an opaque string
 * from the broker, or empty for the beginning. JUnit runs a test on the thread of its callbacks.
 */
final class Starts {
    /** A start that could not be taken, or the part of one. The broker rejects a query for it with an explanation. */
    static final String UNKNOWN = "?";

    /** For threads without a start of their own. It is no later than the start of any running test. */
    private String shared = "";
    private final Map<Thread, String> ofTests = new HashMap<>();

    /** Begins the test of this thread, and returns what ends it. */
    synchronized Runnable begin(String start) {
        Thread test = Thread.currentThread();
        if (ofTests.isEmpty()) {
            shared = start;
        }
        ofTests.put(test, start);
        return () -> end(test);
    }

    /** For a reset, after which the earlier offsets mean nothing. */
    synchronized void replaceAll(String start) {
        shared = start;
        ofTests.replaceAll((test, earlier) -> start);
    }

    /** Replaces each start that has unknown parts. */
    synchronized void complete(UnaryOperator<String> ask) {
        Map<String, String> completed = new HashMap<>();
        UnaryOperator<String> complete = it -> it.contains(UNKNOWN) ? completed.computeIfAbsent(it, ask) : it;
        shared = complete.apply(shared);
        ofTests.replaceAll((test, start) -> complete.apply(start));
    }

    synchronized String current() {
        return ofTests.getOrDefault(Thread.currentThread(), shared);
    }

    private synchronized void end(Thread test) {
        ofTests.remove(test);
    }
}
