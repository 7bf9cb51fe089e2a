import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.junit.jupiter.api.Assumptions;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.RegisterExtension;
import ottla.junit.OttlaExtension;

/** The suite runs this class by name, and reads what its failure shows. */
class Failing {
    @RegisterExtension
    final OttlaExtension kafka = new OttlaExtension(Map.of("num.partitons", 3));

    @Test
    void creates() throws Exception {
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", kafka.bootstrapServers()))) {
            admin.createTopics(List.of(new NewTopic("orders", 1, (short) 2))).all().get();
        }
    }

    @Test
    void isAborted() {
        Assumptions.abort();
    }
}
