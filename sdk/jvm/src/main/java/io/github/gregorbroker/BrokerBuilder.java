package io.github.gregorbroker;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;

/** The options of a {@link Broker} that has not started yet. */
public final class BrokerBuilder {
    private final List<String> flags = new ArrayList<>();
    private final Map<String, String> users = new LinkedHashMap<>();

    BrokerBuilder() {
    }

    /** Sets how many brokers the cluster has. The default is 1. */
    public BrokerBuilder brokers(int count) {
        return add("--nodes=", String.valueOf(count));
    }

    /** Adds broker settings, such as {@code "num.partitions=3"}. */
    public BrokerBuilder settings(String... settings) {
        return add("--override=", settings);
    }

    /** Sets one port for each broker. 0 stands for a free port, which is the default. */
    public BrokerBuilder ports(int... ports) {
        for (int port : ports) {
            add("--broker-ports=", String.valueOf(port));
        }
        return this;
    }

    /** Sets the advertised host, by default 127.0.0.1. Unless it is on loopback, the brokers listen on all interfaces. */
    public BrokerBuilder host(String host) {
        return add("--host=", host);
    }

    /** Requires SASL, and adds a user for PLAIN and SCRAM. */
    public BrokerBuilder user(String name, String password) {
        if (name.contains(":")) {
            throw new GregorException("the name of a user cannot have a colon");
        }
        users.put(name, password);
        return add("--user=", name + ":" + password);
    }

    /** Requires TLS, with generated certificates. */
    public BrokerBuilder tls() {
        flags.add("--tls");
        return this;
    }

    /** Denies what no ACL allows, except to these users. */
    public BrokerBuilder acls(String... superUsers) {
        flags.add("--acls=");
        return add("--acls=", superUsers);
    }

    /** Starts the brokers, and returns when clients can connect. */
    public Broker start() {
        return new Broker(new DevProcess(flags), new LinkedHashMap<>(users));
    }

    private BrokerBuilder add(String flag, String... values) {
        for (String value : values) {
            flags.add(flag + value);
        }
        return this;
    }
}
