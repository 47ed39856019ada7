import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.CuratorFrameworkFactory;
import org.apache.curator.framework.recipes.leader.LeaderLatch;
import org.apache.curator.framework.recipes.leader.LeaderLatchListener;
import org.apache.curator.framework.state.ConnectionState;
import org.apache.curator.retry.RetryNTimes;

/**
 * At each address of its arguments Curator leads a LeaderLatch and writes, without retries. It prints a line
 * for each write, and for all that an application would notice: see tests/clients/held.py.
 */
final class Latch {
    private static void work(String address) throws Exception {
        CuratorFramework client = CuratorFrameworkFactory.builder().connectString(address)
                .ensembleTracker(false).retryPolicy(new RetryNTimes(0, 0)).build();
        client.getConnectionStateListenable().addListener((same, state) -> {
            if (state == ConnectionState.SUSPENDED || state == ConnectionState.LOST) {
                System.out.println(address + " noticed " + state);
            }
        });
        client.start();
        LeaderLatch latch = new LeaderLatch(client, "/latch-" + address);
        latch.addListener(new LeaderLatchListener() {
            @Override
            public void isLeader() {}

            @Override
            public void notLeader() {
                System.out.println(address + " noticed that it does not lead");
            }
        });
        latch.start();
        while (true) {
            latch.await();
            try {
                client.setData().forPath("/latch-" + address, new byte[100]);
                System.out.println(address + " wrote");
            } catch (Exception error) {
                System.out.println(address + " noticed " + error);
            }
            Thread.sleep(20);
        }
    }

    public static void main(String[] addresses) {
        for (String address : addresses) {
            new Thread(() -> {
                try {
                    work(address);
                } catch (Exception error) {
                    System.out.println(address + " noticed " + error);
                }
            }).start();
        }
    }
}
