import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.Scanner;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeoutException;
import java.util.function.Predicate;
import java.util.stream.IntStream;
import kafka.server.KafkaConfig;
import kafka.server.KafkaServer;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.utils.Time;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.data.Stat;

/**
 * KafkaTakeover ZOOKEEPER PARTITIONS PORT PORT: two brokers, each with a replica of every partition.
 *
 * <p>For each line of input the controller stops without handing its partitions over. The program prints the
 * milliseconds from the other broker's election until it has written the new state of the last partition.
 */
record KafkaTakeover(String connect, ZooKeeper observer, int partitions, List<String> ports) {
    private static final long WAIT_MS_MAX = 300_000;

    public static void main(String[] arguments) throws Exception {
        Thread.currentThread().setUncaughtExceptionHandler((thread, failure) -> {
            failure.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        var observer = new ZooKeeper(arguments[0], 30_000, event -> {});
        var ports = List.of(arguments[2], arguments[3]);
        new KafkaTakeover(arguments[0], observer, Integer.parseInt(arguments[1]), ports).run();
        Runtime.getRuntime().halt(0);
    }

    private void run() throws Exception {
        KafkaServer controller = start(0);
        var input = new Scanner(System.in);
        for (int round = 1; input.hasNextLine(); round++, input.nextLine()) {
            int id = round % 2;
            KafkaServer successor = start(id);
            if (round == 1) {
                try (Admin admin = Admin.create(Map.of("bootstrap.servers", "127.0.0.1:" + ports.get(0)))) {
                    admin.createTopics(List.of(new NewTopic("t", partitions, (short) 2))).all().get();
                }
            }
            waitForAll(state -> state.contains("[0,1]") || state.contains("[1,0]"));
            controller.shutdown();
            // Asking ZooKeeper meanwhile would disturb the measurement.
            waitUntil(() -> IntStream.range(0, partitions).allMatch(number -> leads(successor, number)));
            long writtenMs = waitForAll(state -> state.contains("\"isr\":[" + id + "]"));
            System.out.println(writtenMs - observer.exists("/controller", false).getCtime());
            controller = successor;
        }
    }

    private KafkaServer start(int id) {
        var settings = new Properties();
        settings.put("zookeeper.connect", connect);
        settings.put("broker.id", "" + id);
        settings.put("listeners", "PLAINTEXT://127.0.0.1:" + ports.get(id));
        settings.put("log.dirs", "data-" + id);
        settings.put("controlled.shutdown.enable", "false");
        settings.put("auto.leader.rebalance.enable", "false");
        var broker = new KafkaServer(KafkaConfig.fromProps(settings), Time.SYSTEM, scala.Option.empty(), false);
        broker.startup();
        return broker;
    }

    private static boolean leads(KafkaServer broker, int number) {
        return broker.replicaManager().onlinePartition(new TopicPartition("t", number)).exists(it -> it.isLeader());
    }

    /** Waits for the state of each partition, and returns the time of the last change. */
    private long waitForAll(Predicate<String> isExpected) throws Exception {
        long lastMs = 0;
        var stat = new Stat();
        for (int number = 0; number < partitions; number++) {
            String path = "/brokers/topics/t/partitions/" + number + "/state";
            waitUntil(() -> isExpected.test(new String(observer.getData(path, false, stat))));
            lastMs = Math.max(lastMs, stat.getMtime());
        }
        return lastMs;
    }

    private static void waitUntil(Callable<Boolean> condition) throws Exception {
        long endMs = System.currentTimeMillis() + WAIT_MS_MAX;
        while (!condition.call()) {
            if (System.currentTimeMillis() > endMs) {
                throw new TimeoutException("the partitions did not reach their state");
            }
            Thread.sleep(100);
        }
    }
}
