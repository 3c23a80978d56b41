package embedded;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import org.apache.kafka.clients.admin.Admin;
import org.junit.jupiter.api.Test;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.EmbeddedKafkaZKBroker;
import org.springframework.kafka.test.context.EmbeddedKafka;
import org.springframework.kafka.test.core.BrokerAddress;

@EmbeddedKafka(count = 2, ports = {19192, 19193}, topics = "orders", controlledShutdown = true, adminTimeout = 60)
class ZooKeeperBrokerTest {
    @Test
    void restartsOnItsPort(EmbeddedKafkaBroker embedded) throws Exception {
        var broker = (EmbeddedKafkaZKBroker) embedded;
        assertEquals("127.0.0.1:19192,127.0.0.1:19193", broker.getBrokersAsString());
        broker.bounce(new BrokerAddress("localhost", 19193));
        assertThrows(IOException.class, () -> new java.net.Socket("127.0.0.1", 19193).close());
        Clients.send(broker, "orders", "coffee");
        broker.restart(1);
        try (Admin admin = Clients.admin(broker.getBrokerAddress(1).toString())) {
            assertNotNull(admin.describeCluster().clusterId().get());
        }
    }
}
