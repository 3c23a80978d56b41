package io.github.gregorbroker.spring;

import java.io.IOException;
import java.io.InputStream;
import java.lang.invoke.MethodHandles;
import java.util.Arrays;
import java.util.stream.Stream;
import org.springframework.asm.ClassReader;
import org.springframework.asm.ClassVisitor;
import org.springframework.asm.ClassWriter;
import org.springframework.asm.MethodVisitor;
import org.springframework.asm.Opcodes;
import org.springframework.asm.Type;
import org.springframework.kafka.test.EmbeddedKafkaBroker;

/**
 * Writes a class with the name and the public methods of one of Spring's broker classes. Each method calls the method with the same
 * name and parameters in a base class of ours, or says that it is not supported. The class cannot be compiled in advance, because
 * its signatures have types of Kafka's server, which differ between the versions of Spring.
 */
final class Replacement extends ClassVisitor {
    private final ClassWriter writer = new ClassWriter(ClassWriter.COMPUTE_MAXS);
    private final String simpleName;
    private final Class<?> base;

    private Replacement(String simpleName, Class<?> base) {
        super(Opcodes.ASM9);
        this.simpleName = simpleName;
        this.base = base;
    }

    static void defineAll() {
        new Replacement("EmbeddedKafkaKraftBroker", KraftBrokerBase.class).define();
        new Replacement("EmbeddedKafkaZKBroker", ZkBrokerBase.class).define();
    }

    private void define() {
        try (InputStream original = EmbeddedKafkaBroker.class.getResourceAsStream(simpleName + ".class")) {
            if (original == null) {
                return; // spring-kafka 4 has no broker with ZooKeeper.
            }
            new ClassReader(original).accept(this, ClassReader.SKIP_CODE);
            MethodHandles.privateLookupIn(EmbeddedKafkaBroker.class, MethodHandles.lookup()).defineClass(writer.toByteArray());
        } catch (IOException | IllegalAccessException | LinkageError e) {
            throw new IllegalStateException("gregor-spring cannot replace Spring's " + simpleName
                    + ", which must be on the class path and must not be loaded before JUnit starts. " + Installer.BACK_TO_KAFKA, e);
        }
    }

    @Override
    public void visit(int version, int access, String name, String signature, String superName, String[] interfaces) {
        writer.visit(version, access, name, null, Type.getInternalName(base), interfaces);
    }

    @Override
    public MethodVisitor visitMethod(int access, String name, String descriptor, String signature, String[] exceptions) {
        if ((access & Opcodes.ACC_PUBLIC) == 0) {
            return null;
        }
        MethodVisitor code = writer.visitMethod(access, name, descriptor, signature, exceptions);
        code.visitCode();
        Type method = Type.getMethodType(descriptor);
        inBase(name).filter(target -> Arrays.equals(target.getArgumentTypes(), method.getArgumentTypes())).findFirst()
                .ifPresentOrElse(target -> callBase(code, name, method, target), () -> throwUnsupported(code, name));
        code.visitMaxs(0, 0);
        code.visitEnd();
        return null;
    }

    private Stream<Type> inBase(String name) {
        if ("<init>".equals(name)) {
            return Stream.of(base.getDeclaredConstructors()).map(Type::getType);
        }
        return Stream.of(base.getMethods())
                .filter(method -> method.getName().equals(name) && !method.getDeclaringClass().isInterface())
                .map(Type::getType);
    }

    private void callBase(MethodVisitor code, String name, Type method, Type target) {
        code.visitVarInsn(Opcodes.ALOAD, 0);
        int slot = 1;
        for (Type argument : method.getArgumentTypes()) {
            code.visitVarInsn(argument.getOpcode(Opcodes.ILOAD), slot);
            slot += argument.getSize();
        }
        code.visitMethodInsn(Opcodes.INVOKESPECIAL, Type.getInternalName(base), name, target.getDescriptor(), false);
        Type result = method.getReturnType();
        if (!result.equals(target.getReturnType())) { // A method that returns this has the type of Spring's class.
            code.visitTypeInsn(Opcodes.CHECKCAST, result.getInternalName());
        }
        code.visitInsn(result.getOpcode(Opcodes.IRETURN));
    }

    private void throwUnsupported(MethodVisitor code, String name) {
        String exception = Type.getInternalName(UnsupportedOperationException.class);
        code.visitTypeInsn(Opcodes.NEW, exception);
        code.visitInsn(Opcodes.DUP);
        code.visitLdcInsn("gregor-spring does not support " + simpleName + "." + name + "(). " + Installer.BACK_TO_KAFKA);
        code.visitMethodInsn(Opcodes.INVOKESPECIAL, exception, "<init>", "(Ljava/lang/String;)V", false);
        code.visitInsn(Opcodes.ATHROW);
    }
}
