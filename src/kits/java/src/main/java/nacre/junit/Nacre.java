package nacre.junit;

import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Properties;

/**
 * A nacre node with its own ports and data, which a test can make fail. {@link NacreTest} passes one to a test, and
 * {@link #builder()} makes one anywhere else. The node ends with this process at the latest.
 */
public final class Nacre extends NacreRegistry {
    final Runner runner;

    /** Collects the settings of a node, or those of each member of a cluster. */
    public static final class Builder {
        private final Properties properties = new Properties();
        private final List<String> flags = new ArrayList<>();

        private Builder() {
        }

        /** Fills the node with the configurations in a folder, a ZIP file or an SQL dump. */
        public Builder preload(Path source) {
            return flags("--preload", source.toAbsolutePath().toString());
        }

        /** Adds a line to the node's application.properties. */
        public Builder property(String name, String value) {
            properties.setProperty(name, value);
            return this;
        }

        /** Adds words to the node's command line. */
        public Builder flags(String... words) {
            flags.addAll(Arrays.asList(words));
            return this;
        }

        /** Starts a new node, and waits until it is ready. The caller has to close it. */
        public Nacre start() {
            Nacre node = new Nacre(flags, null);
            try {
                node.runner.configure(properties);
                node.start();
                return node;
            } catch (RuntimeException error) {
                node.close();
                throw error;
            }
        }

        /** Starts a new cluster of three, and waits until it is settled. The caller has to close it. */
        public NacreCluster startCluster() {
            return NacreCluster.create(flags, properties);
        }
    }

    /** Makes a node that is down. The cluster is null for a single one. */
    Nacre(List<String> flags, NacreCluster cluster) {
        super(cluster);
        runner = new Runner(flags, cluster != null);
        recovery.nodes.add(runner);
    }

    /** Begins the settings of a node or a cluster. */
    public static Builder builder() {
        return new Builder();
    }

    @Override
    public String address() {
        return runner.report.text("address");
    }

    /** Returns the base of the HTTP routes and the console, such as {@code http://127.0.0.1:41235/nacos}. */
    public String url() {
        return runner.report.text("url");
    }

    /** Returns the port for HTTP. */
    public int port() {
        return runner.report.number("port").intValue();
    }

    /** Returns the port for gRPC, or -1 if that is off. */
    public int grpcPort() {
        return runner.report.has("grpcPort") ? runner.report.number("grpcPort").intValue() : -1;
    }

    /** Returns the temporary folder with {@code conf}, {@code data} and {@code logs}. */
    public Path home() {
        return runner.home;
    }

    /** Returns whether the process of the node is alive. */
    public boolean isRunning() {
        synchronized (lock) {
            return runner.isRunning();
        }
    }

    @Override
    public void kill() {
        synchronized (lock) {
            recovery.noteFault();
            runner.kill();
        }
    }

    @Override
    public void stop() {
        synchronized (lock) {
            recovery.noteFault();
            runner.stop();
        }
    }

    @Override
    public void start(boolean forget, Hold hold) {
        synchronized (lock) {
            checkStart(forget, hold);
            if (isRunning()) {
                throw new NacreException("this node is running; call kill() first");
            }
            recovery.callRoll();
            Runner.startTogether(Collections.singletonList(runner), forget, hold);
        }
    }

    @Override
    public String journal() {
        synchronized (lock) {
            return runner.journal();
        }
    }

    @Override
    public String log() {
        return runner.log();
    }

    @Override
    public void close() {
        synchronized (lock) {
            runner.close();
        }
    }

    @Override
    List<Nacre> nodes() {
        return Collections.singletonList(this);
    }

    @Override
    void checkStart(boolean forget, Hold hold) {
        runner.checkStart(forget, hold);
    }

    @Override
    void recover() {
        synchronized (lock) {
            recovery.conclude();
            if (!isRunning()) {
                start();
            } else if (runner.knows("heal")) {
                heal();
            }
        }
    }
}
