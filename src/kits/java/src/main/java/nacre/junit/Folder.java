package nacre.junit;

import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.Paths;
import java.util.Arrays;
import java.util.List;

/**
 * The temporary folder of this process, with the unpacked program and the homes of all nodes. It doesn't outlast the
 * process, however that ends, because a {@link Sweeper} waits in a second JVM. One folder for all needs only one JVM.
 */
final class Folder {
    private static final String HOME = "node-";
    private static final String SETSID = "/usr/bin/setsid";
    /** These variables are meant for the JVM of the tests. They may name a large heap, or the port of a debugger. */
    private static final List<String> JVM_VARIABLES =
        Arrays.asList("JAVA_TOOL_OPTIONS", "JDK_JAVA_OPTIONS", "_JAVA_OPTIONS");

    private static Folder shared;

    final Path path;
    private final Process sweeper;
    private int homes;

    private Folder() throws IOException {
        path = Files.createTempDirectory("nacre-kit-").toAbsolutePath();
        try {
            sweeper = startSweeper(path);
        } catch (IOException error) {
            Sweeper.remove(path.toFile());
            throw error;
        }
    }

    static synchronized Folder shared() {
        if (shared == null) {
            try {
                shared = new Folder();
            } catch (IOException error) {
                throw new NacreException("a temporary folder can't be made", error);
            }
            Runtime.getRuntime().addShutdownHook(new Thread(shared::removeIfUnused, "nacre-clean-up"));
        }
        return shared;
    }

    synchronized Path newHome() {
        homes++;
        try {
            return Files.createDirectories(path.resolve(HOME + homes));
        } catch (IOException error) {
            throw new NacreException("a temporary folder can't be made", error);
        }
    }

    /** A node that nobody has closed runs until this process has ended, so the folder is then left to the sweeper. */
    private synchronized void removeIfUnused() {
        String[] left = path.toFile().list((folder, name) -> name.startsWith(HOME));
        if ((left == null || left.length == 0) && Sweeper.remove(path.toFile())) {
            Program.kill(sweeper);
        }
    }

    private static Process startSweeper(Path folder) throws IOException {
        // The class is copied, because a class loader need not have it from a file that another JVM can read.
        String name = Sweeper.class.getName();
        Path copy = folder.resolve(name.replace('.', '/') + ".class");
        Files.createDirectories(copy.getParent());
        try (InputStream code = Sweeper.class.getResourceAsStream("Sweeper.class")) {
            Files.copy(code, copy);
        }
        String java = Paths.get(System.getProperty("java.home"), "bin", "java" + Platform.CURRENT.suffix()).toString();
        // The class path is relative, because a full path may contain the character that separates its entries.
        ProcessBuilder command = new ProcessBuilder(java, "-Xmx16m", "-Xint", "-XX:+UseSerialGC", "-XX:-UsePerfData",
            "-cp", folder.getFileName().toString(), name, folder.toString());
        command.environment().keySet().removeIf(JVM_VARIABLES::contains);
        // In a session of its own, the sweeper also outlives a kill of the whole process group.
        if (!Platform.CURRENT.isWindows() && new File(SETSID).canExecute()) {
            command.command().add(0, SETSID);
        }
        return command.directory(folder.getParent().toFile()).start();
    }
}
