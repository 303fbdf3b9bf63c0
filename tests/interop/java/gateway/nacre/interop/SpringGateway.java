package nacre.interop;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.core.env.Environment;

/** Spring Cloud Gateway without code of its own. It prints its port. */
@SpringBootConfiguration(proxyBeanMethods = false)
@EnableAutoConfiguration
public class SpringGateway {
    public static void main(String[] arguments) {
        Environment environment = SpringApplication.run(SpringGateway.class, arguments).getEnvironment();
        System.out.println("serving on " + environment.getRequiredProperty("local.server.port"));
        System.out.flush();
    }
}
