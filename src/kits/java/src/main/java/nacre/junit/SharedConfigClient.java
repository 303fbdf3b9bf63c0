package nacre.junit;

import java.lang.reflect.Field;
import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.util.HashMap;
import java.util.Map;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/**
 * The client for configurations that Spring Cloud Alibaba keeps in static fields. All applications of a process share
 * it, so they would all ask the server of the first one. It is set aside for as long as a node lives.
 */
final class SharedConfigClient {
    private static final String HOLDER = "com.alibaba.cloud.nacos.NacosConfigManager";
    private static final String CLIENT = "com.alibaba.nacos.api.config.ConfigService";

    private final Map<Field, Object> before = new HashMap<>();

    private SharedConfigClient() {
    }

    /** Empties the fields, so that the next application makes a client of its own. */
    static SharedConfigClient setAside(ClassLoader loader) {
        SharedConfigClient shared = new SharedConfigClient();
        if (ClassUtils.isPresent(HOLDER, loader)) {
            for (Field field : ClassUtils.resolveClassName(HOLDER, loader).getDeclaredFields()) {
                String type = field.getType().getName();
                if (Modifier.isStatic(field.getModifiers()) && (HOLDER.equals(type) || CLIENT.equals(type))) {
                    shared.before.put(field, swap(field, null));
                }
            }
        }
        return shared;
    }

    /** Restores the fields, and ends the client that was made meanwhile. */
    void putBack() {
        before.forEach((field, earlier) -> {
            Object client = swap(field, earlier);
            Method shutDown = ReflectionUtils.findMethod(field.getType(), "shutDown");
            if (client != null && shutDown != null) {
                ReflectionUtils.invokeMethod(shutDown, client);
            }
        });
    }

    private static Object swap(Field field, Object value) {
        field.setAccessible(true);
        Object old = ReflectionUtils.getField(field, null);
        ReflectionUtils.setField(field, null, value);
        return old;
    }
}
