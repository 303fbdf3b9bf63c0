package kits;

import static nacre.junit.Nacre.FORGET;
import static nacre.junit.Nacre.HOLD;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.net.ConnectException;
import java.net.DatagramSocket;
import java.net.InetAddress;
import java.net.Socket;
import java.net.SocketException;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.stream.IntStream;
import nacre.junit.Nacre;
import nacre.junit.NacreException;
import nacre.junit.NacreInstance;
import nacre.junit.NacreName;
import nacre.junit.NacreTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.function.Executable;

/** Each verb of a node, as a client sees it. */
@NacreTest
@Timeout(300)
class VerbsTest {
    private static final Executor NEW_THREAD = work -> new Thread(work).start();

    @Test
    void stopIsOrderlyAndKillIsNot(Nacre nacre) {
        nacre.kill();
        assertFalse(nacre.log().contains("stopped"));
        nacre.start();
        nacre.stop();
        nacre.stop();
        assertTrue(nacre.log().contains("stopped"), nacre.log());
        assertThrows(ConnectException.class, () -> Calls.list(nacre));
        assertFails("is down", nacre::hang);
        nacre.heal();
    }

    @Test
    void aHangKeepsTheAnswerBackUntilHeal(Nacre nacre) throws Exception {
        nacre.hang();
        Socket waiting = Calls.send(nacre, "GET", "ns/instance/list?serviceName=orders");
        Thread.sleep(500);
        assertEquals(0, waiting.getInputStream().available());
        nacre.heal();
        assertTrue(Calls.receive(waiting).startsWith("200"));
    }

    @Test
    void slowDelaysAnAnswer(Nacre nacre) throws Exception {
        nacre.slow(Duration.ofMillis(500));
        long start = System.nanoTime();
        Calls.list(nacre);
        assertTrue(Duration.ofNanos(System.nanoTime() - start).toMillis() > 450);
        assertFails("slow needs a delay", () -> nacre.slow(-1));
    }

    @Test
    void aCutResetsConnectionsUntilHeal(Nacre nacre) throws Exception {
        nacre.cut();
        assertThrows(SocketException.class, () -> Calls.list(nacre));
        nacre.register("orders", "127.0.0.1", 1);
        nacre.heal();
        assertTrue(Calls.lists(nacre, 1));
    }

    @Test
    void aHoldRefusesClientsAndForgetsOnlyOnRequest(Nacre nacre) throws Exception {
        nacre.register("orders", "127.0.0.1", 1);
        nacre.restart(HOLD);
        assertEquals(503, Calls.register(nacre, "2"));
        assertTrue(Calls.lists(nacre, 1));
        nacre.restart(FORGET, HOLD);
        assertEquals(503, Calls.register(nacre, "2"));
        assertFalse(Calls.lists(nacre, 1));
        nacre.heal();
        assertEquals(200, Calls.register(nacre, "2"));
    }

    @Test
    void publishTakesAnyText(Nacre nacre) throws Exception {
        String content = "a: \"\\ \u8ba2\u5355 \ud83d\ude00\"\r\n\tstop\n".repeat(10_000);
        nacre.publish("orders.yaml", content);
        nacre.publish(NacreName.of("orders.yaml").inGroup("shop").inNamespace("dev"), "{}", "json");
        assertEquals("200 " + content, Calls.text(nacre, ""));
        String other = Calls.get(nacre, "cs/configs?dataId=orders.yaml&group=shop&tenant=dev&show=all");
        assertTrue(other.contains("\"type\":\"json\""), other);
    }

    @Test
    void registerAndDeregisterPassAllTheirArguments(Nacre nacre) throws Exception {
        NacreName name = NacreName.of("orders").inGroup("shop").inNamespace("dev");
        String route = "ns/instance/list?serviceName=shop@@orders&namespaceId=dev";
        String odd = "\"},\\\n\t\u0001\u533a\ud83d\ude00";
        NacreInstance given = NacreInstance.at("127.0.0.1", 1).withCluster("east").withWeight(2.5);
        nacre.register(name, given.withMetadata("zone", odd));
        String list = Calls.get(nacre, route);
        assertTrue(list.contains("\"clusterName\":\"east\"") && list.contains("\"weight\":2.5"), list);
        assertEquals(List.of(given.withMetadata("zone", odd)), nacre.instances(name));
        assertEquals(Map.of("zone", odd), nacre.waitFor(name).get(0).metadata());
        assertEquals(List.of(), nacre.instances("orders"));
        nacre.deregister(name, given);
        assertTrue(Calls.get(nacre, route).contains("\"hosts\":[]"));
    }

    @Test
    void onlyInstancesShowsTheUnusableOnes(Nacre nacre) throws Exception {
        Calls.register(nacre, "2&enabled=false");
        Calls.register(nacre, "1");
        assertEquals(List.of(true, false), nacre.instances("orders").stream().map(NacreInstance::isEnabled).toList());
        assertEquals(List.of(NacreInstance.at("127.0.0.1", 1)), nacre.waitFor("orders"));
        assertFails("after 0.1 s: orders has 1 usable", () -> nacre.waitFor("orders", 2, 0, Duration.ofMillis(100)));
    }

    @Test
    void waitForCountsSubscribers(Nacre nacre) throws Exception {
        assertFails("0 subscribers", () -> nacre.waitFor("orders", 0, 1, Duration.ZERO));
        try (DatagramSocket subscriber = new DatagramSocket(0, InetAddress.getByName("127.0.0.1"))) {
            String route = "ns/instance/list?serviceName=orders&clientIP=127.0.0.1&udpPort=";
            Calls.get(nacre, route + subscriber.getLocalPort());
            assertEquals(List.of(), nacre.waitFor("orders", 0, 1));
        }
    }

    @Test
    void threadsGetTheirOwnAnswersWhileOneWaitsAndOneRestarts(Nacre nacre) {
        CompletableFuture<?> waiting = CompletableFuture.runAsync(() -> nacre.waitFor("orders"), NEW_THREAD);
        CompletableFuture<?> restart = CompletableFuture.runAsync(nacre::restart, NEW_THREAD);
        IntStream.range(1, 21).mapToObj(port -> CompletableFuture.runAsync(() -> {
            nacre.register("service-" + port, "127.0.0.1", port);
            assertEquals(port, nacre.instances("service-" + port).get(0).port());
        }, NEW_THREAD)).toList().forEach(CompletableFuture::join);
        restart.join();
        assertFalse(waiting.isDone());
        nacre.register("orders", "127.0.0.1", 1);
        waiting.join();
    }

    @Test
    void aNodeThatHasDiedShowsItsLog(Nacre nacre) {
        List<ProcessHandle> before = ProcessHandle.current().children().toList();
        nacre.restart();
        ProcessHandle process =
            ProcessHandle.current().children().filter(child -> !before.contains(child)).findFirst().orElseThrow();
        process.destroyForcibly();
        process.onExit().join();
        assertFails("has died:\n" + nacre.log(), () -> nacre.waitFor("orders"));
        nacre.restart();
        assertEquals(List.of(), nacre.instances("orders"));
    }

    static void assertFails(String part, Executable call) {
        String message = assertThrows(NacreException.class, call).getMessage();
        assertTrue(message.contains(part), message);
    }
}
