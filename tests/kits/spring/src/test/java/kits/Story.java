package kits;

import static java.time.Duration.ofSeconds;
import static org.awaitility.Awaitility.await;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertSame;
import static org.springframework.boot.test.context.SpringBootTest.WebEnvironment.RANDOM_PORT;

import nacre.junit.Nacre;
import nacre.junit.NacreRegistry;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.autoconfigure.SpringBootApplication;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.core.env.Environment;
import org.springframework.test.context.TestPropertySource;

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
    void theApplicationReadsRegistersAndListens(NacreRegistry nacre) {
        assertEquals(currency(), settings.getProperty("currency"));
        assertEquals("nacos://" + nacre.address(), settings.getProperty("registry"));
        nacre.restart(Nacre.FORGET);
        nacre.publish("orders.yaml", "currency: USD");
        await().atMost(ofSeconds(120)).until(() -> "USD".equals(settings.getProperty("currency")));
        assertEquals(settings.getProperty("local.server.port", Integer.class), nacre.waitFor("orders").get(0).port());
    }

    /** The subclasses inherit this class, and it must get their node. */
    @Nested
    class Inner {
        @Test
        void sharesTheApplication(NacreRegistry nacre, @Autowired Environment own) {
            assertSame(settings, own);
            assertEquals(nacre.address(), own.getProperty("nacre.address"));
        }
    }

    @Nested
    @TestPropertySource(properties = "spring.cloud.nacos.discovery.enabled=false")
    class InnerWithItsOwnApplication {
        @Test
        void sharesTheNode(NacreRegistry nacre, @Autowired Environment own) {
            assertEquals(nacre.address(), settings.getProperty("nacre.address"));
            assertEquals(nacre.address(), own.getProperty("nacre.address"));
        }
    }
}
