/**
 * Runs Spring's {@code @EmbeddedKafka} on gregor. Spring has no extension point for its broker, so {@link Installer} replaces
 * Spring's two broker classes before they are loaded. Spring still reads the annotation, caches contexts and injects the broker.
 * Tests need only {@link EmbeddedGregor#of}. The other classes are public because JUnit or the replaced classes use them.
 */
package io.github.gregorbroker.spring;
