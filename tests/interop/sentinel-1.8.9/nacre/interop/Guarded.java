package nacre.interop;

import com.alibaba.csp.sentinel.Entry;
import com.alibaba.csp.sentinel.SphU;
import com.alibaba.csp.sentinel.datasource.nacos.NacosDataSource;
import com.alibaba.csp.sentinel.property.SimplePropertyListener;
import com.alibaba.csp.sentinel.slots.block.BlockException;
import com.alibaba.csp.sentinel.slots.block.flow.FlowRule;
import com.alibaba.csp.sentinel.slots.block.flow.FlowRuleManager;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.util.ArrayDeque;
import java.util.Arrays;
import java.util.Collections;
import java.util.Deque;
import java.util.List;
import java.util.Scanner;
import java.util.Set;
import java.util.concurrent.CopyOnWriteArraySet;

/**
 * An application whose calls Sentinel guards with the flow rules from a configuration. It answers two questions on its
 * standard input: {@code admitted} with the number of concurrent calls that Sentinel lets through, and {@code limits}
 * with the different limits that the data source has delivered so far.
 */
final class Guarded {
    static final String GROUP = "SENTINEL_GROUP";
    static final String DATA_ID = "orders-flow-rules";
    static final String RESOURCE = "GET:/orders/{id}";
    /** The application tries this many calls at once, so this many are admitted if there is no rule. */
    static final int CALLS = 20;

    private Guarded() {
    }

    /** The argument is the server's port. */
    public static void main(String[] args) {
        NacosDataSource<List<FlowRule>> source =
                new NacosDataSource<>("127.0.0.1:" + args[0], GROUP, DATA_ID, Guarded::parse);
        FlowRuleManager.register2Property(source.getProperty());
        Set<String> limits = new CopyOnWriteArraySet<>();
        source.getProperty().addListener(new SimplePropertyListener<List<FlowRule>>() {
            @Override
            public void configUpdate(List<FlowRule> rules) {
                limits.add(rules == null || rules.isEmpty() ? "none" : Integer.toString((int) rules.get(0).getCount()));
            }
        });
        Scanner questions = new Scanner(System.in, "UTF-8");
        while (questions.hasNextLine()) {
            String question = questions.nextLine();
            System.out.println(question + " " + (question.equals("limits") ? String.join(",", limits) : admitted()));
        }
    }

    private static List<FlowRule> parse(String json) {
        if (json == null) {
            return Collections.emptyList();
        }
        try {
            return Arrays.asList(new ObjectMapper().readValue(json, FlowRule[].class));
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    /** Begins calls without ending any, until Sentinel blocks one. Then it ends them, and returns their number. */
    private static int admitted() {
        Deque<Entry> running = new ArrayDeque<>();
        try {
            while (running.size() < CALLS) {
                running.push(SphU.entry(RESOURCE));
            }
            return CALLS;
        } catch (BlockException e) {
            return running.size();
        } finally {
            running.forEach(Entry::exit);
        }
    }
}
