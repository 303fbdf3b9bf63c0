package kits;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static org.junit.jupiter.api.Assertions.fail;
import static org.junit.platform.engine.discovery.DiscoverySelectors.selectClass;

import java.io.ByteArrayOutputStream;
import java.io.PrintStream;
import java.net.HttpURLConnection;
import java.net.URI;
import java.nio.file.Files;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import nacre.junit.Nacre;
import nacre.junit.NacreCluster;
import nacre.junit.NacreTest;
import org.junit.jupiter.api.AfterAll;
import org.junit.jupiter.api.BeforeAll;
import org.junit.jupiter.api.BeforeEach;
import org.junit.jupiter.api.Nested;
import org.junit.jupiter.api.RepeatedTest;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.parallel.Execution;
import org.junit.jupiter.api.parallel.ExecutionMode;
import org.junit.platform.testkit.engine.EngineExecutionResults;
import org.junit.platform.testkit.engine.EngineTestKit;

/** Runs whole classes of tests, and checks which nodes they get and what they print. */
class RunsTest {
    private static final Set<Nacre> SEEN = ConcurrentHashMap.newKeySet();

    @Test
    void eachTestHasItsOwnNode() {
        assertEquals("", run(Separate.class, 20, 0));
        assertEquals(20, SEEN.size());
    }

    @Test
    void aClassThatAsksFirstSharesOne() {
        run(Shared.class, 3, 1);
        assertEquals(1, SEEN.size());
    }

    @Test
    void aFailedTestShowsTheJournalUpToItsLastChange() {
        String printed = run(Failing.class, 0, 1);
        assertTrue(printed.startsWith("journal of nacre at ") && printed.contains("/orders registered"), printed);
    }

    @Test
    void aSharedNodeOrClusterRecoversFromEachTest() {
        String printed = run(Rough.class, 2, 2);
        assertTrue(printed.contains("/orders registered") && !printed.contains("can't"), printed);
        run(RoughCluster.class, 2, 1);
    }

    @Test
    void aRecoveryThatFailsOnlyFailsTheTestThatNeedsIt() {
        assertTrue(run(Closing.class, 1, 1).contains("nacre can't heal and start"));
    }

    @Test
    void anInheritedNestedClassHasTheSettingsAndTheNodeOfItsHeir() {
        run(Heir.class, 1, 0);
        run(SharingHeir.class, 1, 0);
        assertEquals(1, SEEN.size());
    }

    @NacreTest
    static class Rough {
        @BeforeAll
        static void share(Nacre nacre) {
            SEEN.add(nacre);
        }

        @BeforeEach
        void findsItWell(Nacre nacre) throws Exception {
            assertEquals(200, Calls.register(nacre, "1"));
        }

        @RepeatedTest(2)
        void leavesFaults(Nacre nacre) {
            nacre.restart(Nacre.HOLD);
            nacre.cut();
        }

        @RepeatedTest(2)
        void failsWithAnInterrupt(Nacre nacre) {
            Thread.currentThread().interrupt();
            nacre.kill();
            fail();
        }
    }

    @NacreTest
    static class RoughCluster {
        @BeforeAll
        static void share(NacreCluster cluster) {
            SEEN.addAll(cluster.nodes());
        }

        @RepeatedTest(2)
        void leavesFaults(NacreCluster cluster) throws Exception {
            for (Nacre node : cluster.nodes()) {
                assertEquals(200, Calls.register(node, "1"));
            }
            cluster.nodes().get(0).kill();
            cluster.cut();
        }

        @Test
        void getsNoSingleNode(Nacre nacre) {
            SEEN.add(nacre);
        }
    }

    @NacreTest
    static class Closing {
        private final Nacre nacre;

        Closing(Nacre nacre) {
            this.nacre = nacre;
        }

        @RepeatedTest(2)
        void closesIt() {
            nacre.close();
        }
    }

    abstract static class Base {
        @Nested
        class Inner {
            @Nested
            class Innermost {
                @Test
                void hasThePreload(Nacre nacre) throws Exception {
                    SEEN.add(nacre);
                    assertEquals("200 currency: EUR\n", Calls.text(nacre, ""));
                }
            }
        }
    }

    @NacreTest(preload = "../data/configs")
    static class Heir extends Base {
    }

    static class SharingHeir extends Heir {
        SharingHeir(Nacre nacre) {
            SEEN.add(nacre);
        }
    }

    @NacreTest
    @Execution(ExecutionMode.CONCURRENT)
    static class Separate {
        @BeforeEach
        void note(Nacre nacre) {
            SEEN.add(nacre);
        }

        @RepeatedTest(20)
        void restarts(Nacre nacre) {
            nacre.restart();
            assertTrue(SEEN.contains(nacre));
        }
    }

    @NacreTest
    static class Shared {
        @BeforeAll
        @AfterAll
        static void note(Nacre nacre) {
            SEEN.add(nacre);
            assertTrue(nacre.isRunning());
        }

        @RepeatedTest(2)
        void leavesItDown(Nacre nacre) {
            note(nacre);
            nacre.kill();
        }

        @Test
        @NacreTest(flags = "--auth")
        void isRefused(Nacre nacre) {
            note(nacre);
        }

        @Nested
        class Inner {
            @Test
            void hasItToo(Nacre nacre) {
                note(nacre);
            }
        }
    }

    static class Failing {
        @Test
        @NacreTest
        void fails(Nacre nacre) throws Exception {
            URI target = URI.create(nacre.url() + "/v1/ns/instance?serviceName=orders&ip=127.0.0.1&port=1");
            HttpURLConnection request = (HttpURLConnection) target.toURL().openConnection();
            request.setRequestMethod("POST");
            request.getResponseCode();
            nacre.kill();
            fail();
        }
    }

    /** Returns what the tests have printed on standard error. */
    private static String run(Class<?> tests, int passed, int failed) {
        SEEN.clear();
        PrintStream before = System.err;
        ByteArrayOutputStream printed = new ByteArrayOutputStream();
        System.setErr(new PrintStream(printed));
        try {
            EngineExecutionResults results = EngineTestKit.engine("junit-jupiter").selectors(selectClass(tests))
                .configurationParameter("junit.jupiter.execution.parallel.enabled", "true")
                .configurationParameter("junit.jupiter.execution.parallel.config.strategy", "fixed")
                .configurationParameter("junit.jupiter.execution.parallel.config.fixed.parallelism", "20")
                .execute();
            results.containerEvents().assertStatistics(all -> all.failed(0));
            results.testEvents().assertStatistics(all -> all.succeeded(passed).failed(failed));
        } finally {
            System.setErr(before);
        }
        SEEN.forEach(node -> assertFalse(node.isRunning() || Files.exists(node.home())));
        return printed.toString();
    }
}
