package nacre.interop;

import static nacre.interop.Checks.that;

import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;
import java.util.stream.Collectors;

/**
 * One client watches a pattern of services and another one of configurations, with {@code fuzzyWatch}. Both go through
 * the same steps. After each step, they must have heard exactly the expected events of each name, in order.
 */
final class Watches {
    private static final String GROUP = "WATCHED";
    private static final String PATTERN = "orders-*";
    /** This is part of each name that no client may be sent. */
    private static final String UNWATCHED = "unwatched";

    private final Steps steps = new Steps();
    private final List<Kind> kinds = new ArrayList<>();
    private final Nodes nodes;

    /** The story of one of the two clients. */
    private static final class Kind {
        final String name;
        final Watched watched;
        /** The format of a key, for a group and a name. */
        final String keyFormat;
        /** The existing names that match the pattern. */
        final Set<String> names = new TreeSet<>();
        Events events;
        Watched.Watch watch;

        Kind(String name, Watched watched, String keyFormat) {
            this.name = name;
            this.watched = watched;
            this.keyFormat = keyFormat;
            events = new Events("the watcher of " + name);
        }

        void add(String added) throws Exception {
            watched.add(GROUP, added);
            names.add(added);
            events.expect(added, "ADD");
        }

        void remove(String removed) throws Exception {
            watched.remove(GROUP, removed);
            names.remove(removed);
            events.expect(removed, "DELETE");
        }

        /** The client's member may learn of a service a moment after the provider's, so another watch waits for that. */
        void watch() throws Exception {
            start("orders*");
            events.await();
            watch.cancel.run();
            start(PATTERN);
            Set<String> keys = names.stream().map(n -> String.format(keyFormat, GROUP, n)).collect(Collectors.toSet());
            that(keys.equals(new TreeSet<>(watch.firstKeys)), "the first keys are " + watch.firstKeys + ", not " + keys);
        }

        /**
         * Two threads of the client deliver events, and both may deliver the same one. That is never the server's doing,
         * because the client drops what it already knows. So it counts as one event.
         */
        private void start(String pattern) throws Exception {
            events = new Events("the watcher of " + name);
            names.forEach(existing -> events.expect(existing, "ADD"));
            watch = watched.watch(GROUP, pattern, events::hearOnce);
        }
    }

    private interface Action {
        void run(Kind kind) throws Exception;
    }

    private Watches(Nodes nodes) throws Exception {
        this.nodes = nodes;
        kinds.add(new Kind("services", new Watched.Services(nodes), "public@@%1$s@@%2$s"));
        kinds.add(new Kind("configurations", new Watched.Configurations(nodes), "%2$s+%1$s+public"));
    }

    public static void main(String[] arguments) throws Exception {
        new Watches(new Nodes(arguments)).tell();
    }

    private void tell() {
        step("watch_begins_with_the_existing_names", this::begin);
        step("new_name_is_heard", kind -> kind.add("orders-new"));
        step("removal_is_heard", kind -> kind.remove("orders-1"));
        steps.step("kill_causes_no_event", () -> kill("orders-after-first-kill"));
        step("name_can_return_after_the_kill", kind -> kind.add("orders-1"));
        steps.step("changes_during_an_absence_arrive", this::changeDuringAbsence);
        step("changes_go_on_after_the_absence", kind -> {
            kind.add("orders-late");
            kind.remove("orders-3");
        });
        steps.step("starting_node_causes_no_event", () -> kill("orders-after-last-kill"));
        step("other_names_are_not_sent", kind -> {
            addOthers(kind, "late");
            kind.add("orders-last");
            kind.events.await();
            checkSent("orders-last", UNWATCHED);
        });
        step("cancelled_watch_is_sent_nothing", this::cancel);
        step("watch_can_begin_again", Kind::watch);
        steps.finish();
    }

    private void step(String name, Action action) {
        for (Kind kind : kinds) {
            steps.step(kind.name + "_" + name, () -> {
                action.run(kind);
                kind.events.await();
            });
        }
    }

    private void begin(Kind kind) throws Exception {
        addOthers(kind, "early");
        for (int number = 1; number <= 3; number++) {
            kind.add("orders-" + number);
        }
        kind.watch();
    }

    /** A new name shows that a client watches again. */
    private void kill(String newName) throws Exception {
        nodes.kill();
        for (Kind kind : kinds) {
            kind.add(newName);
            kind.events.await();
        }
    }

    /** A member of a cluster waits 15 s before it reports the services that it lacks. A wrong report would come then, too. */
    private void changeDuringAbsence() throws Exception {
        nodes.killAnd(() -> {
            for (Kind kind : kinds) {
                kind.add("orders-meanwhile");
                kind.remove("orders-2");
            }
        });
        for (Kind kind : kinds) {
            kind.events.await();
        }
    }

    private static void addOthers(Kind kind, String end) throws Exception {
        kind.watched.add(GROUP, UNWATCHED + "-orders-" + end);
        kind.watched.add("OTHER", "orders-" + UNWATCHED + "-" + end);
    }

    private void cancel(Kind kind) throws Exception {
        kind.watch.cancel.run();
        // The client sends its requests in rounds, and a new watch starts one. So the second watch only begins when the
        // cancellation has been answered.
        Events marks = new Events("the second watcher of " + kind.name);
        kind.watched.watch(GROUP, "nothing-*", marks::hearOnce);
        kind.watched.watch(GROUP, "mark-*", marks::hearOnce);
        String unsent = "orders-cancelled-" + kind.name;
        String mark = "mark-" + kind.name;
        kind.watched.add(GROUP, unsent);
        kind.names.add(unsent);
        kind.watched.add(GROUP, mark);
        marks.expect(mark, "ADD");
        marks.await();
        checkSent(mark, unsent);
    }

    /** The name {@code sent} proves that names can be found in what the relay has carried. */
    private void checkSent(String sent, String unsent) {
        that(nodes.relay.hasCarried(sent), "the relay has not seen " + sent);
        that(!nodes.relay.hasCarried(unsent), "a client was sent a name with " + unsent);
    }
}
