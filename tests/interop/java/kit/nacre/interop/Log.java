package nacre.interop;

import static nacre.interop.Checks.eventually;

import java.io.File;
import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;

/** The part of an application's log file that is written after this object was made. */
final class Log {
    private final File file;
    private final int start;

    Log(File file) {
        this.file = file;
        start = (int) file.length();
    }

    /** Waits until the application has logged this ASCII text. */
    void await(String text, long limitMs) throws Exception {
        eventually(limitMs, () -> read().indexOf(text, start) >= 0 ? null : file.getName() + " lacks \"" + text + "\"");
    }

    private String read() throws IOException {
        // This charset has one character for each byte, so the start is a valid index.
        return new String(Files.readAllBytes(file.toPath()), StandardCharsets.ISO_8859_1);
    }
}
