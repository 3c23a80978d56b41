package io.github.gregorbroker;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;

import java.util.List;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartitionInfo;
import org.apache.kafka.common.serialization.StringSerializer;
import org.junit.jupiter.api.Test;

class RestartTest {
    @Test
    @WithGregor(brokers = 3)
    void producerSurvivesTheStopOfItsLeader(Broker broker) throws Exception {
        broker.createTopic("orders", 1);
        broker.moveLeader("orders", 0, 1);
        var order = new ProducerRecord<String, String>("orders", "coffee");
        try (var producer = new KafkaProducer<>(broker.clientConfig(), new StringSerializer(), new StringSerializer())) {
            assertEquals(0, producer.send(order).get().offset());
            broker.stopBroker(1);
            assertEquals(1, producer.send(order).get().offset());
            assertEquals(2, partition(broker).isr().size());
            broker.startBroker(1);
            broker.moveLeader("orders", 0, 1);
            broker.restartBroker(1);
            assertNotEquals(1, partition(broker).leader().id());
            assertEquals(3, partition(broker).isr().size());
            assertEquals(2, producer.send(order).get().offset());
        }
    }

    private static TopicPartitionInfo partition(Broker broker) throws Exception {
        try (Admin admin = Admin.create(broker.clientConfig())) {
            return admin.describeTopics(List.of("orders")).allTopicNames().get().get("orders").partitions().get(0);
        }
    }
}
