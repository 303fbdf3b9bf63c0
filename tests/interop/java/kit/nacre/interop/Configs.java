package nacre.interop;

import static nacre.interop.Checks.eventually;
import static nacre.interop.Checks.that;

import java.io.IOException;
import java.io.InputStream;
import java.net.HttpURLConnection;
import java.net.URL;
import java.net.URLEncoder;
import java.util.Scanner;

/** Reads and changes the configurations of one group directly on the server, as an operator's script does. */
final class Configs {
    private static final int TIMEOUT_MS = 20_000;

    private final String url;
    private final String query;

    Configs(int port, String namespace, String group) {
        url = "http://127.0.0.1:" + port + "/nacos/v1/cs/configs";
        query = "?tenant=" + namespace + "&group=" + group + "&dataId=";
    }

    /** Returns the text, or null if there is none. */
    String read(String dataId) throws IOException {
        return send("GET", query + dataId);
    }

    /** Waits until a server that is starting answers, and returns the text or null. */
    String readAfterStart(String dataId) throws Exception {
        eventually(Restart.START_LIMIT_MS, () -> {
            try {
                read(dataId);
                return null;
            } catch (IOException e) {
                return e.toString();
            }
        });
        return read(dataId);
    }

    /** Whether the server knows a listener of this configuration at the loopback address. */
    boolean hasListener(String dataId) throws IOException {
        return send("GET", "/listener" + query + dataId).contains("\"127.0.0.1\"");
    }

    void publish(String dataId, String text) throws IOException {
        String answer = send("POST", query + dataId + "&content=" + URLEncoder.encode(text, "UTF-8"));
        that("true".equals(answer), "the publication of " + dataId + " was answered " + answer);
    }

    void remove(String dataId) throws IOException {
        String answer = send("DELETE", query + dataId);
        that("true".equals(answer), "the removal of " + dataId + " was answered " + answer);
    }

    private String send(String method, String rest) throws IOException {
        HttpURLConnection connection = (HttpURLConnection) new URL(url + rest).openConnection();
        connection.setRequestMethod(method);
        connection.setReadTimeout(TIMEOUT_MS);
        // A connection that is kept open would be broken after a restart of the server.
        connection.setRequestProperty("Connection", "close");
        if (connection.getResponseCode() == HttpURLConnection.HTTP_NOT_FOUND) {
            return null;
        }
        try (InputStream in = connection.getInputStream()) {
            return new Scanner(in, "UTF-8").useDelimiter("\\A").next();
        }
    }
}
