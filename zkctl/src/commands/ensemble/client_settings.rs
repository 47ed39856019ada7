//! Formats the settings with which an application connects to its subtree.

use zk_wire::ensemble::HostPort;

/// The directory on the application's host in which the settings expect the certificates.
pub const CERTIFICATE_DIR: &str = "/etc/zk-tls";

/// The details that a client needs. The names contain no characters that need escaping.
pub struct ClientSettings<'a> {
    pub name: &'a str,
    pub servers: &'a [HostPort],
}

impl ClientSettings<'_> {
    /// Returns the connection string, with the application's subtree as its chroot.
    pub fn connection_string(&self) -> String {
        let servers: Vec<_> = self.servers.iter().map(ToString::to_string).collect();
        format!("{}/{}", servers.join(","), self.name)
    }

    /// Returns an options file for the JVM.
    pub fn java(&self) -> String {
        let name = self.name;
        let servers = self.connection_string();
        format!(
            "# Start the application with java @java.options, and connect to {servers}
# No option sets a default ACL. Create znodes with ZooDefs.Ids.CREATOR_ALL_ACL, or return it from
# Curator's ACLProvider. Otherwise, other applications can read and change them.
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
        let node = |HostPort { host, port }: &HostPort| {
            format!("    <node><host>{host}</host><port>{port}</port><secure>1</secure></node>")
        };
        let nodes = self.servers.iter().map(node).collect::<Vec<_>>().join("\n");
        format!(
            "<clickhouse>
  <zookeeper>
{nodes}
    <root>/{name}</root>
    <!-- Keep this secret. Without an identity, ClickHouse creates znodes that are open to all. -->
    <identity>{name}:{password}</identity>
  </zookeeper>
  <openSSL>
    <client>
      <certificateFile>{CERTIFICATE_DIR}/{name}.pem</certificateFile>
      <privateKeyFile>{CERTIFICATE_DIR}/{name}.pem</privateKeyFile>
      <caConfig>{CERTIFICATE_DIR}/ca.pem</caConfig>
      <verificationMode>strict</verificationMode>
      <invalidCertificateHandler><name>RejectCertificateHandler</name></invalidCertificateHandler>
    </client>
  </openSSL>
</clickhouse>
"
        )
    }

    /// Returns C++ statements that open a client.
    pub fn libzkclient(&self) -> String {
        let name = self.name;
        let servers = self.connection_string();
        format!(
            r#"zkc::Options options;
options.servers = "{servers}";
options.tls_ca = "{CERTIFICATE_DIR}/ca.pem";
options.tls_certificate = "{CERTIFICATE_DIR}/{name}.pem";
options.default_acl = {{{{ZKC_PERM_ALL, "x509", "CN={name}"}}}};
auto client = zkc::Client::open(options);
"#
        )
    }
}
