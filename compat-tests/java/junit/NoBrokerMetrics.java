package gregor;

import net.bytebuddy.ByteBuddy;
import net.bytebuddy.agent.ByteBuddyAgent;
import net.bytebuddy.asm.Advice;
import net.bytebuddy.dynamic.loading.ClassReloadingStrategy;
import net.bytebuddy.matcher.ElementMatchers;
import org.apache.kafka.clients.consumer.ShareConsumerTest;
import org.junit.platform.launcher.LauncherSession;
import org.junit.platform.launcher.LauncherSessionListener;

/**
 * Skips ShareConsumerTest.tearDown, which only clears the metrics of brokers in the test's process. The tests are of an older release
 * than the other jars (junit.pom.xml), and those no longer have the method that it calls.
 */
public class NoBrokerMetrics implements LauncherSessionListener {
    public static class Skip {
        @Advice.OnMethodEnter(skipOn = Advice.OnNonDefaultValue.class)
        static boolean enter() {
            return true;
        }
    }

    @Override
    public void launcherSessionOpened(LauncherSession session) {
        ByteBuddyAgent.install();
        new ByteBuddy().redefine(ShareConsumerTest.class)
            .visit(Advice.to(Skip.class).on(ElementMatchers.named("tearDown")))
            .make().load(ShareConsumerTest.class.getClassLoader(), ClassReloadingStrategy.fromInstalledAgent());
    }
}
