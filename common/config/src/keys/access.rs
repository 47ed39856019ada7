//! Declares the settings for access control, SASL and TLS.

use super::key::SettingRiskArea::Access;
use super::key::{LONGS, SettingKey, flag, guard, int, secret, switch, text};
use super::unused::JVM;

#[rustfmt::skip]
pub const ACCESS: &[SettingKey] = &[
    text("skipACL").default("no").always_printed().decides(Access).permissive().help(
        "Turns off all ACL checks if the value is exactly `yes`"),
    guard("agent.privateSubtrees").decides(Access).binds_connections(false).extension().help(
        "Makes each top-level znode protect its subtree. Below the top level, a `world:anyone` \
         entry then grants only the permissions that the client also has on the parent. A \
         top-level container is never deleted for being empty, and creating an existing top-level \
         znode fails with `NODEEXISTS` for any client that may list the root. Only a \
         superuser can add `world:anyone` permissions to a top-level znode; for other clients, \
         `setACL` succeeds without adding them. Set this on all members"),
    guard("enforce.auth.enabled").decides(Access).strict().help(
        "Requires every client to authenticate with one of the schemes in `enforce.auth.schemes`"),
    text("enforce.auth.schemes").decides(Access).strict().help(
        "A comma-separated list of the accepted authentication schemes: `digest`, `sasl`, `x509`, \
         `ip` or `world`. The server refuses to start if a listed scheme is not available"),
    switch("DigestAuthenticationProvider.enabled").default("true").decides(Access).help(
        "Enables the `digest` authentication scheme"),
    secret("DigestAuthenticationProvider.superDigest").decides(Access).permissive().help(
        "The digest identity of the superuser, who bypasses all ACLs. It has the form \
         `super:BASE64`, as printed by `zkctl digest super`"),
    text("DigestAuthenticationProvider.digestAlg").default("SHA1").decides(Access).help(
        "The hash algorithm for digest identities: MD5, SHA1, SHA-224 to SHA-512, or SHA3-224 to \
         SHA3-512"),
    text("ensembleAuthName").decides(Access).help(
        "A comma-separated list of names for this ensemble. A client can send a name with the \
         `ensemble` authentication scheme to check that it has reached the right ensemble. Enable \
         that scheme with an `authProvider.*` setting"),
    switch("audit.enable").always_printed().decides(Access)
        .binds_connections(false).help(
        "Writes an [audit log](../guides/set-up-monitoring.md#audit-log) entry for each change"),
    text("4lw.commands.whitelist").default("srvr").reloads().decides(Access)
        .binds_connections(false).permissive().help(
        "A comma-separated list of the allowed four-letter words (diagnostic commands such as \
         `mntr`), or `*` to allow all of them. `srvr` and `self` are always allowed"),
    text("authProvider.*").decides(Access).permissive().help(
        "Enables an authentication scheme by its ZooKeeper class name. \
         `EnsembleAuthenticationProvider` adds the `ensemble` scheme, and \
         `SASLAuthenticationProvider` adds the `sasl` scheme"),
];

#[rustfmt::skip]
pub const LOGINS: &[SettingKey] = &[
    text("java.security.auth.login.config").reloads().decides(Access)
        .permissive().option_only().help(
        "The JAAS file that defines the [SASL users](../guides/manage-users-and-acls.md#add-a-user) or names the Kerberos \
         keytab"),
    switch("fips-mode").decides(Access).help(
        "If this is `true`, the server refuses to start when SASL password authentication \
         (DIGEST-MD5) is configured"),
    text("java.security.krb5.conf").derived("`$KRB5_CONFIG` or `/etc/krb5.conf`").decides(Access)
        .permissive().option_only().help(
        "The Kerberos configuration file. If Kerberos is in use and this setting names a missing \
         file, the server logs a warning and uses the default"),
    text("java.security.krb5.realm").derived("taken from `krb5.conf`").reloads().decides(Access)
        .permissive().option_only().help(
        "The default Kerberos realm. The `DEFAULT` rule of `security.auth_to_local` maps \
         principals in this realm to short names"),
];

#[rustfmt::skip]
pub const SASL: &[SettingKey] = &[
    text("sasl.serverconfig").default("Server").reloads().decides(Access).help(
        "The section of the JAAS file that is used to authenticate clients"),
    text("sasl.users").reloads().decides(Access).extension().permissive().help(
        "A file with one `name:password` line for each SASL user. You can use this file with or \
         without a JAAS file. Spaces count as part of the password. The server picks up changes \
         within 5 seconds, unless the file contains an invalid line"),
    guard("sessionRequireClientSASLAuth").decides(Access).strict().help(
        "Requires clients to authenticate with SASL before they send any other request"),
    switch("allowSaslFailedClients").always_printed().decides(Access).permissive().help(
        "Lets a client stay connected, without a SASL identity, after its authentication fails"),
    text("superUser").decides(Access).permissive().help(
        "The name of a SASL user who bypasses all ACLs"),
    secret("SASLAuthenticationProvider.superPassword").reloads().decides(Access).permissive().help(
        "The password of the SASL user `super`, who matches every ACL entry that uses the `sasl` \
         scheme"),
    text("letAnySaslUserDoX").decides(Access).permissive().help(
        "A user name that acts as a wildcard. A `sasl` ACL entry with this name matches every \
         user who has authenticated with SASL"),
    switch("kerberos.removeHostFromPrincipal").always_printed().reloads().decides(Access).permissive().help(
        "Removes the host from a client's principal, so that `bob/host@REALM` becomes `bob@REALM`"),
    switch("kerberos.removeRealmFromPrincipal").always_printed().reloads().decides(Access).permissive().help(
        "Removes the realm from a client's principal, so that `bob@REALM` becomes `bob`"),
    text("security.auth_to_local").default("DEFAULT").reloads().decides(Access).help(
        "The rules that map Kerberos principals to user names. They use [Java regular \
         expressions](tls-and-authentication.md#patterns)"),
    text("superUser.*").decides(Access).permissive().help(
        "The names of additional SASL users who bypass all ACLs"),
];

#[rustfmt::skip]
pub const PEER_SASL: &[SettingKey] = &[
    flag("quorum.auth.enableSasl").always_printed().decides(Access).file_only().help(
        "Accepts [SASL authentication from other servers](manual-security-setup.md#between-servers). \
         The JAAS file must contain the sections for server-to-server authentication"),
    flag("quorum.auth.learnerRequireSasl").always_printed().decides(Access).file_only().help(
        "Makes this server authenticate when it connects to other servers. Requires \
         `quorum.auth.enableSasl`"),
    flag("quorum.auth.serverRequireSasl").always_printed().decides(Access).file_only().help(
        "Rejects connections from servers that do not authenticate. Requires \
         `quorum.auth.learnerRequireSasl`"),
    text("quorum.auth.learner.saslLoginContext").default("QuorumLearner").always_printed().reloads()
        .decides(Access).file_only().help(
        "The section of the JAAS file for outgoing connections to other servers"),
    text("quorum.auth.server.saslLoginContext").default("QuorumServer").always_printed().reloads()
        .decides(Access).file_only().help(
        "The section of the JAAS file for incoming connections from other servers"),
    text("quorum.auth.kerberos.servicePrincipal").default("zkquorum/localhost").always_printed().reloads()
        .decides(Access).file_only().help(
        "The Kerberos service principal of the other servers. `_HOST` is replaced with the host \
         name of the server being contacted"),
];

#[rustfmt::skip]
pub const CLIENT_TLS: &[SettingKey] = &[
    switch("client.portUnification").always_printed().decides(Access).help(
        "Accepts both TLS and plaintext connections on `clientPort`"),
    text("ssl.authProvider").default("x509").decides(Access).help(
        "The authentication scheme for client certificates. Only `x509` is accepted"),
    text("ssl.x509.clientCertIdType").default("subject").decides(Access).help(
        "The part of a client certificate that becomes the [client's \
         identity](tls-and-authentication.md#certificate-identities). Set it to `SAN` to use a subject \
         alternative name, as some ZooKeeper forks do"),
    int("ssl.x509.clientCertIdSanMatchType", 0..=8).derived("required with `SAN`").decides(Access)
        .help(
        "The type of subject alternative name to use: 1 for an email address, 2 for a DNS name, 6 \
         for a URI or 7 for an IP address"),
    text("ssl.x509.clientCertIdSanMatchRegex").default(".*").decides(Access).help(
        "A regular expression that selects the subject alternative name. The expression must \
         match all or part of exactly one name of the chosen type"),
    text("ssl.x509.clientCertIdSanExtractRegex").default(".*").decides(Access).help(
        "A regular expression that extracts the client's identity from the selected subject \
         alternative name. The first match is used"),
    int("ssl.x509.clientCertIdSanExtractMatcherGroupIndex", 0..=99).default("0").decides(Access)
        .help(
        "The capture group of `ssl.x509.clientCertIdSanExtractRegex` that contains the identity. \
         Group 0 is the entire match"),
    int("netty.server.outstandingHandshake.limit", LONGS).default("-1").help(
        "The maximum number of concurrent TLS handshakes. Additional connections are refused. A \
         value of 0 or less removes the limit"),
    switch("netty.server.earlyDropSecureConnectionHandshakes").help(
        "If the server is not ready to serve clients, it closes new TLS connections without \
         performing the handshake"),
    text("X509AuthenticationProvider.superUser").decides(Access).permissive().help(
        "The certificate subject of the superuser, such as `CN=root,O=Example`. A client with \
         this subject bypasses all ACLs"),
];

#[rustfmt::skip]
pub const PEER_TLS: &[SettingKey] = &[
    flag("sslQuorum").always_printed().decides(Access).file_only().help(
        "Uses TLS to connect to the other servers. Incoming server connections must also use TLS, \
         unless `portUnification` is on"),
    flag("portUnification").always_printed().decides(Access).file_only().help(
        "Accepts both TLS and plaintext connections on the quorum and election ports. Use this \
         while you roll out TLS"),
    text("ssl.quorum.members").default("true").decides(Access).extension().permissive().help(
        "Controls whether a member's certificate must name the host in that member's `server.N` \
         line. With `true`, the server rejects a certificate that does not match. With `warn`, \
         the server only logs the mismatch. With `false`, the server accepts any certificate from \
         a trusted CA, even a client's certificate"),
];

/// Declares the TLS settings that exist under each of the prefixes `ssl.`, `ssl.quorum.` and
/// `metricsProvider.ssl.`, followed by any additional settings.
#[rustfmt::skip]
macro_rules! stores {
    ($family:literal $(, $additional:expr)*) => {
        &[
            text(concat!($family, "keyStore.location")).permissive().help(
                "The key store that contains this server's certificate and private key, in JKS, \
                 PKCS#12 or PEM format"),
            secret(concat!($family, "keyStore.password")).permissive().help(
                "The key store password"),
            text(concat!($family, "keyStore.passwordPath")).permissive().help(
                "A file that contains the key store password. It overrides the \
                 `keyStore.password` setting"),
            text(concat!($family, "keyStore.type")).permissive().help(
                "Not needed, because the server detects the key store format from the file's \
                 contents"),
            text(concat!($family, "trustStore.location")).permissive().help(
                "The file of CA certificates that the server uses to verify the certificates it \
                 receives"),
            secret(concat!($family, "trustStore.password")).permissive().help(
                "The trust store password"),
            text(concat!($family, "trustStore.passwordPath")).permissive().help(
                "A file that contains the trust store password. It overrides the \
                 `trustStore.password` setting"),
            text(concat!($family, "trustStore.type")).permissive().help(
                "Not needed, because the server detects the trust store format from the file's \
                 contents"),
            text(concat!($family, "clientAuth")).default("need").permissive().help(
                "Whether a client certificate is required (`need`), optional (`want`) or not \
                 requested (`none`)"),
            text(concat!($family, "protocol")).derived("TLS 1.2 and 1.3").help(
                "The TLS version to use. The value `TLS` allows both 1.2 and 1.3"),
            text(concat!($family, "enabledProtocols")).help(
                "A comma-separated list of the allowed TLS versions. This list overrides the \
                 `protocol` setting"),
            text(concat!($family, "ciphersuites")).derived("all").help(
                "A comma-separated list of the allowed cipher suites"),
            switch(concat!($family, "clientHostnameVerification")).help(
                "Requires a client's certificate to name the host that the client connects from"),
            text(concat!($family, "hostnameVerification")).default("true").permissive().help(
                "Setting this to `false` turns off `clientHostnameVerification`. If you set \
                 `ssl.quorum.hostnameVerification=false`, `ssl.quorum.members` also defaults to \
                 `false`"),
            text(concat!($family, "crlFile")).extension().help(
                "A file that contains certificate revocation lists (CRLs)"),
            switch(concat!($family, "crl")).help(
                "Requires revocation checking. If this is `true`, `crlFile` must also be set"),
            switch(concat!($family, "ocsp")).help(
                "OCSP is not supported, so the value `true` is rejected"),
            text(concat!($family, "context.supplier.class")).help(
                "Java classes cannot be loaded, so any value is rejected"),
            switch(concat!($family, "allowReverseDnsLookup")).no_effect(
                "the server never performs reverse DNS lookups"),
            text(concat!($family, "handshakeDetectionTimeoutMillis")).no_effect(
                "TLS is detected from the first byte of a connection"),
            text(concat!($family, "tcnative.engine")).no_effect(JVM),
            $($additional,)*
        ]
    };
}

/// Declares the same settings, and ZooKeeper 3.10's separate stores for each direction.
#[rustfmt::skip]
macro_rules! stores_for_both_directions {
    ($family:literal) => {
        stores!(
            $family,
            text(concat!($family, "client.keyStore.location")).permissive().tolerates_typos()
                .help("A [separate key store](tls-and-authentication.md#separate-stores-for-each-direction) \
                       for outgoing connections. If it is not set, they use `keyStore`"),
            secret(concat!($family, "client.keyStore.password")).permissive().tolerates_typos()
                .help("The password of `client.keyStore`"),
            text(concat!($family, "client.keyStore.passwordPath")).permissive().tolerates_typos()
                .help("A file that contains the password of `client.keyStore`. It overrides the \
                       `client.keyStore.password` setting"),
            text(concat!($family, "client.keyStore.type")).permissive().tolerates_typos()
                .help("Not needed, because the format is detected from the file's contents"),
            // Ignoring this store would admit the clients of the CAs in `trustStore`.
            text(concat!($family, "server.trustStore.location")).help(
                "A [separate trust store](tls-and-authentication.md#separate-stores-for-each-direction) \
                 for incoming connections. If it is not set, they use `trustStore`"),
            secret(concat!($family, "server.trustStore.password")).permissive().tolerates_typos()
                .help("The password of `server.trustStore`"),
            text(concat!($family, "server.trustStore.passwordPath")).permissive().tolerates_typos()
                .help("A file that contains the password of `server.trustStore`. It overrides the \
                       `server.trustStore.password` setting"),
            text(concat!($family, "server.trustStore.type")).permissive().tolerates_typos()
                .help("Not needed, because the format is detected from the file's contents")
        )
    };
}

pub const CLIENT_STORES: &[SettingKey] = stores_for_both_directions!("ssl.");
pub const PEER_STORES: &[SettingKey] = stores_for_both_directions!("ssl.quorum.");
pub const METRICS_STORES: &[SettingKey] = stores!("metricsProvider.ssl.");
