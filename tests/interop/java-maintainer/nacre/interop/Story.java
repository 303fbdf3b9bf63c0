package nacre.interop;

import static nacre.interop.Checks.that;
import static nacre.interop.Tool.PUBLIC;
import static nacre.interop.Tool.column;
import static nacre.interop.Tool.refused;
import static nacre.interop.Tool.same;
import static nacre.interop.Tool.soon;

import com.alibaba.nacos.api.NacosFactory;
import com.alibaba.nacos.api.model.response.ConnectionInfo;
import com.alibaba.nacos.api.model.response.NacosMember;
import com.alibaba.nacos.api.model.response.Namespace;
import com.alibaba.nacos.api.naming.NamingService;
import com.alibaba.nacos.maintainer.client.ai.AiMaintainerFactory;
import com.alibaba.nacos.maintainer.client.ai.AiMaintainerService;
import com.alibaba.nacos.maintainer.client.core.CoreMaintainerService;
import java.util.Collections;
import java.util.Map;
import java.util.Set;

/**
 * An operator's tool calls every method that nacos-maintainer-client has for services, configurations, namespaces and
 * the server. The server requires a login, and is killed in the middle.
 */
final class Story {
    private final Tool tool;
    private final CoreMaintainerService core;

    private Story(Tool tool) {
        this.tool = tool;
        core = tool.configs;
    }

    public static void main(String[] arguments) throws Exception {
        Checks checks = new Checks();
        Tool tool = new Tool(Integer.parseInt(arguments[0]));
        Story story = new Story(tool);
        Texts texts = new Texts(tool);
        Services services = new Services(tool);
        checks.check("the state of the server", story::state);
        checks.check("log levels and the cache", story::operations);
        checks.check("namespaces", story::namespaces);
        checks.check("publishing, reading and removing texts", texts::publish);
        checks.check("lists and searches of texts", texts::search);
        checks.check("the details of a text", texts::details);
        checks.check("the history of a text", texts::history);
        checks.check("clones", texts::clones);
        checks.check("services", services::services);
        checks.check("registering, reading and removing instances", services::register);
        checks.check("updates of instances", services::update);
        checks.check("clusters and health", services::health);
        checks.check("lists of services", services::lists);
        checks.check("all of it is there after kill -9", () -> {
            ServerProcess server = new ServerProcess();
            server.kill();
            server.start();
            soon(() -> same(true, story.core.readiness()));
            same("Testing", story.core.getNamespace("dev").getNamespaceShowName());
            texts.kept();
            services.kept();
        });
        checks.check("listeners and beta texts of an application", texts::application);
        checks.check("subscribers and clients of an application", services::application);
        checks.check("connections are shown and moved", story::connections);
        checks.check("what nacre leaves out is refused with a reason", story::leftOut);
        checks.check("no method of the client was left out", () -> {
            tool.configs.shutdown();
            tool.naming.shutdown();
            that(tool.uncalled().isEmpty(), "never called: " + tool.uncalled());
        });
        System.exit(checks.finish());
    }

    private void state() throws Exception {
        same(true, core.liveness());
        same(true, core.readiness());
        same("standalone", core.getServerState().get("startup_mode"));
        column("[" + tool.port + "]", core.listClusterNodes("", "UP"), NacosMember::getPort);
        column("[]", core.listClusterNodes("", "DOWN"), NacosMember::getPort);
        same(Collections.emptyList(), core.getIdGenerators());
        same(true, core.updateLookupMode("file"));
        // Only a member of a cluster has a Raft group.
        refused(400, "stands alone", () -> core.raftOps("doSnapshot", "", ""));
    }

    private void operations() throws Exception {
        core.updateLogLevel("core-auth", "INFO");
        refused(400, "core-auth", () -> core.updateLogLevel("other", "INFO"));
        same("ok", tool.naming.setLogLevel("naming-push", "INFO"));
        same("ok", tool.configs.setLogLevel("config-server", "INFO"));
        that(tool.configs.updateLocalCacheFromStore().contains("current"), "the node is not current");
    }

    private void namespaces() throws Exception {
        same(false, core.checkNamespaceIdExist("dev"));
        same(true, core.createNamespace("dev", "Development", "first"));
        refused(400, "exists already", () -> core.createNamespace("dev", "Again", ""));
        same(true, core.checkNamespaceIdExist("dev"));
        same(true, core.updateNamespace("dev", "Testing", "second"));
        same("second", core.getNamespace("dev").getNamespaceDesc());
        same(true, core.createNamespace("Random", "its id is chosen by the server"));
        column("[Random, Testing, public]", core.getNamespaceList(), Namespace::getNamespaceShowName);
        String random = core.getNamespaceList().get(2).getNamespace();
        same(true, core.deleteNamespace(random));
        refused(404, "doesn't exist", () -> core.getNamespace(random));
    }

    private void connections() throws Exception {
        NamingService application = NacosFactory.createNamingService(tool.login());
        try {
            application.getAllInstances("any", false);
            Map<String, ConnectionInfo> before = core.getCurrentClients();
            that(!before.isEmpty(), "the application has a connection");
            before.forEach((id, one) -> that(id.equals(one.getMetaInfo().getConnectionId()), "the id of " + id));
            same(true, core.getClusterLoaderMetrics().isCompleted());
            that(core.getClusterLoaderMetrics().getDetail().get(0).getSdkConCount() > 0, "the node counts it");
            core.smartReloadCluster("0.1");
            core.reloadConnectionCount(0, null);
            soon(() -> {
                Set<String> after = core.getCurrentClients().keySet();
                that(!after.isEmpty() && Collections.disjoint(before.keySet(), after), "it has reconnected");
            });
            refused(404, "no connection", () -> core.reloadSingleClient("1", ""));
        } finally {
            application.shutDown();
        }
    }

    private void leftOut() throws Exception {
        String plugins = "nacre has no plugins";
        refused(404, plugins, () -> core.listPlugins("auth"));
        refused(404, plugins, () -> core.getPluginDetail("auth", "nacos"));
        refused(404, plugins, () -> core.getPluginAvailability("auth", "nacos"));
        refused(404, plugins, () -> core.updatePluginStatus("auth", "nacos", false));
        refused(404, plugins, () -> core.updatePluginStatus("auth", "nacos", false, true));
        refused(404, plugins, () -> core.updatePluginConfig("auth", "nacos", Collections.emptyMap()));
        refused(404, plugins, () -> core.updatePluginConfig("auth", "nacos", Collections.emptyMap(), true));
        AiMaintainerService ai = AiMaintainerFactory.createAiMaintainerService(tool.login());
        refused(404, "no registry for AI tools", () -> ai.listMcpServer(PUBLIC, "", 1, 10));
        refused(404, "no registry for AI tools", () -> ai.listAgentCards(PUBLIC, "", 1, 10));
    }
}
