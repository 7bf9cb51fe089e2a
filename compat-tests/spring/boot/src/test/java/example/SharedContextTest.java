package example;

import static org.assertj.core.api.Assertions.assertThat;

import java.util.HashSet;
import java.util.Set;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;

class SharedContextTest {
    private static final Set<String> ADDRESSES = new HashSet<>();

    abstract static class Each extends Attributes {
        @Test
        void hasABroker() {
            assertThat(broker.getTopics()).contains("refunds");
            ADDRESSES.add(broker.getBrokersAsString());
        }
    }

    @Nested
    class First extends Each {}

    @Nested
    class Second extends Each {}

    @AfterAll
    static void classesWithEqualAnnotationsShareOneBroker() {
        assertThat(ADDRESSES).hasSize(1);
    }
}
