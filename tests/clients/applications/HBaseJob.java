import java.io.ByteArrayInputStream;
import java.nio.file.Path;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.hbase.HBaseConfiguration;
import org.apache.hadoop.hbase.LocalHBaseCluster;
import org.apache.hadoop.hbase.TableName;
import org.apache.hadoop.hbase.client.ColumnFamilyDescriptorBuilder;
import org.apache.hadoop.hbase.client.Connection;
import org.apache.hadoop.hbase.client.ConnectionFactory;
import org.apache.hadoop.hbase.client.Put;
import org.apache.hadoop.hbase.client.TableDescriptorBuilder;
import org.apache.hadoop.hbase.util.Bytes;

/** HBaseJob SETTINGS: a master and a region server, and a table with rows in each round. */
record HBaseJob(Connection connection) implements Job {
    private static final int ROWS = 20;
    private static final byte[] FAMILY = Bytes.toBytes("f");

    public static void main(String[] arguments) throws Exception {
        Job.endOnFailure();
        Configuration settings = HBaseConfiguration.create();
        settings.addResource(new ByteArrayInputStream(Bytes.toBytes("<configuration>" + arguments[0] + "</configuration>")));
        // A local folder in place of HDFS, and nothing but loopback.
        settings.set("hbase.rootdir", Path.of("data").toUri().toString());
        settings.set("hbase.tmp.dir", Path.of("tmp").toAbsolutePath().toString());
        settings.set("hbase.unsafe.stream.capability.enforce", "false");
        for (String role : new String[] {"master", "regionserver"}) {
            settings.set("hbase." + role + ".ipc.address", "127.0.0.1");
            settings.set("hbase." + role + ".port", "0");
            settings.set("hbase." + role + ".info.port", "-1");
        }
        settings.set("hbase.master.hostname", "localhost");
        settings.set("hbase.unsafe.regionserver.hostname", "localhost");
        new LocalHBaseCluster(settings).startup();
        new HBaseJob(ConnectionFactory.createConnection(settings)).run();
    }

    @Override
    public void write(int round) throws Exception {
        TableName name = TableName.valueOf("t" + round);
        try (var admin = connection.getAdmin(); var table = connection.getTable(name)) {
            var family = ColumnFamilyDescriptorBuilder.of(FAMILY);
            admin.createTable(TableDescriptorBuilder.newBuilder(name).setColumnFamily(family).build());
            for (int number = 0; number < ROWS; number++) {
                table.put(new Put(Bytes.toBytes(number)).addColumn(FAMILY, FAMILY, Bytes.toBytes(round)));
            }
        }
    }

    @Override
    public void check(int round) throws Exception {
        try (var table = connection.getTable(TableName.valueOf("t" + round)); var rows = table.getScanner(FAMILY)) {
            Job.expect(ROWS, rows.next(ROWS + 1).length, "rows");
        }
    }
}
