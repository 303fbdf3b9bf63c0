package nacre.interop;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;

/**
 * Controls the server through the program that has started this one. A request is a line on standard output ({@code
 * @kill} or {@code @start}). The answer {@code done} arrives on standard input when the request was carried out.
 */
final class ServerProcess {
    private final BufferedReader answers =
            new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));

    /** Kills the server with SIGKILL and waits until its process is gone. */
    void kill() throws IOException {
        ask("@kill");
    }

    /** Starts the server again with the same port and home folder, without waiting until it is ready. */
    void start() throws IOException {
        ask("@start");
    }

    /** Kills the member of a cluster with this number. A single server has the number 0. */
    void kill(int member) throws IOException {
        ask("@kill " + member);
    }

    void start(int member) throws IOException {
        ask("@start " + member);
    }

    /** Returns a shell command by which another program makes this request. */
    static String command(String request) {
        return "echo " + request + " >$INTEROP_ASK; read -r done <$INTEROP_ANSWER";
    }

    private void ask(String what) throws IOException {
        System.out.println(what);
        System.out.flush();
        String answer = answers.readLine();
        if (!"done".equals(answer)) {
            throw new IOException(what + " was answered " + answer);
        }
    }
}
