package nacre.interop;

import static nacre.interop.Checks.that;

import java.io.IOException;
import java.io.InputStream;
import java.net.HttpURLConnection;
import java.net.URL;
import java.net.URLEncoder;
import java.nio.charset.StandardCharsets;
import java.util.Scanner;

/** An operator's script. It repeats a request while the node is down or the cluster has no leader. */
final class Admin {
    private static final int TIMEOUT_MS = 30_000;

    private final String start;

    /** An answer. Its status is 0 if there was none. */
    static final class Answer {
        int status;
        String text = "";
        /** Whether an earlier attempt has failed, which may have taken effect all the same. */
        boolean isRepeated;

        @Override
        public String toString() {
            return status + " " + text;
        }
    }

    Admin(int port) {
        start = "http://127.0.0.1:" + port + "/nacos";
    }

    /** Makes a request that must succeed, and returns the text of the answer. */
    String call(String method, String path, String... namesAndValues) throws Exception {
        Answer answer = send(method, path, namesAndValues);
        that(answer.status == 200, method + " " + path + " was answered " + answer);
        return answer.text;
    }

    /** Like {@link #call}, for a request that is refused if it has already taken effect. */
    void callOnce(String method, String path, String... namesAndValues) throws Exception {
        Answer answer = send(method, path, namesAndValues);
        that(answer.status == 200 || answer.isRepeated && answer.status == 404,
                method + " " + path + " was answered " + answer);
    }

    void publish(String group, String dataId, String text) throws Exception {
        call("POST", "/v3/admin/cs/config", "groupName", group, "dataId", dataId, "content", text);
    }

    /** Returns the first answer that is no sign of an outage, or the last one within the limit. */
    Answer send(String method, String path, String... namesAndValues) throws Exception {
        StringBuilder form = new StringBuilder();
        for (int i = 0; i < namesAndValues.length; i += 2) {
            form.append(i == 0 ? "" : "&").append(namesAndValues[i]).append('=');
            form.append(URLEncoder.encode(namesAndValues[i + 1], "UTF-8"));
        }
        long end = Clock.nowMs() + Nodes.LIMIT_MS;
        Answer answer = attempt(method, path, form.toString());
        while ((answer.status == 0 || answer.status >= 500 && answer.status != 501) && Clock.nowMs() < end) {
            Thread.sleep(100);
            answer = attempt(method, path, form.toString());
            answer.isRepeated = true;
        }
        return answer;
    }

    private Answer attempt(String method, String path, String form) {
        Answer answer = new Answer();
        boolean hasBody = method.equals("POST");
        try {
            URL url = new URL(start + path + (hasBody ? "" : "?" + form));
            HttpURLConnection connection = (HttpURLConnection) url.openConnection();
            connection.setRequestMethod(method);
            connection.setReadTimeout(TIMEOUT_MS);
            // A connection that is kept open would be broken after a restart of the node.
            connection.setRequestProperty("Connection", "close");
            if (hasBody) {
                connection.setDoOutput(true);
                connection.getOutputStream().write(form.getBytes(StandardCharsets.UTF_8));
            }
            answer.status = connection.getResponseCode();
            try (InputStream in = answer.status < 400 ? connection.getInputStream() : connection.getErrorStream()) {
                Scanner text = in == null ? new Scanner("") : new Scanner(in, "UTF-8").useDelimiter("\\A");
                answer.text = text.hasNext() ? text.next() : "";
            }
        } catch (IOException e) {
            answer.text = e.toString();
        }
        return answer;
    }
}
