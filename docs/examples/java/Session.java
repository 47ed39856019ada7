import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.retry.ExponentialBackoffRetry;

/** The session of each example. Curator reconnects, and replaces an expired session. */
final class Session {
    private Session() {}

    static CuratorFramework connect(String servers) throws InterruptedException {
        CuratorFramework client =
                CuratorFrameworkFactory.newClient(servers, 15_000, 15_000, new ExponentialBackoffRetry(500, 5));
        client.start();
        if (!client.blockUntilConnected(60, TimeUnit.SECONDS)) {
            System.err.println("cannot connect to " + servers);
            System.exit(1);
        }
        return client;
    }

    /**
     * For a process that holds something exclusive. It exits when the connection is lost, because it could not
     * learn that its session has expired and that another process has taken over.
     */
    static CuratorFramework connectExclusive(String servers) throws InterruptedException {
        CuratorFramework client = connect(servers);
        client.getConnectionStateListenable().addListener((ignored, state) -> {
            if (!state.isConnected()) {
                System.err.println("lost the connection");
                System.exit(1);
            }
        });
        return client;
    }
}
