package nacre.interop;

import java.io.IOException;
import java.io.InputStream;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.concurrent.CopyOnWriteArrayList;

/**
 * Forwards connections to a port that the story chooses, as a load balancer would. So the story knows which member its
 * clients are on, and can keep them away. The relay never ends a connection that both sides keep open.
 */
final class Relay {
    private static final int NOWHERE = 0;

    private final ServerSocket listener = new ServerSocket(0, 128, InetAddress.getLoopbackAddress());
    /** For each connection, all that the server has sent. */
    private final List<StringBuffer> received = new CopyOnWriteArrayList<>();
    private volatile int target = NOWHERE;

    Relay() throws IOException {
        Tap.daemon("relay", this::accept);
    }

    int port() {
        return listener.getLocalPort();
    }

    /** Leads new connections to this port. */
    void leadTo(int port) {
        target = port;
    }

    /** Closes new connections at once. */
    void refuse() {
        target = NOWHERE;
    }

    /** Whether a server has sent this text to any client. Clients drop what they have not asked for without a sign. */
    boolean hasCarried(String text) {
        return received.stream().anyMatch(bytes -> bytes.indexOf(text) >= 0);
    }

    private void accept() {
        while (true) {
            try {
                Socket client = listener.accept();
                Tap.daemon("relay connection", () -> connect(client, target));
            } catch (IOException e) {
                return;
            }
        }
    }

    private void connect(Socket client, int port) {
        try (Socket from = client; Socket server = new Socket()) {
            if (port == NOWHERE) {
                return;
            }
            server.connect(new InetSocketAddress(InetAddress.getLoopbackAddress(), port));
            StringBuffer answers = new StringBuffer();
            received.add(answers);
            Tap.daemon("relay requests", () -> pump(from, server, new StringBuffer()));
            pump(server, from, answers);
        } catch (IOException e) {
            // The node is down, and the client will try again.
        }
    }

    private static void pump(Socket from, Socket to, StringBuffer record) {
        try (InputStream in = from.getInputStream(); Socket out = to) {
            out.setTcpNoDelay(true);
            byte[] bytes = new byte[16_384];
            for (int count = in.read(bytes); count >= 0; count = in.read(bytes)) {
                record.append(new String(bytes, 0, count, StandardCharsets.ISO_8859_1));
                out.getOutputStream().write(bytes, 0, count);
            }
        } catch (IOException e) {
            // The connection is broken. Both sockets are closed, so that the other side notices.
        }
    }
}
