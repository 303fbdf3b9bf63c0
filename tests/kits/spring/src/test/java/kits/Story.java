package kits;

import static java.time.Duration.ofSeconds;
import static org.awaitility.Awaitility.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.springframework.boot.test.context.SpringBootTest.WebEnvironment.RANDOM_PORT;

import nacre.junit.Nacre;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.core.env.Environment;
import org.springframework.web.client.RestTemplate;

/** Several classes run this in one process. They look the same to Spring, but each must get its own node's text. */
@SpringBootTest(classes = Story.Orders.class, webEnvironment = RANDOM_PORT)
abstract class Story {
    @SpringBootApplication
    static class Orders {
    }

    @Autowired
    private Environment settings;

    abstract String currency();

    @Test
    void theApplicationReadsRegistersAndListens(Nacre nacre) {
        assertEquals(currency(), settings.getProperty("currency"));
        assertEquals("nacos://" + nacre.address(), settings.getProperty("registry"));
        nacre.restart(Nacre.FORGET);
        RestTemplate http = new RestTemplate();
        String key = nacre.url() + "/v1/cs/configs?dataId=orders.yaml&group=DEFAULT_GROUP";
        http.postForObject(key + "&content={text}", null, String.class, "currency: USD");
        await().atMost(ofSeconds(60)).until(() -> "USD".equals(settings.getProperty("currency")));
        String list = nacre.url() + "/v1/ns/instance/list?serviceName=orders";
        String port = "\"port\":" + settings.getProperty("local.server.port");
        await().atMost(ofSeconds(60)).until(() -> http.getForObject(list, String.class).contains(port));
    }
}
