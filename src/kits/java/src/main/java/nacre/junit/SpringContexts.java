package nacre.junit;

import java.util.List;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.test.context.ContextConfigurationAttributes;
import org.springframework.test.context.ContextCustomizer;
import org.springframework.test.context.ContextCustomizerFactory;
import org.springframework.test.context.MergedContextConfiguration;

/** Lets the application of a Spring test end with its node. Spring would otherwise keep it for other classes. */
final class SpringContexts implements ContextCustomizerFactory {
    @Override
    public ContextCustomizer createContextCustomizer(Class<?> test, List<ContextConfigurationAttributes> attributes) {
        Scope scope = ClassScopes.wantedBy(test);
        return scope == null ? null : new Tie(scope);
    }

    /** Spring only reuses an application for tests whose customizers are equal. */
    private static final class Tie implements ContextCustomizer {
        private final Scope scope;

        Tie(Scope scope) {
            this.scope = scope;
        }

        @Override
        public void customizeContext(ConfigurableApplicationContext context, MergedContextConfiguration merged) {
            scope.closeFirst(context::close);
        }

        @Override
        public boolean equals(Object other) {
            return other instanceof Tie && ((Tie) other).scope == scope;
        }

        @Override
        public int hashCode() {
            return scope.hashCode();
        }
    }
}
