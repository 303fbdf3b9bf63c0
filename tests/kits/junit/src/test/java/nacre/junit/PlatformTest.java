package nacre.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.File;
import java.nio.file.Files;
import java.nio.file.Path;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.condition.DisabledOnOs;
import org.junit.jupiter.api.condition.OS;
import org.junit.jupiter.api.io.TempDir;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** What the kit does differently on each system. It lies in the kit's package, so that one system can test all. */
class PlatformTest {
    private static final Platform WINDOWS = new Platform("Windows 11", "amd64");

    @ParameterizedTest
    @CsvSource({
        "Linux, amd64, x86_64-linux",
        "Linux, aarch64, aarch64-linux",
        "Mac OS X, aarch64, aarch64-macos",
        "Mac OS X, x86_64, x86_64-macos",
        "Darwin, arm64, aarch64-macos",
        "Windows 11, amd64, x86_64-windows",
        "Windows 11, aarch64, x86_64-windows",
        "Windows Server 2022, x86, x86_64-windows",
        "FreeBSD, amd64, x86_64-freebsd",
    })
    void aSystemHasItsFolderInTheJar(String system, String processor, String folder) {
        assertEquals(folder, new Platform(system, processor).name);
    }

    @ParameterizedTest
    @CsvSource({
        "PATH, true, true",
        "Path, false, true",
        "SystemRoot, false, true",
        "windir, false, true",
        "TEMP, false, true",
        "SERVER_PORT, false, false",
        "server_port, false, false",
    })
    void aNodeGetsOnlyTheVariablesOfItsSystem(String variable, boolean onLinux, boolean onWindows) {
        assertEquals(onLinux, new Platform("Linux", "amd64").passes(variable));
        assertEquals(onWindows, WINDOWS.passes(variable));
    }

    @Test
    void theProgramForWindowsEndsInExe(@TempDir Path folder) throws Exception {
        File other = program(folder.resolve("nacre"));
        File exe = program(folder.resolve("nacre.exe"));
        String path = "absent" + File.pathSeparator + '"' + folder + '"';
        for (String given : new String[] {"nacre", "nacre.exe", other.getPath(), exe.getPath()}) {
            assertEquals(exe, Program.find(WINDOWS, given, path));
        }
    }

    @Test
    void aPlatformWithoutAProgramLooksAtThePath(@TempDir Path folder) throws Exception {
        Platform intelMac = new Platform("Mac OS X", "x86_64");
        NacreException error = assertThrows(NacreException.class, () -> Program.find(intelMac, "", folder.toString()));
        assertTrue(error.getMessage().contains("nacre for x86_64-macos; set NACRE_PROGRAM"), error.getMessage());
        assertEquals(program(folder.resolve("nacre")), Program.find(intelMac, "", folder.toString()));
    }

    @Test
    @DisabledOnOs(value = OS.WINDOWS, disabledReason = "Only administrators may make links there.")
    void aRemovalFollowsNoLink(@TempDir Path folder) throws Exception {
        Path kept = Files.createFile(Files.createDirectory(folder.resolve("outside")).resolve("kept"));
        Path home = Files.createDirectory(folder.resolve("home"));
        Files.createSymbolicLink(home.resolve("link"), kept.getParent());
        assertTrue(Sweeper.remove(home.toFile()));
        assertFalse(Files.exists(home));
        assertTrue(Files.exists(kept));
    }

    private static File program(Path path) throws Exception {
        File file = Files.createFile(path).toFile();
        file.setExecutable(true);
        return file;
    }
}
