package nacre.interop;

import static nacre.interop.Checks.eventually;
import static nacre.interop.Checks.that;

import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.util.List;

/**
 * Calls the providers through Spring Cloud Gateway, whose discovery locator makes a route for each service.
 *
 * <p>The gateway regularly asks for the names of all services. If the registry is away, Spring Cloud Alibaba reports that
 * there are none, and the gateway answers 404. With {@code failure-tolerance-enabled}, it reports the previous names.
 */
final class Gateway {
    private static final long LIMIT_MS = 90_000;
    private static final int CALL_PERIOD_MS = 100;

    private final Checks checks;
    private final File log;
    private final Child process;
    private final Calls calls = new Calls();
    private int port;
    private volatile boolean stopped;

    /** Starts the gateway without waiting for it. The property named {@code locator} enables its discovery locator. */
    Gateway(Checks checks, int registryPort, File work, String classPath, String locator) throws IOException {
        this.checks = checks;
        log = new File(work, "gateway-app.log");
        String discovery = "--spring.cloud.nacos.discovery.";
        process = new Child(work, "gateway", classPath, "nacre.interop.SpringGateway", List.of(),
                "--server.address=127.0.0.1", "--server.port=0", "--spring.main.banner-mode=off",
                "--logging.file.name=" + log, "--logging.pattern.console=",
                "--" + locator + "=true",
                discovery + "failure-tolerance-enabled=true",
                // By default the gateway asks every 30 s, and would mostly miss the short time without a registry.
                discovery + "watch-delay=500",
                discovery + "server-addr=127.0.0.1:" + registryPort, discovery + "ip=127.0.0.1",
                discovery + "namespace=" + SpringApplications.NAMESPACE, discovery + "group=" + SpringApplications.GROUP,
                discovery + "register-enabled=false");
    }

    /** Waits until a call reaches a provider, and then goes on calling. */
    void findRoute() throws InterruptedException {
        port = Integer.parseInt(process.await("serving on ", Child.BOOT_LIMIT_MS));
        checks.check("gateway_routes_by_the_name_of_the_service", () -> eventually(LIMIT_MS, () -> {
            String result = call();
            return result.startsWith("called ") ? null : result;
        }));
        Tap.daemon("gateway-calls", this::callUntilStopped);
    }

    /** Checks the calls from the kill of the registry up to {@code toMs}. */
    void judgeAndStop(Restart restart, long toMs) {
        checks.check("gateway_has_missed_the_registry", () -> that(
                Files.readString(log.toPath()).contains("get services from nacos server fail"),
                "the gateway has not asked for the services while the registry was away"));
        checks.check("gateway_keeps_its_routes_through_the_restart", () -> calls.wentWell(restart.killedAtMs, toMs, 60));
        stopped = true;
        process.terminate();
    }

    private String call() {
        try {
            return Web.get(port, "/greeter/name").replaceFirst("^200 ", "called ");
        } catch (IOException e) {
            return e.toString();
        }
    }

    private void callUntilStopped() {
        try {
            while (!stopped) {
                long nextMs = Clock.nowMs() + CALL_PERIOD_MS;
                calls.add(call());
                Clock.sleepUntil(nextMs);
            }
        } catch (InterruptedException e) {
            // The story has ended.
        }
    }
}
