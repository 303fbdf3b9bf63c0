package nacre.junit;

import java.lang.reflect.AnnotatedElement;
import java.nio.file.Paths;
import java.util.List;
import java.util.Optional;
import java.util.concurrent.CopyOnWriteArrayList;
import org.junit.jupiter.api.extension.ExtensionContext.Store.CloseableResource;
import org.junit.platform.commons.support.AnnotationSupport;

/** The time for which a node or a cluster lives: one test, or one class. It starts when somebody first asks for it. */
final class Scope implements CloseableResource, AutoCloseable {
    /** The class or the method whose annotation has the settings. */
    final AnnotatedElement owner;
    private final List<Runnable> clients = new CopyOnWriteArrayList<>();
    private NacreRegistry registry;
    /** Whether the faults of the last test could not be undone. */
    private volatile boolean isBroken;

    Scope(AnnotatedElement owner) {
        this.owner = owner;
    }

    static boolean isAnnotated(AnnotatedElement element) {
        return AnnotationSupport.isAnnotated(element, NacreTest.class);
    }

    /** Returns the node or the cluster for a parameter of this type. */
    synchronized NacreRegistry registry(Class<?> type) {
        if (registry == null) {
            Optional<NacreTest> settings = AnnotationSupport.findAnnotation(owner, NacreTest.class);
            Nacre.Builder builder = Nacre.builder();
            settings.ifPresent(found -> apply(found, builder));
            boolean isCluster = type == NacreCluster.class || settings.filter(NacreTest::cluster).isPresent();
            registry = isCluster ? builder.startCluster() : builder.start();
        }
        // A second registry would be one that the application doesn't use, so its faults would prove nothing.
        if (!type.isInstance(registry)) {
            throw new NacreException(registry instanceof Nacre
                ? "this test already has a single node; use @NacreTest(cluster = true) and only NacreCluster"
                : "this test has a cluster; take a NacreCluster, and a member from its nodes()");
        }
        return registry;
    }

    synchronized Optional<NacreRegistry> started() {
        return Optional.ofNullable(registry);
    }

    /** Tries again what has failed after the last test. If that fails too, this test fails with the reason. */
    void beforeTest() {
        if (isBroken) {
            started().ifPresent(NacreRegistry::recover);
            isBroken = false;
        }
    }

    /** A test that leaves a shared node down or with a fault must not fail the next ones. */
    void afterTest() {
        started().ifPresent(shared -> isBroken = !Chores.attempt("heal and start " + shared, shared::recover));
    }

    /** Has a client closed while the node still answers. */
    void closeFirst(Runnable client) {
        clients.add(0, client);
    }

    @Override
    public void close() {
        ClassScopes.remove(this);
        clients.forEach(client -> Chores.attempt("close the application", client));
        clients.clear();
        started().ifPresent(last -> Chores.attempt("remove " + last, last::close));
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
