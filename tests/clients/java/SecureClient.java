import java.util.List;
import org.apache.zookeeper.Watcher.Event.KeeperState;
import org.apache.zookeeper.ZooKeeper;

/** Apache's Java client with Netty, a certificate and DIGEST-MD5, against the server of with-tls.sh. */
final class SecureClient {
    public static void main(String[] args) throws Exception {
        String files = System.getenv("ZK_FILES");
        System.setProperty("zookeeper.client.secure", "true");
        System.setProperty("zookeeper.clientCnxnSocket", "org.apache.zookeeper.ClientCnxnSocketNetty");
        System.setProperty("zookeeper.ssl.keyStore.location", files + "/alice.pem");
        System.setProperty("zookeeper.ssl.trustStore.location", files + "/ca.pem");
        System.setProperty("zookeeper.fips-mode", "false");
        System.setProperty("java.security.auth.login.config", files + "/jaas.conf");
        Relay relay = new Relay(PlainClient.ADDRESS);
        Events events = new Events();
        ZooKeeper zk = new ZooKeeper(relay.address(), 30_000, events);
        events.expectState(KeeperState.SaslAuthenticated);
        Steps steps = new Steps();
        steps.step("identities", () -> identities(zk));
        steps.step("a watch and a megabyte", () -> {
            byte[] large = "0123456789".repeat(100_000).getBytes();
            zk.getData(PlainClient.create(zk, "/large"), true, null);
            zk.setData("/large", large, 0);
            events.expect("NodeDataChanged /large");
            Steps.equal(large, zk.getData("/large", false, null));
        });
        steps.step("reconnect", () -> {
            zk.exists("/later", true);
            relay.cut();
            events.expectState(KeeperState.Disconnected);
            relay.mend();
            events.expectState(KeeperState.SaslAuthenticated);
            PlainClient.create(zk, "/later");
            events.expect("NodeCreated /later");
            identities(zk);
        });
        System.exit(steps.end());
    }

    private static void identities(ZooKeeper zk) throws Exception {
        var all = zk.whoAmI().stream().map(info -> info.getAuthScheme() + " " + info.getUser());
        Steps.equal(List.of("ip 127.0.0.1", "sasl bob", "x509 CN=alice"), all.sorted().toList());
    }
}
