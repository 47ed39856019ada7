import static java.nio.charset.StandardCharsets.UTF_8;

import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.recipes.cache.CuratorCache;
import org.apache.curator.framework.recipes.cache.CuratorCacheListener;

/**
 * A configuration that follows its znode. Change it with zkctl while this runs.
 *
 * <pre>
 * java Config localhost:2181
 * zkctl create -p /examples/java/config blue
 * </pre>
 */
public class Config {
    private static final String PATH = "/examples/java/config";

    public static void main(String[] args) throws Exception {
        try (CuratorFramework client = Session.connect(args[0]);
                CuratorCache cache = CuratorCache.build(client, PATH, CuratorCache.Options.SINGLE_NODE_CACHE)) {
            Runnable show = () -> System.out.println(
                    cache.get(PATH).map(node -> "config: " + text(node.getData())).orElse("config is not set"));
            cache.listenable().addListener(CuratorCacheListener.builder()
                    .forInitialized(show)
                    .forAll((type, before, after) -> show.run())
                    .afterInitialized()
                    .build());
            cache.start();
            Thread.currentThread().join();
        }
    }

    private static String text(byte[] data) {
        return data == null ? "" : new String(data, UTF_8);
    }
}
