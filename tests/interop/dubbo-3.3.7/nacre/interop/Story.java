package nacre.interop;

import static nacre.interop.Checks.eventually;

import java.io.File;
import java.io.IOException;
import java.util.Collections;

/**
 * Two providers, one of which comes and goes, and a consumer that calls them all the time. The registry is killed and
 * started again. Then both providers are redeployed. No call may fail.
 */
final class Story {
    /** If a client has not registered its instance again 15 s after a restart, the server removes the instance. */
    private static final long WATCH_AFTER_MS = 22_000;

    private final Checks checks;
    private final int port;
    private final Greeters greeters;
    /** The instances of the application. Dubbo registers them in addition to those of the interface. */
    private final Lists applications;
    private final Restart restart;

    private Story(Checks checks, int port, File work, String host) throws IOException {
        this.checks = checks;
        this.port = port;
        greeters = new Greeters(checks, port, port, work, host);
        applications = Greeters.lists(port, "greeters");
        restart = new Restart(checks, new ServerProcess(), greeters.providers, applications);
    }

    /** The arguments are the server's port, a folder, and an address of this host other than a loopback address. */
    public static void main(String[] args) {
        Checks checks = new Checks();
        checks.check("story_reaches_its_end",
                () -> new Story(checks, Integer.parseInt(args[0]), new File(args[1]), args[2]).tell());
        System.exit(checks.finish());
    }

    private void tell() throws Exception {
        greeters.start();
        checks.check("application_is_listed", () -> eventually(Greeters.TOLD_LIMIT_MS,
                () -> Greeters.listed(applications, greeters.addressA)));
        applications.startPolling(Collections.singleton(greeters.addressA));
        greeters.providerComes("");
        greeters.providerGoes("");
        checks.check("no_call_failed", () -> greeters.calls.wentWell(0, Clock.nowMs(), 50));
        restart.perform();
        Clock.sleepUntil(restart.servedAtMs() + WATCH_AFTER_MS);
        greeters.providerComes("_after_restart");
        greeters.providerGoes("_after_restart");
        long now = Clock.nowMs();
        restart.judge(now);
        checks.check("no_call_failed_while_the_registry_was_away",
                () -> greeters.calls.wentWell(restart.killedAtMs, restart.servedAtMs(), 5));
        checks.check("no_call_failed_after_restart", () -> greeters.calls.wentWell(restart.servedAtMs(), now, 150));
        greeters.providerComes("_for_the_deploy");
        Operator operator = new Operator(port, "providers:" + Greeters.INTERFACE, "greeters");
        new Deploy(checks, operator, greeters.providers, greeters.calls, greeters::replace)
                .perform("a", greeters.addressA, "b", greeters.addressB);
        greeters.consumerEnds();
        greeters.providersEnd();
        checks.check("ending_application_is_deregistered",
                () -> eventually(Greeters.TOLD_LIMIT_MS, () -> Greeters.listed(applications)));
    }
}
