package nacre.junit;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.Writer;
import java.net.HttpURLConnection;
import java.net.InetSocketAddress;
import java.net.Proxy;
import java.net.Socket;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/**
 * A nacre node with its own ports and data, which a test can kill and restart. {@link NacreTest} passes one to a test,
 * and {@link #builder()} makes one anywhere else. The node ends with this process at the latest.
 */
public final class Nacre implements AutoCloseable {
    /** Names the argument in {@code restart(FORGET)} and {@code start(FORGET)}. */
    public static final boolean FORGET = true;

    private static final int START_LIMIT_S = 60;
    private static final int ANSWER_LIMIT_MS = 2000;
    /** A node writes its journal five times a second, and whenever somebody reads it. */
    private static final int JOURNAL_DELAY_MS = 300;
    private static final String JOURNAL_LINES = "200";

    private final Path home;
    private final List<String> flags;
    private final List<Socket> holders = new ArrayList<>();
    /** The line of JSON in which the node has named its ports. */
    private volatile String report;
    private Process process;
    private boolean isClosed;

    /** Collects the settings of a node. */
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
            Nacre node = new Nacre(flags);
            try {
                node.configure(properties);
                node.start();
                return node;
            } catch (RuntimeException error) {
                node.close();
                throw error;
            }
        }
    }

    private Nacre(List<String> flags) {
        this.flags = new ArrayList<>(flags);
        home = Folder.shared().newHome();
    }

    /** Begins the settings of a node. */
    public static Builder builder() {
        return new Builder();
    }

    /** Returns what a Nacos client connects to, such as {@code 127.0.0.1:41235}. A restart doesn't change it. */
    public String address() {
        return reported("address");
    }

    /** Returns the base of the HTTP routes and the console, such as {@code http://127.0.0.1:41235/nacos}. */
    public String url() {
        return reported("url");
    }

    /** Returns the port for HTTP. */
    public int port() {
        return Integer.parseInt(reported("port"));
    }

    /** Returns the port for gRPC, or -1 if that is off. */
    public int grpcPort() {
        return Integer.parseInt(reported("grpcPort").replace("null", "-1"));
    }

    /** Returns the temporary folder with {@code conf}, {@code data} and {@code logs}. */
    public Path home() {
        return home;
    }

    /** Returns whether the process of the node is alive. */
    public synchronized boolean isRunning() {
        return process != null && process.isAlive();
    }

    /** Ends the node as {@code kill -9} does, if it runs. Its ports then refuse, and Linux keeps them reserved. */
    public synchronized void kill() {
        if (isRunning()) {
            awaitJournal();
            endProcess();
            holdPorts();
        }
    }

    /** Starts a node that is down with all its data, and waits until it is ready. */
    public void start() {
        start(false);
    }

    /** Starts a node that is down, and waits until it is ready. {@link #FORGET} erases its ephemeral instances. */
    public synchronized void start(boolean forget) {
        if (isClosed || isRunning()) {
            throw new NacreException(isClosed ? "this node is closed" : "this node is running; call kill() first");
        }
        ProcessBuilder command = Program.command("--owned", "--home", home().toString());
        command.command().addAll(flags);
        if (forget) {
            command.command().add("--forget-instances");
        }
        if (report != null) {
            command.environment().put("SERVER_PORT", reported("port"));
        }
        try {
            process = command.redirectError(home().resolve("stderr.log").toFile()).start();
            report = awaitReport();
        } catch (IOException error) {
            throw new NacreException("the program nacre can't be run", error);
        } catch (NacreException error) {
            endProcess();
            throw error;
        }
    }

    /** Kills the node and starts it again with all its data. */
    public void restart() {
        restart(false);
    }

    /** Kills the node and starts it again. With {@link #FORGET}, it loses its ephemeral instances, as Nacos does. */
    public synchronized void restart(boolean forget) {
        kill();
        start(forget);
    }

    /** Returns the latest changes and starts, one in each line, or why they can't be read. The node may be down. */
    public synchronized String journal() {
        if (isRunning()) {
            awaitJournal();
        }
        ProcessBuilder command = Program.command("journal", "--home", home().toString(), "--limit", JOURNAL_LINES);
        try (BufferedReader output = outputOf(command.redirectErrorStream(true).start())) {
            return output.lines().collect(Collectors.joining("\n"));
        } catch (IOException error) {
            return error.toString();
        }
    }

    /** Returns what the node has logged since its last start. */
    public String log() {
        try {
            return new String(Files.readAllBytes(home().resolve("stderr.log")), UTF_8);
        } catch (IOException error) {
            throw new NacreException("the log can't be read", error);
        }
    }

    /** Ends the node for good, and removes its folder. */
    @Override
    public synchronized void close() {
        isClosed = true;
        endProcess();
        // If a file is still open on Windows, it stays until this process ends.
        Sweeper.remove(home.toFile());
        try {
            for (Socket holder : holders) {
                holder.close();
            }
        } catch (IOException error) {
            throw new NacreException("the ports can't be released", error);
        }
    }

    @Override
    public String toString() {
        return "nacre at " + address();
    }

    private void configure(Properties properties) {
        Path conf = home().resolve("conf");
        try (Writer file = Files.newBufferedWriter(Files.createDirectory(conf).resolve("application.properties"))) {
            properties.store(file, null);
        } catch (IOException error) {
            throw new NacreException("the properties can't be written", error);
        }
    }

    private String awaitReport() {
        FutureTask<String> firstLine = new FutureTask<>(outputOf(process)::readLine);
        new Thread(firstLine, "nacre-start").start();
        try {
            String line = firstLine.get(START_LIMIT_S, TimeUnit.SECONDS);
            if (line != null && line.startsWith("{")) {
                return line;
            }
            // The last line of the log has the reason, and a summary shows the first line of an error.
            String log = (log() + (line == null ? "" : line)).trim();
            int last = log.lastIndexOf('\n') + 1;
            String message = (log.substring(last) + "\n" + log.substring(0, last)).trim();
            throw new NacreException(message.isEmpty() ? "the program has ended without a word" : message);
        } catch (TimeoutException error) {
            throw new NacreException("the node is not ready after " + START_LIMIT_S + " s:\n" + log());
        } catch (ExecutionException error) {
            throw new NacreException("the output of the node can't be read", error);
        } catch (InterruptedException error) {
            Thread.currentThread().interrupt();
            throw new NacreException("the node was not started", error);
        }
    }

    /** Reads a field of the report. A library for JSON could clash with that of the application. */
    private String reported(String name) {
        Matcher field = Pattern.compile('"' + name + "\":(?:\"([^\"]*)|(\\w+))").matcher(report);
        if (!field.find()) {
            throw new NacreException("the node has reported no " + name + ": " + report);
        }
        return field.group(1) != null ? field.group(1) : field.group(2);
    }

    private static BufferedReader outputOf(Process process) {
        return new BufferedReader(new InputStreamReader(process.getInputStream(), UTF_8));
    }

    private void endProcess() {
        if (process != null) {
            Program.kill(process);
        }
    }

    private void awaitJournal() {
        try {
            if (!readsJournal()) {
                Thread.sleep(JOURNAL_DELAY_MS);
            }
        } catch (InterruptedException interrupted) {
            Thread.currentThread().interrupt();
        }
    }

    private boolean readsJournal() {
        try {
            URI page = URI.create(url() + "/v1/journal?pageSize=1");
            HttpURLConnection request = (HttpURLConnection) page.toURL().openConnection(Proxy.NO_PROXY);
            request.setConnectTimeout(ANSWER_LIMIT_MS);
            request.setReadTimeout(ANSWER_LIMIT_MS);
            // Java shares its open connections, so the test would otherwise get this one after the kill.
            request.setRequestProperty("Connection", "close");
            int status = request.getResponseCode();
            request.disconnect();
            return status == HttpURLConnection.HTTP_OK;
        } catch (IOException error) {
            return false;
        }
    }

    /** Keeps other nodes and outgoing connections from the ports. Only on Linux can the node still listen there. */
    private void holdPorts() {
        if (!holders.isEmpty() || !"Linux".equals(System.getProperty("os.name"))) {
            return;
        }
        for (int port : grpcPort() < 0 ? new int[] {port()} : new int[] {port(), grpcPort()}) {
            Socket holder = new Socket(Proxy.NO_PROXY);
            holders.add(holder);
            try {
                holder.setReuseAddress(true);
                holder.bind(new InetSocketAddress("127.0.0.1", port));
            } catch (IOException ignored) {
                // If another process has been quicker, the next start says so.
            }
        }
    }
}
