import java.nio.file.Files;
import java.nio.file.Path;
import java.util.StringJoiner;
import org.apache.zookeeper.server.auth.KerberosName;

/**
 * Each case is rules and principals, with tabs between them. Prints "refused", or the short names. Where there is
 * none, Apache's server keeps the principal; "!" stands for a rule that turns out to be malformed.
 */
class Names {
    public static void main(String[] args) throws Exception {
        Files.writeString(Path.of("krb5.conf"), "[libdefaults]\ndefault_realm = A.B\n");
        System.setProperty("java.security.krb5.conf", "krb5.conf");
        KerberosName.setConfiguration();
        for (String line : Files.readAllLines(Path.of("cases"))) {
            String[] words = line.split("\t");
            System.setProperty("zookeeper.security.auth_to_local", words[0]);
            try {
                KerberosName.setConfiguration();
            } catch (IllegalArgumentException refusal) {
                System.out.println("refused");
                continue;
            }
            StringJoiner names = new StringJoiner("\t");
            for (int at = 1; at < words.length; at++) {
                names.add(shortName(words[at]));
            }
            System.out.println(names);
        }
    }

    static String shortName(String principal) {
        try {
            String name = new KerberosName(principal).getShortName();
            return name.isEmpty() ? principal : name;
        } catch (KerberosName.NoMatchingRule none) {
            return principal;
        } catch (Exception malformed) {
            return "!";
        }
    }
}
