package ottla.junit;

import java.util.HashMap;
import java.util.Map;
import java.util.function.UnaryOperator;

/**
 * Remembers where {@link Controls#records} begins to read, so that a test sees only the records that were written after
 * it began, or after the last reset.
 *
 * <p>A <em>start</em> is the end offsets of all partitions at one moment, as an opaque string from the broker's
 * {@code /control/start}. The empty string means the beginning of every topic. Tests can run in parallel, so each has
 * its own start. It is found by the thread, because JUnit runs a test on the thread of its callbacks.
 */
final class Starts {
    /**
     * Stands for a start, or an offset in one, that the broker could not return, for example while a node was down. The
     * broker rejects a query that needs it, with an explanation.
     */
    static final String UNKNOWN = "?";

    /** For threads without a start of their own. It is no later than the start of any running test. */
    private String shared = "";
    private final Map<Thread, String> ofTests = new HashMap<>();

    /** Records the start of the test on this thread. Run the result when the test ends. */
    synchronized Runnable begin(String start) {
        Thread test = Thread.currentThread();
        if (ofTests.isEmpty()) {
            shared = start;
        }
        ofTests.put(test, start);
        return () -> end(test);
    }

    /** Gives every test this start. Call it after a reset, which invalidates earlier offsets. */
    synchronized void replaceAll(String start) {
        shared = start;
        ofTests.replaceAll((test, earlier) -> start);
    }

    /** Has {@code askBroker} fill in each start that contains {@link #UNKNOWN}. Equal starts share one request. */
    synchronized void complete(UnaryOperator<String> askBroker) {
        Map<String, String> completed = new HashMap<>();
        UnaryOperator<String> complete = it -> it.contains(UNKNOWN) ? completed.computeIfAbsent(it, askBroker) : it;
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
