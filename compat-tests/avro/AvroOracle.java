// What Avro's Java library says of pairs of schemas: AvroOracle CASES ANSWERS, both with one JSON object a line.
// compat/suites/avro_oracle describes them.

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import org.apache.avro.AvroRuntimeException;
import org.apache.avro.NameValidator;
import org.apache.avro.Schema;
import org.apache.avro.SchemaCompatibility;

public class AvroOracle {
    static final ObjectMapper JSON = new ObjectMapper();
    // Ottla does not check namespaces, and Java has one validator for all names. Only namespaces have this word.
    static final NameValidator NAMES = new NameValidator() {
        @Override
        public Result validate(String name) {
            return "my-shop".equals(name) ? OK : UTF_VALIDATOR.validate(name);
        }
    };

    public static void main(String[] args) throws IOException {
        Random random = new Random(1);
        try (var cases = Files.newBufferedReader(Path.of(args[0])); var out = Files.newBufferedWriter(Path.of(args[1]))) {
            for (String line; (line = cases.readLine()) != null; ) {
                JsonNode pair = JSON.readTree(line);
                ObjectNode answer = JSON.createObjectNode();
                Schema reader = register(pair.get("reader"), answer.putObject("reader"));
                Schema writer = register(pair.get("writer"), answer.putObject("writer"));
                if (reader != null && writer != null) {
                    rules(reader, writer).forEach(answer.putArray("rules")::add);
                }
                if (writer != null) {
                    new Records(random).write(writer, answer);
                }
                out.write(answer + "\n");
            }
        }
    }

    /** The schema as a registry has it after a restart: printed, and parsed again. Null if it is invalid. */
    static Schema register(JsonNode given, ObjectNode answer) {
        Parsed first, again;
        try {
            first = parse(given.get("text").asText(), given.get("references"));
            again = parse(first.stored(), given.get("references"));
        } catch (RuntimeException invalid) {
            answer.put("invalid", invalid.toString());
            return null;
        }
        answer.put("stored", again.stored()).put("resolved", again.schema().toString());
        answer.put("is_stable", first.stored().equals(again.stored()));
        return again.schema();
    }

    record Parsed(Schema schema, String stored) {}

    @SuppressWarnings("deprecation")
    static Parsed parse(String text, JsonNode references) {
        Schema.Parser parser = new Schema.Parser(NAMES).setValidateDefaults(false);
        List<Schema> referenced = new ArrayList<>();
        references.forEach(reference -> referenced.add(parser.parse(reference.asText())));
        Schema schema = parser.parse(text);
        return new Parsed(schema, schema.toString(referenced, false));
    }

    static List<String> rules(Schema reader, Schema writer) {
        try {
            var result = SchemaCompatibility.checkReaderWriterCompatibility(reader, writer).getResult();
            return result.getIncompatibilities().stream().map(found -> found.getType().name()).distinct().sorted().toList();
        } catch (AvroRuntimeException thrown) {
            if (!thrown.getMessage().contains("matches multiple fields")) {
                throw thrown;
            }
            return List.of("READER_FIELD_MATCHES_MULTIPLE_FIELDS");
        }
    }
}
