package nacre.junit;

/**
 * Runs what the kit does after a test, in such a way that the test can't break it and it can't fail the test.
 *
 * <p>The test may have left its thread interrupted, or with mocks of static methods and constructors, which Mockito
 * ties to a thread. So each chore gets a thread of its own.
 */
final class Chores {
    private Chores() {
    }

    /** Runs a chore to its end, and returns whether it has worked. If not, it prints what could not be done. */
    static boolean attempt(String what, Runnable chore) {
        Throwable[] failure = {null};
        Thread thread = new Thread(chore, "nacre-chore");
        thread.setUncaughtExceptionHandler((same, error) -> failure[0] = error);
        thread.start();
        Waiting.despiteInterrupts(thread::join);
        if (failure[0] != null) {
            System.err.println("nacre can't " + what + ": " + failure[0]);
        }
        return failure[0] == null;
    }
}
