package kits;

import static nacre.junit.Nacre.FORGET;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.alibaba.nacos.api.NacosFactory;
import com.alibaba.nacos.api.config.ConfigService;
import com.alibaba.nacos.api.naming.NamingService;
import java.io.File;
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
import org.junit.jupiter.api.condition.OS;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.ValueSource;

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
            if (OS.LINUX.isCurrentOs()) {
                try (Socket other = new Socket()) {
                    assertThrows(BindException.class, () -> other.bind(new InetSocketAddress("127.0.0.1", port)));
                }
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

    @ParameterizedTest
    @ValueSource(booleans = {true, false})
    void aProcessThatClosesNoNodeLeavesNothing(boolean isKilled, @TempDir Path parent) throws Exception {
        Path folder = Files.createDirectory(parent.resolve("a b" + File.pathSeparator + "c"));
        ProcessBuilder command = new ProcessBuilder(System.getProperty("java.home") + "/bin/java",
            "-Djava.io.tmpdir=" + folder, "-cp", System.getProperty("java.class.path"), Victim.class.getName());
        command.environment().put("SERVER_PORT", "meant for the application");
        // With a second collector, the JVM that removes the folder would not start.
        command.environment().put("JAVA_TOOL_OPTIONS", "-XX:+UseParallelGC");
        Process victim = command.start();
        int port = Integer.parseInt(victim.inputReader().readLine());
        assertEquals(1, folder.toFile().list().length);
        if (isKilled) {
            victim.destroyForcibly();
        } else {
            victim.getOutputStream().close();
        }
        victim.waitFor();
        // This waits until the kit's clean-up process has emptied the folder. It is that process's working directory,
        // so on Windows the process must also have ended.
        while (!folder.toFile().delete()) {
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
