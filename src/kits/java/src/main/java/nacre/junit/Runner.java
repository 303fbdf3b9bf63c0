package nacre.junit;

import static java.nio.charset.StandardCharsets.UTF_8;
import static nacre.junit.NacreRegistry.HOLD;

import java.io.IOException;
import java.io.Writer;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Properties;
import java.util.function.Supplier;
import nacre.junit.NacreRegistry.Hold;

/**
 * Runs the program {@code nacre --owned} in one home folder, as often as it is started, and speaks with it. Whoever
 * touches its process holds the lock of its {@link Nacre}.
 */
final class Runner {
    /** A fault and the report of a failed test don't wait longer for a node that is stuck. */
    private static final Duration FLUSH_LIMIT = Duration.ofSeconds(10);
    /** A member that says nothing about its clients for this long holds up no wait. */
    private static final Duration STUCK = Duration.ofSeconds(3);
    /** The program 0.3.0 has no verb {@code flush}, but writes its journal five times a second. */
    private static final int JOURNAL_DELAY_MS = 300;
    private static final String JOURNAL_LINES = "200";

    final Path home;
    /** The line in which the node has named its ports and verbs. */
    volatile Json report;
    private final List<String> flags;
    private final boolean isMember;
    private final Holders holders = new Holders();
    /** This is null after a kill or a stop, but not after a death. */
    private Child process;
    private boolean isClosed;

    Runner(List<String> flags, boolean isMember) {
        this.flags = new ArrayList<>(flags);
        this.isMember = isMember;
        home = Folder.shared().newHome();
    }

    boolean isRunning() {
        return process != null && process.isAlive();
    }

    void kill() {
        if (!isDown()) {
            flush();
            goDown();
        }
    }

    void stop() {
        if (isDown()) {
            return;
        }
        tell("stop");
        Integer code = process.awaitExit(Waiting.LIMIT);
        goDown();
        if (code == null) {
            throw failure("has not ended " + Waiting.after(Waiting.LIMIT));
        }
        if (code != 0) {
            throw failure("has ended with the code " + code);
        }
    }

    String journal() {
        flush();
        ProcessBuilder command = Program.command("journal", "--home", home.toString(), "--limit", JOURNAL_LINES);
        try {
            Child reader = new Child(command.redirectErrorStream(true));
            try {
                String text = reader.readRest(Waiting.LIMIT);
                return text != null ? text : "the journal is not read " + Waiting.after(Waiting.LIMIT);
            } finally {
                reader.end();
            }
        } catch (NacreException error) {
            return error.getMessage();
        }
    }

    String log() {
        try {
            return new String(Files.readAllBytes(home.resolve("stderr.log")), UTF_8);
        } catch (IOException error) {
            throw new NacreException("the log can't be read", error);
        }
    }

    void close() {
        isClosed = true;
        endProcess();
        holders.release();
        // If a file is still open on Windows, it stays until this process ends.
        Sweeper.remove(home.toFile());
    }

    void checkStart(boolean forget, Hold hold) {
        if (forget && isMember) {
            throw new NacreException(
                "one member can't forget, because the others keep the instances; restart the cluster");
        }
        checkOpen();
        if (hold == HOLD) {
            require("hold");
        }
    }

    /** Returns whether the test has ended the node. One that has died by itself doesn't count. */
    boolean isDown() {
        return process == null;
    }

    /** Sends a line, and returns the answer, which may be a refusal. */
    Json ask(String line) {
        String verb = line.split(" ", 2)[0];
        checkOpen();
        require(verb);
        if (isDown()) {
            throw new NacreException("this node is down; call start() first");
        }
        String answer = process.ask(line, Waiting.LIMIT);
        if (answer == null) {
            throw failure("has not answered `" + verb + "` " + Waiting.after(Waiting.LIMIT));
        }
        if (answer.isEmpty()) {
            process.awaitExit(Waiting.LIMIT);
            throw failure("has died");
        }
        return Json.parse(answer);
    }

    /** Sends a line, and throws if the node refuses it. */
    Json tell(String line) {
        Json answer = ask(line);
        if (!answer.is("ok")) {
            throw new NacreException(answer.text("error"));
        }
        return answer;
    }

    void configure(Properties properties) {
        Path conf = home.resolve("conf");
        try (Writer file = Files.newBufferedWriter(Files.createDirectory(conf).resolve("application.properties"))) {
            properties.store(file, null);
        } catch (IOException error) {
            throw new NacreException("the properties can't be written", error);
        }
    }

    /** Launches all nodes, and then waits until all are ready. If one fails, all are down afterwards. */
    static void startTogether(List<Runner> nodes, boolean forget, Hold hold) {
        try {
            nodes.forEach(node -> node.launch(forget, hold));
            Waiting.until(() -> {
                // The others may wait in vain for a member that has failed, so each round looks at all.
                List<Runner> late = new ArrayList<>(nodes);
                late.removeIf(Runner::takeReport);
                if (!late.isEmpty()) {
                    throw new Waiting.NotYet("the node is not ready:\n" + late.get(0).log());
                }
            });
        } catch (RuntimeException error) {
            nodes.forEach(Runner::endProcess);
            throw error;
        }
    }

    private void launch(boolean forget, Hold hold) {
        checkOpen();
        endProcess();
        ProcessBuilder command = Program.command("--owned", "--home", home.toString());
        command.command().addAll(flags);
        if (forget) {
            command.command().add("--forget-instances");
        }
        if (forget && isMember) {
            command.command().add("--peers-forget-too");
        }
        if (hold == HOLD) {
            command.command().add("--hold-registrations");
        }
        if (report != null) {
            command.environment().put("SERVER_PORT", Integer.toString(report.number("port").intValue()));
        }
        process = new Child(command.redirectError(home.resolve("stderr.log").toFile()));
    }

    /** Returns whether a node that was launched is ready, and throws if it has failed. */
    private boolean takeReport() {
        String line = process.firstLine();
        if (line == null) {
            return false;
        }
        if (line.startsWith("{")) {
            report = Json.parse(line);
            return true;
        }
        // The last line of the log has the reason, and a summary shows the first line of an error.
        String log = (log() + line).trim();
        int last = log.lastIndexOf('\n') + 1;
        String message = (log.substring(last) + "\n" + log.substring(0, last)).trim();
        throw new NacreException(message.isEmpty() ? "the program has ended without a word" : message);
    }

    private void checkOpen() {
        if (isClosed) {
            throw new NacreException("this node is closed");
        }
    }

    /** The program would not answer a verb that it doesn't know. */
    private void require(String verb) {
        if (!knows(verb)) {
            throw new NacreException(
                "the program nacre is too old for `" + verb + "`; use the program of this kit's version");
        }
    }

    boolean knows(String verb) {
        return report.has("verbs") && report.list("verbs", String.class).contains(verb);
    }

    private NacreException failure(String what) {
        return new NacreException("the node " + what + ":\n" + log());
    }

    /** Returns the instances, subscriptions and listeners that clients keep up. */
    List<Json> ties() {
        return tell("ties").list("ties", Json.class);
    }

    /** Returns the ties of the clients, or null if the node should run but doesn't answer. */
    List<Json> callRoll() {
        if (isDown() || !knows("roll-call")) {
            return Collections.emptyList();
        }
        String answer = despiteInterrupt(() -> process.ask("roll-call", FLUSH_LIMIT));
        return answer == null || answer.isEmpty() ? null : Json.parse(answer).list("ties", Json.class);
    }

    /**
     * Returns whether clients lack a result that has been there since {@code met}, and may still get it. Those of a
     * node that is down, dead, stuck or too old don't count.
     */
    boolean isDelivering(Json name, long met, Duration timeout) {
        if (isDown() || !knows("delivered")) {
            return false;
        }
        String line = process.ask("delivered " + name, timeout.compareTo(STUCK) < 0 ? timeout : STUCK);
        if (line == null || line.isEmpty()) {
            return false;
        }
        Json answer = Json.parse(line);
        return !answer.is("delivered") && !Waiting.isOver(met, Duration.ofMillis(answer.number("limitMs").longValue()));
    }

    /** Has the journal written to disk, if the node runs and answers. */
    private void flush() {
        despiteInterrupt(() -> {
            if (isRunning() && knows("flush")) {
                process.ask("flush", FLUSH_LIMIT);
            } else if (isRunning()) {
                Waiting.pause(JOURNAL_DELAY_MS);
            }
            return null;
        });
    }

    /** A test that its time limit has interrupted still needs its kill and its journal. */
    private static String despiteInterrupt(Supplier<String> wait) {
        boolean wasInterrupted = Thread.interrupted();
        try {
            return wait.get();
        } catch (NacreException interrupted) {
            // A further interrupt ends the wait, but not the kill that may follow.
            return null;
        } finally {
            if (wasInterrupted) {
                Thread.currentThread().interrupt();
            }
        }
    }

    private void goDown() {
        endProcess();
        holders.hold(report.number("port").intValue());
        if (report.has("grpcPort")) {
            holders.hold(report.number("grpcPort").intValue());
        }
    }

    private void endProcess() {
        if (process != null) {
            process.end();
            process = null;
        }
    }
}
