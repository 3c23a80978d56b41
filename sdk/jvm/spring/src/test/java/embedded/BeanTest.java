package embedded;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Path;
import java.util.List;
import java.util.Set;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import org.springframework.context.annotation.AnnotationConfigApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.kafka.test.EmbeddedKafkaKraftBroker;

class BeanTest {
    static class Beans {
        @Bean
        EmbeddedKafkaKraftBroker broker() {
            var broker = new EmbeddedKafkaKraftBroker(1, 2, "beans").kafkaPorts(0);
            broker.brokerProperty("listeners", "CONTROLLER://localhost:0,EXTERNAL://localhost:0");
            return broker;
        }
    }

    @Test
    void startsWithItsContext() throws Exception {
        try (var context = new AnnotationConfigApplicationContext(Beans.class)) {
            var broker = context.getBean(EmbeddedKafkaKraftBroker.class);
            assertTrue(broker.getBrokersAsString().startsWith("localhost:"));
            Clients.send(broker, "beans", "coffee");
            assertEquals(Set.of("beans"), broker.doWithAdminFunction(admin -> admin.listTopics().names()).get());
        }
    }

    @Test
    void twoBrokersRunWithTheSameSettings(@TempDir Path logs) throws Exception {
        var brokers = List.of(new EmbeddedKafkaKraftBroker(1, 1, "beans"), new EmbeddedKafkaKraftBroker(1, 1, "beans"));
        try {
            for (var broker : brokers) {
                broker.brokerProperty("log.dirs", logs.toString());
                broker.brokerProperty("listener.security.protocol.map", "EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT");
                broker.brokerProperty("inter.broker.listener.name", "EXTERNAL");
                broker.afterPropertiesSet();
                Clients.send(broker, "beans", "coffee");
            }
        } finally {
            brokers.forEach(EmbeddedKafkaKraftBroker::destroy);
        }
    }
}
