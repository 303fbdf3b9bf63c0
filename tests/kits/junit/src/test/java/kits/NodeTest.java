package kits;

import static nacre.junit.Nacre.FORGET;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.alibaba.nacos.api.NacosFactory;
import com.alibaba.nacos.api.config.ConfigService;
import com.alibaba.nacos.api.naming.NamingService;
import java.net.BindException;
import java.net.ConnectException;
import java.net.InetSocketAddress;
import java.net.Socket;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Properties;
import nacre.junit.Nacre;
import nacre.junit.NacreException;
import nacre.junit.NacreTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** What a test can do with its node, without Spring. */
@NacreTest(preload = "../data/configs")
@Timeout(120)
class NodeTest {
    @Test
    void aRealClientIsKeptOrForgotten(Nacre nacre) throws Exception {
        String address = nacre.address();
        Properties settings = new Properties();
        settings.put("serverAddr", address);
        // The provider must not register again by itself.
        settings.put("redoDelayTime", "600000");
        NamingService provider = NacosFactory.createNamingService(settings);
        provider.registerInstance("orders", "127.0.0.1", 1);
        nacre.restart();
        assertEquals(1, instances(address));
        nacre.restart(FORGET);
        assertEquals(0, instances(address));
        assertEquals("currency: EUR\n", text(address));
        provider.shutDown();
    }

    @Test
    @NacreTest(preload = "../data/dump.sql", properties = "server.servlet.context-path=/other")
    void theClosestAnnotationCounts(Nacre nacre) throws Exception {
        assertEquals("currency: CNY\n", text(nacre.address()));
        assertEquals("http://127.0.0.1:" + nacre.port() + "/other", nacre.url());
    }

    @Test
    void thePortsOfAKilledNodeRefuseAndStayReserved(Nacre nacre) throws Exception {
        nacre.kill();
        for (int port : new int[] {nacre.port(), nacre.grpcPort()}) {
            assertThrows(ConnectException.class, () -> new Socket("127.0.0.1", port));
            try (Socket other = new Socket()) {
                assertThrows(BindException.class, () -> other.bind(new InetSocketAddress("127.0.0.1", port)));
            }
        }
        nacre.start();
        assertThrows(NacreException.class, nacre::start);
        assertTrue(nacre.isRunning());
    }

    @Test
    void anInterruptedThreadStillRemovesItsNode(Nacre nacre) {
        Thread.currentThread().interrupt();
        nacre.close();
        assertTrue(Thread.interrupted());
        assertFalse(nacre.isRunning() || Files.exists(nacre.home()));
    }

    @Test
    void aFailedStartSaysWhy() {
        Nacre.Builder wrong = Nacre.builder().preload(Path.of("no.sql"));
        String message = assertThrows(NacreException.class, wrong::start).getMessage();
        assertTrue(message.startsWith("nacre: --preload: ") && message.contains("no.sql"), message);
    }

    @Test
    void aKilledProcessLeavesNothing(@TempDir Path folder) throws Exception {
        ProcessBuilder command = new ProcessBuilder(System.getProperty("java.home") + "/bin/java",
            "-Djava.io.tmpdir=" + folder, "-cp", System.getProperty("java.class.path"), Victim.class.getName());
        command.environment().put("SERVER_PORT", "meant for the application");
        Process victim = command.start();
        int port = Integer.parseInt(victim.inputReader().readLine());
        assertTrue(folder.toFile().list().length >= 2);
        victim.destroyForcibly().waitFor();
        while (folder.toFile().list().length > 0) {
            Thread.sleep(50);
        }
        assertThrows(ConnectException.class, () -> new Socket("127.0.0.1", port));
    }

    static class Victim {
        public static void main(String[] arguments) throws Exception {
            Nacre.builder().start().kill();
            System.out.println(Nacre.builder().start().port());
            System.in.read();
        }
    }

    private static int instances(String address) throws Exception {
        NamingService consumer = NacosFactory.createNamingService(address);
        try {
            return consumer.getAllInstances("orders", false).size();
        } finally {
            consumer.shutDown();
        }
    }

    private static String text(String address) throws Exception {
        ConfigService reader = NacosFactory.createConfigService(address);
        try {
            return reader.getConfig("orders.yaml", "DEFAULT_GROUP", 20_000);
        } finally {
            reader.shutDown();
        }
    }
}
