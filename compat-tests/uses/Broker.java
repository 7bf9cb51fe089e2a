package uses;

import java.io.BufferedReader;
import java.io.EOFException;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.file.Files;
import java.nio.file.Path;

import static java.nio.charset.StandardCharsets.UTF_8;

/** The node's process and files. Whoever runs the cases obeys the lines {@code stop ID}, {@code kill ID} and {@code start ID}, and answers with a line. */
final class Broker {
    static final Path DATA = Path.of(System.getProperty("broker.data"));
    static final boolean IS_KAFKA = Boolean.getBoolean("broker.is.kafka");
    private static final BufferedReader INPUT = new BufferedReader(new InputStreamReader(System.in, UTF_8));

    interface FileWork {
        void run() throws IOException;
    }

    static String log() throws IOException {
        return new String(Files.readAllBytes(Path.of(System.getProperty("broker.log"))), UTF_8);
    }

    /** The stop is a clean one. Returns when the node serves again. */
    static void whileStopped(FileWork work) throws IOException {
        ask("stop 1");
        try {
            work.run();
        } finally {
            start(1);
        }
    }

    static void restart() throws IOException {
        whileStopped(() -> { });
    }

    static void kill(int id) throws IOException {
        ask("kill " + id);
    }

    static void start(int id) throws IOException {
        ask("start " + id);
    }

    private static void ask(String action) throws IOException {
        System.out.println(action);
        if (INPUT.readLine() == null) {
            throw new EOFException("no answer to " + action);
        }
    }
}
