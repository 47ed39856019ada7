import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.leader.LeaderLatchListener;
import org.apache.curator.retry.RetryNTimes;
import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.ZooDefs;

/** Writer SERVER PATH: Curator, which writes only while it leads a LeaderLatch. See main.py. */
final class Writer {
    public static void main(String[] args) throws Exception {
        Thread.currentThread().setUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        CuratorFramework client = CuratorFrameworkFactory.builder().connectString(args[0])
                .ensembleTracker(false).retryPolicy(new RetryNTimes(0, 0)).build();
        client.start();
        client.blockUntilConnected();
        client.getConnectionStateListenable().addListener((same, state) -> {
            if (!state.isConnected()) {
                System.out.println("disconnected");
            }
        });
        String path = args[1];
        client.create().withMode(CreateMode.EPHEMERAL).withACL(ZooDefs.Ids.CREATOR_ALL_ACL).forPath(path);

        LeaderLatch latch = new LeaderLatch(client, path + "-latch");
        latch.addListener(new LeaderLatchListener() {
            @Override
            public void isLeader() {}

            @Override
            public void notLeader() {
                System.out.println("deposed");
            }
        });
        latch.start();
        while (true) {
            latch.await();
            try {
                System.out.println("wrote " + client.setData().forPath(path, new byte[100]).getVersion());
            } catch (Exception error) {
                System.out.println("failed " + error);
            }
            Thread.sleep(50);
        }
    }
}
