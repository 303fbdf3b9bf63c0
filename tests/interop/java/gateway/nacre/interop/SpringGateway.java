package nacre.interop;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.boot.web.context.WebServerApplicationContext;

/** Spring Cloud Gateway without code of its own. It prints its port. */
@SpringBootConfiguration(proxyBeanMethods = false)
@EnableAutoConfiguration
public class SpringGateway {
    public static void main(String[] arguments) {
        WebServerApplicationContext context =
                (WebServerApplicationContext) SpringApplication.run(SpringGateway.class, arguments);
        System.out.println("serving on " + context.getWebServer().getPort());
        System.out.flush();
    }
}
