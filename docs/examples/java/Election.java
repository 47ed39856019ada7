import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.recipes.leader.LeaderLatch;

/**
 * Leader election. Run it with several names, and kill the leader: the next candidate takes over.
 *
 * <pre>java Election localhost:2181 ann</pre>
 */
public class Election {
    public static void main(String[] args) throws Exception {
        String name = args[1];
        try (CuratorFramework client = Session.connectExclusive(args[0]);
                LeaderLatch latch = new LeaderLatch(client, "/examples/java/election", name)) {
            latch.start();
            System.out.println(name + " is a candidate");
            latch.await();
            System.out.println(name + " leads; press Enter to resign");
            System.in.read();
        }
        System.out.println(name + " has resigned");
    }
}
