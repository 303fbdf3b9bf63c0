package nacre.interop;

import com.alibaba.nacos.api.NacosFactory;
import com.alibaba.nacos.api.config.ConfigService;
import com.alibaba.nacos.api.naming.NamingService;
import java.util.Properties;

/**
 * Publishes and registers every second, and prints "ok" each time: Worker ADDRESS USER PASSWORD [PORT]. A refusal ends it.
 * With a port, it registers that one, and leaves the rest to the client library.
 */
public final class Worker {
    public static void main(String[] arguments) {
        Properties properties = new Properties();
        properties.put("serverAddr", arguments[0]);
        properties.put("username", arguments[1]);
        properties.put("password", arguments[2]);
        try {
            NamingService naming = NacosFactory.createNamingService(properties);
            if (arguments.length > 3) {
                naming.registerInstance("idle", "127.0.0.1", Integer.parseInt(arguments[3]));
                Thread.currentThread().join();
            }
            ConfigService configurations = NacosFactory.createConfigService(properties);
            for (int round = 0; configurations.publishConfig("worker", "DEFAULT_GROUP", "round " + round); round++) {
                naming.registerInstance("worker", "127.0.0.1", 8080);
                System.out.println("ok");
                Thread.sleep(1000);
            }
        } catch (Exception refusal) {
            System.out.println(refusal);
        }
        System.exit(1);
    }
}
