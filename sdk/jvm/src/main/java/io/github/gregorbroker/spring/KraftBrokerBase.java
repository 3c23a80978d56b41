package io.github.gregorbroker.spring;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.util.Map;

/** What gregor offers of Spring's {@code EmbeddedKafkaKraftBroker}. */
public abstract class KraftBrokerBase extends EmbeddedGregor {
    protected KraftBrokerBase(int count, int partitions, String... topics) {
        super("localhost", count, partitions, topics);
    }

    @Override
    void translate(Map<String, String> settings) {
        settings.putIfAbsent("default.replication.factor", "1");
        settings.remove("log.dirs"); // Spring's class ignores it, so the brokers of cached contexts may name the same directory.
        if (settings.keySet().stream().anyMatch(key -> key.contains("listener"))) {
            // Such settings refer to the listeners of Kafka's test kit, EXTERNAL and CONTROLLER.
            settings.putIfAbsent("listeners", "EXTERNAL://localhost:0");
            settings.putIfAbsent("listener.security.protocol.map",
                    "EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL");
            moveListenerFirst(settings, "EXTERNAL");
        }
    }

    /** Spring's class ignores its ports, so suites exist in which several running brokers name the same port. */
    @Override
    int choosePort(int port) {
        if (port == 0) {
            return 0;
        }
        try (ServerSocket probe = new ServerSocket(port, 1, InetAddress.getByName(LOOPBACK))) {
            return probe.getLocalPort();
        } catch (IOException e) {
            Installer.log("the broker takes a free port in place of " + port + ": " + e.getMessage());
            return 0;
        }
    }
}
