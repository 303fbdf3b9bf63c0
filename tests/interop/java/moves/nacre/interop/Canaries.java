package nacre.interop;

import static nacre.interop.Checks.eventually;
import static nacre.interop.Checks.that;

import com.alibaba.nacos.api.config.ConfigFactory;
import com.alibaba.nacos.api.config.ConfigService;
import com.alibaba.nacos.api.config.listener.AbstractListener;
import com.alibaba.nacos.api.exception.NacosException;
import com.alibaba.nacos.client.config.utils.SnapShotSwitch;
import java.util.Properties;
import java.util.concurrent.FutureTask;

/**
 * Three clients listen to the same configurations, while an operator gives some of them other texts: a canary that is
 * promoted, one that is ended, and a text for a tag. After each step, each listener must have got exactly the texts
 * that were meant for it, in order, and each client must read the latest of them.
 */
final class Canaries {
    private static final String GROUP = "CANARIES";
    private static final String GRAY = "/v3/admin/cs/config/gray";
    private static final String PROMOTED = "promoted";
    private static final String ENDED = "ended";
    private static final String TAGGED = "tagged";
    /** This text changes after each step. A client that has heard of it is connected, and has compared all its texts. */
    private static final String MARK = "mark";
    private static final String[] DATA_IDS = {PROMOTED, ENDED, TAGGED, MARK};
    private static final long READ_TIMEOUT_MS = 10_000;

    private final Steps steps = new Steps();
    private final Nodes nodes;
    private final Admin admin;
    private final Client canary;
    private final Client stable;
    private final Client blue;
    private final Client[] all;
    private int marks;

    private static final class Client {
        final String name;
        final Events events;
        final ConfigService service;

        Client(String name, Properties properties, String grayLabel, String labels) throws NacosException {
            this.name = name;
            events = new Events(name);
            if (grayLabel != null) {
                properties.setProperty("nacos.config.gray.label", grayLabel);
            }
            properties.setProperty("nacos.app.conn.labels", labels);
            service = ConfigFactory.createConfigService(properties);
        }

        void listen(String dataId) throws NacosException {
            service.addListener(dataId, GROUP, new AbstractListener() {
                @Override
                public void receiveConfigInfo(String text) {
                    events.hear(dataId, String.valueOf(text));
                }
            });
        }

        /** The client returns null if a read fails, so that is tried again. Any other text is final. */
        void checkRead(String dataId) throws Exception {
            eventually(Nodes.LIMIT_MS, () -> {
                String text = service.getConfig(dataId, GROUP, READ_TIMEOUT_MS);
                String wanted = events.lastExpected(dataId);
                that(text == null || text.equals(wanted), name + " reads " + text + " for " + dataId + ", not " + wanted);
                return text == null ? name + " reads no text for " + dataId : null;
            });
        }
    }

    private Canaries(Nodes nodes) throws NacosException {
        this.nodes = nodes;
        admin = nodes.admin;
        canary = new Client("the canary", nodes.movingClient(), "canary", "zone=east,stage=test");
        // This client has the names of all labels, and one of the two values that a rule asks for.
        stable = new Client("the stable client", nodes.movingClient(), "stable", "zone=east,stage=live");
        blue = new Client("the tagged client", nodes.movingClient(), null, "Vipserver-Tag=blue");
        all = new Client[] {canary, stable, blue};
    }

    public static void main(String[] arguments) throws Exception {
        // The clients of one process would share their copies on disk, and read them instead of reporting a failure.
        SnapShotSwitch.setIsSnapShot(false);
        // By default, a process reads a text at most five times a second.
        System.setProperty("limitTime", "1000");
        new Canaries(new Nodes(arguments)).tell();
    }

    private void tell() {
        step("all_begin_with_the_current_texts", this::begin);
        step("gray_label_picks_the_canary", () -> publishCanary(PROMOTED, "canary 1"));
        step("several_labels_pick_the_canary", () -> publishCanary(ENDED, "trial 1"));
        step("tag_picks_its_client", () -> {
            admin.call("POST", "/v1/cs/configs", "group", GROUP, "dataId", TAGGED, "tag", "blue", "content", "blue 1");
            expect(TAGGED, "blue 1", blue);
        });
        step("new_current_text_passes_the_canary_by", () -> publish(ENDED, "stable 2", stable, blue));
        step("kill_changes_no_text", nodes::kill);
        step("canary_changes_after_the_kill", () -> publishCanary(PROMOTED, "canary 2"));
        step("changes_during_an_absence_arrive", () -> nodes.killAnd(() -> {
            publishCanary(PROMOTED, "canary 3");
            end();
            publish(TAGGED, "stable 2", canary, stable);
        }));
        step("canary_begins_again", () -> publishCanary(ENDED, "trial 2"));
        step("ended_canary_returns_to_the_current_text", this::end);
        step("promotion_gives_no_old_text", this::promote);
        step("promotion_and_end_outlast_a_kill", () -> {
            nodes.kill();
            checkIsGone(PROMOTED);
            checkIsGone(ENDED);
        });
        step("former_canary_follows_the_current_texts", () -> {
            publish(PROMOTED, "stable 3", all);
            publish(ENDED, "stable 3", all);
        });
        steps.finish();
    }

    private void step(String name, Checks.Body action) {
        steps.step(name, () -> {
            action.run();
            publish(MARK, "mark " + ++marks, all);
            for (Client client : all) {
                client.events.await();
                for (String dataId : DATA_IDS) {
                    client.checkRead(dataId);
                }
            }
        });
    }

    private void begin() throws Exception {
        for (String dataId : DATA_IDS) {
            publish(dataId, "stable 1", all);
        }
        for (Client client : all) {
            for (String dataId : DATA_IDS) {
                client.listen(dataId);
            }
        }
        for (Client client : all) {
            client.events.await();
        }
    }

    private void publish(String dataId, String text, Client... readers) throws Exception {
        admin.publish(GROUP, dataId, text);
        expect(dataId, text, readers);
    }

    private void publishCanary(String dataId, String text) throws Exception {
        boolean isSimple = dataId.equals(PROMOTED);
        admin.call("POST", GRAY, "groupName", GROUP, "dataId", dataId, "grayName", "canary", "content", text,
                "grayType", "tagv2", "grayVersion", isSimple ? "1.0.0" : "1.1.0",
                "grayMatchRuleExp", isSimple ? "nacos.config.gray.label=canary" : "zone=east,west&&stage=test");
        expect(dataId, text, canary);
        String shown = admin.call("GET", GRAY, canaryOf(dataId));
        that(shown.contains(text), "the operator is shown " + shown);
    }

    private void end() throws Exception {
        admin.callOnce("DELETE", GRAY, canaryOf(ENDED));
        expect(ENDED, stable.events.lastExpected(ENDED), canary);
    }

    /** A listener may miss a text that only lasts a moment, so the canary also reads all the time. */
    private void promote() throws Exception {
        expect(PROMOTED, canary.events.lastExpected(PROMOTED), stable, blue);
        FutureTask<Void> promotion = new FutureTask<>(() -> {
            admin.callOnce("POST", "/v1/cs/variants/promote", "group", GROUP, "dataId", PROMOTED, "grayName", "canary");
            stable.events.await();
            return null;
        });
        Tap.daemon("promotion", promotion);
        while (!promotion.isDone()) {
            canary.checkRead(PROMOTED);
        }
        promotion.get();
    }

    private void checkIsGone(String dataId) throws Exception {
        Admin.Answer answer = admin.send("GET", GRAY, canaryOf(dataId));
        that(answer.status == 404, "the canary of " + dataId + " is answered " + answer);
    }

    private static String[] canaryOf(String dataId) {
        return new String[] {"groupName", GROUP, "dataId", dataId, "grayName", "canary"};
    }

    private static void expect(String dataId, String text, Client... readers) {
        for (Client reader : readers) {
            reader.events.expect(dataId, text);
        }
    }
}
