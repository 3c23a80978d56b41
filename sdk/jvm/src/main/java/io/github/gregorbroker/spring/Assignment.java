package io.github.gregorbroker.spring;

import java.time.Duration;
import java.util.Collection;
import java.util.List;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.clients.consumer.ConsumerRebalanceListener;
import org.apache.kafka.common.TopicPartition;
import org.springframework.util.Assert;

/** Waits for the first partitions that a consumer gets after it subscribes. */
final class Assignment implements ConsumerRebalanceListener {
    private static final Duration TIMEOUT = Duration.ofMinutes(1);
    private static final Duration POLL = Duration.ofMillis(20);

    private List<TopicPartition> assigned;

    private Assignment() {
    }

    static List<TopicPartition> await(Consumer<?, ?> consumer, List<String> topics) {
        Assignment listener = new Assignment();
        consumer.subscribe(topics, listener);
        long began = System.nanoTime();
        while (listener.assigned == null) {
            Assert.state(System.nanoTime() - began < TIMEOUT.toNanos(), "The consumer got no partitions of " + topics + " within a minute");
            consumer.poll(POLL);
        }
        return listener.assigned;
    }

    @Override
    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {
        assigned = List.copyOf(partitions);
    }

    @Override
    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {
        // Only new partitions matter.
    }
}
