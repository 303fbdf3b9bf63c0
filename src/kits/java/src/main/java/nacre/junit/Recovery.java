package nacre.junit;

import java.util.ArrayList;
import java.util.List;
import java.util.Set;
import java.util.TreeSet;

/**
 * Keeps what clients had before each fault, because a killed node can't. The nodes compare it with what they have. The
 * members of a cluster share one, since a client may move. The caller holds their lock.
 */
final class Recovery {
    static final String NOTHING_AWAITED = "no client had an instance, a subscription or a listener before the fault, "
        + "so this recovery proves nothing; wait for your application first";

    final List<Runner> nodes = new ArrayList<>();
    /** A second fault may come before the clients are back, so each has its own list of ties. */
    private final List<List<Json>> before = new ArrayList<>();
    private String unknown;
    private boolean isOver;

    /** Lets the next fault begin anew. */
    void conclude() {
        isOver = true;
    }

    /** Call this just before a fault. */
    void noteFault() {
        if (isOver) {
            before.clear();
            unknown = null;
            isOver = false;
        }
        before.add(callRoll());
    }

    /** Makes all clients unheard, and returns their ties. Call this just before the end of a fault. */
    List<Json> callRoll() {
        List<Json> ties = new ArrayList<>();
        for (Runner node : nodes) {
            List<Json> reported = node.callRoll();
            if (reported == null) {
                String address = node.report.text("address");
                unknown = "the clients of " + address + " are unknown, because it had died or was stuck";
            } else {
                ties.addAll(reported);
            }
        }
        return ties;
    }

    /** Returns what is back, or throws {@link Waiting.NotYet}. */
    List<String> check() {
        List<Runner> running = new ArrayList<>(nodes);
        running.removeIf(Runner::isDown);
        List<Json> now = new ArrayList<>();
        for (Runner node : running.isEmpty() ? nodes : running) {
            now.addAll(node.ties());
        }
        if (unknown != null) {
            conclude();
            throw new NacreException(unknown);
        }
        List<Json> answers = new ArrayList<>();
        for (List<Json> ties : before) {
            String line = "recovered " + new Json().with("ties", ties).with("elsewhere", now);
            running.forEach(node -> answers.add(node.ask(line)));
        }
        Set<String> back = new TreeSet<>();
        for (Json answer : answers) {
            if (!answer.is("ok")) {
                throw new Waiting.NotYet(answer.text("error"));
            }
            back.addAll(answer.list("back", String.class));
        }
        conclude();
        return new ArrayList<>(back);
    }
}
