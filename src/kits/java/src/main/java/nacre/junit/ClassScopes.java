package nacre.junit;

import java.lang.reflect.Modifier;
import java.util.Deque;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedDeque;
import org.junit.jupiter.api.extension.ExtensionContext;

/**
 * Finds the scope of a test class. A nested class without an annotation has that of the class in which it runs. If the
 * nested class is inherited, that is a subclass of the class that declares it, so reflection alone can't tell.
 */
final class ClassScopes {
    private static final Map<Class<?>, Scope> OF_OWNERS = new ConcurrentHashMap<>();
    /** The classes that JUnit is running, the latest first. Spring knows the class of a test, but not its context. */
    private static final Deque<ExtensionContext> RUNNING = new ConcurrentLinkedDeque<>();
    /** Spring calls the kit for every application, also in a module that has only JUnit 4. */
    private static final boolean HAS_JUNIT =
        ClassScopes.class.getResource("/org/junit/jupiter/api/extension/ExtensionContext.class") != null;

    private ClassScopes() {
    }

    static Scope enter(ExtensionContext context) {
        RUNNING.addFirst(context);
        return of(context);
    }

    static void leave(ExtensionContext context) {
        RUNNING.remove(context);
    }

    static void remove(Scope scope) {
        OF_OWNERS.values().remove(scope);
    }

    static Scope of(ExtensionContext context) {
        return OF_OWNERS.computeIfAbsent(ownerOf(context), Scope::new);
    }

    /** Returns the scope of a class that Spring names, or null if it has no {@link NacreTest}. */
    static Scope wantedBy(Class<?> test) {
        if (!HAS_JUNIT) {
            return null;
        }
        Class<?> owner = ownerOf(test);
        return Scope.isAnnotated(owner) ? OF_OWNERS.computeIfAbsent(owner, Scope::new) : null;
    }

    private static Class<?> ownerOf(ExtensionContext context) {
        Class<?> test = context.getRequiredTestClass();
        ExtensionContext around = context.getParent().filter(parent -> parent.getTestClass().isPresent()).orElse(null);
        return around == null || Scope.isAnnotated(test) ? test : ownerOf(around);
    }

    private static Class<?> ownerOf(Class<?> test) {
        boolean isNested = test.isMemberClass() && !Modifier.isStatic(test.getModifiers());
        if (!isNested || Scope.isAnnotated(test)) {
            return test;
        }
        for (ExtensionContext running : RUNNING) {
            if (test.getEnclosingClass().isAssignableFrom(running.getRequiredTestClass())) {
                return ownerOf(running);
            }
        }
        return ownerOf(test.getEnclosingClass());
    }
}
