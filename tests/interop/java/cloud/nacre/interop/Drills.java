package nacre.interop;

import static nacre.interop.Checks.that;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import java.io.File;
import java.nio.file.Files;

/**
 * Lets {@code nacre drill --watch} restart the registry under the running applications, with the consumer as its probe.
 * An operator has drained one provider before each drill. The reports go to the folder INTEROP_REPORTS, if it is set.
 */
final class Drills {
    private static final String GREETER =
            SpringApplications.GROUP + "@@greeter in namespace " + SpringApplications.NAMESPACE;

    private final int port;
    private final File folder;
    private final SpringApplications applications;

    Drills(int port, File work, SpringApplications applications) {
        this.port = port;
        this.applications = applications;
        folder = new File(System.getenv().getOrDefault("INTEROP_REPORTS", work.getPath()));
    }

    /** Restarts a registry that stores its data, and watches it for {@code watchMs}. */
    void withStorage(long watchMs) throws Exception {
        JsonNode round = drill("good", "", watchMs, 0).path("rounds").path(0);
        that(round.path("services").findValuesAsText("service").toString().equals("[caller, greeter]"), round.toString());
        that(round.path("services").path(1).path("instances").asInt() == 2, "the drained provider is missing: " + round);
        that(round.path("probes").path(0).path("calls").asInt() > 0, round.toString());
    }

    /** Restarts the registry with --durability off. It forgets that the provider at {@code address} is drained. */
    void withoutStorage(String address) throws Exception {
        JsonNode report = drill("bad", " --durability off", 500, 1);
        that(report.path("reasons").toString().contains("lost an operator's change: 1 of " + GREETER), report.toString());
        JsonNode lost = report.at("/rounds/0/services/1/lost_changes/0");
        that(lost.path("instance").asText().equals(address) && lost.path("field").asText().equals("enabled"),
                report.toString());
    }

    /** Runs a drill that must end with this exit code, and returns its JSON report. */
    private JsonNode drill(String name, String serverFlags, long watchMs, int code) throws Exception {
        String files = new File(folder, "drill-" + name).getPath();
        File text = new File(files + ".log");
        Process drill = new ProcessBuilder(System.getenv("INTEROP_NACRE"), "drill", "--watch",
                "--server", "http://127.0.0.1:" + port, "--running", "--stop", ServerProcess.command("@kill"),
                "--start", ServerProcess.command("@start" + serverFlags), "--server-log", files + "-commands.log",
                "--probe", "http://" + applications.addressOfConsumer + "/call", "--poll", "100ms", "--warm", "300ms",
                "--settle", watchMs + "ms", "--patience", "40s", "--json", files + ".json", "--html", files + ".html")
                .redirectErrorStream(true).redirectOutput(text).start();
        int status = drill.waitFor();
        String printed = Files.readString(text.toPath());
        that(status == code && printed.endsWith(code == 0 ? "GOOD\n" : "BAD\n"), "status " + status + ": " + printed);
        return new ObjectMapper().readTree(new File(files + ".json"));
    }
}
