package nacre.junit;

import java.io.File;
import java.io.IOException;
import java.io.InputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Objects;

/** Finds and runs the program nacre: that of {@code NACRE_PROGRAM}, else that in this JAR, else that on the PATH. */
final class Program {
    private static String path;

    private Program() {
    }

    static ProcessBuilder command(String... arguments) {
        ProcessBuilder command = new ProcessBuilder(arguments);
        command.command().add(0, path());
        command.environment().keySet().removeIf(name -> !Platform.CURRENT.passes(name));
        return command;
    }

    /** Kills a process and waits for its end, even in a thread that the time limit of a test has interrupted. */
    static void kill(Process process) {
        process.destroyForcibly();
        try {
            // If a script has started the node, that ends with its input, which Java leaves open on Windows.
            process.getOutputStream().close();
        } catch (IOException ignored) {
            // The pipe is already closed.
        }
        // On Windows, isAlive() can be false while the process still has its files and ports.
        Waiting.despiteInterrupts(process::waitFor);
    }

    /** Finds the program for a platform. The other arguments are the values of NACRE_PROGRAM and PATH. */
    static File find(Platform platform, String given, String folders) {
        if (!given.isEmpty()) {
            return search(platform, given, folders, "NACRE_PROGRAM=" + given + " is no program that can be run");
        }
        String name = "nacre" + platform.suffix();
        try (InputStream packed = Program.class.getResourceAsStream(platform.name + "/" + name)) {
            if (packed != null) {
                return unpack(packed, name);
            }
        } catch (IOException error) {
            throw new NacreException("the program nacre can't be unpacked", error);
        }
        String failure = "neither this JAR nor the PATH has the program " + name + " for " + platform.name;
        return search(platform, name, folders, failure + "; set NACRE_PROGRAM to its path");
    }

    private static synchronized String path() {
        if (path == null) {
            path = find(Platform.CURRENT, variable("NACRE_PROGRAM"), variable("PATH")).getAbsolutePath();
        }
        return path;
    }

    /** Unlike the map of all variables, this also finds {@code Path} on Windows. */
    private static String variable(String name) {
        return Objects.toString(System.getenv(name), "");
    }

    private static File unpack(InputStream packed, String name) throws IOException {
        Path file = Files.createTempDirectory(Folder.shared().path, "bin").resolve(name);
        Files.copy(packed, file);
        // If this fails where it is needed, the start says so.
        file.toFile().setExecutable(true);
        return file.toFile();
    }

    /** Finds a program as a shell does. On Windows, the name may lack its suffix, and a folder may be in quotes. */
    private static File search(Platform platform, String name, String folders, String failure) {
        boolean isPath = new File(name).getParent() != null;
        for (String entry : (isPath ? "" : folders).split(File.pathSeparator)) {
            String folder = platform.isWindows() ? entry.replace("\"", "") : entry;
            for (String candidate : new String[] {name + platform.suffix(), name}) {
                File file = folder.isEmpty() ? new File(candidate) : new File(folder, candidate);
                if (file.isFile() && file.canExecute()) {
                    return file;
                }
            }
        }
        throw new NacreException(failure);
    }
}
