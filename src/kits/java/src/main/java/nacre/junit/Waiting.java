package nacre.junit;

import java.math.BigDecimal;
import java.time.Duration;
import java.util.function.Supplier;

/** The ways in which the kit waits. If an interrupt ends a wait, that throws a {@link NacreException}. */
final class Waiting {
    /** This is the limit for a start, for an answer, and for the members of a cluster to agree. */
    static final Duration LIMIT = Duration.ofSeconds(60);
    static final int PAUSE_MS = 10;

    /** Says what an attempt has found in place of what it waits for. */
    static final class NotYet extends RuntimeException {
        private static final long serialVersionUID = 1L;

        NotYet(String found) {
            super(found, null, false, false);
        }
    }

    /** A wait that an interrupt ends. */
    interface Wait {
        void run() throws InterruptedException;
    }

    private Waiting() {
    }

    /** Repeats an attempt until it throws no {@link NotYet}. The last one begins after the time limit. */
    static <T> T poll(Supplier<T> attempt, Duration limit) {
        long start = System.nanoTime();
        while (true) {
            boolean isLast = isOver(start, limit);
            try {
                return attempt.get();
            } catch (NotYet reason) {
                if (isLast) {
                    throw new NacreException(after(limit) + ": " + reason.getMessage());
                }
            }
            pause(PAUSE_MS);
        }
    }

    /** Returns whether the limit has passed since {@code start}, which comes from {@link System#nanoTime()}. */
    static boolean isOver(long start, Duration limit) {
        return Duration.ofNanos(System.nanoTime() - start).compareTo(limit) >= 0;
    }

    static void until(Runnable check) {
        poll(() -> {
            check.run();
            return null;
        }, LIMIT);
    }

    static void pause(int ms) {
        try {
            Thread.sleep(ms);
        } catch (InterruptedException error) {
            throw interrupted(error);
        }
    }

    /** Waits to the end even in a thread that the time limit of a test has interrupted. */
    static void despiteInterrupts(Wait wait) {
        boolean wasInterrupted = false;
        while (true) {
            try {
                wait.run();
                break;
            } catch (InterruptedException interrupted) {
                wasInterrupted = true;
            }
        }
        if (wasInterrupted) {
            Thread.currentThread().interrupt();
        }
    }

    static String after(Duration limit) {
        return "after " + BigDecimal.valueOf(limit.toMillis(), 3).stripTrailingZeros().toPlainString() + " s";
    }

    static NacreException interrupted(InterruptedException error) {
        Thread.currentThread().interrupt();
        return new NacreException("the wait for the node was interrupted", error);
    }
}
