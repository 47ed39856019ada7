import java.io.ByteArrayInputStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.util.Base64;
import javax.net.ssl.X509TrustManager;
import org.apache.zookeeper.common.X509Util;

/**
 * Asks the trust manager of Apache's server about chains. Each line of the file is a case: the role, the
 * trusted certificates and the chain, with commas between certificates. Prints "yes" or the reason for each.
 */
class Verdicts {
    public static void main(String[] args) throws Exception {
        Path store = Path.of(args[0] + ".jks");
        for (String line : Files.readAllLines(Path.of(args[0]))) {
            String[] words = line.split(" ");
            try {
                check(store, words[0], words[1].split(","), words[2].split(","));
                System.out.println("yes");
            } catch (Exception refusal) {
                System.out.println(refusal.toString().replace('\n', ' '));
            }
        }
    }

    static void check(Path store, String role, String[] trusted, String[] sent) throws Exception {
        // Apache's reader of PEM keeps only the last certificate of each subject.
        KeyStore keys = KeyStore.getInstance("JKS");
        keys.load(null, null);
        for (String one : trusted) {
            keys.setCertificateEntry("entry" + keys.size(), read(one));
        }
        try (var out = Files.newOutputStream(store)) {
            keys.store(out, "secret".toCharArray());
        }
        X509TrustManager manager = X509Util.createTrustManager(
            store.toString(), "secret", "JKS", false, false, false, false, false, false);
        X509Certificate[] chain = new X509Certificate[sent.length];
        for (int at = 0; at < sent.length; at++) {
            chain[at] = read(sent[at]);
        }
        if (role.equals("Client")) {
            manager.checkClientTrusted(chain, "EC");
        } else {
            manager.checkServerTrusted(chain, "UNKNOWN");
        }
    }

    static X509Certificate read(String text) throws Exception {
        var bytes = new ByteArrayInputStream(Base64.getDecoder().decode(text));
        return (X509Certificate) CertificateFactory.getInstance("X.509").generateCertificate(bytes);
    }
}
