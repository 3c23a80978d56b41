package io.github.gregorbroker;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.util.Map;
import java.util.Set;
import org.apache.kafka.clients.admin.Admin;
import org.junit.jupiter.api.Test;

class UsersTest {
    @Test
    @WithGregor(users = "alice:secret")
    void fromTheAnnotation(Broker broker) throws Exception {
        logIn(broker);
    }

    @Test
    void fromAMap() throws Exception {
        try (Broker broker = Broker.startCluster(1, Map.of("alice", "secret"))) {
            logIn(broker);
        }
    }

    private static void logIn(Broker broker) throws Exception {
        broker.createTopic("orders", 1);
        String login = "org.apache.kafka.common.security.scram.ScramLoginModule required username=alice password=secret;";
        try (Admin admin = Admin.create(Map.of("bootstrap.servers", broker.bootstrapServers(), "security.protocol", "SASL_PLAINTEXT",
                "sasl.mechanism", "SCRAM-SHA-512", "sasl.jaas.config", login))) {
            assertEquals(Set.of("orders"), admin.listTopics().names().get());
        }
    }
}
