import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.net.ServerSocket;
import java.net.Socket;
import java.util.List;
import java.util.concurrent.TimeUnit;
import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.locks.InterProcessMutex;
import org.apache.curator.retry.RetryNTimes;
import org.apache.zookeeper.KeeperException;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.client.ConnectStringParser;
import org.apache.zookeeper.client.StaticHostProvider;
import org.apache.zookeeper.data.Stat;

/**
 * Runs one Curator session for each connection to the given loopback port.
 * tests/src/chaos/compare/adapter.rs describes the protocol.
 */
public final class CuratorAdapter {
    private final CuratorFramework client;
    private InterProcessMutex lock;
    private volatile boolean wasInterrupted;

    private CuratorAdapter(String servers, int timeoutMs) {
        client = CuratorFrameworkFactory.builder()
            .connectString(servers)
            .sessionTimeoutMs(timeoutMs)
            .connectionTimeoutMs(timeoutMs)
            // A retried write could take effect twice, and the history would show it once.
            .retryPolicy(new RetryNTimes(0, 0))
            // The membership lists the addresses of the peer network, which clients cannot reach.
            .ensembleTracker(false)
            .zookeeperFactory((hosts, timeout, watcher, readOnly) ->
                new ZooKeeper(hosts, timeout, watcher, readOnly, inGivenOrder(hosts)))
            .build();
        client.getConnectionStateListenable().addListener((source, state) -> {
            if (!state.isConnected()) {
                wasInterrupted = true;
            }
        });
        client.start();
    }

    /** Returns the standard host provider, with a seed for which its shuffle changes nothing. */
    private static StaticHostProvider inGivenOrder(String servers) {
        List<InetSocketAddress> addresses = new ConnectStringParser(servers).getServerAddresses();
        for (long seed = 0; ; seed++) {
            StaticHostProvider provider = new StaticHostProvider(addresses, seed);
            if (addresses.stream().allMatch(it -> it.equals(provider.getServerAtIndex(addresses.indexOf(it))))) {
                return provider;
            }
        }
    }

    private String execute(String[] request) throws Exception {
        switch (request[0]) {
            case "id":
                return "ok " + client.getZookeeperClient().getZooKeeper().getSessionId();
            case "create":
                client.create().forPath(request[1], "0".getBytes());
                return "ok";
            case "delete":
                client.delete().forPath(request[1]);
                return "ok";
            case "set":
                int expected = Integer.parseInt(request[3]);
                Stat written = client.setData().withVersion(expected).forPath(request[1], request[2].getBytes());
                return "ok " + written.getVersion();
            case "get":
                Stat stat = new Stat();
                byte[] data = client.getData().storingStatIn(stat).forPath(request[1]);
                return "ok " + new String(data) + " " + stat.getVersion();
            case "sync":
                // Curator's own sync does not wait for the response.
                client.getZookeeperClient().getZooKeeper().sync("/");
                return "ok";
            case "lock":
                lock = new InterProcessMutex(client, request[1]);
                wasInterrupted = false;
                return lock.acquire(Long.parseLong(request[2]), TimeUnit.MILLISECONDS) ? "ok 1" : "ok 0";
            case "holds":
                return client.getZookeeperClient().isConnected() && !wasInterrupted ? "ok 1" : "ok 0";
            case "unlock":
                if (lock.isOwnedByCurrentThread()) {
                    lock.release();
                }
                return "ok";
            default:
                throw new IllegalArgumentException("unknown request: " + request[0]);
        }
    }

    private String respond(String[] request) throws Exception {
        try {
            return execute(request);
        } catch (KeeperException.BadVersionException error) {
            return "bad-version";
        } catch (KeeperException.NoNodeException error) {
            return "no-node";
        } catch (KeeperException.NodeExistsException error) {
            return "node-exists";
        } catch (KeeperException error) {
            return "unknown";
        }
    }

    private static void serve(Socket socket) {
        try (socket) {
            BufferedReader input = new BufferedReader(new InputStreamReader(socket.getInputStream()));
            String[] settings = input.readLine().split(" ");
            CuratorAdapter session = new CuratorAdapter(settings[0], Integer.parseInt(settings[1]));
            for (String line = input.readLine(); line != null; line = input.readLine()) {
                socket.getOutputStream().write((session.respond(line.split(" ")) + "\n").getBytes());
            }
            session.client.close();
        } catch (Exception error) {
            error.printStackTrace();
        }
    }

    public static void main(String[] arguments) throws IOException {
        int port = Integer.parseInt(arguments[0]);
        try (ServerSocket listener = new ServerSocket(port, 0, InetAddress.getLoopbackAddress())) {
            while (true) {
                Socket socket = listener.accept();
                new Thread(() -> serve(socket)).start();
            }
        }
    }
}
