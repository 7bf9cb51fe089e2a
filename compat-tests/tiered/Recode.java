import org.apache.kafka.server.log.remote.metadata.storage.serialization.RemoteLogMetadataSerde;

import java.util.HexFormat;

/** Decodes each argument, a value of __remote_log_metadata in hex, as Kafka does. Prints its bytes as Kafka writes them, and its text. */
public final class Recode {
    public static void main(String[] values) {
        var serde = new RemoteLogMetadataSerde();
        for (String value : values) {
            var record = serde.deserialize(HexFormat.of().parseHex(value));
            System.out.println(HexFormat.of().formatHex(serde.serialize(record)) + " " + record);
        }
    }
}
