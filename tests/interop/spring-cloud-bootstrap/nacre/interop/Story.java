package nacre.interop;

import static nacre.interop.Checks.eventually;
import static nacre.interop.Checks.that;

import java.io.File;
import java.io.IOException;
import java.util.Collections;

/**
 * An application reads five configurations, which are its layers. They change before and after the server is killed and
 * started again. A second application starts after the restart. It has a home folder of its own and thus no snapshot,
 * so its values can only come from the server.
 *
 * <p>Each layer sets its own key and the keys of all higher layers. So the application only shows the value of each
 * layer once if it has read all of them, and has given them the right precedence.
 */
final class Story {
    private static final String NAMESPACE = "interop";
    /** The client logs this when it has failed to reach the server. */
    private static final String FAILED_CONNECTION = "Fail to connect server";

    /** A configuration of the application. A later one overrides the earlier ones. */
    private enum Layer {
        SHARED("SHARED_GROUP", "common.yaml"),
        SHARED_WITHOUT_REFRESH("SHARED_GROUP", "database.properties"),
        EXTENSION("TEAM_GROUP", "payments.yaml"),
        APPLICATION("DEFAULT_GROUP", "orders.yaml"),
        PROFILE("DEFAULT_GROUP", "orders-prod.yaml");

        final String group;
        final String dataId;

        Layer(String group, String dataId) {
            this.group = group;
            this.dataId = dataId;
        }

        /** Returns a content that is valid both as YAML and as properties. */
        String content(String value) {
            StringBuilder content = new StringBuilder();
            for (int key = ordinal(); key < values().length; key++) {
                content.append("key" + key + ": " + value + "\n");
            }
            return content.toString();
        }
    }

    private final Checks checks;
    private final int port;
    private final File work;
    private final ServerProcess server = new ServerProcess();

    private Story(Checks checks, int port, File work) {
        this.checks = checks;
        this.port = port;
        this.work = work;
    }

    /** The arguments are the server's port and a folder. */
    public static void main(String[] args) {
        Checks checks = new Checks();
        checks.check("story_reaches_its_end",
                () -> new Story(checks, Integer.parseInt(args[0]), new File(args[1])).tell());
        System.exit(checks.finish());
    }

    private void tell() throws Exception {
        publish(Layer.SHARED, "共享1");
        publish(Layer.SHARED_WITHOUT_REFRESH, "database1");
        publish(Layer.EXTENSION, "extension1");
        publish(Layer.APPLICATION, "own1");
        publish(Layer.PROFILE, "prod1");
        int first = start("first");
        checks.check("application_overrides_extension_overrides_shared",
                () -> awaitValues(first, "共享1 database1 extension1 own1 prod1"));
        checks.check("shared_configuration_is_refreshed", () -> {
            publish(Layer.SHARED, "共享2");
            awaitValues(first, "共享2 database1 extension1 own1 prod1");
        });
        // The refresh for the second change shows that the application has had the chance to read the first one.
        checks.check("only_configurations_with_refresh_are_refreshed", () -> {
            publish(Layer.SHARED_WITHOUT_REFRESH, "database2");
            publish(Layer.EXTENSION, "extension2");
            awaitValues(first, "共享2 database1 extension2 own1 prod1");
        });

        Log log = new Log(new File(work, "first-app.log"));
        server.kill();
        checks.check("values_stay_while_the_server_is_down", () -> {
            log.await(FAILED_CONNECTION, SpringApplications.TOLD_LIMIT_MS);
            awaitValues(first, "共享2 database1 extension2 own1 prod1");
        });
        server.start();
        checks.check("shared_configuration_is_stored", () -> {
            String stored = configs(Layer.SHARED).readAfterStart(Layer.SHARED.dataId);
            that(Layer.SHARED.content("共享2").equals(stored), "the server has " + stored);
        });
        // A refresh reads the other layers again, so it also shows that they are still there.
        checks.check("shared_configuration_is_refreshed_after_restart", () -> {
            publish(Layer.SHARED, "共享3");
            awaitValues(first, "共享3 database1 extension2 own1 prod1");
        });

        int second = start("second");
        checks.check("new_application_gets_all_layers_after_restart",
                () -> awaitValues(second, "共享3 database2 extension2 own1 prod1"));
        checks.check("shared_change_reaches_both_applications", () -> {
            publish(Layer.SHARED, "共享4");
            awaitValues(first, "共享4 database1 extension2 own1 prod1");
            awaitValues(second, "共享4 database2 extension2 own1 prod1");
        });
        checks.check("removal_uncovers_the_layer_below", () -> {
            configs(Layer.PROFILE).remove(Layer.PROFILE.dataId);
            awaitValues(first, "共享4 database1 extension2 own1 own1");
        });
    }

    private Configs configs(Layer layer) {
        return new Configs(port, NAMESPACE, layer.group);
    }

    private void publish(Layer layer, String value) throws IOException {
        configs(layer).publish(layer.dataId, layer.content(value));
    }

    /** Starts an application and returns its port. */
    private int start(String name) throws Exception {
        Child application = new Child(work, name, Orders.class, Collections.singletonList("-Dstory.port=" + port),
                "--server.address=127.0.0.1", "--server.port=0", "--spring.main.banner-mode=off",
                "--logging.file.name=" + new File(work, name + "-app.log"), "--logging.pattern.console=");
        return Integer.parseInt(application.await("serving on ", Child.BOOT_LIMIT_MS));
    }

    private static void awaitValues(int application, String wanted) throws Exception {
        eventually(SpringApplications.TOLD_LIMIT_MS, () -> Web.asked(application, "/values", wanted));
    }
}
