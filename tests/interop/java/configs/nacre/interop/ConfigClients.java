package nacre.interop;

import com.alibaba.nacos.api.PropertyKeyConst;
import com.alibaba.nacos.api.config.ConfigChangeEvent;
import com.alibaba.nacos.api.config.ConfigFactory;
import com.alibaba.nacos.api.config.ConfigService;
import com.alibaba.nacos.api.config.listener.AbstractListener;
import com.alibaba.nacos.api.exception.NacosException;
import com.alibaba.nacos.client.config.listener.impl.AbstractConfigChangeListener;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.Map;
import java.util.Properties;

/**
 * Real configuration clients that carry out commands from standard input. See {@code witness/configs.py}. The variable
 * INTEROP_SERVER_HOST names the server's host, if that is not 127.0.0.1.
 */
final class ConfigClients {
    private static final ObjectMapper JSON = new ObjectMapper();
    private static final long TIMEOUT_MS = 10_000;

    private final Map<String, ConfigService> clients = new HashMap<>();
    private final PrintStream output = new PrintStream(System.out, true, "UTF-8");
    private final String port;
    private final String group;

    private ConfigClients(String port, String group) throws IOException {
        this.port = port;
        this.group = group;
    }

    public static void main(String[] arguments) throws IOException {
        ConfigClients clients = new ConfigClients(arguments[0], arguments[1]);
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String[] words = line.split(" ", 3);
            try {
                clients.print("result", clients.obey(words[0], words[1], JSON.readTree(words[2])));
            } catch (NacosException | ReflectiveOperationException e) {
                clients.print("error", e.toString());
            }
        }
        System.exit(0);
    }

    private Object obey(String namespace, String command, JsonNode argument)
            throws NacosException, ReflectiveOperationException {
        ConfigService client = client(namespace);
        String dataId = argument.path("dataId").asText();
        String text = argument.path("text").asText();
        switch (command) {
            case "read":
                return client.getConfig(dataId, group, TIMEOUT_MS);
            case "publish":
                return client.publishConfig(dataId, group, text);
            case "cas":
                // The method is called by its name, because the clients 1.x don't have it.
                return ConfigService.class
                        .getMethod("publishConfigCas", String.class, String.class, String.class, String.class)
                        .invoke(client, dataId, group, text, argument.path("md5").asText());
            case "remove":
                return client.removeConfig(dataId, group);
            case "changes":
                client.addListener(dataId, group, new AbstractConfigChangeListener() {
                    @Override
                    public void receiveConfigChange(ConfigChangeEvent event) {
                        Map<String, String> values = new HashMap<>();
                        event.getChangeItems().forEach(item -> values.put(item.getKey(), item.getNewValue()));
                        print("notified", Arrays.asList(namespace, dataId, values));
                    }
                });
                return true;
            default:
                client.addListener(dataId, group, new AbstractListener() {
                    @Override
                    public void receiveConfigInfo(String received) {
                        print("notified", Arrays.asList(namespace, dataId, received));
                    }
                });
                return true;
        }
    }

    private ConfigService client(String namespace) throws NacosException {
        if (!clients.containsKey(namespace)) {
            Properties properties = new Properties();
            String host = System.getenv().getOrDefault("INTEROP_SERVER_HOST", "127.0.0.1");
            properties.setProperty(PropertyKeyConst.SERVER_ADDR, host + ":" + port);
            if (!namespace.isEmpty()) {
                properties.setProperty(PropertyKeyConst.NAMESPACE, namespace);
            }
            String password = System.getenv("NACRE_AUTH_ADMIN_PASSWORD");
            if (password != null) {
                properties.setProperty(PropertyKeyConst.USERNAME, "nacos");
                properties.setProperty(PropertyKeyConst.PASSWORD, password);
            }
            clients.put(namespace, ConfigFactory.createConfigService(properties));
        }
        return clients.get(namespace);
    }

    private void print(String key, Object value) {
        try {
            output.println(JSON.writeValueAsString(Collections.singletonMap(key, value)));
        } catch (IOException e) {
            throw new IllegalStateException(e);
        }
    }
}
