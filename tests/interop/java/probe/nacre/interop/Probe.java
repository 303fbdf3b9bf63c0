package nacre.interop;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.stream.Collectors;
import java.util.stream.IntStream;

/** The lines that a probe in Java reads and prints. See {@code tests/interop/witness/probe.py}. */
final class Probe {
    private Probe() {
    }

    static void print(String word, String value) {
        System.out.println("probe " + word + " " + (value == null ? "" : value));
    }

    static String joined(IntStream ports) {
        return ports.sorted().mapToObj(Integer::toString).collect(Collectors.joining(","));
    }

    /** Makes each call on a thread of its own, and ends the process when the input ends. */
    static void serve(Callable<String> lookUp, Callable<String> read) throws IOException {
        print("ready", "");
        ExecutorService threads = Executors.newCachedThreadPool();
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            String name = line;
            threads.execute(() -> answer(name, name.startsWith("read") ? read : lookUp));
        }
        Runtime.getRuntime().halt(0);
    }

    private static void answer(String name, Callable<String> call) {
        try {
            print(name, call.call());
        } catch (Exception e) {
            System.err.println(name + ": " + e);
            print(name, "");
        }
    }
}
