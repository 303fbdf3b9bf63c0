package nacre.interop;

import static nacre.interop.Checks.that;
import static nacre.interop.Tool.GROUP;
import static nacre.interop.Tool.PUBLIC;
import static nacre.interop.Tool.column;
import static nacre.interop.Tool.refused;
import static nacre.interop.Tool.same;
import static nacre.interop.Tool.soon;

import com.alibaba.nacos.api.config.ConfigFactory;
import com.alibaba.nacos.api.config.ConfigService;
import com.alibaba.nacos.api.config.listener.AbstractListener;
import com.alibaba.nacos.api.config.model.ConfigBasicInfo;
import com.alibaba.nacos.api.config.model.ConfigCloneInfo;
import com.alibaba.nacos.api.config.model.ConfigDetailInfo;
import com.alibaba.nacos.api.config.model.ConfigHistoryBasicInfo;
import com.alibaba.nacos.api.config.model.SameConfigPolicy;
import com.alibaba.nacos.api.model.Page;
import com.alibaba.nacos.maintainer.client.config.ConfigMaintainerService;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.concurrent.atomic.AtomicReference;

/** The calls about configurations. Each step builds on what the earlier ones have left. */
final class Texts {
    private final Tool tool;
    private final ConfigMaintainerService configs;

    Texts(Tool tool) {
        this.tool = tool;
        configs = tool.configs;
    }

    void publish() throws Exception {
        same(true, configs.publishConfig("a", "one 配置"));
        same("one 配置", configs.getConfig("a").getContent());
        same(true, configs.publishConfig("b", "G", "two"));
        same("two", configs.getConfig("b", "G").getContent());
        same(true, configs.publishConfig("c", "G", "dev", "three"));
        same("three", configs.getConfig("c", "G", "dev").getContent());
        same(true, configs.publishConfig("d", "G", "dev", "four", "described"));
        same("described", configs.getConfig("d", "G", "dev").getDesc());
        same(true, configs.publishConfig("e", "G", "dev", "{}", "typed", "json"));
        same("json", configs.getConfig("e", "G", "dev").getType());

        same(true, configs.deleteConfig("a"));
        same(true, configs.deleteConfig("b", "G"));
        same(true, configs.deleteConfig("c", "G", "dev"));
        same(true, configs.deleteConfigs(Arrays.asList(id("d", "G", "dev"), id("e", "G", "dev"))));
        refused(404, "doesn't exist", () -> configs.getConfig("a"));
        found("[]", configs.listConfigs(PUBLIC));
        found("[]", configs.listConfigs("dev"));
    }

    void search() throws Exception {
        same(true, configs.publishConfig("cart.yaml", "SHOP", "dev", "size: 1", "shop", "me", "x,y", "Cart", "yaml"));
        same(true, configs.publishConfig("cart.json", "SHOP", "dev", "{}", null, null, "z", null, "json"));
        same(true, configs.publishConfig("mail", "POST", "dev", "size: 2"));
        column("[cart.json, cart.yaml, mail]", configs.getConfigListByNamespace("dev"), ConfigBasicInfo::getDataId);
        found("[cart.json, cart.yaml, mail]", configs.listConfigs("dev"));
        found("[]", configs.listConfigs("cart", "SHOP", "dev"));
        found("[cart.json]", configs.listConfigs("", "SHOP", "dev", "json"));
        found("[cart.yaml]", configs.listConfigs("", "", "dev", null, "y", "shop"));
        Page<ConfigBasicInfo> last = configs.listConfigs("", "", "dev", null, null, null, 2, 2);
        same("3 2 1", last.getTotalCount() + " " + last.getPagesAvailable() + " " + last.getPageItems().size());

        same("*cart*", configs.fillAllPattern("cart"));
        found("[cart.json, cart.yaml]", configs.searchConfigs("cart", "HO", "dev"));
        found("[cart.yaml]", configs.searchConfigs("cart", "", "dev", "yaml"));
        found("[cart.yaml, mail]", configs.searchConfigs("", "", "dev", "size", null));
        found("[cart.yaml]", configs.searchConfigs("", "", "dev", "size", null, "x", "shop"));
        found("[mail]", configs.searchConfigs("", "", "dev", ": 2", null, null, null, 1, 1));
        found("[mail]", configs.searchConfigByDetails("m*", "", "dev", "blur", "", "", "", "", 1, 9));
    }

    void details() throws Exception {
        same(true, configs.updateConfigMetadata("cart.yaml", "SHOP", "dev", "The cart", "new"));
        same(true, configs.updateConfigMetadata("cart.yaml", "SHOP", "dev", null, "newer"));
        ConfigDetailInfo cart = configs.getConfig("cart.yaml", "SHOP", "dev");
        same("size: 1|yaml|shop|The cart|newer", String.join("|",
                cart.getContent(), cart.getType(), cart.getAppName(), cart.getDesc(), cart.getConfigTags()));
        column("[The cart]", configs.listConfigs("", "", "dev", null, "newer", null).getPageItems(),
                ConfigBasicInfo::getDesc);
        refused(404, "doesn't exist", () -> configs.updateConfigMetadata("none", "SHOP", "dev", "x", "y"));
    }

    void history() throws Exception {
        same(true, configs.publishConfig("mail", "POST", "dev", "size: 3"));
        List<ConfigHistoryBasicInfo> entries = configs.listConfigHistory("mail", "POST", "dev", 1, 10).getPageItems();
        column("[I nacos, U nacos]", entries, entry -> entry.getOpType().trim() + " " + entry.getSrcUser());
        same("size: 2", configs.getConfigHistoryInfo("mail", "POST", "dev", entries.get(0).getId()).getContent());
        long id = id("mail", "POST", "dev");
        same("size: 2", configs.getPreviousConfigHistoryInfo("mail", "POST", "dev", id).getContent());
    }

    void clones() throws Exception {
        ConfigCloneInfo copy = new ConfigCloneInfo();
        copy.setConfigId(id("mail", "POST", "dev"));
        copy.setTargetGroupName(GROUP);
        copy.setTargetDataId("copy");
        List<ConfigCloneInfo> copies = Collections.singletonList(copy);
        same(1, configs.cloneConfig(PUBLIC, copies, "me", SameConfigPolicy.ABORT).get("succCount"));
        same(true, configs.publishConfig("mail", "POST", "dev", "size: 4"));
        same(1, configs.cloneConfig(PUBLIC, copies, "me", SameConfigPolicy.SKIP).get("skipCount"));
        that(configs.cloneConfig(PUBLIC, copies, "me", SameConfigPolicy.ABORT).containsKey("failData"), "not aborted");
        same("size: 3", configs.getConfig("copy").getContent());
        same(1, configs.cloneConfig(PUBLIC, copies, "me", SameConfigPolicy.OVERWRITE).get("succCount"));
        same(0, configs.cloneConfig("nowhere", copies, "me", SameConfigPolicy.OVERWRITE).get("succCount"));
    }

    void kept() throws Exception {
        same("size: 4", configs.getConfig("copy").getContent());
        same("The cart", configs.getConfig("cart.yaml", "SHOP", "dev").getDesc());
    }

    void application() throws Exception {
        ConfigService application = ConfigFactory.createConfigService(tool.login());
        AtomicReference<String> heard = new AtomicReference<>();
        application.addListener("copy", GROUP, new AbstractListener() {
            @Override
            public void receiveConfigInfo(String text) {
                heard.set(text);
            }
        });
        String md5 = configs.getConfig("copy").getMd5();
        soon(() -> same("[" + md5 + "]", configs.getListeners("copy", GROUP).getListenersStatus().values().toString()));
        Map<String, String> listeners = configs.getListeners("copy", GROUP, PUBLIC, false).getListenersStatus();
        String address = listeners.keySet().iterator().next();
        same(Collections.singletonMap("copy+" + GROUP + "+public", md5),
                configs.getAllSubClientConfigByIp(address, true, PUBLIC, true).getListenersStatus());

        for (boolean namesNamespace : new boolean[] {false, true}) {
            same(true, configs.publishBetaConfig("copy", GROUP, PUBLIC, "beta", null, null, null, null, null, address));
            soon(() -> same("beta", heard.get()));
            same("size: 4", configs.getConfig("copy").getContent());
            same("beta", configs.queryBeta("copy", GROUP).getContent());
            that(configs.queryBeta("copy", GROUP, PUBLIC).getGrayRule().contains(address), "the rule lacks " + address);
            same(true, namesNamespace ? configs.stopBeta("copy", GROUP, PUBLIC) : configs.stopBeta("copy", GROUP));
            soon(() -> same("size: 4", heard.get()));
        }
        refused(404, "resource not found", () -> configs.queryBeta("copy", GROUP));
        application.shutDown();
    }

    private long id(String dataId, String group, String namespace) throws Exception {
        return configs.getConfig(dataId, group, namespace).getId();
    }

    private static void found(String dataIds, Page<ConfigBasicInfo> page) {
        column(dataIds, page.getPageItems(), ConfigBasicInfo::getDataId);
    }
}
