package io.github.gregorbroker;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.net.HttpURLConnection;
import java.net.Proxy;
import java.net.URI;
import java.nio.file.Path;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;

/** A running broker, or a cluster of several, on free loopback ports. It ends at {@link #close}, or with this JVM. */
public final class Broker implements AutoCloseable {
    private final DevProcess process;
    private final Map<String, String> users;

    Broker(DevProcess process, Map<String, String> users) {
        this.users = users;
        this.process = process;
    }

    /** Starts an empty broker with settings such as {@code "num.partitions=3"}, and returns when clients can connect. */
    public static Broker start(String... settings) {
        return startCluster(1, settings);
    }

    /** Starts a cluster whose brokers have the ids 1, 2 and so on. */
    public static Broker startCluster(int brokers, String... settings) {
        return startCluster(brokers, Map.of(), settings);
    }

    /** Starts a cluster whose clients need SASL_PLAINTEXT, with PLAIN or SCRAM. {@code users} has the passwords by user name. */
    public static Broker startCluster(int brokers, Map<String, String> users, String... settings) {
        BrokerBuilder builder = builder().brokers(brokers).settings(settings);
        users.forEach(builder::user);
        return builder.start();
    }

    /** Offers all options, as in {@code Broker.builder().tls().user("alice", "secret").start()}. */
    public static BrokerBuilder builder() {
        return new BrokerBuilder();
    }

    /** A new map with the settings for a client of kafka-clients. If the broker has users, the client logs in as the first one. */
    public Map<String, Object> clientConfig() {
        return users.isEmpty() ? connectionConfig() : clientConfig(users.keySet().iterator().next());
    }

    /** A new map with the settings for a client that logs in as this user. */
    public Map<String, Object> clientConfig(String user) {
        if (!users.containsKey(user)) {
            throw new GregorException("the broker was started without the user " + quote(user));
        }
        Map<String, Object> config = connectionConfig();
        config.put("sasl.mechanism", "PLAIN");
        config.put("sasl.jaas.config", "org.apache.kafka.common.security.plain.PlainLoginModule required username=" + quote(user)
                + " password=" + quote(users.get(user)) + ";");
        return config;
    }

    /** With TLS, the PEM file with the certificate that clients must trust. Otherwise the name is empty. */
    public String caFile() {
        return ready("ca_file");
    }

    /** With TLS, the PEM file with the certificate and the key of {@code User:CN=client}. Otherwise the name is empty. */
    public String clientCertFile() {
        return ready("client_cert_file");
    }

    /** The value for a client's {@code bootstrap.servers}: the {@code host:port} of each broker, in the order of their ids. */
    public String bootstrapServers() {
        return ready("bootstrap_servers");
    }

    /** The value for a serializer's {@code schema.registry.url}. */
    public String schemaRegistryUrl() {
        return ready("schema_registry_url");
    }

    /** The URL below which {@code /ui/}, {@code /metrics} and {@code /test/} are served. */
    public String httpUrl() {
        return ready("http_url");
    }

    /** The cluster id, which is new at each start. */
    public String clusterId() {
        return ready("cluster_id");
    }

    /** The temporary directory with the broker's data. */
    public Path dataDir() {
        return Path.of(ready("data_dir"));
    }

    /** The id of the broker's process. */
    public long pid() {
        return ((Number) process.ready().get("pid")).longValue();
    }

    /** The broker's latest warnings and errors. */
    public String log() {
        return process.log();
    }

    /** Creates a topic with the broker's default replication factor. */
    public void createTopic(String name, int partitions) {
        createTopic(name, partitions, Map.of());
    }

    /** Creates a topic with settings, such as {@code Map.of("cleanup.policy", "compact")}. */
    public void createTopic(String name, int partitions, Map<String, String> configs) {
        request("POST", "topics", Map.of("name", name, "partitions", partitions, "configs", configs));
    }

    /** Creates a topic with its own replication factor. */
    public void createTopic(String name, int partitions, int replicationFactor, Map<String, String> configs) {
        request("POST", "topics",
                Map.of("name", name, "partitions", partitions, "replication_factor", replicationFactor, "configs", configs));
    }

    /** Removes all topics, groups, transactions and fault rules, and starts stopped brokers. Create new clients afterwards. */
    public void reset() {
        request("POST", "reset", Map.of());
    }

    /** Adds a fault rule. */
    public Fault inject(FaultRule rule) {
        return new Fault(this, request("POST", "faults", rule.fields()));
    }

    /** Removes all fault rules. Requests that the rules were delaying continue. */
    public void clearFaults() {
        request("DELETE", "faults", null);
    }

    /** Makes the broker with this id the leader of a partition. */
    public void moveLeader(String topic, int partition, int broker) {
        request("POST", "leader", Map.of("topic", topic, "partition", partition, "broker", broker));
    }

    /** Expires the session of a group member. */
    public void expireMember(String group, String memberId) {
        request("POST", "expire", Map.of("group", group, "member_id", memberId));
    }

    /** Stops the broker with this id, and returns when its partitions have other leaders. The broker keeps its data. */
    public void stopBroker(int broker) {
        request("POST", "stop", Map.of("broker", broker));
    }

    /** Starts a stopped broker on its port, and returns when its replicas are in sync. */
    public void startBroker(int broker) {
        request("POST", "start", Map.of("broker", broker));
    }

    /** Stops the broker with this id, and starts it again. */
    public void restartBroker(int broker) {
        stopBroker(broker);
        startBroker(broker);
    }

    /** Stops the broker and deletes its data. Throws {@link GregorException} if the broker had crashed. */
    @Override
    public void close() {
        process.stop();
    }

    Object request(String method, String route, Map<String, ?> body) {
        String what = method + " /test/" + route + ": ";
        try {
            // No proxy reaches our loopback.
            HttpURLConnection http = (HttpURLConnection) URI.create(httpUrl() + "/test/" + route).toURL().openConnection(Proxy.NO_PROXY);
            http.setRequestMethod(method);
            http.setReadTimeout(DevProcess.TIMEOUT_SECONDS * 1000);
            http.setRequestProperty("Connection", "close");
            if (body != null) {
                http.setRequestProperty("Content-Type", "application/json");
                http.setDoOutput(true);
                try (OutputStream out = http.getOutputStream()) {
                    out.write(Json.write(body).getBytes(UTF_8));
                }
            }
            boolean ok = http.getResponseCode() < HttpURLConnection.HTTP_BAD_REQUEST;
            try (InputStream in = ok ? http.getInputStream() : http.getErrorStream()) {
                String text = in == null ? http.getResponseMessage() : new String(in.readAllBytes(), UTF_8);
                Object json = text.startsWith("{") || text.startsWith("[") ? Json.parse(text) : null;
                if (ok) {
                    return json;
                }
                throw new GregorException(what + (json instanceof Map ? ((Map<?, ?>) json).get("error") : text.strip()));
            }
        } catch (IOException e) {
            throw new GregorException(what + "the broker does not respond: " + e.getMessage() + "\n" + log(), e);
        }
    }

    private Map<String, Object> connectionConfig() {
        Map<String, Object> config = new HashMap<>();
        config.put("bootstrap.servers", bootstrapServers());
        config.put("security.protocol", ready("security_protocol"));
        if (!caFile().isEmpty()) {
            config.put("ssl.truststore.type", "PEM");
            config.put("ssl.truststore.location", caFile());
            config.put("ssl.keystore.type", "PEM");
            config.put("ssl.keystore.location", clientCertFile());
        }
        return config;
    }

    private static String quote(String text) {
        return '"' + text.replace("\\", "\\\\").replace("\"", "\\\"").replace("\n", "\\n").replace("\r", "\\r") + '"';
    }

    private String ready(String field) {
        return Objects.toString(process.ready().get(field), "");
    }
}
