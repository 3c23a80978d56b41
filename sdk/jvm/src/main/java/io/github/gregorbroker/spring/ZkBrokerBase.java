package io.github.gregorbroker.spring;

import java.util.Map;
import java.util.stream.Stream;
import org.springframework.kafka.test.EmbeddedKafkaBroker;
import org.springframework.kafka.test.core.BrokerAddress;

/** What gregor offers of {@code EmbeddedKafkaZKBroker}, the default of spring-kafka 3.3. No ZooKeeper runs. */
public abstract class ZkBrokerBase extends EmbeddedGregor {
    private static final int DEFAULT_PARTITIONS = 2;

    protected ZkBrokerBase(int count) {
        this(count, false);
    }

    protected ZkBrokerBase(int count, boolean controlledShutdown, String... topics) {
        this(count, controlledShutdown, DEFAULT_PARTITIONS, topics);
    }

    @SuppressWarnings("this-escape")
    protected ZkBrokerBase(int count, boolean controlledShutdown, int partitions, String... topics) {
        super(LOOPBACK, count, partitions, topics);
        super.brokerProperty("default.replication.factor", count);
        super.brokerProperty("controlled.shutdown.enable", controlledShutdown);
    }

    @Override
    void translate(Map<String, String> settings) {
        settings.replace("authorizer.class.name",
                "kafka.security.authorizer.AclAuthorizer", "org.apache.kafka.metadata.authorizer.StandardAuthorizer");
        moveListenerFirst(settings, "PLAINTEXT");
    }

    @Override
    int choosePort(int port) {
        return port;
    }

    /** Like Spring's class, and unlike its class for KRaft, this broker does not leave its addresses to later tests. */
    @Override
    public synchronized void destroy() {
        withdrawAddresses();
        super.destroy();
    }

    /** The addresses of the brokers, in the order of their ids. */
    public BrokerAddress[] getBrokerAddresses() {
        return Stream.of(getBrokersAsString().split(",")).map(BrokerAddress::fromAddress).toArray(BrokerAddress[]::new);
    }

    /** The address of the broker with this index. */
    public BrokerAddress getBrokerAddress(int index) {
        return getBrokerAddresses()[index];
    }

    /** Stops the broker at this address, if there is one. */
    public void bounce(BrokerAddress address) {
        BrokerAddress[] addresses = getBrokerAddresses();
        for (int index = 0; index < addresses.length; index++) {
            if (addresses[index].getPort() == address.getPort()) {
                running().stopBroker(idOf(index));
            }
        }
    }

    /** Starts a stopped broker. */
    public void restart(int index) {
        running().startBroker(idOf(index));
    }

    /** Has no effect. Spring calls it for every annotation. */
    public EmbeddedKafkaBroker zkPort(int ignored) {
        return this;
    }

    /** Has no effect. Spring calls it for every annotation. */
    public EmbeddedKafkaBroker zkConnectionTimeout(int ignored) {
        return this;
    }

    /** Has no effect. Spring calls it for every annotation. */
    public EmbeddedKafkaBroker zkSessionTimeout(int ignored) {
        return this;
    }
}
