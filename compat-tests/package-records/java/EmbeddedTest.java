import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.List;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.RepetitionInfo;
import ottla.junit.EmbeddedOttla;
import ottla.junit.EmbeddedOttlaBroker;

@EmbeddedOttla(topics = "shared", partitions = 1)
class EmbeddedTest {
    @RepeatedTest(3)
    void seesOnlyTheRecordsOfItsTest(EmbeddedOttlaBroker embedded, RepetitionInfo repetition) {
        String own = "test " + repetition.getCurrentRepetition();
        if (repetition.getCurrentRepetition() == 3) {
            embedded.broker().reset();
        }
        embedded.produce("shared", null, own);
        assertEquals(List.of(own), CallsTest.values(embedded.records("shared", 1)));
        assertEquals(List.of(own), CallsTest.values(embedded.broker().records("shared")));
    }
}
