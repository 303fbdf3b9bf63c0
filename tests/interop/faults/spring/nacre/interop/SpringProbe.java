package nacre.interop;

import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicReference;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.cloud.client.ServiceInstance;
import org.springframework.cloud.client.discovery.DiscoveryClient;
import org.springframework.cloud.context.config.annotation.RefreshScope;
import org.springframework.context.ApplicationContext;
import org.springframework.stereotype.Component;

/**
 * An application of Spring Cloud Alibaba. See {@code tests/interop/witness/probe.py}. Such an application has no
 * callbacks, so this one reports each change of what its beans return.
 */
@SpringBootConfiguration(proxyBeanMethods = false)
@EnableAutoConfiguration
public class SpringProbe {
    private static final long PERIOD_MS = 100;

    public static void main(String[] arguments) throws Exception {
        String name = arguments[1];
        ApplicationContext context = SpringApplication.run(SpringProbe.class,
                "--spring.application.name=" + name, "--spring.config.import=nacos:" + name,
                "--server.address=127.0.0.1", "--server.port=0", "--spring.cloud.nacos.server-addr=" + arguments[0],
                "--spring.cloud.nacos.discovery.ip=127.0.0.1", "--spring.cloud.nacos.discovery.port=" + arguments[2]);
        DiscoveryClient discovery = context.getBean(DiscoveryClient.class);
        Values values = context.getBean(Values.class);
        Callable<String> lookUp =
                () -> Probe.joined(discovery.getInstances(name).stream().mapToInt(ServiceInstance::getPort));
        Callable<String> read = () -> "version=" + values.version();
        watch("list", lookUp);
        watch("text", read);
        Probe.serve(lookUp, read);
    }

    private static void watch(String word, Callable<String> call) {
        AtomicReference<String> last = new AtomicReference<>();
        Executors.newSingleThreadScheduledExecutor().scheduleWithFixedDelay(() -> {
            try {
                String value = call.call();
                if (!value.equals(last.getAndSet(value))) {
                    Probe.print(word, value);
                }
            } catch (Exception e) {
                System.err.println(word + ": " + e);
            }
        }, 0, PERIOD_MS, TimeUnit.MILLISECONDS);
    }

    /** Spring makes this bean again after each change of the configuration. */
    @RefreshScope
    @Component
    public static class Values {
        @Value("${version}")
        private String version;

        /** Returns the value from the configuration. */
        public String version() {
            return version;
        }
    }
}
