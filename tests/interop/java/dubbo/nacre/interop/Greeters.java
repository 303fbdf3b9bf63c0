package nacre.interop;

import static nacre.interop.Checks.eventually;
import static nacre.interop.Checks.that;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.File;
import java.io.IOException;
import java.util.Arrays;
import java.util.Collections;
import java.util.TreeSet;

/**
 * The applications of a story: provider A, which stays, provider B, which comes and goes, and a consumer that calls them
 * all the time.
 */
final class Greeters {
    /** The end of the names of services that belong to the interface. */
    static final String INTERFACE = Greeter.class.getName() + ":" + DubboApplication.VERSION + ":";

    private static final String NAMESPACE = "interop";
    private static final String GROUP = "INTEROP_GROUP";
    private static final int PORT_A = 20881;
    private static final int PORT_B = 20882;

    /**
     * The consumer usually gets a push within a second. Otherwise it polls every 10 s, and less often after failed
     * polls.
     */
    static final long TOLD_LIMIT_MS = 20_000;
    /** The time from a change to the consumer's next call when nothing delays the push. */
    private static final long NOTICED_LIMIT_MS = 5_000;
    /** The consumer makes a call every 50 ms. */
    private static final long CALLS_MS = 1_000;

    final Calls calls = new Calls();
    final String addressA;
    final String addressB;
    final Lists providers;

    private final Checks checks;
    private final File work;
    private final String host;
    private final String registry;
    private Child providerA;
    private Child providerB;
    private Child consumer;

    /**
     * @param port the server's port, for the lists
     * @param registryPort the port that the applications connect to
     * @param host an address of this host other than a loopback address
     */
    Greeters(Checks checks, int port, int registryPort, File work, String host) throws IOException {
        this.checks = checks;
        this.work = work;
        this.host = host;
        registry = "nacos://127.0.0.1:" + registryPort + "?namespace=" + NAMESPACE + "&group=" + GROUP;
        addressA = host + ":" + PORT_A;
        addressB = host + ":" + PORT_B;
        providers = lists(port, "providers:" + INTERFACE);
    }

    static Lists lists(int port, String service) throws IOException {
        return new Lists(port, NAMESPACE, GROUP + "@@" + service);
    }

    private Child child(String name, Class<?> main, String... arguments) throws IOException {
        return new Child(work, name, main, Arrays.asList("-Ddubbo.application.logger=slf4j"), arguments);
    }

    private static void order(Child child, String what) throws InterruptedException {
        child.say(what);
        child.await("done " + what, Child.BOOT_LIMIT_MS);
    }

    /** Starts all applications. Provider B doesn't offer its service yet. */
    void start() throws Exception {
        providerA = child("a", DubboProvider.class, "a", registry, host, Integer.toString(PORT_A));
        providerB = child("b", DubboProvider.class, "b", registry, host, Integer.toString(PORT_B));
        consumer = child("consumer", DubboConsumer.class, registry);
        order(providerA, "export");
        checks.check("provider_is_listed", () -> {
            eventually(TOLD_LIMIT_MS, () -> listed(providers, addressA));
            JsonNode metadata = providers.ask().byAddress().get(addressA).path("metadata");
            that(metadata.path("side").asText().equals("provider"), "its metadata are " + metadata);
            that(metadata.path("interface").asText().equals(Greeter.class.getName()), "its metadata are " + metadata);
            that(metadata.path("application").asText().equals("greeters"), "its metadata are " + metadata);
        });
        order(consumer, "refer");
        Tap.daemon("calls", () -> calls.follow(consumer));
        checks.check("provider_is_called", () -> eventually(NOTICED_LIMIT_MS, () -> recentlyCalled("a")));
        providers.startPolling(Collections.singleton(addressA));
    }

    void providerComes(String when) throws Exception {
        order(providerB, "export");
        checks.check("new_provider_is_called" + when, () -> eventually(TOLD_LIMIT_MS, () -> recentlyCalled("a", "b")));
    }

    void providerGoes(String when) throws Exception {
        long fromMs = Clock.nowMs();
        order(providerB, "unexport");
        checks.check("unexported_provider_is_no_longer_called" + when, () -> {
            eventually(TOLD_LIMIT_MS, () -> listed(providers, addressA));
            eventually(TOLD_LIMIT_MS, () -> recentlyCalled("a"));
            System.out.println("   noticed within " + Math.max(0, Clock.nowMs() - CALLS_MS - fromMs) + " ms");
        });
    }

    /** Replaces the process of a provider by one that has this pair in its metadata. */
    void replace(String name, String key, String value) throws Exception {
        boolean isA = name.equals("a");
        (isA ? providerA : providerB).stop(Child.BOOT_LIMIT_MS);
        String port = Integer.toString(isA ? PORT_A : PORT_B);
        Child next = child("new-" + name, DubboProvider.class, name, registry, host, port, key, value);
        if (isA) {
            providerA = next;
        } else {
            providerB = next;
        }
        order(next, "export");
    }

    void consumerEnds() {
        consumer.terminate();
    }

    void providersEnd() {
        providerA.terminate();
        providerB.terminate();
        checks.check("ending_provider_is_deregistered", () -> eventually(TOLD_LIMIT_MS, () -> listed(providers)));
    }

    /** Returns null if the list has exactly the instances with these addresses. */
    static String listed(Lists lists, String... addresses) {
        TreeSet<String> wanted = new TreeSet<>(Arrays.asList(addresses));
        Lists.Answer answer = lists.ask();
        return answer.status == 200 && answer.byAddress().keySet().equals(wanted) ? null : answer + ", not " + wanted;
    }

    /** Returns null if exactly these providers were called in the last second. */
    private String recentlyCalled(String... names) {
        long now = Clock.nowMs();
        TreeSet<String> called = calls.called(now - CALLS_MS, now);
        return called.equals(new TreeSet<>(Arrays.asList(names))) ? null : "called were " + called;
    }
}
