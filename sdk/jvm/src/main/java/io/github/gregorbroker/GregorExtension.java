package io.github.gregorbroker;

import java.lang.reflect.Constructor;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolutionException;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.junit.platform.commons.support.AnnotationSupport;

/** Implements {@link WithGregor}. */
final class GregorExtension implements ParameterResolver {
    private static final ExtensionContext.Namespace NAMESPACE = ExtensionContext.Namespace.create(GregorExtension.class);

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        return parameter.getParameter().getType() == Broker.class;
    }

    @Override
    public Broker resolveParameter(ParameterContext parameter, ExtensionContext context) {
        if (parameter.getDeclaringExecutable() instanceof Constructor) {
            // JUnit calls constructors in the context of the class, so all tests would share the broker unawares.
            throw new ParameterResolutionException("Take the Broker as a parameter of a test, @BeforeEach or @BeforeAll method");
        }
        // A store also looks in the stores of the enclosing contexts, which is how tests find the broker of @BeforeAll.
        return context.getStore(NAMESPACE).getOrComputeIfAbsent(nearest(context), Running::new, Running.class).broker;
    }

    private static WithGregor nearest(ExtensionContext context) {
        return AnnotationSupport.findAnnotation(context.getElement(), WithGregor.class)
                .orElseGet(() -> nearest(context.getParent().orElseThrow()));
    }

    /** JUnit closes this when the context ends: before 5.13 as a CloseableResource, and since then as an AutoCloseable. */
    @SuppressWarnings("deprecation")
    private static final class Running implements AutoCloseable, ExtensionContext.Store.CloseableResource {
        private final Broker broker;

        Running(WithGregor options) {
            BrokerBuilder builder = Broker.builder().brokers(options.brokers()).settings(options.settings());
            for (String login : options.users()) {
                String[] parts = login.split(":", 2);
                builder.user(parts[0], parts.length == 2 ? parts[1] : ""); // The broker rejects a missing password.
            }
            if (options.tls()) {
                builder.tls();
            }
            if (options.acls().length > 0) {
                builder.acls(options.acls());
            }
            broker = builder.start();
        }

        @Override
        public void close() {
            broker.close();
        }
    }
}
