package embedded;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertInstanceOf;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.github.gregorbroker.spring.EmbeddedGregor;
import java.util.List;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.Node;
import org.apache.kafka.common.config.ConfigResource;
import org.junit.jupiter.api.Test;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.EmbeddedKafkaKraftBroker;
import org.springframework.kafka.test.context.EmbeddedKafka;
import org.springframework.kafka.test.utils.KafkaTestUtils;

// In the embedded Kafka 4.4, a controller ends when the leader rejects its UpdateVoter request. The long timeout puts that request off.
@EmbeddedKafka(count = 3, topics = "orders", partitions = 4, bootstrapServersProperty = "shop.brokers", adminTimeout = 60,
        brokerProperties = {"log.retention.hours=5000", "controller.quorum.fetch.timeout.ms=600000"})
class AnnotationTest {
    @Test
    void appliesItsAttributes(EmbeddedKafkaBroker broker) throws Exception {
        assertEquals(Clients.ON_GREGOR, broker instanceof EmbeddedGregor);
        try (Admin admin = Clients.admin(System.getProperty("shop.brokers"))) {
            var partitions = admin.describeTopics(List.of("orders")).allTopicNames().get().get("orders").partitions();
            assertEquals(4, partitions.size());
            assertEquals(List.of(0, 1, 2), partitions.get(0).replicas().stream().map(Node::id).sorted().toList());
            var last = new ConfigResource(ConfigResource.Type.BROKER, "2");
            var settings = admin.describeConfigs(List.of(last)).all().get().get(last);
            assertEquals("5000", settings.get("log.retention.hours").value());
            assertEquals("4", settings.get("num.partitions").value());
            assertEquals(broker instanceof EmbeddedKafkaKraftBroker ? "1" : "3", settings.get("default.replication.factor").value());
        }
    }

    @Test
    void addsTopics(EmbeddedKafkaBroker broker) {
        broker.addTopics("payments");
        broker.addTopics(new NewTopic("refunds", 1, (short) 2));
        assertTrue(broker.getTopics().containsAll(List.of("orders", "payments", "refunds")));
        assertThrows(KafkaException.class, () -> broker.addTopics("refunds"));
        assertThrows(IllegalArgumentException.class, () -> broker.addTopics(new NewTopic("payments", 1, (short) 1)));
        assertThrows(IllegalArgumentException.class, () -> broker.addTopics(new NewTopic("wide", 1, (short) 4)));
        var results = broker.addTopicsWithResults("payments", "returns");
        assertInstanceOf(ExecutionException.class, results.get("payments"));
        assertNull(results.get("returns"));
    }

    @Test
    void consumesFromTheBeginningOrTheEnd(EmbeddedKafkaBroker broker) throws Exception {
        Clients.send(broker, "orders", "coffee");
        try (var early = Clients.consumer(broker, "early"); var late = Clients.consumer(broker, "late")) {
            assertThrows(IllegalStateException.class, () -> broker.consumeFromAnEmbeddedTopic(early, "missing"));
            broker.consumeFromAnEmbeddedTopic(early, "orders");
            assertEquals("coffee", KafkaTestUtils.getSingleRecord(early, "orders").value());
            broker.consumeFromAnEmbeddedTopic(late, true, "orders");
            Clients.send(broker, "orders", "tea");
            assertEquals("tea", KafkaTestUtils.getSingleRecord(late, "orders").value());
        }
    }
}
