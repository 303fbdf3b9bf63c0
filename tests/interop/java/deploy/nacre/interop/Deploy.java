package nacre.interop;

import static nacre.interop.Checks.eventually;
import static nacre.interop.Checks.that;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.Collections;
import java.util.Locale;
import java.util.Set;
import nacre.interop.Operator.Api;

/**
 * A rolling deploy of two providers while a consumer calls them all the time. Each provider is drained, put back, drained
 * again and replaced by a new process at the same address. The registry is killed while one of them is drained. No call
 * may fail.
 */
final class Deploy {
    /** Only the new processes have this key in their metadata. */
    private static final String KEY = "build";
    private static final String VALUE = "2";
    private static final long LIMIT_MS = 40_000;
    /**
     * A provider is drained when this many calls in a row have gone to the other one. That is no coincidence, because the
     * older provider is drained, and it gets at least half of the calls.
     */
    private static final int CALLS_IN_A_ROW = 25;
    /** Clients notice a restart of the registry at once, and repeat their registrations every 3 s until they succeed. */
    private static final long RETURN_MS = 6_000;

    /** Ends the process of a provider, and starts one at the same address with this pair in its metadata. */
    interface Replacement {
        void replace(String name, String key, String value) throws Exception;
    }

    /** Kills the registry, starts it again, and returns when it has served for {@code watchMs}. */
    interface Restarter {
        void restart(long watchMs) throws Exception;
    }

    private final Checks checks;
    private final Operator operator;
    private final Lists lists;
    private final Calls calls;
    private final Replacement replacement;
    private Restarter restarter = this::restart;

    Deploy(Checks checks, Operator operator, Lists lists, Calls calls, Replacement replacement) {
        this.checks = checks;
        this.operator = operator;
        this.lists = lists;
        this.calls = calls;
        this.replacement = replacement;
    }

    /** Leaves the restart of the registry to {@code other}. */
    Deploy restartedBy(Restarter other) {
        restarter = other;
        return this;
    }

    private void restart(long watchMs) throws Exception {
        ServerProcess server = new ServerProcess();
        server.kill();
        server.start();
        eventually(LIMIT_MS, () -> lists.ask().status == 200 ? null : "the registry serves no list");
        Thread.sleep(watchMs);
    }

    /** Both providers must be in service, and the first must be the older one. */
    void perform(String firstName, String firstAddress, String secondName, String secondAddress) throws Exception {
        long fromMs = Clock.nowMs();
        Provider first = new Provider(firstName, firstAddress, secondName);
        Provider second = new Provider(secondName, secondAddress, firstName);

        first.drain(Api.V1);
        first.putBack(Api.V1);
        first.drain(Api.MAINTAIN_SERVICE);
        first.redeploy();

        second.drain(Api.V2);
        second.staysDrainedOverAKill();
        second.putBack(Api.V2);
        second.drain(Api.MAINTAIN_SERVICE);
        second.putBack(Api.MAINTAIN_SERVICE);
        second.drain(Api.V1);
        second.redeploy();

        checks.check("no_call_failed_during_the_deploy", () -> calls.wentWell(fromMs, Clock.nowMs(), CALLS_IN_A_ROW));
        System.out.println("   the deploy took " + (Clock.nowMs() - fromMs) + " ms");
    }

    private final class Provider {
        private final String name;
        private final String address;
        private final Set<String> other;
        /** This is the instance as it was listed before the deploy. */
        private final JsonNode registered;

        private Provider(String name, String address, String otherName) throws Exception {
            this.name = name;
            this.address = address;
            other = Collections.singleton(otherName);
            registered = listed();
        }

        private void drain(Api api) {
            check("is_drained_by_" + api, () -> {
                operator.setEnabled(api, address, false);
                long fromMs = Clock.nowMs();
                eventually(LIMIT_MS, () -> {
                    Set<String> called = calls.latest(fromMs, CALLS_IN_A_ROW);
                    return called.equals(other) ? null : "called were " + called;
                });
            });
        }

        private void putBack(Api api) {
            check("is_put_back_unchanged_by_" + api, () -> {
                operator.setEnabled(api, address, true);
                JsonNode host = listed();
                that(host.equals(registered), "it is " + host + ", not " + registered);
                awaitCall();
            });
        }

        private void staysDrainedOverAKill() {
            check("stays_drained_when_the_registry_is_killed", () -> {
                long fromMs = Clock.nowMs();
                // The return of a client changes no list, so there is no condition to wait for.
                restarter.restart(RETURN_MS);
                Set<String> called = calls.called(fromMs, Clock.nowMs());
                that(called.equals(other), "called were " + called);
            });
        }

        /** Nobody puts the provider back, because the changes of an operator end with the old process. */
        private void redeploy() {
            check("is_redeployed_with_new_metadata", () -> {
                replacement.replace(name, KEY, VALUE);
                JsonNode host = listed();
                that(host.path("metadata").path(KEY).asText().equals(VALUE), "it is " + host);
                that(host.path("weight").equals(registered.path("weight")), "it is " + host);
                awaitCall();
            });
        }

        private void awaitCall() throws Exception {
            long fromMs = Clock.nowMs();
            eventually(LIMIT_MS, () -> calls.called(fromMs, Long.MAX_VALUE).contains(name) ? null : "it is not called");
        }

        /** Waits until the instance is in the list, and returns it. */
        private JsonNode listed() throws Exception {
            JsonNode[] host = new JsonNode[1];
            eventually(LIMIT_MS, () -> {
                Lists.Answer answer = lists.ask();
                host[0] = answer.byAddress().get(address);
                return host[0] == null ? address + " is missing " + answer : null;
            });
            return host[0];
        }

        private void check(String what, Checks.Body body) {
            checks.check("provider_" + name + "_" + what.toLowerCase(Locale.ROOT), body);
        }
    }
}
