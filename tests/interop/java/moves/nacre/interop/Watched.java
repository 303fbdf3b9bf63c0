package nacre.interop;

import static nacre.interop.Checks.eventually;

import com.alibaba.nacos.api.config.ConfigFactory;
import com.alibaba.nacos.api.config.ConfigService;
import com.alibaba.nacos.api.config.listener.ConfigFuzzyWatchChangeEvent;
import com.alibaba.nacos.api.exception.NacosException;
import com.alibaba.nacos.api.naming.NamingFactory;
import com.alibaba.nacos.api.naming.NamingService;
import com.alibaba.nacos.api.naming.listener.AbstractFuzzyWatchEventWatcher;
import com.alibaba.nacos.api.naming.listener.FuzzyWatchChangeEvent;
import java.util.Collection;
import java.util.concurrent.TimeUnit;
import java.util.function.BiConsumer;

/** Services or configurations: how they come and go, and how a client watches their names. */
interface Watched {
    void add(String group, String name) throws Exception;

    void remove(String group, String name) throws Exception;

    /** Returns when the client has the first names. The {@code listener} gets a name and {@code ADD} or {@code DELETE}. */
    Watch watch(String group, String pattern, BiConsumer<String, String> listener) throws Exception;

    /** A running watch. */
    final class Watch {
        /** The keys that the client has returned at the beginning. */
        final Collection<String> firstKeys;
        final Checks.Body cancel;

        Watch(Collection<String> firstKeys, Checks.Body cancel) {
            this.firstKeys = firstKeys;
            this.cancel = cancel;
        }
    }

    /** A service comes with the first instance of a provider, and goes when an operator deletes it. */
    final class Services implements Watched {
        private static final String IP = "127.0.0.1";
        private static final int PORT = 8080;

        private final Admin admin;
        private final NamingService provider;
        private final NamingService client;

        Services(Nodes nodes) throws Exception {
            admin = nodes.admin;
            provider = NamingFactory.createNamingService(nodes.stayingClient());
            client = NamingFactory.createNamingService(nodes.movingClient());
            eventually(Nodes.LIMIT_MS, () -> client.getServerStatus().equals("UP") ? null : "no connection");
        }

        @Override
        public void add(String group, String name) throws Exception {
            untilAccepted(() -> provider.registerInstance(name, group, IP, PORT));
        }

        /** The deletion is refused while the member that decides it still has the instance. */
        @Override
        public void remove(String group, String name) throws Exception {
            untilAccepted(() -> provider.deregisterInstance(name, group, IP, PORT));
            eventually(Nodes.LIMIT_MS, () -> {
                Admin.Answer answer = admin.send("DELETE", "/v3/admin/ns/service", "groupName", group, "serviceName", name);
                boolean isGone = answer.status == 200 || answer.isRepeated && answer.text.contains("not exist");
                return isGone ? null : "the deletion of " + name + " was answered " + answer;
            });
        }

        @Override
        public Watch watch(String group, String pattern, BiConsumer<String, String> listener) throws Exception {
            AbstractFuzzyWatchEventWatcher watcher = new AbstractFuzzyWatchEventWatcher() {
                @Override
                public void onEvent(FuzzyWatchChangeEvent event) {
                    listener.accept(event.getServiceName(), event.getChangeType().replace("_SERVICE", ""));
                }
            };
            return new Watch(
                    client.fuzzyWatchWithServiceKeys(pattern, group, watcher)
                            .get(Nodes.LIMIT_MS, TimeUnit.MILLISECONDS).getData(),
                    () -> client.cancelFuzzyWatch(pattern, group, watcher));
        }

        /** The provider of a single node needs a moment to connect again. */
        private static void untilAccepted(Checks.Body request) throws Exception {
            eventually(Nodes.LIMIT_MS, () -> {
                try {
                    request.run();
                    return null;
                } catch (NacosException e) {
                    return e.toString();
                }
            });
        }
    }

    /** An operator publishes and removes the configurations. */
    final class Configurations implements Watched {
        private final Admin admin;
        private final ConfigService client;

        Configurations(Nodes nodes) throws Exception {
            admin = nodes.admin;
            client = ConfigFactory.createConfigService(nodes.movingClient());
            eventually(Nodes.LIMIT_MS, () -> client.getServerStatus().equals("UP") ? null : "no connection");
        }

        @Override
        public void add(String group, String name) throws Exception {
            admin.publish(group, name, "a text");
        }

        @Override
        public void remove(String group, String name) throws Exception {
            admin.callOnce("DELETE", "/v3/admin/cs/config", "groupName", group, "dataId", name);
        }

        @Override
        public Watch watch(String group, String pattern, BiConsumer<String, String> listener) throws Exception {
            com.alibaba.nacos.api.config.listener.AbstractFuzzyWatchEventWatcher watcher =
                    new com.alibaba.nacos.api.config.listener.AbstractFuzzyWatchEventWatcher() {
                        @Override
                        public void onEvent(ConfigFuzzyWatchChangeEvent event) {
                            listener.accept(event.getDataId(), event.getChangedType().replace("_CONFIG", ""));
                        }
                    };
            return new Watch(
                    client.fuzzyWatchWithGroupKeys(pattern, group, watcher).get(Nodes.LIMIT_MS, TimeUnit.MILLISECONDS),
                    () -> client.cancelFuzzyWatch(pattern, group, watcher));
        }
    }
}
