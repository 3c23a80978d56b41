package io.github.gregorbroker;

import java.lang.reflect.Constructor;
import java.util.List;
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
            broker = Broker.launch(options.brokers(), List.of(options.users()), options.settings());
        }

        @Override
        public void close() {
            broker.close();
        }
    }
}
