package ottla.junit;

import java.io.IOException;
import java.io.OutputStream;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;

/** A process that removes a killed broker's directory at the end of its input, which comes however this JVM exits. */
final class Janitor {
    /** Does the same as {@code ottla janitor}, which an older binary lacks. */
    private static final String SCRIPT = "trap '' HUP INT TERM; read line; [ \"$line\" = keep ] || rm -rf \"$0\"";

    private final Process process;

    Janitor(String id) throws IOException {
        if (Windows.IS_CURRENT) {
            try (Binary binary = new Binary(Run.directory(Run.newId()))) {
                process = Binary.spawn(List.of(binary.path.toString(), "janitor", id), Map.of());
            }
        } else {
            process = Binary.spawn(List.of("/bin/sh", "-c", SCRIPT, Run.directory(id).toString()), Map.of());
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
