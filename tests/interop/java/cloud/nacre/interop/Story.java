package nacre.interop;

import java.io.File;
import java.io.IOException;
import org.springframework.boot.logging.LogLevel;
import org.springframework.boot.logging.LoggingSystem;

/**
 * Two providers and a consumer, which are all Spring applications. The registry is killed and started again. Then both
 * providers are redeployed, and {@code nacre drill} restarts the registry with and without storage. One provider stops,
 * and finally the others. The consumer also takes values from configurations. A gateway calls the providers during the
 * first restart.
 */
final class Story {
    /** If a client has not registered its instance again 15 s after a restart, the server removes the instance. */
    private static final long WATCH_AFTER_MS = 22_000;

    private final Checks checks;
    private final int port;
    private final SpringApplications applications;
    private final SpringConfigs configs;
    private final Restart restart;
    private final Drills drills;
    private final Gateway gateway;

    private Story(Checks checks, int port, File work, String gatewayClassPath, String locator) throws IOException {
        this.checks = checks;
        this.port = port;
        applications = new SpringApplications(checks, port, port, work);
        configs = new SpringConfigs(checks, port, applications);
        restart = new Restart(checks, new ServerProcess(), applications.greeters, applications.callers);
        drills = new Drills(port, work, applications);
        gateway = new Gateway(checks, port, work, gatewayClassPath, locator);
    }

    /** The arguments are the server's port, a folder, the gateway's class path, and the property that enables its locator. */
    public static void main(String[] args) {
        // The operator's client would write its log between the results.
        LoggingSystem.get(Story.class.getClassLoader()).setLogLevel(LoggingSystem.ROOT_LOGGER_NAME, LogLevel.ERROR);
        Checks checks = new Checks();
        checks.check("story_reaches_its_end",
                () -> new Story(checks, Integer.parseInt(args[0]), new File(args[1]), args[2], args[3]).tell());
        System.exit(checks.finish());
    }

    private void tell() throws Exception {
        configs.beforeStart();
        applications.start("--spring.cloud.loadbalancer.cache.ttl=1s",
                "--spring.config.import=nacos:" + SpringConfigs.OWN + ",optional:nacos:" + SpringConfigs.LATER);
        applications.find();
        gateway.findRoute();
        configs.beforeKill();
        checks.check("no_call_failed", () -> applications.calls.wentWell(0, Clock.nowMs(), 1));

        restart.perform();
        applications.checkHealth("health_is_up_again");
        Clock.sleepUntil(restart.servedAtMs() + WATCH_AFTER_MS);
        long now = Clock.nowMs();
        restart.judge(now);
        applications.callsWentWell(restart, now);
        gateway.judgeAndStop(restart, now);
        applications.findProviders("_after_restart");
        configs.afterRestart();

        Operator operator = new Operator(port, "greeter");
        new Deploy(checks, operator, applications.greeters, applications.calls, applications::replace)
                .restartedBy(watchMs -> checks.check("drill_is_good_with_storage", () -> drills.withStorage(watchMs)))
                .perform("one", applications.addressOne, "two", applications.addressTwo);
        checks.check("drill_is_bad_without_storage_and_names_the_service", () -> {
            operator.setEnabled(Operator.Api.V1, applications.addressTwo, false);
            drills.withoutStorage(applications.addressTwo);
        });

        applications.providerTwoEnds();
        applications.consumerEnds();
        applications.providerOneEnds();
    }
}
