package io.github.gregorbroker.spring;

import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;

/** What gregor offers of Spring's {@code EmbeddedKafkaKraftBroker}. */
public abstract class KraftBrokerBase extends EmbeddedGregor {
    @SuppressWarnings("this-escape")
    protected KraftBrokerBase(int count, int partitions, String... topics) {
        super("localhost", count, partitions, topics);
        super.brokerProperty("default.replication.factor", 1);
        // Kafka's test kit defines the first two names, so tests use them in the setting "listeners".
        super.brokerProperty("listener.security.protocol.map",
                "EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL");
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
