import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.Map;
import org.apache.kafka.connect.data.ConnectSchema;
import org.apache.kafka.connect.json.JsonConverter;

/** Reads each line of the input with Connect's JsonConverter, and writes it again with each decimal.format. */
public class ConnectJson {
    public static void main(String[] args) throws Exception {
        for (String line : new String(System.in.readAllBytes(), UTF_8).split("\n")) {
            for (String format : new String[] {"BASE64", "NUMERIC"}) {
                var converter = new JsonConverter();
                converter.configure(Map.of("decimal.format", format), false);
                var data = converter.toConnectData("topic", line.getBytes(UTF_8));
                ConnectSchema.validateValue(data.schema(), data.value());
                System.out.write(converter.fromConnectData("topic", data.schema(), data.value()));
                System.out.println();
            }
        }
    }
}
