package nacre.interop;

import com.alibaba.nacos.api.NacosFactory;
import com.alibaba.nacos.api.config.ConfigService;
import com.alibaba.nacos.api.config.listener.AbstractListener;
import com.alibaba.nacos.api.config.listener.Listener;
import com.alibaba.nacos.api.exception.NacosException;
import com.alibaba.nacos.api.naming.NamingService;
import com.alibaba.nacos.api.naming.listener.NamingEvent;
import com.alibaba.nacos.api.naming.pojo.Instance;
import com.sun.net.httpserver.HttpExchange;
import com.sun.net.httpserver.HttpServer;
import java.io.IOException;
import java.net.InetSocketAddress;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Arrays;

/** The shop with nacos-client. See {@code recipes.py}. */
final class Shop {
    private static final String GROUP = "DEFAULT_GROUP";

    private final String defect;
    private final NamingService provider;
    private final ConfigService configs;
    private final Listener listener = new AbstractListener() {
        @Override
        public void receiveConfigInfo(String content) {
            System.out.println(content);
        }
    };
    private volatile int[] prices = {};

    private Shop(String address, String defect) throws NacosException {
        this.defect = defect;
        provider = NacosFactory.createNamingService(address);
        configs = NacosFactory.createConfigService(address);
    }

    public static void main(String[] arguments) throws Exception {
        Shop shop = new Shop(arguments[0], arguments[1]);
        HttpServer server = HttpServer.create(new InetSocketAddress("127.0.0.1", 0), 0);
        server.createContext("/", shop::answer);
        server.start();
        int port = server.getAddress().getPort();
        Files.writeString(Path.of(arguments[2]), Integer.toString(port));
        NacosFactory.createNamingService(arguments[0]).subscribe("prices", event -> shop.take((NamingEvent) event));
        shop.configs.addListener("shop.yaml", GROUP, shop.listener);
        shop.provider.registerInstance("shop", "127.0.0.1", port);
    }

    private void take(NamingEvent event) {
        if (!event.getInstances().isEmpty() || defect.equals("drops-its-list")) {
            prices = event.getInstances().stream().mapToInt(Instance::getPort).toArray();
        }
    }

    private void answer(HttpExchange call) throws IOException {
        if (call.getRequestURI().getPath().equals("/lost")) {
            try {
                loseRegistry();
            } catch (NacosException error) {
                throw new IOException(error);
            }
        }
        call.sendResponseHeaders(200, 0);
        call.getResponseBody().write(Arrays.toString(prices).getBytes(StandardCharsets.UTF_8));
        call.close();
    }

    private void loseRegistry() throws NacosException {
        if (defect.equals("dies")) {
            Runtime.getRuntime().halt(1);
        } else if (defect.equals("registers-once")) {
            provider.shutDown();
        } else if (defect.equals("stops-listening")) {
            configs.removeListener("shop.yaml", GROUP, listener);
        }
    }
}
