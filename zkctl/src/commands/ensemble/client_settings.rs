//! Formats the settings with which an application connects to its subtree.

use std::ops::Range;

use zk_wire::ensemble::HostPort;

use crate::base::failure::Result;
use crate::session::client_session::ClientSession;

/// The directory on the application's host in which the settings expect the certificates.
pub const CERTIFICATE_DIR: &str = "/etc/zk-tls";

/// The warning for a file that [`with_servers`] cannot update.
pub const EDITED_SERVERS_WARNING: &str =
    "its list of servers has been edited, so update that list yourself";

/// The details that a client needs. The names contain no characters that need escaping.
pub struct ClientSettings<'a> {
    pub name: &'a str,
    /// The chroot, which is `/` for an application with several top-level znodes.
    pub root: &'a str,
    pub servers: &'a [HostPort],
    /// Whether the subtree holds the data of a ClickHouse that has no `root` element.
    pub has_unrooted_clickhouse: bool,
    /// Whether instances without a certificate may be running. They could not use private znodes,
    /// such as another instance's place in a lock's queue.
    pub is_existing_application: bool,
}

/// Returns whether the subtree `path` holds the data of a ClickHouse that has no `root` element.
///
/// ClickHouse creates `/clickhouse/sessions` at startup, or `/clickhouse/task_queue` in older
/// versions. With the root `/clickhouse`, both are one level deeper. The outer ones may be left
/// over from a start without the root, so tables below the root take precedence.
pub fn has_unrooted_clickhouse(session: &ClientSession, path: &str) -> Result<bool> {
    let has_child =
        |name: &str| session.exists(&format!("{path}/{name}"), false).map(|stat| stat.is_some());
    Ok(path == "/clickhouse"
        && !has_child("clickhouse/tables")?
        && (has_child("sessions")? || (has_child("task_queue")? && !has_child("clickhouse")?)))
}

/// Returns whether two files differ only in their line comments.
pub fn has_same_settings(one: &str, other: &str) -> bool {
    let is_setting = |line: &&str| !line.trim_start().starts_with(['#', '/']);
    one.lines().filter(is_setting).eq(other.lines().filter(is_setting))
}

/// Returns the text of a generated file with `servers` in place of its own, or `None` if its
/// list of servers is no longer in the generated form.
///
/// Everything else stays, because the operator may have edited the file, or an earlier release may
/// have generated other settings on which the application relies.
pub fn with_servers(text: &str, servers: &[HostPort]) -> Option<String> {
    let mut updated = text.to_owned();
    if text.contains("<clickhouse>") {
        updated.replace_range(find_clickhouse_nodes(text)?, &clickhouse_nodes(servers));
    } else {
        updated.replace_range(find_server_list(text)?, &server_list(servers));
    }
    Some(updated)
}

/// Returns the position of the servers in a connection string, if the text has only one such
/// string, and it continues with a chroot.
fn find_server_list(text: &str) -> Option<Range<usize>> {
    let prefixes = ["and connect to ", "hosts=\"", "options.servers = \""];
    let mut matches = prefixes.into_iter().flat_map(|prefix| text.match_indices(prefix));
    let (index, prefix) = matches.next()?;
    let start = index + prefix.len();
    let end = start + text[start..].find(['/', '"', '\r', '\n'])?;
    (matches.next().is_none() && text[end..].starts_with('/')).then_some(start..end)
}

/// Returns the position of the `node` elements, if they are all adjacent and outside any comment.
fn find_clickhouse_nodes(text: &str) -> Option<Range<usize>> {
    let section_start = text.find("<zookeeper>")?;
    let section_end = section_start + text[section_start..].find("</zookeeper>")?;
    let start = section_start + text[section_start..section_end].find("<node")?;
    let mut end = start;
    while text[end..section_end].trim_start().starts_with("<node>") {
        end += text[end..section_end].find("</node>")? + "</node>".len();
    }
    let is_in_comment = text[..start].rfind("<!--") > text[..start].rfind("-->");
    let has_other_nodes = text[end..section_end].contains("<node");
    (!is_in_comment && !has_other_nodes).then_some(start..end)
}

/// Replaces the password in the identity that ClickHouse's file has for the application `name`.
/// Returns whether the text has changed.
pub fn set_clickhouse_password(text: &mut String, name: &str, password: &str) -> bool {
    let prefix = format!("<identity>{name}:");
    if let Some(start) = text.find(&prefix).map(|index| index + prefix.len())
        && let Some(length) = text[start..].find("</identity>")
        && text[start..start + length] != *password
    {
        text.replace_range(start..start + length, password);
        return true;
    }
    false
}

fn server_list(servers: &[HostPort]) -> String {
    servers.iter().map(ToString::to_string).collect::<Vec<_>>().join(",")
}

fn clickhouse_nodes(servers: &[HostPort]) -> String {
    let node = |server: &HostPort| {
        // ClickHouse needs the brackets that this form puts around an IPv6 address.
        let address = server.to_string();
        let (host, port) = address.rsplit_once(':').expect("the address ends with a port");
        format!("<node><host>{host}</host><port>{port}</port><secure>1</secure></node>")
    };
    servers.iter().map(node).collect::<Vec<_>>().join("\n    ")
}

impl ClientSettings<'_> {
    /// Returns the connection string, with the application's subtree as its chroot.
    pub fn connection_string(&self) -> String {
        format!("{}{}", server_list(self.servers), self.root)
    }

    /// Returns the comment about the chroot, in which each line begins with `marker`.
    fn root_comment(&self, marker: &str) -> String {
        let root = self.root;
        if root == "/" {
            return format!(
                "{marker} The application has several top-level znodes, so it has no chroot."
            );
        }
        format!(
            "{marker} An existing application must keep its present root: replace {root} with its \
             chroot,
{marker} or remove {root} if it has none. With another root, it misses its data and its locks."
        )
    }

    /// Returns `statement`, or for an existing application a comment that says when to use it.
    fn default_acl(&self, marker: &str, statement: &str) -> String {
        if !self.is_existing_application {
            return statement.to_owned();
        }
        let code = statement.trim_start();
        let indent = &statement[..statement.len() - code.len()];
        format!(
            "{indent}{marker} Optional: use the next line once all instances have the certificate.
{indent}{marker} Instances without it cannot read private znodes, or wait for a private lock.
{indent}{marker} {code}"
        )
    }

    /// Returns an options file for the JVM.
    pub fn java(&self) -> String {
        let name = self.name;
        let servers = self.connection_string();
        let root = self.root_comment("#");
        format!(
            "# Start the application with java @java.options, and connect to {servers}
{root}
# The application can keep its ACLs. With agent.privateSubtrees on the servers, a private top-level
# znode also protects the open znodes below it.
-Dzookeeper.client.secure=true
-Dzookeeper.clientCnxnSocket=org.apache.zookeeper.ClientCnxnSocketNetty
-Dzookeeper.ssl.keyStore.location={CERTIFICATE_DIR}/{name}.pem
-Dzookeeper.ssl.trustStore.location={CERTIFICATE_DIR}/ca.pem
"
        )
    }

    /// Returns a file for ClickHouse's `config.d` directory.
    pub fn clickhouse(&self, password: &str) -> String {
        let name = self.name;
        let nodes = clickhouse_nodes(self.servers);
        let root = if self.has_unrooted_clickhouse || self.root == "/" {
            "<!-- Set no root, because ClickHouse keeps its tables here without one. -->".to_owned()
        } else {
            format!("<root>{}</root>", self.root)
        };
        let mut identity = format!("<identity>{name}:{password}</identity>");
        if self.is_existing_application {
            identity = format!(
                "<!-- Optional: add the identity once all ClickHouse servers use the certificate.
         Servers without it cannot read private znodes.
    {identity} -->"
            );
        }
        format!(
            "<!-- For a new ClickHouse, copy this file to config.d, and remove any other zookeeper section.

     If ClickHouse already has replicated tables or openSSL client settings, edit its own files instead:
     * Replace its node elements with the ones below.
     * Keep its root element, or its lack of one. With another root, it cannot find its tables.
     * Keep its identity element, or add the one below if it has none.
     * Add the openSSL settings below. If it already has a caConfig, keep it and append ca.pem to that
       file, because ClickHouse uses one file for the CAs of all outgoing connections. -->
<clickhouse>
  <zookeeper>
    {nodes}
    {root}
    <!-- Keep this secret. With an identity, ClickHouse gives each of its znodes a private ACL. -->
    {identity}
  </zookeeper>
  <openSSL>
    <client>
      <certificateFile>{CERTIFICATE_DIR}/{name}.pem</certificateFile>
      <privateKeyFile>{CERTIFICATE_DIR}/{name}.pem</privateKeyFile>
      <caConfig>{CERTIFICATE_DIR}/ca.pem</caConfig>
      <verificationMode>strict</verificationMode>
      <!-- Without this, ClickHouse accepts a certificate for any host from any of the system's CAs. -->
      <extendedVerification>true</extendedVerification>
      <invalidCertificateHandler><name>RejectCertificateHandler</name></invalidCertificateHandler>
    </client>
  </openSSL>
</clickhouse>
"
        )
    }

    /// Returns Python statements that open a kazoo client.
    pub fn kazoo(&self) -> String {
        let name = self.name;
        let servers = self.connection_string();
        let root = self.root_comment("#");
        let default_acl = self.default_acl(
            "#",
            &format!(r#"    default_acl=[make_acl("x509", "CN={name}", all=True)],"#),
        );
        format!(
            r#"from kazoo.client import KazooClient
from kazoo.security import make_acl

{root}
client = KazooClient(
    hosts="{servers}",
    use_ssl=True,
    ca="{CERTIFICATE_DIR}/ca.pem",
    certfile="{CERTIFICATE_DIR}/{name}.pem",
    keyfile="{CERTIFICATE_DIR}/{name}.pem",
    check_hostname=True,  # Needs kazoo 2.11. Earlier versions cannot check the server's name.
{default_acl}
)
client.start()
"#
        )
    }

    /// Returns C++ statements that open a client.
    pub fn libzkclient(&self) -> String {
        let name = self.name;
        let servers = self.connection_string();
        let root = self.root_comment("//");
        let default_acl = self.default_acl(
            "//",
            &format!(r#"options.default_acl = {{{{ZKC_PERM_ALL, "x509", "CN={name}"}}}};"#),
        );
        format!(
            r#"{root}
zkc::Options options;
options.servers = "{servers}";
options.flags = ZKC_OPEN_RECREATE;  // Replace the session when it expires.
options.tls_ca = "{CERTIFICATE_DIR}/ca.pem";
options.tls_certificate = "{CERTIFICATE_DIR}/{name}.pem";
{default_acl}
auto client = zkc::Client::open(options);
"#
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings<'a>(root: &'a str, servers: &'a [HostPort]) -> ClientSettings<'a> {
        ClientSettings {
            name: &root[1..],
            root,
            servers,
            has_unrooted_clickhouse: false,
            is_existing_application: false,
        }
    }

    fn clickhouse(host: &str, has_unrooted_clickhouse: bool) -> String {
        let servers = [1, 2, 3].map(|port| HostPort { host: host.to_owned(), port });
        ClientSettings { has_unrooted_clickhouse, ..settings("/clickhouse", &servers) }
            .clickhouse("PASSWORD")
    }

    #[test]
    fn the_trials_with_clickhouse_use_the_generated_settings() {
        let elements = |text: &str| -> Vec<String> {
            let lines = text.lines().skip_while(|line| *line != "<clickhouse>");
            lines.filter(|line| !line.contains("<!--")).map(str::to_owned).collect()
        };
        let template = include_str!("../../../../tests/clients/applications/clickhouse-tls.xml");
        let mut expected = template.replace("{tls}", CERTIFICATE_DIR);
        for index in 0..3 {
            expected = expected.replace(&format!("{{ports[{index}]}}"), &(index + 1).to_string());
        }
        assert_eq!(elements(&clickhouse("127.0.0.1", false)), elements(&expected));
    }

    #[test]
    fn clickhouse_keeps_its_lack_of_a_root_and_gets_brackets_around_ipv6() {
        let settings = clickhouse("fd77::1", true);
        assert!(
            !settings.contains("<root>") && settings.contains("<host>[fd77::1]</host>"),
            "{settings}"
        );
    }

    #[test]
    fn the_example_service_uses_the_generated_settings() {
        let servers =
            ["zk1", "zk2", "zk3"].map(|host| HostPort { host: host.to_owned(), port: 2281 });
        let generated = settings("/orders", &servers).libzkclient();
        let code = &generated[generated.find("zkc::").unwrap()..];
        let service = include_str!("../../../../docs/examples/cpp/service.cpp");
        assert!(service.replace("\n  ", "\n").contains(code));
    }

    #[test]
    fn new_servers_leave_the_rest_of_a_file_unchanged() {
        let servers = |hosts: &[&str]| -> Vec<_> {
            hosts.iter().map(|host| HostPort { host: (*host).to_owned(), port: 1 }).collect()
        };
        let edited_files = |servers: &[HostPort]| {
            let settings = settings("/a", servers);
            let clickhouse = settings.clickhouse("PASSWORD");
            [clickhouse, settings.java(), settings.kazoo(), settings.libzkclient()]
                .map(|text| text.replace(":1/a", ":1/edited") + "<node>another ensemble</node>")
        };
        let old = servers(&["zk1", "fd77::2", "zk3"]);
        let new = servers(&["zk1", "zk4"]);
        for (before, after) in edited_files(&old).iter().zip(edited_files(&new)) {
            assert_eq!(with_servers(before, &new), Some(after));
        }
    }

    #[test]
    fn an_edited_list_of_servers_is_not_replaced() {
        let servers = [HostPort { host: "zk4".to_owned(), port: 1 }];
        let generated = clickhouse("zk1", false);
        for edited in [
            generated.replacen("<node>", "<!-- <node>", 1).replacen("</node>", "</node> -->", 1),
            generated.replacen("</node>", "</node> <!-- first -->", 1),
            generated.replace("<node>", "<node index=\"1\">") + "<node>another ensemble</node>",
            generated.replace("</node>", ""),
            "hosts='zk1:1/a'".to_owned(),
            "# hosts=\"old:1/a\"\nhosts=\"zk1:1/a\"".to_owned(),
            "options.servers = \"zk1:1,\" \"zk2:1/a\";".to_owned(),
        ] {
            assert_eq!(with_servers(&edited, &servers), None, "{edited}");
        }
    }

    #[test]
    fn a_new_password_leaves_the_rest_of_the_file_unchanged() {
        let mut text = clickhouse("zk1", false);
        assert!(!set_clickhouse_password(&mut text, "clickhouse", "PASSWORD"));
        assert!(set_clickhouse_password(&mut text, "clickhouse", "new"));
        assert_eq!(text, clickhouse("zk1", false).replace("PASSWORD", "new"));
    }
}
