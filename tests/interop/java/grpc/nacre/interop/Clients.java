package nacre.interop;

import com.alibaba.nacos.api.PropertyKeyConst;
import com.alibaba.nacos.api.exception.NacosException;
import com.alibaba.nacos.api.naming.NamingFactory;
import com.alibaba.nacos.api.naming.NamingService;
import com.alibaba.nacos.api.naming.listener.NamingEvent;
import com.alibaba.nacos.api.naming.pojo.Instance;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.net.ServerSocket;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Properties;

/**
 * Real Nacos clients that carry out commands from standard input. See {@code tests/interop/witness/program.py}. The
 * additional command {@code listen} opens the port of an instance until the process ends. The variable
 * INTEROP_SERVER_HOST names the server's host, if that is not 127.0.0.1. INTEROP_USER and INTEROP_PASSWORD replace the
 * admin's login.
 */
final class Clients {
    private static final ObjectMapper JSON = new ObjectMapper();

    private final Map<String, NamingService> clients = new HashMap<>();
    private final List<ServerSocket> ports = new ArrayList<>();
    private final Properties properties = new Properties();
    private final String group;
    private final String service;
    private final PrintStream output = new PrintStream(System.out, true, "UTF-8");

    private Clients(String[] arguments) throws IOException {
        // The ports of a cluster are separated by commas.
        String host = System.getenv().getOrDefault("INTEROP_SERVER_HOST", "127.0.0.1") + ":";
        properties.setProperty(PropertyKeyConst.SERVER_ADDR, host + arguments[0].replace(",", "," + host));
        properties.setProperty(PropertyKeyConst.NAMESPACE, arguments[1]);
        group = arguments[2];
        service = arguments[3];
        String password = System.getenv("NACRE_AUTH_ADMIN_PASSWORD");
        if (password != null) {
            properties.setProperty(PropertyKeyConst.USERNAME, "nacos");
            properties.setProperty(PropertyKeyConst.PASSWORD, password);
        }
        String user = System.getenv("INTEROP_USER");
        if (user != null) {
            properties.setProperty(PropertyKeyConst.USERNAME, user);
            properties.setProperty(PropertyKeyConst.PASSWORD, System.getenv("INTEROP_PASSWORD"));
        }
    }

    public static void main(String[] arguments) throws IOException {
        Clients clients = new Clients(arguments);
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            try {
                clients.print("hosts", clients.obey(line.split(" ", 3)));
            } catch (NacosException | IllegalStateException e) {
                // The client throws the second kind if it has no healthy instance to choose.
                clients.print("error", e.toString());
            }
        }
        System.exit(0);
    }

    private List<Instance> obey(String[] words) throws NacosException, IOException {
        if (!clients.containsKey(words[0])) {
            clients.put(words[0], create(words[0]));
        }
        NamingService client = clients.get(words[0]);
        if (words.length > 2 && words[2].startsWith("[")) {
            changeBatch(client, words[1].equals("register") ? "batchRegisterInstance" : "batchDeregisterInstance",
                    Arrays.asList(JSON.readValue(words[2], Instance[].class)));
            return Collections.emptyList();
        }
        switch (words[1]) {
            case "register":
                client.registerInstance(service, group, JSON.readValue(words[2], Instance.class));
                break;
            case "deregister":
                client.deregisterInstance(service, group, JSON.readValue(words[2], Instance.class));
                break;
            case "listen":
                ports.add(new ServerSocket(JSON.readValue(words[2], Instance.class).getPort()));
                break;
            case "subscribe":
                client.subscribe(service, group, event -> print("notified", ((NamingEvent) event).getInstances()));
                break;
            case "choose":
                return Collections.singletonList(client.selectOneHealthyInstance(service, group));
            default:
                return client.getAllInstances(service, group, false);
        }
        return Collections.emptyList();
    }

    private NamingService create(String name) throws NacosException {
        Properties own = new Properties();
        own.putAll(properties);
        if (name.equals("ignores-empty")) {
            own.setProperty("namingPushEmptyProtection", "true");
        }
        return NamingFactory.createNamingService(own);
    }

    /** Calls a method by its name, because the client 2.0.4 doesn't have it. */
    private void changeBatch(NamingService client, String method, List<Instance> instances) throws NacosException {
        try {
            NamingService.class.getMethod(method, String.class, String.class, List.class)
                    .invoke(client, service, group, instances);
        } catch (ReflectiveOperationException e) {
            throw new NacosException(NacosException.CLIENT_INVALID_PARAM, method, e);
        }
    }

    private void print(String key, Object value) {
        try {
            output.println(JSON.writeValueAsString(Collections.singletonMap(key, value)));
        } catch (IOException e) {
            throw new IllegalStateException(e);
        }
    }
}
