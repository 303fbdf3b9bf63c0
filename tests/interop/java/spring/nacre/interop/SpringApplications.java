package nacre.interop;

import static nacre.interop.Checks.eventually;
import static nacre.interop.Checks.that;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.File;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.TreeSet;

/** The applications of a story: two providers, and a consumer that calls them all the time. */
final class SpringApplications {
    static final String NAMESPACE = "interop";
    static final String GROUP = "INTEROP_GROUP";
    private static final String METADATA = "Grüße, 你好 & a=b";

    /**
     * The consumer usually gets a push within a second. Otherwise it polls every 10 s, and less often after failed
     * polls.
     */
    static final long TOLD_LIMIT_MS = 20_000;
    private static final int CALL_PERIOD_MS = 100;

    final Lists greeters;
    final Lists callers;
    final Calls calls = new Calls();
    String addressOne;
    String addressTwo;
    String addressOfConsumer;

    private final Checks checks;
    private final File work;
    private final int registryPort;
    private Child one;
    private Child two;
    private Child consumer;

    /**
     * @param port the server's port, for the lists
     * @param registryPort the port that the applications connect to
     */
    SpringApplications(Checks checks, int port, int registryPort, File work) throws IOException {
        this.checks = checks;
        this.registryPort = registryPort;
        this.work = work;
        greeters = new Lists(port, NAMESPACE, GROUP + "@@greeter");
        callers = new Lists(port, NAMESPACE, GROUP + "@@caller");
    }

    private Child child(String name, Class<?> main, int port, String... more) throws IOException {
        String discovery = "--spring.cloud.nacos.discovery.";
        List<String> arguments = new ArrayList<>(Arrays.asList("--server.address=127.0.0.1", "--server.port=" + port,
                "--spring.main.banner-mode=off", "--logging.file.name=" + new File(work, name + "-app.log"),
                "--logging.pattern.console=", "--management.endpoint.health.show-details=always",
                discovery + "server-addr=127.0.0.1:" + registryPort, discovery + "namespace=" + NAMESPACE,
                discovery + "group=" + GROUP, discovery + "ip=127.0.0.1"));
        arguments.addAll(Arrays.asList(more));
        return new Child(work, name, main, Collections.emptyList(), arguments.toArray(new String[0]));
    }

    private Child provider(String process, String name, int port, String pair) throws IOException {
        String discovery = "--spring.cloud.nacos.discovery.";
        return child(process, SpringProvider.class, port, "--spring.application.name=greeter", "--greeter.name=" + name,
                "--spring.cloud.nacos.config.enabled=false", "--spring.cloud.nacos.config.import-check.enabled=false",
                discovery + "weight=" + (name.equals("one") ? 2.0 : 1.0), discovery + "metadata." + pair);
    }

    private static String address(Child child) throws InterruptedException {
        return "127.0.0.1:" + child.await("serving on ", Child.BOOT_LIMIT_MS);
    }

    /**
     * The arguments are the consumer's settings that depend on the version of Spring Cloud. They name its configurations,
     * and let its load balancer forget the list of providers after a second.
     */
    void start(String... settings) throws Exception {
        one = provider("one", "one", 0, "text=" + METADATA);
        two = provider("two", "two", 0, "text=" + METADATA);
        String config = "--spring.cloud.nacos.config.";
        List<String> arguments = new ArrayList<>(Arrays.asList(settings));
        Collections.addAll(arguments, "--spring.application.name=caller", config + "namespace=" + NAMESPACE,
                config + "server-addr=127.0.0.1:" + registryPort, config + "group=" + GROUP);
        consumer = child("consumer", SpringConsumer.class, 0, arguments.toArray(new String[0]));
        addressOne = address(one);
        addressTwo = address(two);
        addressOfConsumer = address(consumer);
        System.out.println("   three applications are up after " + Clock.nowMs() + " ms");
        checks.check("applications_are_registered", () -> {
            eventually(TOLD_LIMIT_MS, () -> listed(greeters, addressOne, addressTwo));
            eventually(TOLD_LIMIT_MS, () -> listed(callers, addressOfConsumer));
        });
        checks.check("registrations_have_weight_and_metadata", () -> {
            JsonNode host = greeters.ask().byAddress().get(addressOne);
            that(host.path("weight").asDouble() == 2.0, host.toString());
            that(host.path("metadata").path("text").asText().equals(METADATA), host.toString());
            that(host.path("metadata").path("preserved.register.source").asText().equals("SPRING_CLOUD"),
                    host.toString());
        });
        greeters.startPolling(Arrays.asList(addressOne, addressTwo));
        callers.startPolling(Collections.singleton(addressOfConsumer));
    }

    void find() {
        findProviders("");
        checks.check("discovery_client_finds_metadata_and_weight", () -> {
            String metadata = Web.get(port(addressOfConsumer), "/metadata");
            that(metadata.contains("nacos.weight=2.0") && metadata.contains(METADATA), metadata);
            that(metadata.contains("nacos.healthy=true"), metadata);
        });
        checks.check("discovery_client_finds_the_services",
                () -> eventually(TOLD_LIMIT_MS, () -> asked("/services", "caller,greeter")));
        checks.check("load_balanced_calls_reach_both_providers", () -> {
            eventually(TOLD_LIMIT_MS, () -> asked("/call", "one"));
            eventually(TOLD_LIMIT_MS, () -> asked("/call", "two"));
        });
        Tap.daemon("calls", this::callForEver);
        checkHealth("health_is_up");
    }

    void findProviders(String when) {
        checks.check("discovery_client_finds_the_providers" + when, () -> eventually(TOLD_LIMIT_MS,
                () -> asked("/providers", String.join(",", new TreeSet<>(Arrays.asList(addressOne, addressTwo))))));
    }

    void checkHealth(String name) {
        checks.check(name, () -> eventually(TOLD_LIMIT_MS, this::healthy));
    }

    private void callForEver() {
        try {
            while (true) {
                long nextMs = Clock.nowMs() + CALL_PERIOD_MS;
                try {
                    calls.add(Web.get(port(addressOfConsumer), "/call").replaceFirst("^200 ", "called "));
                } catch (IOException e) {
                    calls.add(e.toString());
                }
                Clock.sleepUntil(nextMs);
            }
        } catch (InterruptedException e) {
            // The story has ended.
        }
    }

    /** Checks the calls before and after a restart of the registry, up to {@code toMs}. */
    void callsWentWell(Restart restart, long toMs) {
        checks.check("no_call_failed_while_the_registry_was_away",
                () -> calls.wentWell(restart.killedAtMs, restart.servedAtMs(), 10));
        checks.check("no_call_failed_after_restart", () -> calls.wentWell(restart.servedAtMs(), toMs, 60));
        checks.check("both_providers_are_called_after_restart", () -> that(
                calls.called(restart.servedAtMs(), toMs).equals(new TreeSet<>(Arrays.asList("one", "two"))),
                "called were " + calls.called(restart.servedAtMs(), toMs)));
    }

    /** Replaces the process of a provider by one that has this pair in its metadata. */
    void replace(String name, String key, String value) throws Exception {
        boolean isOne = name.equals("one");
        (isOne ? one : two).stop(Child.BOOT_LIMIT_MS);
        Child next = provider("new-" + name, name, port(isOne ? addressOne : addressTwo), key + "=" + value);
        if (isOne) {
            one = next;
        } else {
            two = next;
        }
        next.await("serving on ", Child.BOOT_LIMIT_MS);
    }

    void providerTwoEnds() {
        two.terminate();
        checks.check("ending_provider_is_deregistered",
                () -> eventually(TOLD_LIMIT_MS, () -> listed(greeters, addressOne)));
        long goneMs = Clock.nowMs();
        checks.check("consumer_learns_of_it", () -> {
            eventually(TOLD_LIMIT_MS, () -> asked("/providers", addressOne));
            System.out.println("   told within " + (Clock.nowMs() - goneMs) + " ms");
        });
        // Spring continues to serve for a while after that, so that no request is refused.
        checks.check("only_the_other_is_called", () -> eventually(TOLD_LIMIT_MS, () -> {
            long now = Clock.nowMs();
            TreeSet<String> called = calls.called(now - 1_500, now);
            return called.equals(Collections.singleton("one")) ? null : "called were " + called;
        }));
    }

    void consumerEnds() {
        consumer.terminate();
    }

    void providerOneEnds() {
        one.terminate();
        checks.check("ending_applications_are_deregistered", () -> {
            eventually(TOLD_LIMIT_MS, () -> listed(callers));
            eventually(TOLD_LIMIT_MS, () -> listed(greeters));
        });
    }

    /** Returns null if all applications report that they are up, and that their discovery client is too. */
    private String healthy() throws IOException {
        for (String address : Arrays.asList(addressOne, addressTwo, addressOfConsumer)) {
            String answer = Web.get(port(address), "/actuator/health");
            JsonNode health = new ObjectMapper().readTree(answer.substring(answer.indexOf(' ')));
            boolean up = answer.startsWith("200 ") && health.path("status").asText().equals("UP")
                    && health.path("components").path("nacosDiscovery").path("status").asText().equals("UP");
            if (!up) {
                return "health of " + address + " is " + answer;
            }
        }
        return null;
    }

    private static int port(String address) {
        return Integer.parseInt(address.substring(address.indexOf(':') + 1));
    }

    /** Returns null if this is the consumer's answer. */
    String asked(String path, String wanted) {
        return Web.asked(port(addressOfConsumer), path, wanted);
    }

    /** Returns null if the list has exactly these instances. */
    private static String listed(Lists lists, String... addresses) {
        Lists.Answer answer = lists.ask();
        boolean same = answer.status == 200
                && answer.byAddress().keySet().equals(new TreeSet<>(Arrays.asList(addresses)));
        return same ? null : answer + ", not " + Arrays.toString(addresses);
    }
}
