package ottla.junit;

import java.io.IOException;
import java.io.OutputStream;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;

/** A process that removes a killed broker's directory at the end of its input, which comes however this JVM exits. */
final class Janitor {
    private final Process process;

    Janitor(String id) throws IOException {
        try (Binary binary = new Binary(Run.directory(Run.newId()))) {
            process = Binary.spawn(List.of(binary.path.toString(), "janitor", id), Map.of());
        }
    }

    /** Leaves the directory as it is. */
    void dismiss() {
        finish("keep\n");
    }

    void removeDirectory() {
        finish("\n");
    }

    private void finish(String line) {
        try (OutputStream input = process.getOutputStream()) {
            input.write(line.getBytes(StandardCharsets.US_ASCII));
        } catch (IOException alreadyExited) {
            return;
        }
        process.onExit().join();
    }
}
