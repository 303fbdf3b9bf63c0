package nacre.junit;

import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.Paths;
import java.nio.file.attribute.PosixFilePermissions;
import java.util.Arrays;
import java.util.List;
import java.util.Locale;

/** Finds and runs the program nacre: that of {@code NACRE_PROGRAM}, else that in this JAR, else that on the PATH. */
final class Program {
    /** A node gets no others, because it would take those of the application, such as SERVER_PORT, for its settings. */
    private static final List<String> VARIABLES = Arrays.asList("PATH", "HOME", "TMPDIR", "TZ", "LD_LIBRARY_PATH");

    private static String path;

    private Program() {
    }

    static ProcessBuilder command(String... arguments) {
        ProcessBuilder command = new ProcessBuilder(arguments);
        command.command().add(0, path());
        command.environment().keySet().retainAll(VARIABLES);
        return command;
    }

    /** Kills a process and waits for its end, even in a thread that the time limit of a test has interrupted. */
    static void kill(Process process) {
        boolean wasInterrupted = false;
        while (process.destroyForcibly().isAlive()) {
            try {
                process.waitFor();
            } catch (InterruptedException interrupted) {
                wasInterrupted = true;
            }
        }
        if (wasInterrupted) {
            Thread.currentThread().interrupt();
        }
    }

    private static synchronized String path() {
        if (path == null) {
            path = find().toAbsolutePath().toString();
        }
        return path;
    }

    private static Path find() {
        String given = System.getenv().getOrDefault("NACRE_PROGRAM", "");
        if (!given.isEmpty()) {
            return search(given, "NACRE_PROGRAM=" + given + " is no program that can be run");
        }
        String processor = System.getProperty("os.arch").replace("amd64", "x86_64");
        String platform = processor + "-" + System.getProperty("os.name").toLowerCase(Locale.ROOT);
        try (InputStream packed = Program.class.getResourceAsStream(platform + "/nacre")) {
            String failure = "neither this JAR nor the PATH has the program nacre for " + platform;
            return packed != null ? unpack(packed) : search("nacre", failure + "; set NACRE_PROGRAM to its path");
        } catch (IOException error) {
            throw new NacreException("the program nacre can't be unpacked", error);
        }
    }

    private static Path unpack(InputStream packed) throws IOException {
        Folder folder = new Folder();
        Runtime.getRuntime().addShutdownHook(new Thread(folder::remove, "nacre-clean-up"));
        Path file = folder.path.resolve("nacre");
        Files.copy(packed, file);
        return Files.setPosixFilePermissions(file, PosixFilePermissions.fromString("rwx------"));
    }

    /** Finds a program as a shell does. */
    private static Path search(String name, String failure) {
        String folders = name.contains("/") ? "" : System.getenv().getOrDefault("PATH", "");
        for (String folder : folders.split(File.pathSeparator)) {
            Path file = Paths.get(folder).resolve(name);
            if (Files.isRegularFile(file) && Files.isExecutable(file)) {
                return file;
            }
        }
        throw new NacreException(failure);
    }
}
