import static java.nio.charset.StandardCharsets.UTF_8;

import org.apache.curator.framework.CuratorFramework;
import org.apache.curator.framework.recipes.queue.SimpleDistributedQueue;

/**
 * A queue that workers share. Each job goes to one worker, and is lost if that worker dies.
 *
 * <pre>
 * java Queue localhost:2181 work
 * java Queue localhost:2181 put first second third
 * </pre>
 */
public class Queue {
    public static void main(String[] args) throws Exception {
        try (CuratorFramework client = Session.connect(args[0])) {
            SimpleDistributedQueue queue = new SimpleDistributedQueue(client, "/examples/java/queue");
            if (args[1].equals("put")) {
                for (int i = 2; i < args.length; i++) {
                    queue.offer(args[i].getBytes(UTF_8));
                }
                return;
            }
            System.out.println("waiting for jobs");
            while (true) {
                System.out.println("working on " + new String(queue.take(), UTF_8));
            }
        }
    }
}
