import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.URIParameter;
import java.util.HexFormat;
import java.util.TreeSet;
import javax.security.auth.login.Configuration;

/** Each case is a JAAS file in hex. Prints "refused", or the modules of its sections with their options in hex. */
class Sections {
    public static void main(String[] args) throws Exception {
        System.setProperty("home", "/data");
        System.setProperty("empty", "");
        Path file = Path.of("jaas.conf").toAbsolutePath();
        for (String line : Files.readAllLines(Path.of("cases"))) {
            Files.write(file, HexFormat.of().parseHex(line));
            try {
                System.out.println(describe(Configuration.getInstance("JavaLoginConfig", new URIParameter(file.toUri()))));
            } catch (Exception refusal) {
                System.out.println("refused");
            }
        }
    }

    static String describe(Configuration file) {
        StringBuilder text = new StringBuilder();
        for (String name : new String[] {"Server", "Client", "a-b.c", "x y"}) {
            var modules = file.getAppConfigurationEntry(name);
            for (int at = 0; modules != null && at < modules.length; at++) {
                TreeSet<String> options = new TreeSet<>();
                modules[at].getOptions().forEach((key, value) -> options.add(hex(key) + "=" + hex((String) value)));
                text.append(name + " " + hex(modules[at].getLoginModuleName()) + " " + String.join(",", options) + ";");
            }
        }
        return text.toString();
    }

    static String hex(String text) {
        return HexFormat.of().formatHex(text.getBytes(StandardCharsets.UTF_8));
    }
}
