package nacre.junit;

import java.util.HashMap;
import java.util.Map;
import org.springframework.boot.context.event.ApplicationEnvironmentPreparedEvent;
import org.springframework.context.ApplicationListener;
import org.springframework.core.Ordered;
import org.springframework.core.env.MapPropertySource;
import org.springframework.core.env.MutablePropertySources;

/**
 * Gives the application of a Spring Boot test the address of its node or cluster. Spring's own dynamic properties
 * would come too late for {@code spring.config.import} and {@code bootstrap.yml}.
 */
final class SpringAddress implements ApplicationListener<ApplicationEnvironmentPreparedEvent>, Ordered {
    private static final String SOURCE = "nacre";
    private static final String[] PROPERTIES = {
        "nacre.address",
        "spring.cloud.nacos.server-addr",
        "spring.cloud.nacos.discovery.server-addr",
        "spring.cloud.nacos.config.server-addr",
    };

    @Override
    public int getOrder() {
        return HIGHEST_PRECEDENCE;
    }

    @Override
    public void onApplicationEvent(ApplicationEnvironmentPreparedEvent event) {
        // Spring Boot makes the class of a test the main class of its application.
        Class<?> test = event.getSpringApplication().getMainApplicationClass();
        MutablePropertySources sources = event.getEnvironment().getPropertySources();
        Scope scope = test == null ? null : ClassScopes.wantedBy(test);
        // The application that Spring Cloud starts for bootstrap.yml has a copy of the sources.
        if (scope == null || sources.contains(SOURCE)) {
            return;
        }
        Map<String, Object> values = new HashMap<>();
        for (String name : PROPERTIES) {
            values.put(name, scope.registry(NacreRegistry.class).address());
        }
        sources.addFirst(new MapPropertySource(SOURCE, values));
        scope.closeFirst(SharedConfigClient.setAside(test.getClassLoader())::putBack);
    }
}
