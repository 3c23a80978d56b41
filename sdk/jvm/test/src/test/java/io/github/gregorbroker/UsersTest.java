package io.github.gregorbroker;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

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

    @Test
    @WithGregor(tls = true, users = {"alice:a \"b\":\\c", "bob:other"}, acls = "alice")
    void saslSslWithAcls(Broker broker) throws Exception {
        broker.createTopic("orders", 1);
        assertEquals("SASL_SSL", broker.clientConfig().get("security.protocol"));
        assertEquals(Set.of("orders"), topics(broker.clientConfig()));
        assertEquals(Set.of(), topics(broker.clientConfig("bob")));
        assertThrows(GregorException.class, () -> broker.clientConfig("carol"));
    }

    @Test
    void clientCertificate() throws Exception {
        try (Broker broker = Broker.builder().tls().acls("CN=client").start()) {
            broker.createTopic("orders", 1);
            assertEquals(Set.of("orders"), topics(broker.clientConfig()));
        }
    }

    private static Set<String> topics(Map<String, Object> config) throws Exception {
        try (Admin admin = Admin.create(config)) {
            return admin.listTopics().names().get();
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
