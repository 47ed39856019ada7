import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;

/**
 * A lock. Run it twice: the second process waits for the first.
 *
 * <pre>java Lock localhost:2181</pre>
 */
public class Lock {
    public static void main(String[] args) throws Exception {
        try (CuratorFramework client = Session.connectExclusive(args[0])) {
            InterProcessMutex lock = new InterProcessMutex(client, "/examples/java/lock");
            System.out.println("waiting for the lock");
            lock.acquire();
            try {
                System.out.println("holding the lock; press Enter to release it");
                System.in.read();
            } finally {
                lock.release();
            }
            System.out.println("released");
        }
    }
}
