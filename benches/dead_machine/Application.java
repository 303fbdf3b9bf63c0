import com.alibaba.nacos.api.NacosFactory;
import com.alibaba.nacos.api.naming.NamingService;
import com.alibaba.nacos.api.naming.pojo.Instance;
import java.net.ServerSocket;
import java.util.stream.Collectors;

/** With the arguments SERVER IP, this provides a service. With only SERVER, it keeps printing the providers' addresses. */
public final class Application {
    private static final String SERVICE = "orders";
    private static final int PORT = 8080;
    private static final long PAUSE_MS = 50;

    private Application() {
    }

    public static void main(String[] arguments) throws Exception {
        NamingService naming = NacosFactory.createNamingService(arguments[0]);
        if (arguments.length > 1) {
            provide(naming, arguments[1]);
        } else {
            watch(naming);
        }
    }

    private static void provide(NamingService naming, String ip) throws Exception {
        try (ServerSocket port = new ServerSocket(PORT)) {
            naming.registerInstance(SERVICE, ip, PORT);
            while (true) {
                port.accept().close();
            }
        }
    }

    /** The client answers from its own copy of the list, as it does for a real call. */
    private static void watch(NamingService naming) throws Exception {
        while (true) {
            var healthy = naming.selectInstances(SERVICE, true).stream().map(Instance::getIp);
            System.out.println(healthy.collect(Collectors.joining(" ", "providers: ", "")));
            Thread.sleep(PAUSE_MS);
        }
    }
}
