package nacre.junit;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.stream.Collectors;

/**
 * A child process whose pipes are used with a time limit. One thread does all exchanges in their order. It reads an
 * answer even if the caller has given up, so a late answer is never taken for that of the next request.
 *
 * <p>Each read returns null if it takes too long, and is empty if the process has ended.
 */
final class Child {
    private final Process process;
    private final BufferedReader output;
    private final ExecutorService pipes = Executors.newSingleThreadExecutor(work -> {
        Thread thread = new Thread(work, "nacre-pipe");
        thread.setDaemon(true);
        return thread;
    });
    private Future<String> firstLine;

    Child(ProcessBuilder command) {
        try {
            process = command.start();
        } catch (IOException error) {
            throw new NacreException("the program nacre can't be run", error);
        }
        output = new BufferedReader(new InputStreamReader(process.getInputStream(), UTF_8));
    }

    boolean isAlive() {
        return process.isAlive();
    }

    /** Returns the first line, or null if it has not come yet. This doesn't wait. */
    String firstLine() {
        if (firstLine == null) {
            firstLine = pipes.submit(output::readLine);
        }
        return firstLine.isDone() ? await(firstLine, Duration.ZERO) : null;
    }

    String readRest(Duration limit) {
        return inTurn(() -> output.lines().collect(Collectors.joining("\n")), limit);
    }

    /** Writes one line, and reads one. */
    String ask(String line, Duration limit) {
        return inTurn(() -> {
            process.getOutputStream().write((line + "\n").getBytes(UTF_8));
            process.getOutputStream().flush();
            return output.readLine();
        }, limit);
    }

    /** Returns the exit code, or null. The input stays open, because its end would cut an orderly stop short. */
    Integer awaitExit(Duration limit) {
        try {
            return process.waitFor(limit.toMillis(), TimeUnit.MILLISECONDS) ? process.exitValue() : null;
        } catch (InterruptedException error) {
            throw Waiting.interrupted(error);
        }
    }

    /** Kills the process if it still runs, and waits for its end. */
    void end() {
        Program.kill(process);
        pipes.shutdown();
    }

    private String inTurn(Callable<String> exchange, Duration limit) {
        // Otherwise it would be a race whether the request of an interrupted thread takes effect.
        if (Thread.interrupted()) {
            throw Waiting.interrupted(new InterruptedException());
        }
        return await(pipes.submit(exchange), limit);
    }

    private static String await(Future<String> answer, Duration limit) {
        try {
            String line = answer.get(limit.toMillis(), TimeUnit.MILLISECONDS);
            return line == null ? "" : line;
        } catch (ExecutionException closedPipe) {
            return "";
        } catch (TimeoutException late) {
            return null;
        } catch (InterruptedException error) {
            throw Waiting.interrupted(error);
        } finally {
            // A request that has not been sent yet is dropped.
            answer.cancel(false);
        }
    }
}
