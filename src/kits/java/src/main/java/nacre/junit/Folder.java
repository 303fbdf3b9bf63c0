package nacre.junit;

import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.stream.Stream;

/** A temporary folder that doesn't outlast this process, however that ends. */
final class Folder {
    /** This script outlives a process that is killed. It gives the nodes time to end, and then removes the folder. */
    private static final String SWEEPER = "trap '' HUP INT TERM; read -r _; sleep 1; rm -rf \"$0\"";
    private static final String SETSID = "/usr/bin/setsid";

    final Path path;
    private final Process sweeper;

    Folder() {
        try {
            path = Files.createTempDirectory("nacre-kit-").toAbsolutePath();
            ProcessBuilder command = new ProcessBuilder("/bin/sh", "-c", SWEEPER, path.toString());
            // In a session of its own, the script also outlives a kill of the whole process group.
            if (new File(SETSID).canExecute()) {
                command.command().add(0, SETSID);
            }
            sweeper = command.start();
        } catch (IOException error) {
            throw new NacreException("a temporary folder can't be made", error);
        }
    }

    /** Removes the folder. If something stays, the script tries again when this process ends. */
    void remove() {
        try (Stream<Path> paths = Files.exists(path) ? Files.walk(path) : Stream.empty()) {
            if (paths.sorted(Comparator.reverseOrder()).map(Path::toFile).allMatch(File::delete)) {
                Program.kill(sweeper);
            }
        } catch (IOException error) {
            throw new NacreException(path + " can't be removed", error);
        }
    }
}
