import java.io.ByteArrayInputStream;
import java.io.ByteArrayOutputStream;
import java.lang.management.ManagementFactory;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.KeyStore;
import java.security.cert.CertificateException;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import java.util.Base64;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.FutureTask;
import javax.net.ssl.X509TrustManager;
import org.apache.zookeeper.common.X509Util;

/**
 * Asks the trust manager of Apache's server about chains. Each case is the role, the value of ssl.crl, the trusted
 * certificates and the chain, with commas between certificates. Prints "yes" or the reason for each, and leaves the
 * trusted certificates of all cases in all.jks.
 */
class Verdicts {
    static final long CPU_NS_MAX = 3_000_000_000L;

    public static void main(String[] args) throws Exception {
        KeyStore all = emptyStore();
        for (String line : Files.readAllLines(Path.of("cases"))) {
            String[] words = line.split(" ");
            try {
                // Apache's reader of PEM keeps only the last certificate of each subject.
                KeyStore trusted = emptyStore();
                for (String one : words[2].split(",")) {
                    try {
                        trusted.setCertificateEntry("entry" + trusted.size(), read(one));
                        all.setCertificateEntry("entry" + all.size(), read(one));
                    } catch (CertificateException unreadable) {
                        // Java cannot put it in a store, and zk-agent's stores skip it.
                    }
                }
                write(trusted, "one.jks");
                System.out.println(verdict(() -> check(words[0], words[1].equals("true"), words[3].split(","))));
            } catch (Exception refusal) {
                System.out.println(refusal.toString().replace('\n', ' '));
            }
        }
        write(all, "all.jks");
    }

    /** With some lists that it cannot use, Java searches for another signer without end. */
    @SuppressWarnings("removal")
    static String verdict(Callable<String> check) throws Exception {
        FutureTask<String> task = new FutureTask<>(check);
        Thread thread = new Thread(task);
        for (thread.start(); thread.isAlive(); thread.join(100)) {
            if (ManagementFactory.getThreadMXBean().getThreadCpuTime(thread.getId()) > CPU_NS_MAX) {
                thread.stop();
            }
        }
        try {
            return task.get();
        } catch (ExecutionException failure) {
            return failure.getCause() instanceof Error ? "endless" : failure.getMessage().replace('\n', ' ');
        }
    }

    static KeyStore emptyStore() throws Exception {
        KeyStore store = KeyStore.getInstance("JKS");
        store.load(null, null);
        return store;
    }

    static void write(KeyStore store, String file) throws Exception {
        var bytes = new ByteArrayOutputStream();
        store.store(bytes, "secret".toCharArray());
        Files.write(Path.of(file), bytes.toByteArray());
    }

    static String check(String role, boolean fetchesLists, String[] sent) throws Exception {
        X509TrustManager manager = X509Util.createTrustManager(
            "one.jks", "secret", "JKS", fetchesLists, false, false, false, false, false);
        X509Certificate[] chain = new X509Certificate[sent.length];
        for (int at = 0; at < sent.length; at++) {
            chain[at] = read(sent[at]);
        }
        if (role.equals("Client")) {
            manager.checkClientTrusted(chain, "EC");
        } else {
            manager.checkServerTrusted(chain, "UNKNOWN");
        }
        return "yes";
    }

    static X509Certificate read(String text) throws Exception {
        var bytes = new ByteArrayInputStream(Base64.getDecoder().decode(text));
        return (X509Certificate) CertificateFactory.getInstance("X.509").generateCertificate(bytes);
    }
}
