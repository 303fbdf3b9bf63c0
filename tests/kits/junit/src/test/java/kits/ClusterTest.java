package kits;

import static kits.VerbsTest.assertFails;
import static nacre.junit.Nacre.FORGET;
import static nacre.junit.Nacre.HOLD;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.SocketException;
import java.nio.file.Path;
import java.util.List;
import nacre.junit.Nacre;
import nacre.junit.NacreCluster;
import nacre.junit.NacreTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** What a test can do with a cluster. A start takes seconds, so each test tells a longer story. */
@NacreTest
@Timeout(300)
class ClusterTest {
    @Test
    void everyRunningMemberShowsAChangeAtOnce(NacreCluster cluster) throws Exception {
        List<Nacre> nodes = cluster.nodes();
        assertEquals(nodes.stream().map(Nacre::address).toList(), List.of(cluster.address().split(",")));
        for (int port = 1; port < 6; port++) {
            cluster.publish("orders.yaml", "port: " + port);
            for (Nacre node : nodes) {
                assertEquals("200 port: " + port, Calls.text(node, ""));
            }
            cluster.register("orders", "127.0.0.1", port);
            for (Nacre node : nodes) {
                assertTrue(Calls.lists(node, port));
            }
        }
        nodes.get(0).kill();
        cluster.deregister("orders", "127.0.0.1", 1);
        assertEquals(cluster.instances("orders"), cluster.waitFor("orders", 4));
        cluster.start();
        assertTrue(Calls.get(nodes.get(0), "core/cluster/settled").startsWith("200"));
        assertFalse(Calls.lists(nodes.get(0), 1));
    }

    @Test
    void faultsReachAllMembersAndOnlyAllCanForget(NacreCluster cluster) throws Exception {
        cluster.cut();
        cluster.register("orders", "127.0.0.1", 1);
        cluster.nodes().forEach(node -> assertThrows(SocketException.class, () -> Calls.list(node)));
        cluster.heal();
        assertFails("keep the instances", () -> cluster.nodes().get(0).restart(FORGET));
        assertFails("keep the instances", () -> cluster.start(FORGET));
        for (Nacre node : cluster.nodes()) {
            assertTrue(Calls.lists(node, 1));
        }
        cluster.restart(FORGET, HOLD);
        for (Nacre node : cluster.nodes()) {
            assertEquals(503, Calls.register(node, "1"));
            assertFalse(Calls.lists(node, 1));
        }
        cluster.stop();
        cluster.nodes().forEach(node -> assertTrue(!node.isRunning() && node.log().contains("stopped")));
    }

    @Test
    @NacreTest(preload = "../data/configs", flags = "--auth", properties = "nacre.auth.admin.password=tea-or-two")
    void aLoginAndThePreloadCountOnAllMembers(NacreCluster cluster) throws Exception {
        String login = "auth/login?username=nacos&password=tea-or-two";
        String answer = Calls.receive(Calls.send(cluster.nodes().get(0), "POST", login));
        String token = "&accessToken=" + answer.replaceAll(".*\"accessToken\":\"([^\"]*).*", "$1");
        for (Nacre node : cluster.nodes()) {
            assertEquals("200 currency: EUR\n", Calls.text(node, token));
            assertEquals(403, Calls.register(node, "1"));
            assertEquals(200, Calls.register(node, "1" + token));
        }
    }

    @Test
    void aFailedStartSaysWhy() {
        assertFails("nacre: --preload: ", Nacre.builder().preload(Path.of("no.sql"))::startCluster);
    }
}
