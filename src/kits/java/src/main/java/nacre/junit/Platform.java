package nacre.junit;

import java.util.Arrays;
import java.util.List;
import java.util.Locale;

/** A processor and an operating system, with what the kit does differently there. */
final class Platform {
    static final Platform CURRENT = new Platform(System.getProperty("os.name"), System.getProperty("os.arch"));

    /** A node gets no others, because it would take those of the application, such as SERVER_PORT, for its settings. */
    private static final List<String> VARIABLES =
        Arrays.asList("PATH", "HOME", "TMPDIR", "TZ", "LD_LIBRARY_PATH", "DYLD_LIBRARY_PATH");
    /** Without SYSTEMROOT, a process on Windows can't open a socket. */
    private static final List<String> WINDOWS_VARIABLES = Arrays.asList(
        "SYSTEMROOT", "SYSTEMDRIVE", "WINDIR", "COMSPEC", "PATHEXT", "TEMP", "TMP", "USERPROFILE", "COMPUTERNAME");

    /** The name of the JAR's folder with the program, such as {@code aarch64-macos}. */
    final String name;

    /** Takes the values of the system properties {@code os.name} and {@code os.arch}. */
    Platform(String osName, String osArch) {
        String system = osName.toLowerCase(Locale.ROOT);
        String processor = osArch.replace("amd64", "x86_64").replace("arm64", "aarch64");
        if (system.startsWith("windows")) {
            // Windows on Arm emulates this processor, and a JVM of 32 bits can start a program of 64.
            name = "x86_64-windows";
        } else if (system.startsWith("mac") || system.equals("darwin")) {
            name = processor + "-macos";
        } else {
            name = processor + "-" + system;
        }
    }

    boolean isLinux() {
        return name.endsWith("-linux");
    }

    boolean isWindows() {
        return name.endsWith("-windows");
    }

    /** Returns how the file name of a program ends. */
    String suffix() {
        return isWindows() ? ".exe" : "";
    }

    /** Returns whether a node gets this variable of the environment. Windows ignores the case of such names. */
    boolean passes(String variable) {
        if (!isWindows()) {
            return VARIABLES.contains(variable);
        }
        String upper = variable.toUpperCase(Locale.ROOT);
        return VARIABLES.contains(upper) || WINDOWS_VARIABLES.contains(upper);
    }
}
