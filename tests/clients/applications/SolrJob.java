import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.Properties;
import org.apache.solr.client.solrj.SolrQuery;
import org.apache.solr.client.solrj.impl.CloudHttp2SolrClient;
import org.apache.solr.client.solrj.impl.CloudSolrClient;
import org.apache.solr.client.solrj.request.CollectionAdminRequest;
import org.apache.solr.common.SolrInputDocument;
import org.apache.solr.embedded.JettyConfig;
import org.apache.solr.embedded.JettySolrRunner;

/**
 * SolrJob SETTINGS PORT [--serve]: two nodes, and a collection of two replicas with documents in each round. With
 * --serve, it runs no rounds, and the nodes serve other clients until standard input ends.
 */
record SolrJob(CloudSolrClient client) implements Job {
    private static final int DOCUMENTS = 20;
    private static final String NODE = """
            <solr><solrcloud>
              <str name="host">127.0.0.1</str><int name="hostPort">${hostPort}</int><str name="hostContext">solr</str>
              <str name="zkACLProvider">${zkACLProvider:org.apache.solr.common.cloud.DefaultZkACLProvider}</str>
            </solrcloud></solr>""";
    private static final String CONFIG = """
            <config>
              <luceneMatchVersion>9.12</luceneMatchVersion>
              <updateHandler class="solr.DirectUpdateHandler2"><updateLog/></updateHandler>
              <requestHandler name="/select" class="solr.SearchHandler"/>
            </config>""";
    private static final String SCHEMA = """
            <schema name="ids" version="1.7">
              <fieldType name="string" class="solr.StrField"/><fieldType name="long" class="solr.LongPointField"/>
              <field name="id" type="string"/><field name="_version_" type="long"/>
              <uniqueKey>id</uniqueKey>
            </schema>""";

    public static void main(String[] arguments) throws Exception {
        Job.endOnFailure();
        // As bin/solr passes it on.
        String zkHost = arguments[0].strip().substring("ZK_HOST=".length());
        System.setProperty("zkHost", zkHost);
        JettySolrRunner node = null;
        for (int number = 0; number < 2; number++) {
            Path home = Files.createDirectories(Path.of("node" + number).toAbsolutePath());
            Files.writeString(home.resolve("solr.xml"), NODE);
            JettyConfig jetty = JettyConfig.builder().setPort(Integer.parseInt(arguments[1]) + number).build();
            node = new JettySolrRunner(home.toString(), new Properties(), jetty);
            node.start();
        }
        Path files = Files.createDirectories(Path.of("ids"));
        Files.writeString(files.resolve("solrconfig.xml"), CONFIG);
        Files.writeString(files.resolve("managed-schema.xml"), SCHEMA);
        node.getCoreContainer().getZkController().getZkClient().upConfig(files, "ids");
        if (List.of(arguments).contains("--serve")) {
            System.out.println("ready for clients");
            System.in.readAllBytes();
            Runtime.getRuntime().halt(0);
        }
        String[] parts = zkHost.split("/");
        new SolrJob(new CloudHttp2SolrClient.Builder(List.of(parts[0]), Optional.of("/" + parts[1])).build()).run();
    }

    @Override
    public void write(int round) throws Exception {
        CollectionAdminRequest.createCollection("c" + round, "ids", 1, 2).process(client);
        for (int number = 0; number < DOCUMENTS; number++) {
            client.add("c" + round, new SolrInputDocument("id", "document " + number));
        }
        client.commit("c" + round);
    }

    @Override
    public void check(int round) throws Exception {
        Job.expect(DOCUMENTS, client.query("c" + round, new SolrQuery("*:*")).getResults().getNumFound(), "documents");
    }
}
