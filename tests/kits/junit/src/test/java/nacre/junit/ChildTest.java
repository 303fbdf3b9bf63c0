package nacre.junit;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNull;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Scanner;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;
import org.junit.jupiter.api.io.TempDir;

/** The pipes to a program that answers late. */
@Timeout(300)
class ChildTest {
    @Test
    void aLateAnswerIsNotTakenForTheNext(@TempDir Path folder) throws Exception {
        Child child = new Child(new ProcessBuilder(System.getProperty("java.home") + "/bin/java",
            "-cp", System.getProperty("java.class.path"), Echo.class.getName(), folder.toString()));
        while (!Files.exists(folder.resolve("late"))) {
            assertNull(child.ask("late", Duration.ofMillis(100)));
        }
        Thread test = Thread.currentThread();
        new Thread(test::interrupt).start();
        assertThrows(NacreException.class, () -> child.ask("interrupted", Waiting.LIMIT));
        assertTrue(Thread.interrupted());
        Files.createFile(folder.resolve("gate"));
        assertEquals("next", child.ask("next", Waiting.LIMIT));
        assertTrue(Files.notExists(folder.resolve("interrupted")));
        child.end();
    }

    /** Makes a file for each line, and repeats the line once the file {@code gate} exists. */
    static class Echo {
        public static void main(String[] arguments) throws Exception {
            for (Scanner input = new Scanner(System.in); input.hasNextLine();) {
                String line = input.nextLine();
                Files.createFile(Path.of(arguments[0], line));
                while (!Files.exists(Path.of(arguments[0], "gate"))) {
                    Thread.sleep(10);
                }
                System.out.println(line);
            }
        }
    }
}
