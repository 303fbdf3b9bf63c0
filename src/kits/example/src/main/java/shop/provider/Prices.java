package shop.provider;

import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;

/** The provider, which registers as the service {@code prices}. */
@SpringBootApplication
@RestController
public class Prices {
    public static void main(String[] arguments) {
        start(arguments);
    }

    public static ConfigurableApplicationContext start(String... arguments) {
        return new SpringApplicationBuilder(Prices.class)
            .properties("spring.application.name=prices", "server.port=0")
            .run(arguments);
    }

    @GetMapping("/tea")
    String tea() {
        return "3 EUR";
    }
}
