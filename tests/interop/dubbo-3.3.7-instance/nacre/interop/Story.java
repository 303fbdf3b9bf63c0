package nacre.interop;

import static nacre.interop.Checks.eventually;
import static nacre.interop.Checks.that;

import java.io.File;
import java.io.IOException;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;

/**
 * Two providers register only their application, so a consumer needs the mapping from the interface to that application,
 * which is a configuration. A routing rule sends all calls to one provider. The server is killed and started again, and
 * the rule must hold throughout. Then it is changed and removed. No call may fail.
 */
final class Story {
    private static final String NAMESPACE = "interop";
    private static final String RULE = Greeter.class.getName() + ":" + DubboApplication.VERSION + ":.condition-router";
    private static final int PORT_A = 20881;
    private static final int PORT_B = 20882;

    private static final long TOLD_LIMIT_MS = 30_000;
    /** Without a rule, the consumer picks a provider at random. So many calls to one provider are no coincidence. */
    private static final int CALLS_IN_A_ROW = 40;
    /** By this time after a restart, the clients have connected again and compared their configurations. */
    private static final long WATCH_AFTER_MS = 10_000;

    private final Checks checks;
    private final int port;
    private final File work;
    private final String host;
    private final String registry;
    private final Lists applications;
    private final Configs rules;
    private final Restart restart;

    private Story(Checks checks, int port, File work, String host) throws IOException {
        this.checks = checks;
        this.port = port;
        this.work = work;
        this.host = host;
        registry = "nacos://127.0.0.1:" + port + "?namespace=" + NAMESPACE;
        applications = new Lists(port, NAMESPACE, "DEFAULT_GROUP@@greeters");
        rules = new Configs(port, NAMESPACE, "dubbo");
        restart = new Restart(checks, new ServerProcess(), applications);
    }

    /** The arguments are the server's port, a folder, and an address of this host other than a loopback address. */
    public static void main(String[] args) {
        Checks checks = new Checks();
        checks.check("story_reaches_its_end",
                () -> new Story(checks, Integer.parseInt(args[0]), new File(args[1]), args[2]).tell());
        System.exit(checks.finish());
    }

    private void tell() throws Exception {
        startProviders();
        Calls calls = startConsumer("consumer");
        checks.check("both_providers_are_called", () -> awaitCalls(calls, "a", "b"));
        checks.check("new_rule_sends_all_calls_to_one_provider", () -> {
            routeTo(PORT_A);
            awaitCalls(calls, "a");
        });

        restart.perform();
        Calls later = startConsumer("later-consumer");
        checks.check("new_consumer_finds_mapping_and_rule_after_restart", () -> awaitCalls(later, "a"));
        Clock.sleepUntil(restart.servedAtMs() + WATCH_AFTER_MS);
        checks.check("rule_holds_over_the_restart", () -> {
            Set<String> called = calls.called(restart.killedAtMs, Clock.nowMs());
            that(called.equals(Collections.singleton("a")), "called were " + called);
        });
        checks.check("changed_rule_takes_effect_after_restart", () -> {
            routeTo(PORT_B);
            awaitCalls(calls, "b");
        });
        checks.check("removed_rule_frees_the_calls", () -> {
            rules.remove(RULE);
            awaitCalls(calls, "a", "b");
        });
        checks.check("no_call_failed", () -> {
            calls.wentWell(0, Clock.nowMs(), CALLS_IN_A_ROW);
            later.wentWell(0, Clock.nowMs(), CALLS_IN_A_ROW);
        });
    }

    /** Both providers start at the same time, so that they compete for the mapping by compare-and-set. */
    private void startProviders() throws Exception {
        Child[] providers = {provider("a", PORT_A, "remote"), provider("b", PORT_B, "local")};
        for (Child provider : providers) {
            provider.await("done export", Child.BOOT_LIMIT_MS);
        }
        String[] addresses = {host + ":" + PORT_A, host + ":" + PORT_B};
        checks.check("only_the_application_is_registered", () -> {
            eventually(TOLD_LIMIT_MS, () -> Greeters.listed(applications, addresses));
            String problem = Greeters.listed(new Lists(port, NAMESPACE, "DEFAULT_GROUP@@providers:" + Greeters.INTERFACE));
            that(problem == null, problem);
        });
        checks.check("mapping_names_the_application", () -> eventually(TOLD_LIMIT_MS, () -> {
            String mapping = new Configs(port, NAMESPACE, "mapping").read(Greeter.class.getName());
            return "greeters".equals(mapping) ? null : "the mapping is " + mapping;
        }));
        applications.startPolling(Arrays.asList(addresses));
    }

    /** Consumers get the list of a provider's interfaces from the provider ({@code local}) or from the server. */
    private Child provider(String name, int ownPort, String metadataType) throws IOException {
        // Otherwise Dubbo picks a port for that list, and may pick one that the other provider is about to open.
        List<String> options = Arrays.asList(registryOption(), "-Ddubbo.application.metadata-type=" + metadataType,
                "-Ddubbo.application.metadata-service-port=" + (ownPort + 100));
        Child provider = new Child(work, name, DubboProvider.class, options, name, registry, host, "" + ownPort);
        provider.say("export");
        return provider;
    }

    /** Dubbo only keeps configurations in a registry that belongs to the whole application, not to one service. */
    private String registryOption() {
        return "-Ddubbo.registry.address=" + registry;
    }

    /** Returns the record of the new consumer's calls. */
    private Calls startConsumer(String name) throws Exception {
        Child consumer = new Child(work, name, DubboConsumer.class, Arrays.asList(registryOption()), registry);
        consumer.say("refer");
        consumer.await("done refer", Child.BOOT_LIMIT_MS);
        Calls calls = new Calls();
        Tap.daemon("calls", () -> calls.follow(consumer));
        return calls;
    }

    private void routeTo(int providerPort) throws IOException {
        rules.publish(RULE, String.join("\r\n", "# Grüße, 你好", "configVersion: v3.0", "scope: service",
                "key: " + Greeter.class.getName(), "enabled: true", "force: true", "runtime: true", "conditions:",
                "  - => port = " + providerPort, ""));
    }

    /** Waits until a run of calls has reached exactly these providers. */
    private static void awaitCalls(Calls calls, String... names) throws Exception {
        long fromMs = Clock.nowMs();
        eventually(TOLD_LIMIT_MS, () -> {
            Set<String> called = calls.latest(fromMs, CALLS_IN_A_ROW);
            return called.equals(new TreeSet<>(Arrays.asList(names))) ? null : "called were " + called;
        });
    }
}
