package nacre.junit;

import java.lang.reflect.AnnotatedElement;
import java.lang.reflect.Modifier;
import java.nio.file.Paths;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.extension.ExtensionContext.Store.CloseableResource;
import org.junit.platform.commons.support.AnnotationSupport;

/** The time for which a node lives: one test, or one class. The node starts when somebody first asks for it. */
final class Scope implements CloseableResource, AutoCloseable {
    /** Spring knows the class of a test but not JUnit's context, so it finds the node here. */
    private static final Map<Class<?>, Scope> OF_CLASSES = new ConcurrentHashMap<>();

    /** The class or the method whose annotation has the settings. */
    final AnnotatedElement owner;
    private final List<Runnable> clients = new CopyOnWriteArrayList<>();
    private Nacre node;

    Scope(AnnotatedElement owner) {
        this.owner = owner;
    }

    /** Returns the scope of a class. A nested class without an annotation has that of the class around it. */
    static Scope of(Class<?> test) {
        return OF_CLASSES.computeIfAbsent(ownerOf(test), Scope::new);
    }

    static boolean isWantedBy(Class<?> test) {
        return test != null && isAnnotated(ownerOf(test));
    }

    static boolean isAnnotated(AnnotatedElement element) {
        return AnnotationSupport.isAnnotated(element, NacreTest.class);
    }

    private static Class<?> ownerOf(Class<?> test) {
        boolean isNested = test.isMemberClass() && !Modifier.isStatic(test.getModifiers());
        return isNested && !isAnnotated(test) ? ownerOf(test.getEnclosingClass()) : test;
    }

    synchronized Nacre node() {
        if (node == null) {
            Nacre.Builder builder = Nacre.builder();
            AnnotationSupport.findAnnotation(owner, NacreTest.class).ifPresent(settings -> apply(settings, builder));
            node = builder.start();
        }
        return node;
    }

    synchronized Optional<Nacre> started() {
        return Optional.ofNullable(node);
    }

    /** Has a client closed while the node still answers. */
    void closeFirst(Runnable client) {
        clients.add(0, client);
    }

    @Override
    public void close() {
        OF_CLASSES.values().remove(this);
        try {
            clients.forEach(Runnable::run);
        } finally {
            clients.clear();
            started().ifPresent(Nacre::close);
        }
    }

    private static void apply(NacreTest settings, Nacre.Builder builder) {
        if (!settings.preload().isEmpty()) {
            builder.preload(Paths.get(settings.preload()));
        }
        for (String property : settings.properties()) {
            String[] parts = property.split("=", 2);
            if (parts.length < 2) {
                throw new NacreException("a property of @NacreTest must be name=value: " + property);
            }
            builder.property(parts[0].trim(), parts[1].trim());
        }
        builder.flags(settings.flags());
    }
}
