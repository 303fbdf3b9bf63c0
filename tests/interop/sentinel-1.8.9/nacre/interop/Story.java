package nacre.interop;

import static nacre.interop.Checks.eventually;
import static nacre.interop.Checks.that;

import com.alibaba.csp.sentinel.slots.block.RuleConstant;
import java.io.File;
import java.io.IOException;
import java.util.Collections;

/**
 * An application takes its flow rules from the server, which is killed and started again. The rules must stay in force
 * all the time, and each change must arrive. A second application starts after the restart. It has a home folder of its
 * own and thus no snapshot, so its rules can only come from the server.
 *
 * <p>The rule limits concurrent calls instead of calls per second, because that count doesn't depend on timing.
 */
final class Story {
    /** A long poll ends after 29.5 s, so only a notification arrives within this time. */
    private static final long TOLD_LIMIT_MS = 20_000;
    /** The client logs this when it has failed to reach the server. */
    private static final String FAILED_POLL = "longPolling error";

    private final Checks checks;
    private final int port;
    private final File work;
    private final Configs configs;
    private final ServerProcess server = new ServerProcess();

    private Story(Checks checks, int port, File work) {
        this.checks = checks;
        this.port = port;
        this.work = work;
        configs = new Configs(port, "", Guarded.GROUP);
    }

    /** The arguments are the server's port and a folder. */
    public static void main(String[] args) {
        Checks checks = new Checks();
        checks.check("story_reaches_its_end",
                () -> new Story(checks, Integer.parseInt(args[0]), new File(args[1])).tell());
        System.exit(checks.finish());
    }

    private void tell() throws Exception {
        configs.publish(Guarded.DATA_ID, rules(3));
        Child first = start("first");
        checks.check("rules_limit_calls_from_the_start", () -> admitsNow(first, 3));
        checks.check("changed_rules_limit_calls", () -> change(7, first));

        Log log = new Log(new File(work, "first.log"));
        server.kill();
        checks.check("rules_stay_in_force_while_the_server_is_down", () -> {
            log.await(FAILED_POLL, TOLD_LIMIT_MS);
            admitsNow(first, 7);
        });
        server.start();
        checks.check("rules_are_stored", () -> {
            String stored = configs.readAfterStart(Guarded.DATA_ID);
            that(rules(7).equals(stored), "the server has " + stored);
        });
        // If the rules changed before the client is back, the client would not notice that the server had lost them.
        checks.check("application_listens_again", () -> eventually(TOLD_LIMIT_MS,
                () -> configs.hasListener(Guarded.DATA_ID) ? null : "the server knows no listener"));

        Child second = start("second");
        checks.check("new_application_gets_the_rules_after_restart", () -> admitsNow(second, 7));
        checks.check("changed_rules_limit_calls_after_restart", () -> change(2, first, second));
        checks.check("rules_never_lapsed", () -> eventually(TOLD_LIMIT_MS, () -> asked(first, "limits", "3,7,2")));
        checks.check("removal_lifts_the_limit", () -> {
            configs.remove(Guarded.DATA_ID);
            awaitAdmitted(Guarded.CALLS, first, second);
        });
    }

    private static String rules(int limit) {
        return "[{\"resource\": \"" + Guarded.RESOURCE + "\", \"grade\": " + RuleConstant.FLOW_GRADE_THREAD
                + ", \"count\": " + limit + "}]";
    }

    private Child start(String name) throws IOException {
        return new Child(work, name, Guarded.class, Collections.emptyList(), Integer.toString(port));
    }

    private void change(int limit, Child... applications) throws Exception {
        configs.publish(Guarded.DATA_ID, rules(limit));
        awaitAdmitted(limit, applications);
    }

    private static void awaitAdmitted(int calls, Child... applications) throws Exception {
        for (Child application : applications) {
            eventually(TOLD_LIMIT_MS, () -> asked(application, "admitted", Integer.toString(calls)));
        }
    }

    private static void admitsNow(Child application, int calls) throws InterruptedException {
        String problem = asked(application, "admitted", Integer.toString(calls));
        that(problem == null, problem);
    }

    /** Returns null if this is the application's answer. The first question also waits for its start. */
    private static String asked(Child application, String question, String wanted) throws InterruptedException {
        application.say(question);
        String answer = application.await(question + " ", Child.BOOT_LIMIT_MS);
        return answer.equals(wanted) ? null : question + ": " + answer + ", not " + wanted;
    }
}
