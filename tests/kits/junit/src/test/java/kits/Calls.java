package kits;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.IOException;
import java.net.Socket;
import java.net.SocketException;
import nacre.junit.Nacre;

/** What a client would send, so that the tests don't check the kit with the kit. */
final class Calls {
    private Calls() {
    }

    static Socket send(Nacre node, String method, String route) throws IOException {
        Socket connection = new Socket("127.0.0.1", node.port());
        connection.setSoTimeout(60_000);
        String head = method + " /nacos/v1/" + route + " HTTP/1.0\r\nUser-Agent: Nacos-Java-Client:v1.4.8\r\n";
        connection.getOutputStream().write((head + "Content-Length: 0\r\n\r\n").getBytes(UTF_8));
        return connection;
    }

    /** Returns the status and the body, with a space between them. */
    static String receive(Socket connection) throws IOException {
        try (connection) {
            String answer = new String(connection.getInputStream().readAllBytes(), UTF_8);
            if (answer.isEmpty()) {
                throw new SocketException("closed without an answer");
            }
            return answer.split(" ")[1] + " " + answer.split("\r\n\r\n", 2)[1];
        }
    }

    static String get(Nacre node, String route) throws IOException {
        return receive(send(node, "GET", route));
    }

    /** Returns the status. Further parameters may follow the port. */
    static int register(Nacre node, String port) throws IOException {
        String answer = receive(send(node, "POST", "ns/instance?serviceName=orders&ip=127.0.0.1&port=" + port));
        return Integer.parseInt(answer.substring(0, 3));
    }

    static String list(Nacre node) throws IOException {
        return get(node, "ns/instance/list?serviceName=orders");
    }

    static boolean lists(Nacre node, int port) throws IOException {
        return list(node).contains("\"port\":" + port + ",");
    }

    static String text(Nacre node, String further) throws IOException {
        return get(node, "cs/configs?dataId=orders.yaml&group=DEFAULT_GROUP" + further);
    }
}
