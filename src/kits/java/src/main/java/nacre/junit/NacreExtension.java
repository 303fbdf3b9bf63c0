package nacre.junit;

import java.lang.reflect.Method;
import org.junit.jupiter.api.extension.AfterAllCallback;
import org.junit.jupiter.api.extension.AfterEachCallback;
import org.junit.jupiter.api.extension.BeforeAllCallback;
import org.junit.jupiter.api.extension.BeforeEachCallback;
import org.junit.jupiter.api.extension.ExtensionContext;
import org.junit.jupiter.api.extension.ExtensionContext.Namespace;
import org.junit.jupiter.api.extension.ParameterContext;
import org.junit.jupiter.api.extension.ParameterResolver;
import org.opentest4j.TestAbortedException;

/** The extension behind {@link NacreTest}. It puts each scope into a store of JUnit, which closes it in the end. */
public final class NacreExtension
    implements BeforeAllCallback, AfterAllCallback, BeforeEachCallback, AfterEachCallback, ParameterResolver {

    private static final Namespace SCOPES = Namespace.create(NacreExtension.class);

    @Override
    public void beforeAll(ExtensionContext context) {
        Scope scope = ClassScopes.enter(context);
        // A store also looks into those around it, so a nested class doesn't close a scope that it shares.
        context.getStore(SCOPES).getOrComputeIfAbsent(scope, same -> same);
    }

    @Override
    public void afterAll(ExtensionContext context) {
        ClassScopes.leave(context);
    }

    @Override
    public void beforeEach(ExtensionContext context) {
        Method test = context.getRequiredTestMethod();
        Scope shared = ClassScopes.of(context);
        if (Scope.isAnnotated(test) && shared.started().isPresent()) {
            throw new NacreException("@NacreTest can't be on " + test.getName() + ", because its class shares a node");
        }
        shared.beforeTest();
    }

    @Override
    public boolean supportsParameter(ParameterContext parameter, ExtensionContext context) {
        return NacreRegistry.class.isAssignableFrom(parameter.getParameter().getType());
    }

    @Override
    public Object resolveParameter(ParameterContext parameter, ExtensionContext context) {
        return scopeOf(context).registry(parameter.getParameter().getType());
    }

    @Override
    public void afterEach(ExtensionContext context) {
        if (context.getExecutionException().filter(error -> !(error instanceof TestAbortedException)).isPresent()) {
            Chores.attempt("show the journal", () -> scopeOf(context).started().ifPresent(node -> System.err.printf(
                "journal of %s after %s%n%s%n", node, context.getDisplayName(), node.journal())));
        }
        ClassScopes.of(context).afterTest();
    }

    private static Scope scopeOf(ExtensionContext context) {
        Scope shared = ClassScopes.of(context);
        if (shared.started().isPresent() || !context.getTestMethod().isPresent()) {
            return shared;
        }
        return context.getStore(SCOPES).getOrComputeIfAbsent(context.getRequiredTestMethod(),
            test -> new Scope(Scope.isAnnotated(test) ? test : shared.owner), Scope.class);
    }
}
