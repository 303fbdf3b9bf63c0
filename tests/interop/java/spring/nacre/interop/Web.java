package nacre.interop;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.net.HttpURLConnection;
import java.net.URL;
import java.nio.charset.StandardCharsets;

/** Sends requests to the applications of the story. */
final class Web {
    private static final int TIMEOUT_MS = 5000;

    private Web() {
    }

    /** Returns null if this is the application's answer, and otherwise says what it has answered. */
    static String asked(int port, String path, String wanted) {
        String answer;
        try {
            answer = get(port, path);
        } catch (IOException e) {
            // The first call takes longer than the time limit on a slow machine.
            answer = e.toString();
        }
        return answer.equals("200 " + wanted) ? null : path + " is " + answer + ", not " + wanted;
    }

    /** Returns the answer as {@code STATUS TEXT}. */
    static String get(int port, String path) throws IOException {
        HttpURLConnection connection = (HttpURLConnection) new URL("http://127.0.0.1:" + port + path).openConnection();
        connection.setConnectTimeout(TIMEOUT_MS);
        connection.setReadTimeout(TIMEOUT_MS);
        int status = connection.getResponseCode();
        ByteArrayOutputStream all = new ByteArrayOutputStream();
        try (InputStream in = status < 400 ? connection.getInputStream() : connection.getErrorStream()) {
            byte[] part = new byte[8192];
            for (int count = in == null ? -1 : in.read(part); count >= 0; count = in.read(part)) {
                all.write(part, 0, count);
            }
        }
        return status + " " + new String(all.toByteArray(), StandardCharsets.UTF_8);
    }
}
