package embedded;

import static org.junit.jupiter.api.Assertions.assertEquals;

import io.github.gregorbroker.spring.EmbeddedGregor;
import java.util.Set;
import org.apache.kafka.clients.admin.Admin;
import org.junit.jupiter.api.Order;
import org.junit.jupiter.api.Test;

@Order(1) // Each later broker replaces the system properties.
class GlobalBrokerTest {
    @Test
    void runsBeforeAllTests() throws Exception {
        assertEquals(Clients.ON_GREGOR, System.getProperty(EmbeddedGregor.SCHEMA_REGISTRY_PROPERTY) != null);
        try (Admin admin = Clients.admin(System.getProperty("spring.kafka.bootstrap-servers"))) {
            assertEquals(Set.of("global"), admin.listTopics().names().get());
        }
    }
}
