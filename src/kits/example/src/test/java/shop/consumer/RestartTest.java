package shop.consumer;

import static java.time.Duration.ofSeconds;
import static nacre.junit.Nacre.FORGET;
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
 * lose that race. Here the provider always loses, because its timer is set to ten minutes.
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
    }

    @Test
    void theShopFailsIfTheRegistryForgets(Nacre nacre) {
        nacre.restart(FORGET);
        assertThatThrownBy(() -> buyFor(ofSeconds(10))).hasMessage("No instances available for prices");
    }

    @BeforeEach
    void startTheProvider(Nacre nacre) {
        provider = Prices.start(
            "--spring.cloud.nacos.server-addr=" + nacre.address(),
            "--spring.cloud.nacos.discovery.redo-delay-time=600000");
        await().atMost(ofSeconds(30)).ignoreExceptions().untilAsserted(shop::offer);
    }

    @AfterEach
    void stopTheProvider() {
        provider.close();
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
