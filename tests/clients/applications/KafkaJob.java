import java.io.StringReader;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import kafka.server.KafkaConfig;
import kafka.server.KafkaServer;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.Time;

/** KafkaJob SETTINGS PORT: a broker, and a topic with records in each round. */
record KafkaJob(Map<String, Object> client) implements Job {
    private static final int RECORDS = 20;

    public static void main(String[] arguments) throws Exception {
        Job.endOnFailure();
        String address = "127.0.0.1:" + arguments[1];
        Properties settings = new Properties();
        settings.load(new StringReader(arguments[0]));
        settings.put("listeners", "PLAINTEXT://" + address);
        settings.put("log.dirs", "data");
        new KafkaServer(KafkaConfig.fromProps(settings), Time.SYSTEM, scala.Option.empty(), false).startup();
        new KafkaJob(Map.of("bootstrap.servers", address)).run();
    }

    @Override
    public void write(int round) throws Exception {
        try (Admin admin = Admin.create(client);
                var producer = new KafkaProducer<>(client, new StringSerializer(), new StringSerializer())) {
            admin.createTopics(List.of(new NewTopic("t" + round, 1, (short) 1))).all().get();
            for (int number = 0; number < RECORDS; number++) {
                producer.send(new ProducerRecord<>("t" + round, "record " + number)).get();
            }
        }
    }

    @Override
    public void check(int round) {
        try (var consumer = new KafkaConsumer<>(client, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(new TopicPartition("t" + round, 0)));
            consumer.seekToBeginning(consumer.assignment());
            Job.expect(RECORDS, consumer.poll(Duration.ofSeconds(60)).count(), "records");
        }
    }
}
