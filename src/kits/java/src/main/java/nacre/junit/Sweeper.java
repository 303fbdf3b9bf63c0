package nacre.junit;

import java.io.File;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.LinkOption;

/**
 * A program that removes a folder after its standard input has ended. That pipe ends when the process of the tests
 * does, even if it is killed. {@link Folder} runs a copy of this one class file, so it may use no other of the kit.
 */
final class Sweeper {
    private static final int TRIES = 30;
    private static final int PAUSE_MS = 1000;

    private Sweeper() {
    }

    /** Works in a shutdown hook, because Ctrl-C and similar signals don't end a process before its hooks are done. */
    public static void main(String[] arguments) {
        Runtime.getRuntime().addShutdownHook(new Thread(() -> sweep(new File(arguments[0]))));
    }

    /** Removes as much of a file or folder as it can, without following links. Returns whether all of it is gone. */
    static boolean remove(File file) {
        // The first try also removes a junction of Windows, which would pass for a folder.
        if (file.delete()) {
            return true;
        }
        File[] children = Files.isDirectory(file.toPath(), LinkOption.NOFOLLOW_LINKS) ? file.listFiles() : null;
        if (children != null) {
            for (File child : children) {
                remove(child);
            }
        }
        return file.delete() || !file.exists();
    }

    /** Gives the nodes time to end. It tries again, because Windows removes no open file and no running program. */
    private static void sweep(File folder) {
        try {
            // Nothing is written to the pipe, so this returns at its end.
            System.in.read();
            for (int tries = 0; tries < TRIES; tries++) {
                Thread.sleep(PAUSE_MS);
                if (remove(folder)) {
                    return;
                }
            }
        } catch (IOException | InterruptedException error) {
            throw new IllegalStateException(error);
        }
    }
}
