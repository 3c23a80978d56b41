package io.github.gregorbroker.spring;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static org.junit.jupiter.api.Assertions.assertNotNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.gregorbroker.Broker;
import java.io.InputStream;
import java.net.URI;
import java.nio.file.Files;
import java.util.List;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.DisabledIfSystemProperty;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.EmbeddedKafkaKraftBroker;
import org.springframework.kafka.test.core.BrokerAddress;

@DisabledIfSystemProperty(named = "gregor.embedded", matches = "false", disabledReason = "tests what Spring's own broker does not do")
class AdapterTest {
    @Test
    void takesItsPortsUnlessTheyAreInUse() throws Exception {
        try (Broker other = Broker.startCluster(2)) {
            int[] ports = ports(other.bootstrapServers());
            other.stopBroker(2); // Now no other program is given that port.
            var broker = new EmbeddedKafkaKraftBroker(2, 1).kafkaPorts(ports);
            broker.afterPropertiesSet();
            int[] taken = ports(broker.getBrokersAsString());
            broker.destroy();
            assertNotEquals(ports[0], taken[0]);
            assertEquals(ports[1], taken[1]);
            assertFalse(Files.exists(EmbeddedGregor.of(broker).dataDir()));
        }
    }

    @Test
    void offersTheRegistry() throws Exception {
        var broker = new EmbeddedKafkaKraftBroker(1, 1);
        broker.afterPropertiesSet();
        URI subjects = URI.create(System.getProperty(EmbeddedGregor.SCHEMA_REGISTRY_PROPERTY) + "/subjects");
        try (InputStream body = subjects.toURL().openStream()) {
            assertEquals("[]", new String(body.readAllBytes()).strip());
        } finally {
            broker.destroy();
        }
    }

    @Test
    void namesWhatItDoesNotSupport() {
        var broker = new EmbeddedKafkaKraftBroker(1, 1);
        assertEquals("gregor-spring does not support EmbeddedKafkaKraftBroker.getCluster(). " + Installer.BACK_TO_KAFKA,
                assertThrows(UnsupportedOperationException.class, broker::getCluster).getMessage());
        assertNotNull(EmbeddedKafkaBroker.class.getPackage().getImplementationVersion());
        for (String version : List.of("2.9.13", "3.2.4", "5.0.0")) {
            assertTrue(assertThrows(IllegalStateException.class, () -> Installer.checkVersion(version)).getMessage().contains(version));
        }
        assertThrows(IllegalStateException.class, () -> Installer.enabled("no"));
    }

    private static int[] ports(String servers) {
        return Stream.of(servers.split(",")).map(BrokerAddress::fromAddress).mapToInt(BrokerAddress::getPort).toArray();
    }
}
