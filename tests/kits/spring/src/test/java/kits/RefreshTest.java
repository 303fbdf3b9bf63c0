package kits;

import static org.junit.jupiter.api.Assertions.assertEquals;

import nacre.junit.Nacre;
import nacre.junit.NacreTest;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.beans.factory.annotation.Value;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.boot.test.context.TestConfiguration;
import org.springframework.cloud.context.config.annotation.RefreshScope;
import org.springframework.cloud.context.environment.EnvironmentChangeEvent;
import org.springframework.context.annotation.Bean;
import org.springframework.context.event.EventListener;

@NacreTest(preload = "../data/configs")
@SpringBootTest(classes = {Story.Orders.class, RefreshTest.Beans.class})
class RefreshTest {
    static class Till {
        @Value("${currency}")
        private String currency;

        String currency() {
            return currency;
        }
    }

    @TestConfiguration
    static class Beans {
        @Bean
        @RefreshScope
        Till till() {
            return new Till();
        }

        /** A large application takes this long before Spring drops the old beans. */
        @EventListener(EnvironmentChangeEvent.class)
        void rebind() throws InterruptedException {
            Thread.sleep(500);
        }
    }

    @Test
    void aWaitForListenersOutlastsTheRefresh(Nacre nacre, @Autowired Till till) {
        nacre.waitForListeners("orders.yaml");
        assertEquals("EUR", till.currency());
        for (String currency : new String[] {"USD", "CHF", "JPY"}) {
            nacre.publish("orders.yaml", "currency: " + currency);
            nacre.waitForListeners("orders.yaml");
            assertEquals(currency, till.currency());
        }
    }
}
