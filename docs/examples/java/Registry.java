import java.util.TreeSet;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.recipes.cache.CuratorCache;
import org.apache.curator.framework.recipes.cache.CuratorCacheListener;
import org.apache.curator.framework.recipes.nodes.PersistentNode;
import org.apache.curator.utils.ZKPaths;
import org.apache.zookeeper.CreateMode;

/**
 * A service registry. Each instance is an ephemeral znode, which is deleted when its session ends.
 *
 * <pre>
 * java Registry localhost:2181 watch
 * java Registry localhost:2181 register web1:8080
 * </pre>
 */
public class Registry {
    private static final String PATH = "/examples/java/registry";

    public static void main(String[] args) throws Exception {
        try (CuratorFramework client = Session.connect(args[0])) {
            if (args[1].equals("register")) {
                // PersistentNode creates the znode again in each new session. With the sequence number, a
                // restarted instance does not collide with its old znode.
                String path = PATH + "/" + args[2] + "@";
                new PersistentNode(client, CreateMode.EPHEMERAL_SEQUENTIAL, false, path, new byte[0]).start();
                System.out.println("registering " + args[2]);
            } else {
                CuratorCache cache = CuratorCache.build(client, PATH);
                cache.listenable().addListener(CuratorCacheListener.builder()
                        .forInitialized(() -> show(cache))
                        .forAll((type, before, after) -> show(cache))
                        .afterInitialized()
                        .build());
                cache.start();
            }
            Thread.currentThread().join();
        }
    }

    private static void show(CuratorCache cache) {
        TreeSet<String> addresses = new TreeSet<>();
        cache.stream()
                .filter(node -> !node.getPath().equals(PATH))
                .forEach(node -> addresses.add(ZKPaths.getNodeFromPath(node.getPath()).split("@")[0]));
        System.out.println("instances: " + addresses);
    }
}
