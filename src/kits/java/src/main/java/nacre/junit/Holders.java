package nacre.junit;

import java.io.IOException;
import java.net.InetSocketAddress;
import java.net.Proxy;
import java.net.Socket;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ThreadLocalRandom;

/**
 * Keeps other nodes and outgoing connections from the ports of a node that is down or not yet started. A holder is a
 * socket that is bound to a port but doesn't listen, so the port refuses connections. Only on Linux can the node listen
 * there at the same time. Other systems keep no holders.
 */
final class Holders {
    static final String HOST = "127.0.0.1";
    private static final int GRPC_OFFSET = 1000;
    private static final int TRIES = 200;
    /** These are the ports for temporary use that leave room for the port for gRPC. */
    private static final int FIRST_DRAWN = 49152;
    private static final int END_DRAWN = 65536 - GRPC_OFFSET;

    private final Map<Integer, Socket> sockets = new HashMap<>();

    /** Holds a port of a node that has just ended. */
    void hold(int port) {
        if (!Platform.CURRENT.isLinux() || sockets.containsKey(port)) {
            return;
        }
        Socket holder = new Socket(Proxy.NO_PROXY);
        sockets.put(port, holder);
        try {
            // The node's last connections still linger on the port.
            holder.setReuseAddress(true);
            holder.bind(new InetSocketAddress(HOST, port));
        } catch (IOException ignored) {
            // If another process has been quicker, the next start says so.
        }
    }

    /** Returns free ports for HTTP whose ports for gRPC are free too, and holds all of them. */
    List<Integer> pick(int count) {
        List<Integer> ports = new ArrayList<>();
        while (ports.size() < count) {
            ports.add(pickPair());
        }
        if (!Platform.CURRENT.isLinux()) {
            release();
        }
        return ports;
    }

    void release() {
        sockets.values().forEach(Holders::close);
        sockets.clear();
    }

    private int pickPair() {
        for (int tries = 0; tries < TRIES; tries++) {
            Socket http = new Socket(Proxy.NO_PROXY);
            Socket grpc = new Socket(Proxy.NO_PROXY);
            try {
                // Windows gives out its ports in order, and reserves hundreds in a row.
                int port = tries == 0 ? 0 : ThreadLocalRandom.current().nextInt(FIRST_DRAWN, END_DRAWN);
                http.bind(new InetSocketAddress(HOST, port));
                grpc.bind(new InetSocketAddress(HOST, http.getLocalPort() + GRPC_OFFSET));
                // Before the bind, this option would let two holders have the same port.
                http.setReuseAddress(true);
                grpc.setReuseAddress(true);
                sockets.put(http.getLocalPort(), http);
                sockets.put(grpc.getLocalPort(), grpc);
                return http.getLocalPort();
            } catch (IOException | IllegalArgumentException takenOrTooHigh) {
                close(http);
                close(grpc);
            }
        }
        throw new NacreException(HOST + " has no two free ports that are " + GRPC_OFFSET + " apart");
    }

    private static void close(Socket holder) {
        try {
            holder.close();
        } catch (IOException ignored) {
            // A socket without a connection has nothing to lose.
        }
    }
}
