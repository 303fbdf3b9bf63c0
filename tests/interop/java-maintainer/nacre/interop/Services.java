package nacre.interop;

import static nacre.interop.Checks.that;
import static nacre.interop.Tool.GROUP;
import static nacre.interop.Tool.PUBLIC;
import static nacre.interop.Tool.column;
import static nacre.interop.Tool.refused;
import static nacre.interop.Tool.same;
import static nacre.interop.Tool.soon;

import com.alibaba.nacos.api.model.Page;
import com.alibaba.nacos.api.naming.NamingFactory;
import com.alibaba.nacos.api.naming.NamingService;
import com.alibaba.nacos.api.naming.pojo.Instance;
import com.alibaba.nacos.api.naming.pojo.Service;
import com.alibaba.nacos.api.naming.pojo.healthcheck.AbstractHealthChecker;
import com.alibaba.nacos.api.naming.pojo.maintainer.ClientPublisherInfo;
import com.alibaba.nacos.api.naming.pojo.maintainer.ClientServiceInfo;
import com.alibaba.nacos.api.naming.pojo.maintainer.ClientSubscriberInfo;
import com.alibaba.nacos.api.naming.pojo.maintainer.ClusterInfo;
import com.alibaba.nacos.api.naming.pojo.maintainer.ServiceDetailInfo;
import com.alibaba.nacos.api.naming.pojo.maintainer.ServiceView;
import com.alibaba.nacos.api.naming.pojo.maintainer.SubscriberInfo;
import com.alibaba.nacos.api.selector.NoneSelector;
import com.alibaba.nacos.maintainer.client.naming.NamingMaintainerService;
import java.io.IOException;
import java.net.InetAddress;
import java.net.ServerSocket;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;

/** The calls about services, instances and clients. Each step builds on what the earlier ones have left. */
final class Services {
    private static final String IP = "127.0.0.1";
    private static final String CLUSTER = "DEFAULT";

    private final Tool tool;
    private final NamingMaintainerService naming;
    /** All instances have this address, so that the health checks of the server only reach this program. */
    private final ServerSocket socket = new ServerSocket(0, 1_000, InetAddress.getByName(IP));
    private final int port = socket.getLocalPort();
    private final Service orders = service("dev", "SHOP", "orders");

    Services(Tool tool) throws IOException {
        this.tool = tool;
        naming = tool.naming;
    }

    void services() throws Exception {
        ok(naming.createService("a"));
        ok(naming.createService("G", "b"));
        ok(naming.createService("dev", "G", "c"));
        ok(naming.createService("dev", "G", "d", false));
        ok(naming.createService("dev", "G", "e", false, 0.5F));
        same(0.5F, naming.getServiceDetail("dev", "G", "e").getProtectThreshold());
        ok(naming.createService(orders));
        refused(400, "already exist", () -> naming.createService(orders));

        ok(naming.updateService("a", pair("team", "1"), 0.25F, new NoneSelector()));
        settings("a {team=1} 0.25", naming.getServiceDetail("a"));
        ok(naming.updateService("G", "b", pair("team", "2"), 0, new NoneSelector()));
        settings("b {team=2} 0.0", naming.getServiceDetail("G", "b"));
        ok(naming.updateService("dev", "G", "c", pair("team", "3"), 0, new NoneSelector()));
        settings("c {team=3} 0.0", naming.getServiceDetail("dev", "G", "c"));
        ok(naming.updateService("dev", "G", "d", false, pair("team", "4"), 1, new NoneSelector()));
        settings("d {team=4} 1.0", naming.getServiceDetail("dev", "G", "d"));
        orders.setMetadata(pair("team", "shop"));
        ok(naming.updateService(orders));
        settings("orders {team=shop} 0.0", naming.getServiceDetail(orders));
        same("[\"label\",\"none\"]", tool.misread(naming::listSelectorTypes, "/ns/service/selector/types").toString());

        ok(naming.removeService("a"));
        ok(naming.removeService("G", "b"));
        ok(naming.removeService("dev", "G", "c"));
        ok(naming.removeService(service("dev", "G", "d")));
        refused(400, "not exist", () -> naming.getServiceDetail("a"));
        names("[]", naming.listServices(PUBLIC, "", "", false, 1, 9));
        names("[e, orders]", naming.listServices("dev", "", "", false, 1, 9));
    }

    void register() throws Exception {
        ok(naming.registerInstance("a", IP, port));
        ok(naming.registerInstance("a", IP, port, "east"));
        ok(naming.registerInstance("a", instance("west")));
        ok(naming.registerInstance("G", "b", IP, port));
        ok(naming.registerInstance("G", "b", IP, port, "east"));
        ok(naming.registerInstance("G", "b", instance("west")));
        ok(naming.registerInstance("dev", "G", "c", IP, port));
        ok(naming.registerInstance("dev", "G", "c", IP, port, "east"));
        ok(naming.registerInstance("dev", "G", "c", instance("west")));
        ok(naming.registerInstance(orders, instance("west")));
        same(CLUSTER, naming.getInstanceDetail("a", IP, port).getClusterName());
        same("east", naming.getInstanceDetail("a", IP, port, "east").getClusterName());
        same(CLUSTER, naming.getInstanceDetail("G", "b", IP, port).getClusterName());
        same("east", naming.getInstanceDetail("G", "b", IP, port, "east").getClusterName());
        same(CLUSTER, naming.getInstanceDetail("dev", "G", "c", IP, port).getClusterName());
        same("east", naming.getInstanceDetail("dev", "G", "c", IP, port, "east").getClusterName());
        same(false, naming.getInstanceDetail(orders, instance("west")).isEphemeral());

        Instance heavy = instance("west");
        heavy.setWeight(3);
        ok(naming.updateInstance("a", heavy));
        ok(naming.updateInstance("G", "b", heavy));
        ok(naming.updateInstance("dev", "G", "c", heavy));
        column("[3.0]", naming.listInstances("a", "west", false), Instance::getWeight);
        column("[3.0]", naming.listInstances("G", "b", "west", false), Instance::getWeight);
        column("[3.0]", naming.listInstances("dev", "G", "c", "west", false), Instance::getWeight);

        ok(naming.deregisterInstance("a", IP, port));
        ok(naming.deregisterInstance("a", IP, port, "east"));
        ok(naming.deregisterInstance("a", heavy));
        ok(naming.deregisterInstance("G", "b", IP, port));
        ok(naming.deregisterInstance("G", "b", IP, port, "east"));
        ok(naming.deregisterInstance("G", "b", heavy));
        ok(naming.deregisterInstance("dev", "G", "c", IP, port));
        ok(naming.deregisterInstance("dev", "G", "c", IP, port, "east"));
        ok(naming.deregisterInstance("dev", "G", "c", heavy));
        ok(naming.deregisterInstance(orders, heavy));
        same(0, naming.getMetrics(false).getInstanceCount());
    }

    void update() throws Exception {
        // No health check decides about the instances of this cluster.
        ClusterInfo unchecked = new ClusterInfo();
        unchecked.setClusterName(CLUSTER);
        unchecked.setHealthChecker(new AbstractHealthChecker.None());
        unchecked.setMetadata(pair("rack", "7"));
        ok(naming.updateCluster(orders, unchecked));
        Instance one = instance(CLUSTER);
        ok(naming.registerInstance(orders, one));
        one.setEnabled(false);
        one.setMetadata(pair("zone", "a"));
        ok(naming.updateInstance(orders, one));
        column("[false]", naming.listInstances(orders, CLUSTER, false), Instance::isEnabled);
        one.setEnabled(true);
        one.setWeight(2);
        ok(naming.partialUpdateInstance(orders, one));
        same(2.0, naming.getInstanceDetail(orders, one).getWeight());

        List<Instance> chosen = Collections.singletonList(one);
        same(1, naming.batchUpdateInstanceMetadata(orders, chosen, pair("colour", "red")).getUpdated().size());
        same("{colour=red, zone=a}", new TreeMap<>(naming.getInstanceDetail(orders, one).getMetadata()).toString());
        same(1, naming.batchDeleteInstanceMetadata(orders, chosen, pair("zone", "a")).getUpdated().size());
        same(pair("colour", "red"), naming.getInstanceDetail(orders, one).getMetadata());
    }

    void health() throws Exception {
        ClusterInfo cluster = naming.getServiceDetail(orders).getClusterMap().get(CLUSTER);
        same("NONE {rack=7}", cluster.getHealthChecker().getType() + " " + cluster.getMetadata());
        Instance one = instance(CLUSTER);
        for (boolean isHealthy : new boolean[] {false, true, false}) {
            one.setHealthy(isHealthy);
            ok(naming.updateInstanceHealthStatus(orders, one));
            same(isHealthy ? 1 : 0, naming.listInstances(orders, CLUSTER, true).size());
        }
        List<String> types = tool.misread(naming::getHealthCheckers, "/ns/health/checkers").findValuesAsText("type");
        column("[HTTP, MYSQL, NONE, TCP]", types, type -> type);
        same("UP", naming.getMetrics(true).getStatus());
    }

    void lists() throws Exception {
        names("[orders]", naming.listServices("dev"));
        names("[]", naming.listServices("dev", "SHOP", "mail"));
        column("[1 0]", naming.listServices("dev", "SHOP", "ord").getPageItems(),
                view -> view.getIpCount() + " " + view.getHealthyInstanceCount());
        that(naming.listServicesWithDetail("dev").getTotalCount() >= 2, "the empty service is missing");
        column("[e]", naming.listServicesWithDetail("dev", "G", "e").getPageItems(), ServiceDetailInfo::getServiceName);
        ServiceDetailInfo detail = naming.listServicesWithDetail("dev", "SHOP", "", 1, 1).getPageItems().get(0);
        column("[" + port + "]", detail.getClusterMap().get(CLUSTER).getHosts(), Instance::getPort);
    }

    void kept() throws Exception {
        settings("orders {team=shop} 0.0", naming.getServiceDetail(orders));
        column("[2.0 false {colour=red}]", naming.listInstances(orders, CLUSTER, false),
                one -> one.getWeight() + " " + one.isHealthy() + " " + one.getMetadata());
    }

    void application() throws Exception {
        NamingService application = NamingFactory.createNamingService(tool.login());
        soon(() -> application.registerInstance("web", IP, port));
        soon(() -> application.subscribe("web", event -> { }));
        for (Page<SubscriberInfo> page : Arrays.asList(
                naming.getSubscribers("web"),
                naming.getSubscribers(GROUP, "web"),
                naming.getSubscribers(PUBLIC, GROUP, "web"),
                naming.getSubscribers(PUBLIC, GROUP, "web", 1, 1),
                naming.getSubscribers(PUBLIC, GROUP, "web", 1, 1, true),
                naming.getSubscribers(service(PUBLIC, GROUP, "web"), 1, 1, false))) {
            column("[web]", page.getPageItems(), SubscriberInfo::getServiceName);
        }

        List<ClientPublisherInfo> publishers = naming.getPublishedClientList(PUBLIC, GROUP, "web", IP, port);
        column("[" + port + "]", publishers, ClientPublisherInfo::getPort);
        String id = publishers.get(0).getClientId();
        column("[" + id + "]", naming.getSubscribeClientList(PUBLIC, GROUP, "web", null, null),
                ClientSubscriberInfo::getClientId);
        same("connection", naming.getClientDetail(id).getClientType());
        column("[web]", naming.getPublishedServiceList(id), ClientServiceInfo::getServiceName);
        column("[web]", naming.getSubscribeServiceList(id), ClientServiceInfo::getServiceName);
        that(tool.misread(naming::getClientList, "/ns/client/list").toString().contains(id), "the list lacks " + id);
        application.shutDown();
    }

    /** Returns a persistent instance. */
    private Instance instance(String cluster) {
        Instance instance = new Instance();
        instance.setIp(IP);
        instance.setPort(port);
        instance.setClusterName(cluster);
        instance.setEphemeral(false);
        return instance;
    }

    private static Service service(String namespace, String group, String name) {
        Service service = new Service();
        service.setNamespaceId(namespace);
        service.setGroupName(group);
        service.setName(name);
        return service;
    }

    private static Map<String, String> pair(String key, String value) {
        return Collections.singletonMap(key, value);
    }

    private static void ok(String answer) {
        same("ok", answer);
    }

    private static void settings(String wanted, ServiceDetailInfo found) {
        same(wanted, found.getServiceName() + " " + found.getMetadata() + " " + found.getProtectThreshold());
    }

    private static void names(String wanted, Page<ServiceView> page) {
        column(wanted, page.getPageItems(), ServiceView::getName);
    }
}
