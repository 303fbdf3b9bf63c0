package shop.consumer;

import org.springframework.boot.SpringApplication;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.cloud.client.loadbalancer.LoadBalanced;
import org.springframework.context.annotation.Bean;
import org.springframework.web.bind.annotation.GetMapping;
import org.springframework.web.bind.annotation.RestController;
import org.springframework.web.client.RestTemplate;

/** The consumer, which asks the registry where the service {@code prices} is. */
@SpringBootApplication
@RestController
public class Shop {
    public static void main(String[] arguments) {
        SpringApplication.run(Shop.class, arguments);
    }

    @Bean
    @LoadBalanced
    RestTemplate services() {
        return new RestTemplate();
    }

    @GetMapping("/offer")
    String offer() {
        return "tea for " + services().getForObject("http://prices/tea", String.class);
    }
}
