package kits;

import static kits.VerbsTest.assertFails;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotSame;

import com.alibaba.nacos.api.naming.NamingFactory;
import com.alibaba.nacos.api.naming.NamingService;
import java.time.Duration;
import java.util.List;
import nacre.junit.Nacre;
import nacre.junit.NacreCluster;
import nacre.junit.NacreTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests {@code waitForRecovery} and {@code memberOf}. */
@NacreTest
@Timeout(300)
class RecoveryTest {
    private static final String INSTANCE = "the instance 127.0.0.1:1 of orders";

    @Test
    void onlyTheClientCanEndTheWait(Nacre nacre) throws Exception {
        nacre.register("orders", "127.0.0.1", 2);
        Calls.register(nacre, "1");
        for (Runnable fault : List.<Runnable>of(nacre::restart, nacre::hang, nacre::cut, nacre::fail)) {
            fault.run();
            fault.run();
            nacre.heal();
            assertFails("not back: " + INSTANCE, () -> nacre.waitForRecovery(Duration.ZERO));
            Calls.register(nacre, "1");
            assertEquals(List.of(INSTANCE), nacre.waitForRecovery());
        }
        nacre.deregister("orders", "127.0.0.1", 1);
        nacre.restart();
        assertEquals(List.of(), nacre.waitForRecovery());
    }

    @Test
    void aRealClientMovesToAnotherMember(NacreCluster cluster) throws Exception {
        NamingService client = NamingFactory.createNamingService(cluster.address());
        try {
            client.registerInstance("orders", "127.0.0.1", 1);
            client.subscribe("prices", event -> { });
            Nacre used = cluster.memberOf("orders");
            used.hang();
            assertEquals(List.of("a subscriber of prices", INSTANCE), cluster.waitForRecovery());
            used.restart();
            assertNotSame(used, cluster.memberOf("prices", NacreCluster.Role.SUBSCRIBER));
            cluster.kill();
        } finally {
            client.shutDown();
        }
        cluster.start();
        assertFails(INSTANCE, () -> cluster.waitForRecovery(Duration.ofSeconds(1)));
    }
}
