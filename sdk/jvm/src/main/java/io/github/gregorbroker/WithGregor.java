package io.github.gregorbroker;

import java.lang.annotation.Documented;
import java.lang.annotation.ElementType;
import java.lang.annotation.Inherited;
import java.lang.annotation.Retention;
import java.lang.annotation.RetentionPolicy;
import java.lang.annotation.Target;
import org.junit.jupiter.api.extension.ExtendWith;

/**
 * Gives each test that has a {@link Broker} parameter an empty broker, and stops the broker after the test.
 * The test's {@code @BeforeEach} and {@code @AfterEach} methods get the same broker. If a {@code @BeforeAll} method
 * has the parameter, the tests of the class share that broker. An annotation on a method replaces the class's.
 */
@Documented
@Inherited
@Retention(RetentionPolicy.RUNTIME)
@Target({ElementType.TYPE, ElementType.METHOD})
@ExtendWith(GregorExtension.class)
public @interface WithGregor {
    /** How many brokers the cluster has. */
    int brokers() default 1;

    /** Broker settings, such as {@code "num.partitions=3"}. */
    String[] settings() default {};

    /** Users, such as {@code "alice:secret"}. With users, clients need SASL, with PLAIN or SCRAM. */
    String[] users() default {};

    /** Whether clients need TLS. {@link Broker#clientConfig()} has the generated certificates. */
    boolean tls() default false;

    /** The super users, such as {@code "alice"}. If there is one, all other users may do only what ACLs allow. */
    String[] acls() default {};
}
