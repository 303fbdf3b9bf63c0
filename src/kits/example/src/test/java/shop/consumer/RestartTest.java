package shop.consumer;

import static java.time.Duration.ofSeconds;
import static nacre.junit.Nacre.FORGET;
import static nacre.junit.Nacre.HOLD;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.awaitility.Awaitility.await;

import java.time.Duration;
import nacre.junit.Nacre;
import nacre.junit.NacreTest;
import org.junit.jupiter.api.AfterEach;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Test;
import org.springframework.beans.factory.annotation.Autowired;
import org.springframework.boot.test.context.SpringBootTest;
import org.springframework.context.ConfigurableApplicationContext;
import shop.provider.Prices;

/**
 * Restarts the registry while the provider keeps running.
 *
 * <p>After a restart, each client connects again and repeats its subscriptions and registrations, on a timer of 3 s. So
 * it is a race whether the consumer gets its new list before the provider is back in it. Among many applications, some
 * lose that race. With {@code HOLD}, the provider always loses, because it can't register until {@code heal()}.
 */
@SpringBootTest
@NacreTest
class RestartTest {
    @Autowired
    private Shop shop;
    private ConfigurableApplicationContext provider;

    @Test
    void theShopSellsThroughARestart(Nacre nacre) throws Exception {
        nacre.restart();
        buyFor(ofSeconds(10));
        nacre.waitForRecovery();
    }

    @Test
    void theShopFailsIfTheRegistryForgets(Nacre nacre) {
        nacre.restart(FORGET, HOLD);
        // The shop has subscribed again, and the list of prices is empty.
        nacre.waitFor("prices", 0, 1);
        assertThatThrownBy(() -> buyFor(ofSeconds(10))).hasMessage("No instances available for prices");
        nacre.heal();
        nacre.waitFor("prices");
        awaitAnOffer();
    }

    @BeforeEach
    void startTheProvider(Nacre nacre) {
        provider = Prices.start("--spring.cloud.nacos.server-addr=" + nacre.address());
        awaitAnOffer();
    }

    @AfterEach
    void stopTheProvider() {
        provider.close();
    }

    private void awaitAnOffer() {
        await().atMost(ofSeconds(60)).ignoreExceptions().untilAsserted(shop::offer);
    }

    /** Calls the consumer ten times a second, and fails at the first wrong answer. */
    private void buyFor(Duration time) throws InterruptedException {
        long end = System.nanoTime() + time.toNanos();
        while (System.nanoTime() < end) {
            assertThat(shop.offer()).isEqualTo("tea for 3 EUR");
            Thread.sleep(100);
        }
    }
}
