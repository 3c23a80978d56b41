package io.github.gregorbroker.spring;

import org.junit.platform.launcher.LauncherSession;
import org.junit.platform.launcher.LauncherSessionListener;
import org.springframework.kafka.test.EmbeddedKafkaBroker;

/** Replaces Spring's broker classes when JUnit starts, whatever the order of the class path. */
public final class Installer implements LauncherSessionListener {
    static final String BACK_TO_KAFKA = "The system property gregor.embedded=false runs the tests on Apache Kafka.";
    private static boolean installed;

    @Override
    public void launcherSessionOpened(LauncherSession session) {
        install();
    }

    private static synchronized void install() {
        // A parent POM may add this package to modules that do not use Kafka.
        if (installed || Installer.class.getResource("/org/springframework/kafka/test/EmbeddedKafkaBroker.class") == null) {
            return;
        }
        if (enabled(System.getProperty("gregor.embedded", "true"))) {
            checkVersion(EmbeddedKafkaBroker.class.getPackage().getImplementationVersion());
            Replacement.defineAll();
            log("@EmbeddedKafka runs on gregor " + Installer.class.getPackage().getImplementationVersion() + ". " + BACK_TO_KAFKA);
        } else {
            log("@EmbeddedKafka runs on Apache Kafka, because gregor.embedded is false.");
        }
        installed = true;
    }

    static boolean enabled(String property) {
        if (!property.matches("(?i)true|false")) {
            throw new IllegalStateException("The system property gregor.embedded must be true or false, not \"" + property + "\".");
        }
        return Boolean.parseBoolean(property);
    }

    /** The version is null if Spring's classes are not in their own jar. */
    static void checkVersion(String version) {
        if (version != null && !version.startsWith("3.3.") && !version.startsWith("4.")) {
            throw new IllegalStateException(
                    "gregor-spring supports spring-kafka-test 3.3 and 4.x, but this project has " + version + ". " + BACK_TO_KAFKA);
        }
    }

    /** Uses no logger, because that would configure logging before the application does. */
    static void log(String line) {
        System.err.println("gregor-spring: " + line);
    }
}
