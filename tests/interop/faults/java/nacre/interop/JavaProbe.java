package nacre.interop;

import com.alibaba.nacos.api.NacosFactory;
import com.alibaba.nacos.api.config.ConfigService;
import com.alibaba.nacos.api.config.listener.AbstractListener;
import com.alibaba.nacos.api.naming.NamingService;
import com.alibaba.nacos.api.naming.listener.NamingEvent;
import com.alibaba.nacos.api.naming.pojo.Instance;
import java.util.List;

/** An application that uses nacos-client. See {@code tests/interop/witness/probe.py}. */
final class JavaProbe {
    private static final String GROUP = "DEFAULT_GROUP";
    /** A read has no default for its timeout. This is the one of Spring Cloud. */
    private static final long TIMEOUT_MS = 3000;

    private JavaProbe() {
    }

    public static void main(String[] arguments) throws Exception {
        String name = arguments[1];
        NamingService naming = NacosFactory.createNamingService(arguments[0]);
        ConfigService configs = NacosFactory.createConfigService(arguments[0]);
        naming.registerInstance(name, "127.0.0.1", Integer.parseInt(arguments[2]));
        naming.subscribe(name, event -> Probe.print("list", healthy(((NamingEvent) event).getInstances())));
        configs.getConfigAndSignListener(name, GROUP, TIMEOUT_MS, new AbstractListener() {
            @Override
            public void receiveConfigInfo(String text) {
                Probe.print("text", text);
            }
        });
        Probe.serve(() -> healthy(naming.selectInstances(name, true)),
                () -> configs.getConfig(name, GROUP, TIMEOUT_MS));
    }

    private static String healthy(List<Instance> instances) {
        return Probe.joined(instances.stream().filter(Instance::isHealthy).mapToInt(Instance::getPort));
    }
}
