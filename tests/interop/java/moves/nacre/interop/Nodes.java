package nacre.interop;

import com.alibaba.nacos.api.PropertyKeyConst;
import java.io.IOException;
import java.util.Properties;

/**
 * One node or a cluster of three, and the way of the clients to it. A story is the same for both.
 *
 * <p>A single node is started again right after each kill. In a cluster, the clients move back and forth between the
 * members 0 and 1, and a killed member stays down until the next kill. So from the second move on, the clients come to
 * a member that is just starting and has missed the latest changes. Member 2 is never killed.
 */
final class Nodes {
    /** The limit of each wait. It only finds what never happens, even on a busy machine. */
    static final long LIMIT_MS = 120_000;
    private static final int GRPC_OFFSET = 1000;

    final Relay relay = new Relay();
    final Admin admin;

    private final ServerProcess server = new ServerProcess();
    private final int firstPort;
    private final int count;
    private final boolean[] isDown;
    /** The member that the clients use. */
    private int used;

    /** The {@code arguments} of a story are the port of the first member and the number of members. */
    Nodes(String[] arguments) throws IOException {
        firstPort = Integer.parseInt(arguments[0]);
        count = Integer.parseInt(arguments[1]);
        isDown = new boolean[count];
        admin = new Admin(firstPort + count - 1);
        relay.leadTo(grpcPort(used));
    }

    /** The properties of a client whose node is killed. */
    Properties movingClient() {
        return clientOf(relay.port());
    }

    /** The properties of a client that stays with the last member. */
    Properties stayingClient() {
        return clientOf(grpcPort(count - 1));
    }

    /** Kills the node of the clients. They connect to the next one as soon as it lets them. */
    void kill() throws IOException {
        relay.leadTo(grpcPort(next()));
        replace();
    }

    /** Kills the node of the clients, and keeps them away until the {@code changes} are made. */
    void killAnd(Checks.Body changes) throws Exception {
        relay.refuse();
        try {
            replace();
            changes.run();
        } finally {
            relay.leadTo(grpcPort(used));
        }
    }

    private void replace() throws IOException {
        server.kill(used);
        isDown[used] = true;
        used = next();
        if (isDown[used]) {
            server.start(used);
            isDown[used] = false;
        }
    }

    private int next() {
        return count == 1 ? 0 : 1 - used;
    }

    private int grpcPort(int member) {
        return firstPort + member + GRPC_OFFSET;
    }

    private static Properties clientOf(int port) {
        Properties properties = new Properties();
        properties.setProperty(PropertyKeyConst.SERVER_ADDR, "127.0.0.1:" + port);
        return properties;
    }
}
