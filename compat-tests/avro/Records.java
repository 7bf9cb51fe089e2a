// A random value of a schema: its bytes as Avro's library writes them, and the JSON that Ottla should show for them.

import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.nio.charset.StandardCharsets;
import java.time.Instant;
import java.time.LocalDate;
import java.time.temporal.ChronoUnit;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import org.apache.avro.Conversions;
import org.apache.avro.Schema;
import org.apache.avro.generic.GenericData;
import org.apache.avro.generic.GenericDatumWriter;
import org.apache.avro.io.EncoderFactory;

class Records {
    private record Value(Object datum, Object shown) {
        Value(Object both) {
            this(both, both);
        }
    }

    /** The schema has no value, or the one that was begun grows too large. */
    private static class GivenUp extends Exception {}

    private static final EncoderFactory ENCODERS = new EncoderFactory().configureBlockSize(64);
    private final Random random;
    private int valuesLeft = 90;

    Records(Random random) {
        this.random = random;
    }

    void write(Schema schema, ObjectNode answer) throws IOException {
        // The serializers of a registry do not use Avro's encoding for this schema.
        if (schema.getType() == Schema.Type.BYTES) {
            return;
        }
        try {
            Value value = value(schema);
            var bytes = new ByteArrayOutputStream();
            var encoder = random.nextBoolean() ? ENCODERS.binaryEncoder(bytes, null) : ENCODERS.blockingBinaryEncoder(bytes, null);
            new GenericDatumWriter<>(schema).write(value.datum(), encoder);
            encoder.flush();
            answer.put("payload", HexFormat.of().formatHex(bytes.toByteArray()));
            answer.put("decoded", AvroOracle.JSON.writeValueAsString(value.shown()));
        } catch (GivenUp none) {
            // The suite counts the records, and fails if they are few.
        }
    }

    private Value value(Schema schema) throws GivenUp {
        if (valuesLeft-- == 0) {
            throw new GivenUp();
        }
        String logical = schema.getLogicalType() == null ? "" : schema.getLogicalType().getName();
        return switch (schema.getType()) {
            case NULL -> new Value(null);
            case BOOLEAN -> new Value(random.nextBoolean());
            case INT -> integer(logical);
            case LONG -> longInteger(logical);
            case FLOAT -> new Value(random.nextInt(-9999, 9999) / 100f);
            case DOUBLE -> new Value(Double.longBitsToDouble(random.nextLong()));
            case STRING -> new Value(text());
            case BYTES -> bytes(schema, logical, random.nextInt(1, 17));
            case FIXED -> bytes(schema, logical, schema.getFixedSize());
            case ENUM -> {
                String symbol = oneOf(schema.getEnumSymbols());
                yield new Value(new GenericData.EnumSymbol(schema, symbol), symbol);
            }
            case UNION -> value(oneOf(schema.getTypes()));
            case ARRAY -> {
                List<Object> datum = new ArrayList<>(), shown = new ArrayList<>();
                for (int left = random.nextInt(4); left > 0; left--) {
                    Value item = value(schema.getElementType());
                    datum.add(item.datum());
                    shown.add(item.shown());
                }
                yield new Value(datum, shown);
            }
            case MAP -> {
                Map<String, Object> datum = new LinkedHashMap<>(), shown = new LinkedHashMap<>();
                for (int left = random.nextInt(4); left > 0; left--) {
                    String key = text();
                    Value item = value(schema.getValueType());
                    datum.put(key, item.datum());
                    shown.put(key, item.shown());
                }
                yield new Value(datum, shown);
            }
            case RECORD -> {
                var datum = new GenericData.Record(schema);
                Map<String, Object> shown = new LinkedHashMap<>();
                for (Schema.Field field : schema.getFields()) {
                    Value item = value(field.schema());
                    datum.put(field.pos(), item.datum());
                    shown.put(field.name(), item.shown());
                }
                yield new Value(datum, shown);
            }
        };
    }

    private Value integer(String logical) {
        int days = random.nextInt(-100_000, 100_000), millis = random.nextInt(86_400_000);
        return switch (logical) {
            case "date" -> new Value(days, LocalDate.ofEpochDay(days).toString());
            case "time-millis" -> new Value(millis, timeOfDay(Instant.ofEpochMilli(millis)));
            default -> new Value(random.nextInt() >> random.nextInt(32));
        };
    }

    private Value longInteger(String logical) {
        if (logical.isEmpty()) {
            return new Value(random.nextLong() >> random.nextInt(64));
        }
        boolean isTime = logical.equals("time-micros");
        long count = isTime ? random.nextLong(86_400_000_000L) : random.nextLong() >> 19;
        var unit = ChronoUnit.valueOf(logical.substring(logical.lastIndexOf('-') + 1).toUpperCase(java.util.Locale.ROOT));
        Instant instant = Instant.EPOCH.plus(count, unit);
        String text = logical.startsWith("local-") ? instant.toString().replace("Z", "") : instant.toString();
        return new Value(count, isTime ? timeOfDay(instant) : text);
    }

    private static String timeOfDay(Instant instant) {
        return instant.toString().split("[TZ]")[1];
    }

    private Value bytes(Schema schema, String logical, int length) {
        byte[] bytes = new byte[length];
        random.nextBytes(bytes);
        var fixed = new GenericData.Fixed(schema, bytes);
        var type = schema.getLogicalType();
        String shown = switch (logical) {
            case "decimal" -> new Conversions.DecimalConversion().fromFixed(fixed, schema, type).toPlainString();
            case "uuid" -> new Conversions.UUIDConversion().fromFixed(fixed, schema, type).toString();
            default -> new String(bytes, StandardCharsets.ISO_8859_1);
        };
        return new Value(schema.getType() == Schema.Type.FIXED ? fixed : ByteBuffer.wrap(bytes), shown);
    }

    private String text() throws GivenUp {
        return oneOf(List.of("", "a", "[", "{", "\"\\\n\u0001", "\u00e9\ud83d\ude00", "long ".repeat(30)));
    }

    private <T> T oneOf(List<T> choices) throws GivenUp {
        if (choices.isEmpty()) {
            throw new GivenUp();
        }
        return choices.get(random.nextInt(choices.size()));
    }
}
