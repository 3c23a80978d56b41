package embedded;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;

import java.io.IOException;
import java.time.Duration;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.acl.AclBindingFilter;
import org.junit.jupiter.api.Test;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.EmbeddedKafkaZKBroker;
import org.springframework.kafka.test.context.EmbeddedKafka;
import org.springframework.kafka.test.core.BrokerAddress;
import org.springframework.kafka.test.utils.KafkaTestUtils;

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

    @Test
    void acceptsAFutureTimestamp(EmbeddedKafkaBroker broker) throws Exception {
        long later = System.currentTimeMillis() + Duration.ofHours(2).toMillis();
        try (var producer = new KafkaProducer<Integer, String>(KafkaTestUtils.producerProps(broker))) {
            assertEquals(later, producer.send(new ProducerRecord<>("orders", 0, later, 1, "tea")).get().timestamp());
        }
    }

    @Test
    void leavesNoAddressBehind() {
        var broker = new EmbeddedKafkaZKBroker(1);
        broker.afterPropertiesSet();
        assertEquals(broker.getBrokersAsString(), System.getProperty("spring.kafka.bootstrap-servers"));
        broker.destroy();
        assertNull(System.getProperty("spring.kafka.bootstrap-servers"));
    }

    @Test
    void handsOutThePlaintextListenerOfASecuredBroker() throws Exception {
        var broker = new EmbeddedKafkaZKBroker(1);
        broker.brokerProperty("listeners", "SASL_PLAINTEXT://localhost:0,PLAINTEXT://localhost:0");
        broker.brokerProperty("sasl.enabled.mechanisms", "PLAIN");
        broker.brokerProperty("listener.name.sasl_plaintext.plain.sasl.jaas.config",
                "org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=\"secret\";");
        broker.brokerProperty("authorizer.class.name", "kafka.security.authorizer.AclAuthorizer");
        broker.brokerProperty("super.users", "User:ANONYMOUS");
        broker.afterPropertiesSet();
        try (Admin admin = Clients.admin(broker.getBrokersAsString())) {
            assertEquals(0, admin.describeAcls(AclBindingFilter.ANY).values().get().size()); // fails without an authorizer
        } finally {
            broker.destroy();
        }
    }
}
