package nacre.interop;

/** Runs checks that build on each other. After a failure, the others would only wait in vain, so they are left out. */
final class Steps {
    private final Checks checks = new Checks();
    private boolean hasFailed;

    void step(String name, Checks.Body body) {
        if (hasFailed) {
            return;
        }
        checks.check(name, () -> {
            hasFailed = true;
            body.run();
            hasFailed = false;
        });
    }

    /** Prints the totals and ends the process with the threads of its clients. */
    void finish() {
        Runtime.getRuntime().halt(checks.finish());
    }
}
