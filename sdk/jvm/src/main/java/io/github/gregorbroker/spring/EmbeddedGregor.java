package io.github.gregorbroker.spring;

import io.github.gregorbroker.Broker;
import java.time.Duration;
import java.util.Arrays;
import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutionException;
import java.util.function.Function;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.apache.kafka.clients.admin.AdminClient;
import org.apache.kafka.clients.admin.CreateTopicsOptions;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.Consumer;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.util.Assert;

/** Spring's {@link EmbeddedKafkaBroker}, served by gregor. It throws the same types of exceptions as Spring's classes. */
public abstract class EmbeddedGregor implements EmbeddedKafkaBroker {
    /** The system property with the URL of the schema registry of the broker that started last. */
    public static final String SCHEMA_REGISTRY_PROPERTY = "gregor.embedded.schema-registry-url";

    private final String host;
    private final int count;
    private final int partitionsPerTopic;
    private final Set<String> topics = ConcurrentHashMap.newKeySet();
    private final Map<String, Object> brokerProperties = new LinkedHashMap<>();
    private int[] kafkaPorts = {};
    private String brokerListProperty = "spring.kafka.bootstrap-servers";
    private Duration adminTimeout = Duration.ofSeconds(DEFAULT_ADMIN_TIMEOUT);
    private volatile Broker gregor;

    EmbeddedGregor(String host, int count, int partitions, String... names) {
        this.host = host;
        this.count = count;
        partitionsPerTopic = partitions;
        if (names != null) {
            topics.addAll(List.of(names));
        }
    }

    /** Returns the gregor behind one of Spring's brokers, for fault rules, restarts and the schema registry. */
    public static Broker of(EmbeddedKafkaBroker broker) {
        Assert.state(broker instanceof EmbeddedGregor,
                "This broker is Apache Kafka, because gregor.embedded is false or the test does not run on the JUnit Platform");
        return ((EmbeddedGregor) broker).running();
    }

    /** Returns the port for a broker that asks for this one, or 0 for a free port. */
    abstract int choosePort(int port);

    /** Changes the test's settings, so that they mean to gregor what they mean to Spring's class. */
    abstract void translate(Map<String, String> settings);

    /** Spring hands out the address of the listener with a certain name, and gregor that of the first listener. */
    static void moveListenerFirst(Map<String, String> settings, String name) {
        settings.computeIfPresent("listeners", (key, listeners) -> Stream.of(listeners.split(","))
                .map(String::strip)
                .sorted(Comparator.comparing(listener -> !listener.startsWith(name + "://")))
                .collect(Collectors.joining(",")));
    }

    final Broker running() {
        Assert.notNull(gregor, BROKER_NEEDED);
        return gregor;
    }

    /** Spring's ids begin at 0. */
    final int idOf(int index) {
        Object first = brokerProperties.getOrDefault("node.id", brokerProperties.getOrDefault("broker.id", 0));
        return Integer.parseInt(first.toString().strip()) + index;
    }

    @Override
    public synchronized void afterPropertiesSet() {
        if (gregor != null) {
            return;
        }
        Map<String, String> settings = new LinkedHashMap<>();
        brokerProperties.forEach((key, value) -> settings.put(key, value.toString().strip()));
        if (replacesKafka3()) {
            // Kafka 4 rejects a timestamp that is more than an hour ahead. Kafka 3 has no limit, unless the older setting gives one.
            String limit = settings.getOrDefault("log.message.timestamp.difference.max.ms", String.valueOf(Long.MAX_VALUE));
            settings.putIfAbsent("log.message.timestamp.after.max.ms", limit);
        }
        translate(settings);
        gregor = Broker.builder()
                .brokers(count)
                .host(host)
                .ports(Arrays.stream(kafkaPorts).map(this::choosePort).toArray())
                .settings("node.id=" + idOf(0), "num.partitions=" + partitionsPerTopic)
                .settings("testing.enable=false") // These tests were written for Kafka's response to Metadata.
                .settings(settings.entrySet().stream().map(e -> e.getKey() + "=" + e.getValue()).toArray(String[]::new))
                .start();
        topics.forEach(name -> gregor.createTopic(name, partitionsPerTopic, count, Map.of()));
        String property = addressProperty();
        if (property != null) {
            System.setProperty(property, getBrokersAsString());
        }
        System.setProperty(SPRING_EMBEDDED_KAFKA_BROKERS, getBrokersAsString());
        System.setProperty(SCHEMA_REGISTRY_PROPERTY, gregor.schemaRegistryUrl());
    }

    /** Only spring-kafka 3, which embeds Kafka 3, has a broker with ZooKeeper. */
    private static boolean replacesKafka3() {
        return EmbeddedKafkaBroker.class.getResource("EmbeddedKafkaZKBroker.class") != null;
    }

    private String addressProperty() {
        return brokerListProperty == null ? System.getProperty(BROKER_LIST_PROPERTY) : brokerListProperty;
    }

    /** Removes the system property with this broker's addresses, unless another broker has set the property since. */
    final void withdrawAddresses() {
        String property = addressProperty();
        if (gregor != null && property != null) {
            System.getProperties().remove(property, getBrokersAsString());
        }
    }

    @Override
    public synchronized void destroy() {
        if (gregor != null) {
            gregor.close();
        }
    }

    @Override
    public EmbeddedKafkaBroker kafkaPorts(int... ports) {
        Assert.isTrue(ports.length == count, count + " brokers need as many ports, not " + Arrays.toString(ports) + "; 0 is a free port");
        kafkaPorts = ports.clone();
        return this;
    }

    @Override
    public EmbeddedKafkaBroker brokerProperties(Map<String, String> properties) {
        brokerProperties.putAll(properties);
        return this;
    }

    /** Sets one broker setting. */
    public EmbeddedKafkaBroker brokerProperty(String key, Object value) {
        brokerProperties.put(key, value);
        return this;
    }

    @Override
    public EmbeddedKafkaBroker brokerListProperty(String name) {
        brokerListProperty = name;
        return this;
    }

    @Override
    public EmbeddedKafkaBroker adminTimeout(int seconds) {
        setAdminTimeout(seconds);
        return this;
    }

    /** Limits the wait for added topics. */
    public void setAdminTimeout(int seconds) {
        adminTimeout = Duration.ofSeconds(seconds);
    }

    @Override
    public String getBrokersAsString() {
        return running().bootstrapServers();
    }

    @Override
    public Set<String> getTopics() {
        return new HashSet<>(topics);
    }

    @Override
    public int getPartitionsPerTopic() {
        return partitionsPerTopic;
    }

    /** Calls a function with an admin client, which is closed afterwards. */
    public <T> T doWithAdminFunction(Function<AdminClient, T> action) {
        try (AdminClient admin = AdminClient.create(running().clientConfig())) {
            return action.apply(admin);
        }
    }

    /** Is {@link #doWithAdminFunction} without a result. */
    public void doWithAdmin(java.util.function.Consumer<AdminClient> action) {
        doWithAdminFunction(admin -> {
            action.accept(admin);
            return null;
        });
    }

    @Override
    public void addTopics(String... names) {
        requireSuccess(addTopicsWithResults(names));
    }

    @Override
    public void addTopics(NewTopic... added) {
        requireSuccess(addTopicsWithResults(added));
    }

    @Override
    public Map<String, Exception> addTopicsWithResults(String... names) {
        return create(Stream.of(names).distinct().map(name -> new NewTopic(name, partitionsPerTopic, (short) count)));
    }

    @Override
    public Map<String, Exception> addTopicsWithResults(NewTopic... added) {
        for (NewTopic topic : added) {
            Assert.isTrue(!topics.contains(topic.name()), "The topic already exists: " + topic);
            Assert.isTrue(topic.replicationFactor() <= count, "The replication factor exceeds the number of brokers: " + topic);
        }
        return create(Stream.of(added));
    }

    /** Returns the error of each topic, or null for a topic that was created. */
    private Map<String, Exception> create(Stream<NewTopic> added) {
        Map<String, Exception> results = new HashMap<>();
        CreateTopicsOptions options = new CreateTopicsOptions().timeoutMs((int) adminTimeout.toMillis());
        doWithAdmin(admin -> admin.createTopics(added.collect(Collectors.toList()), options).values().forEach((name, creation) -> {
            topics.add(name);
            try {
                creation.get();
                results.put(name, null);
            } catch (ExecutionException e) {
                results.put(name, e);
            } catch (InterruptedException e) {
                Thread.currentThread().interrupt();
                results.put(name, e);
            }
        }));
        return results;
    }

    private static void requireSuccess(Map<String, Exception> results) {
        for (Exception error : results.values()) {
            if (error != null) {
                throw new KafkaException(error);
            }
        }
    }

    @Override
    public void consumeFromEmbeddedTopics(Consumer<?, ?> consumer, boolean seekToEnd, String... names) {
        List<String> wanted = List.of(names);
        Assert.state(topics.containsAll(wanted), "Some of " + wanted + " are not in embedded topic list " + topics);
        List<TopicPartition> assigned = Assignment.await(consumer, wanted);
        Map<TopicPartition, Long> offsets = seekToEnd ? consumer.endOffsets(assigned) : consumer.beginningOffsets(assigned);
        offsets.forEach(consumer::seek);
    }

    @Override
    public void consumeFromEmbeddedTopics(Consumer<?, ?> consumer, String... names) {
        consumeFromEmbeddedTopics(consumer, false, names);
    }

    @Override
    public void consumeFromAnEmbeddedTopic(Consumer<?, ?> consumer, boolean seekToEnd, String name) {
        consumeFromEmbeddedTopics(consumer, seekToEnd, name);
    }

    @Override
    public void consumeFromAnEmbeddedTopic(Consumer<?, ?> consumer, String name) {
        consumeFromEmbeddedTopics(consumer, false, name);
    }

    @Override
    public void consumeFromAllEmbeddedTopics(Consumer<?, ?> consumer, boolean seekToEnd) {
        consumeFromEmbeddedTopics(consumer, seekToEnd, topics.toArray(String[]::new));
    }

    @Override
    public void consumeFromAllEmbeddedTopics(Consumer<?, ?> consumer) {
        consumeFromAllEmbeddedTopics(consumer, false);
    }
}
