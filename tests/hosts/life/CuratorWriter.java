import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.framework.state.ConnectionState;
import org.apache.curator.retry.RetryForever;
import org.apache.zookeeper.KeeperException;

/** Takes a lock and writes while it holds the lock. applications.py describes the arguments and the output. */
public class CuratorWriter {
    static final int SESSION_MS = 40_000;
    static final int WRITES_PER_TURN = 4;
    static final int PAUSE_MS = 200;

    static volatile boolean isStopping;

    public static void main(String[] args) throws Exception {
        Thread.ofPlatform().daemon().start(() -> {
            IO.readln();
            isStopping = true;
        });
        try (var client = CuratorFrameworkFactory.newClient(args[0], SESSION_MS, SESSION_MS, new RetryForever(200))) {
            client.getConnectionStateListenable().addListener((_, state) -> {
                if (state == ConnectionState.LOST) {
                    IO.println("expired");
                }
            });
            client.start();
            var lock = new InterProcessMutex(client, "/shop/lock");
            for (int turn = 0; !isStopping; turn++) {
                if (lock.acquire(2, TimeUnit.SECONDS)) {
                    write(client, args[1] + "-" + turn);
                    lock.release();
                }
            }
        }
    }

    static void write(CuratorFramework client, String prefix) throws Exception {
        long acquiredNs = System.nanoTime();
        for (int number = 0; number < WRITES_PER_TURN; number++) {
            Thread.sleep(PAUSE_MS);
            String name = prefix + "-" + number;
            long sentNs = System.nanoTime();
            try {
                client.create().forPath("/shop/writes/" + name);
            } catch (KeeperException.NodeExistsException _) {
                // An earlier attempt succeeded, but its reply was lost.
            }
            IO.println("wrote " + name + " " + acquiredNs + " " + sentNs);
        }
    }
}
