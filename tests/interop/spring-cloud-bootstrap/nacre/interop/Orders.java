package nacre.interop;

import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.SpringBootConfiguration;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.cloud.context.config.annotation.RefreshScope;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** An application that takes its values from the configurations that resources/bootstrap.yml names. */
@SpringBootConfiguration(proxyBeanMethods = false)
@EnableAutoConfiguration
public class Orders {
    public static void main(String[] arguments) {
        SpringRun.start(Orders.class, arguments);
    }

    /** Spring makes this bean again after each change. */
    @RefreshScope
    @RestController
    public static class Values {
        @Value("${key0:unset} ${key1:unset} ${key2:unset} ${key3:unset} ${key4:unset}")
        private String values;

        /** Returns the value of each layer's own key. */
        @GetMapping(path = "/values", produces = "text/plain;charset=UTF-8")
        public String values() {
            return values;
        }
    }
}
