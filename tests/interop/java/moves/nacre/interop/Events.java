package nacre.interop;

import static nacre.interop.Checks.eventually;
import static nacre.interop.Checks.that;

import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/** What one client has told its application about each name, and what it should have told, both in order. */
final class Events {
    private final String client;
    private final Map<String, List<String>> heard = new TreeMap<>();
    private final Map<String, List<String>> expected = new TreeMap<>();

    Events(String client) {
        this.client = client;
    }

    synchronized void hear(String name, String event) {
        heard.computeIfAbsent(name, any -> new ArrayList<>()).add(event);
    }

    /** Like {@link #hear}, unless this is the latest event of the name already. */
    synchronized void hearOnce(String name, String event) {
        if (!event.equals(last(heard, name))) {
            hear(name, event);
        }
    }

    synchronized void expect(String name, String event) {
        expected.computeIfAbsent(name, any -> new ArrayList<>()).add(event);
    }

    /** The latest event that is expected for this name, or null. */
    synchronized String lastExpected(String name) {
        return last(expected, name);
    }

    /** Waits for all expected events. Fails at once if there is one that was not expected. */
    void await() throws Exception {
        eventually(Nodes.LIMIT_MS, this::missing);
    }

    private synchronized String missing() {
        heard.forEach((name, events) -> {
            List<String> wanted = of(expected, name);
            that(events.size() <= wanted.size() && events.equals(wanted.subList(0, events.size())), difference(name));
        });
        for (String name : expected.keySet()) {
            if (!expected.get(name).equals(heard.get(name))) {
                return difference(name);
            }
        }
        return null;
    }

    private String difference(String name) {
        return client + " has heard " + of(heard, name) + " of " + name + ", not " + of(expected, name);
    }

    private static List<String> of(Map<String, List<String>> events, String name) {
        return events.getOrDefault(name, Collections.emptyList());
    }

    private static String last(Map<String, List<String>> events, String name) {
        List<String> all = of(events, name);
        return all.isEmpty() ? null : all.get(all.size() - 1);
    }
}
