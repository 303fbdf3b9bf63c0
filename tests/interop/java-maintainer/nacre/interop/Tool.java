package nacre.interop;

import static nacre.interop.Checks.that;

import com.alibaba.nacos.api.PropertyKeyConst;
import com.alibaba.nacos.api.exception.NacosException;
import com.alibaba.nacos.api.exception.runtime.NacosDeserializationException;
import com.alibaba.nacos.maintainer.client.config.ConfigMaintainerFactory;
import com.alibaba.nacos.maintainer.client.config.ConfigMaintainerService;
import com.alibaba.nacos.maintainer.client.naming.NamingMaintainerFactory;
import com.alibaba.nacos.maintainer.client.naming.NamingMaintainerService;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.IOException;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.net.URL;
import java.util.Collection;
import java.util.Collections;
import java.util.HashSet;
import java.util.Objects;
import java.util.Properties;
import java.util.Set;
import java.util.TreeSet;
import java.util.function.Function;
import java.util.stream.Collectors;

/** The two services of the maintainer client, behind proxies that note which of their methods were called. */
final class Tool {
    static final long PATIENCE_MS = 120_000;
    static final String PUBLIC = "public";
    static final String GROUP = "DEFAULT_GROUP";
    private static final String PASSWORD = System.getenv("NACRE_AUTH_ADMIN_PASSWORD");

    final int port;
    final ConfigMaintainerService configs;
    final NamingMaintainerService naming;
    private final Set<Method> uncalled = new HashSet<>();

    Tool(int port) throws NacosException {
        this.port = port;
        configs = watched(ConfigMaintainerService.class,
                ConfigMaintainerFactory.createConfigMaintainerService(login()));
        naming = watched(NamingMaintainerService.class,
                NamingMaintainerFactory.createNamingMaintainerService(login()));
    }

    /** Returns the settings of a client that logs in as the admin. */
    Properties login() {
        Properties properties = new Properties();
        properties.setProperty(PropertyKeyConst.SERVER_ADDR, "127.0.0.1:" + port);
        properties.setProperty(PropertyKeyConst.USERNAME, "nacos");
        properties.setProperty(PropertyKeyConst.PASSWORD, PASSWORD);
        return properties;
    }

    private <T> T watched(Class<T> type, T service) {
        Collections.addAll(uncalled, type.getMethods());
        InvocationHandler handler = (proxy, method, values) -> {
            uncalled.remove(method);
            try {
                return method.invoke(service, values);
            } catch (InvocationTargetException e) {
                throw e.getCause();
            }
        };
        return type.cast(Proxy.newProxyInstance(type.getClassLoader(), new Class<?>[] {type}, handler));
    }

    /** Returns the methods that nobody has called yet. Each overload counts by itself. */
    Set<String> uncalled() {
        return uncalled.stream().map(Method::toString).collect(Collectors.toCollection(TreeSet::new));
    }

    /**
     * Checks a call that fails with Nacos too, because the client doesn't expect the object around the data. Returns
     * the data that it should have read at {@code path}.
     */
    JsonNode misread(Checks.Body call, String path) throws Exception {
        try {
            call.run();
        } catch (NacosDeserializationException e) {
            return data(path);
        }
        throw new Checks.Failure("the client has read the answer, so check its result instead");
    }

    private JsonNode data(String path) throws IOException {
        String url = "http://127.0.0.1:" + port + "/nacos/v3/admin" + path + "?username=nacos&password=" + PASSWORD;
        return new ObjectMapper().readTree(new URL(url)).get("data");
    }

    static void same(Object wanted, Object found) {
        that(Objects.equals(wanted, found), "expected " + wanted + ", not " + found + ", at " + caller());
    }

    /** Checks the sorted values of one field of all items, such as {@code [a, b]}. */
    static <T> void column(String wanted, Collection<T> items, Function<T, Object> field) {
        same(wanted, items.stream().map(field).map(String::valueOf).sorted().collect(Collectors.toList()).toString());
    }

    /** Checks that a call fails with this HTTP status, and that its message has these words. */
    static void refused(int status, String words, Checks.Body call) throws Exception {
        try {
            call.run();
        } catch (NacosException e) {
            that(e.getErrCode() == status && e.getErrMsg().contains(words), "refused with " + e + ", at " + caller());
            return;
        }
        throw new Checks.Failure("not refused with '" + words + "', at " + caller());
    }

    /** Repeats a check until it passes. */
    static void soon(Checks.Body check) throws Exception {
        Checks.eventually(PATIENCE_MS, () -> {
            try {
                check.run();
                return null;
            } catch (Checks.Failure | NacosException e) {
                return e.toString();
            }
        });
    }

    private static StackTraceElement caller() {
        for (StackTraceElement frame : new Throwable().getStackTrace()) {
            if (!frame.getClassName().equals(Tool.class.getName())) {
                return frame;
            }
        }
        return null;
    }
}
