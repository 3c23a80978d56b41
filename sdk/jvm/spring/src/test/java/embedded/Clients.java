package embedded;

import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.utils.KafkaTestUtils;

/** Clients for the tests of this package, which pass on gregor and on Apache Kafka. */
final class Clients {
    static final boolean ON_GREGOR = !"false".equals(System.getProperty("gregor.embedded"));

    private Clients() {
    }

    static Admin admin(String servers) {
        return Admin.create(Map.of("bootstrap.servers", servers));
    }

    static Consumer<String, String> consumer(EmbeddedKafkaBroker broker, String group) {
        Map<String, Object> config = Map.of("bootstrap.servers", broker.getBrokersAsString(), "group.id", group);
        return new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    }

    static void send(EmbeddedKafkaBroker broker, String topic, String value) throws Exception {
        try (var producer = new KafkaProducer<>(KafkaTestUtils.producerProps(broker), new StringSerializer(), new StringSerializer())) {
            producer.send(new ProducerRecord<>(topic, value)).get();
        }
    }
}
