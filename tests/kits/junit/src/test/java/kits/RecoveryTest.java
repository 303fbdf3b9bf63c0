package kits;

import static kits.VerbsTest.assertFails;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotSame;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.alibaba.nacos.api.config.ConfigFactory;
import com.alibaba.nacos.api.config.ConfigService;
import com.alibaba.nacos.api.config.listener.AbstractListener;
import com.alibaba.nacos.api.naming.NamingFactory;
import com.alibaba.nacos.api.naming.NamingService;
import com.alibaba.nacos.api.naming.listener.NamingEvent;
import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.net.DatagramSocket;
import java.net.InetAddress;
import java.net.URI;
import java.net.URLConnection;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicReference;
import nacre.junit.Nacre;
import nacre.junit.NacreCluster;
import nacre.junit.NacreTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Tests the waits and {@code memberOf}. */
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
        PrintStream errors = System.err;
        ByteArrayOutputStream printed = new ByteArrayOutputStream();
        System.setErr(new PrintStream(printed, true));
        try {
            assertEquals(List.of(), nacre.waitForRecovery());
        } finally {
            System.setErr(errors);
        }
        assertTrue(printed.toString().contains("this recovery proves nothing"), printed::toString);
    }

    @Test
    void theCallbacksOfARealClientHaveRunAfterEachWait(NacreCluster cluster) throws Exception {
        NamingService client = NamingFactory.createNamingService(cluster.address());
        ConfigService configs = ConfigFactory.createConfigService(cluster.address());
        try {
            AtomicInteger size = new AtomicInteger();
            AtomicReference<String> text = new AtomicReference<>();
            client.subscribe("orders", event -> size.set(((NamingEvent) event).getInstances().size()));
            client.registerInstance("orders", "127.0.0.1", 1);
            cluster.waitFor("orders");
            assertEquals(1, size.get());
            assertFails("a.yaml has 0 listeners, not 1", () -> cluster.waitForListeners("a.yaml", 1, Duration.ZERO));
            configs.addListener("a.yaml", "DEFAULT_GROUP", new AbstractListener() {
                @Override
                public void receiveConfigInfo(String content) {
                    text.set(content);
                }
            });
            cluster.publish("a.yaml", "b: 1");
            cluster.waitForListeners("a.yaml");
            assertEquals("b: 1", text.get());
            cluster.restart(Nacre.FORGET, Nacre.HOLD);
            cluster.waitFor("orders", 0, 1);
            assertEquals(0, size.get());
            cluster.heal();
            cluster.waitForRecovery();
            assertEquals(1, size.get());
        } finally {
            configs.shutDown();
            client.shutDown();
        }
    }

    @Test
    void aClientThatTakesNothingFailsNoWait(Nacre nacre) throws Exception {
        try (DatagramSocket pushes = new DatagramSocket(0, InetAddress.getLoopbackAddress())) {
            URI list = URI.create(nacre.url() + "/v1/ns/instance/list?serviceName=a&udpPort=" + pushes.getLocalPort());
            URLConnection request = list.toURL().openConnection();
            request.setRequestProperty("User-Agent", "Nacos-Java-Client:v1.4.8");
            request.getInputStream().close();
            nacre.register("a", "127.0.0.1", 1);
            // Without their limits, these waits would take an hour each.
            assertEquals(1, nacre.waitFor("a", 1, 1, Duration.ofHours(1)).size());
            nacre.slow(Duration.ofHours(1));
            assertEquals(1, nacre.waitFor("a", 1, 1, Duration.ofMillis(100)).size());
        }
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
