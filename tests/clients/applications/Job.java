import java.io.IOException;

/** An application's main job, in numbered rounds. run.py kills the leader between two of their lines. */
interface Job {
    /** Creates something new, which needs the ensemble, and writes to it. */
    void write(int round) throws Exception;

    /** Fails unless all that the round has written is there. */
    void check(int round) throws Exception;

    /**
     * Works until a line comes on standard input, then checks every round again, and ends the process. The property
     * pauseMs is the time between two rounds.
     */
    default void run() throws Exception {
        int rounds = 0;
        while (!isTold()) {
            write(rounds);
            check(rounds);
            System.out.println("round " + rounds++ + " is done");
            Thread.sleep(Long.getLong("pauseMs", 0));
        }
        for (int round = 0; round < rounds; round++) {
            check(round);
        }
        System.out.println("all " + rounds + " rounds are there");
        Runtime.getRuntime().halt(0);
    }

    /** The servers' threads would keep a process alive whose main thread has failed. */
    static void endOnFailure() {
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
    }

    static void expect(long wanted, long found, String what) {
        if (wanted != found) {
            throw new AssertionError(what + ": " + found + " instead of " + wanted);
        }
    }

    private static boolean isTold() throws IOException {
        return System.in.available() > 0;
    }
}
