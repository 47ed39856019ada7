//! The keys for access control, SASL and TLS.

use super::key::Decides::Access;
use super::key::{Key, LONGS, flag, guard, int, secret, switch, text};
use super::unused::JVM;

#[rustfmt::skip]
pub const ACCESS: &[Key] = &[
    text("skipACL").default("no").usual().decides(Access).does(
        "exactly `yes` switches all permission checks off"),
    guard("enforce.auth.enabled").decides(Access).strict().does(
        "a connection must hold one of the schemes below"),
    text("enforce.auth.schemes").decides(Access).strict().does(
        "comma list of digest, sasl, x509, ip, world; one that is not available is refused"),
    switch("DigestAuthenticationProvider.enabled").default("true").decides(Access).does(
        "the digest scheme"),
    secret("DigestAuthenticationProvider.superDigest").decides(Access).does(
        "super:base64, the identity that may do everything"),
    text("DigestAuthenticationProvider.digestAlg").default("SHA1").decides(Access).does(
        "MD5, SHA1, SHA-224 to SHA-512, SHA3-224 to SHA3-512"),
    text("ensembleAuthName").decides(Access).does(
        "names that the ensemble scheme accepts; needs an authProvider line"),
    switch("audit.enable").usual().decides(Access).does(
        "a log line for each change ([SYSTEMD](SYSTEMD.md#the-journal))"),
    text("4lw.commands.whitelist").default("srvr").reloads().decides(Access).does(
        "comma list of four-letter words, `*` for all; srvr and self are always in"),
    text("authProvider.*").decides(Access).does(
        "`EnsembleAuthenticationProvider` and `SASLAuthenticationProvider` add their schemes"),
];

#[rustfmt::skip]
pub const LOGINS: &[Key] = &[
    text("java.security.auth.login.config").reloads().decides(Access).does(
        "the JAAS file with the users, or the keytab, of SASL ([SECURITY](SECURITY.md#users))"),
    switch("fips-mode").decides(Access).does("`true` refuses a start with DIGEST-MD5"),
    text("java.security.krb5.conf").derived("`$KRB5_CONFIG`, or /etc/krb5.conf").decides(Access)
        .does("the settings of Kerberos"),
    text("java.security.krb5.realm").derived("as in that file").reloads().decides(Access).does(
        "the realm whose principals the rule `DEFAULT` shortens"),
];

#[rustfmt::skip]
pub const SASL: &[Key] = &[
    text("sasl.serverconfig").default("Server").reloads().decides(Access).does(
        "the section of the JAAS file"),
    text("sasl.users").reloads().decides(Access).ours().does(
        "a file with lines `name:password`, beside the JAAS file or without one; blanks \
         belong to the password. A changed file is loaded within 5 s, unless a line is invalid"),
    guard("sessionRequireClientSASLAuth").decides(Access).strict().does(
        "a client must authenticate by SASL before anything else"),
    switch("allowSaslFailedClients").usual().decides(Access).does(
        "a client that fails SASL stays connected, without an identity"),
    text("superUser").decides(Access).does("a user of SASL that may do everything"),
    secret("SASLAuthenticationProvider.superPassword").reloads().decides(Access).does(
        "password of the user `super`, whom each ACL of the scheme `sasl` lets in"),
    text("letAnySaslUserDoX").decides(Access).does(
        "a name: each user of SASL matches an ACL `sasl:` with it"),
    switch("kerberos.removeHostFromPrincipal").usual().reloads().decides(Access).does(
        "`bob/host@REALM` becomes `bob@REALM`"),
    switch("kerberos.removeRealmFromPrincipal").usual().reloads().decides(Access).does(
        "`bob@REALM` becomes `bob`"),
    text("security.auth_to_local").default("DEFAULT").reloads().decides(Access).does(
        "rules that map principals to names, with [Java's patterns](../common/secure/README.md#patterns)"),
    text("superUser.*").decides(Access).does("further users of SASL that may do everything"),
];

#[rustfmt::skip]
pub const PEER_SASL: &[Key] = &[
    flag("quorum.auth.enableSasl").usual().decides(Access).does(
        "SASL between servers: this server accepts it, and the JAAS file needs sections for it \
         ([SECURITY](SECURITY.md#between-servers))"),
    flag("quorum.auth.learnerRequireSasl").usual().decides(Access).does(
        "this server authenticates to the servers that it connects to; needs `enableSasl`"),
    flag("quorum.auth.serverRequireSasl").usual().decides(Access).does(
        "servers that connect to this one must authenticate; needs `learnerRequireSasl`"),
    text("quorum.auth.learner.saslLoginContext").default("QuorumLearner").usual().reloads()
        .decides(Access).does(
        "the section of the JAAS file for servers that this one connects to"),
    text("quorum.auth.server.saslLoginContext").default("QuorumServer").usual().reloads()
        .decides(Access).does(
        "the section for servers that connect to this one"),
    text("quorum.auth.kerberos.servicePrincipal").default("zkquorum/localhost").usual().reloads()
        .decides(Access).does(
        "the service that this server connects to; `_HOST` is replaced by the other server's \
         host"),
];

#[rustfmt::skip]
pub const CLIENT_TLS: &[Key] = &[
    switch("client.portUnification").usual().decides(Access).does(
        "`clientPort` accepts clients with TLS, too"),
    text("ssl.authProvider").default("x509").decides(Access).does("any other scheme is refused"),
    text("ssl.x509.clientCertIdType").default("subject").decides(Access).does(
        "`SAN`: a client's id is an alternative name of its certificate, as in forks of \
         ZooKeeper: [SECURITY](SECURITY.md#acls)"),
    int("ssl.x509.clientCertIdSanMatchType", 0..=8).derived("required with `SAN`").decides(Access).does(
        "the type of that name: 1 e-mail, 2 DNS, 6 URI, 7 IP address"),
    text("ssl.x509.clientCertIdSanMatchRegex").default(".*").decides(Access).does(
        "exactly one name of the type has to contain a match"),
    text("ssl.x509.clientCertIdSanExtractRegex").default(".*").decides(Access).does(
        "the id is the first match of this in that name"),
    int("ssl.x509.clientCertIdSanExtractMatcherGroupIndex", 0..=99).default("0").decides(Access)
        .does("or this group of the match"),
    int("netty.server.outstandingHandshake.limit", LONGS).default("-1").does(
        "concurrent TLS handshakes; further clients are refused; 0 or less for no limit"),
    switch("netty.server.earlyDropSecureConnectionHandshakes").does(
        "no handshake is begun while clients are not served"),
    text("X509AuthenticationProvider.superUser").decides(Access).does(
        "the subject of the certificate whose client may do everything, such as \
         `CN=root,O=Example`"),
];

#[rustfmt::skip]
pub const PEER_TLS: &[Key] = &[
    flag("sslQuorum").usual().decides(Access).does(
        "dial the other servers by TLS, and accept only TLS from them unless `portUnification` \
         is on"),
    flag("portUnification").usual().decides(Access).does(
        "accept servers with and without TLS, on both ports; used while TLS is introduced"),
    text("ssl.quorum.members").default("true").decides(Access).ours().does(
        "which certificates are accepted as members: `true` for one that names its host in the \
         server list, `warn` for any with a warning, `false` for any of a trusted issuer, those \
         of clients too"),
];

/// The keys that each family of TLS has after its prefix.
macro_rules! stores {
    ($family:literal) => {
        &[
            text(concat!($family, "keyStore.location"))
                .does("this server's certificate and key: JKS, PKCS12 or PEM"),
            secret(concat!($family, "keyStore.password")).does("its password"),
            text(concat!($family, "keyStore.passwordPath"))
                .does("a file with the password; it wins"),
            text(concat!($family, "keyStore.type")).does("the content of the file decides"),
            text(concat!($family, "trustStore.location")).does("the certificates that are trusted"),
            secret(concat!($family, "trustStore.password")).does("its password"),
            text(concat!($family, "trustStore.passwordPath"))
                .does("a file with the password; it wins"),
            text(concat!($family, "trustStore.type")).does("the content of the file decides"),
            text(concat!($family, "clientAuth"))
                .default("need")
                .does("whether the other side must show a certificate: need, want or none"),
            text(concat!($family, "protocol"))
                .derived("TLS 1.2 and 1.3")
                .does("the version of TLS"),
            text(concat!($family, "enabledProtocols")).does("several versions; it wins"),
            text(concat!($family, "ciphersuites"))
                .derived("all")
                .does("a list, with commas between"),
            switch(concat!($family, "clientHostnameVerification"))
                .does("a client's certificate must name the host that it connects from"),
            text(concat!($family, "hostnameVerification"))
                .default("true")
                .does("false turns that off; between servers it means `ssl.quorum.members=false`"),
            text(concat!($family, "crlFile"))
                .ours()
                .does("a file with lists of revoked certificates"),
            switch(concat!($family, "crl")).does("true is refused without that file"),
            switch(concat!($family, "ocsp")).does("true is refused"),
            text(concat!($family, "context.supplier.class")).does("any class is refused"),
            switch(concat!($family, "allowReverseDnsLookup"))
                .no_effect("names are never looked up by address"),
            text(concat!($family, "handshakeDetectionTimeoutMillis"))
                .no_effect("the first byte of a connection shows whether it has TLS"),
            text(concat!($family, "tcnative.engine")).no_effect(JVM),
        ]
    };
}

pub const CLIENT_STORES: &[Key] = stores!("ssl.");
pub const PEER_STORES: &[Key] = stores!("ssl.quorum.");
pub const METRICS_STORES: &[Key] = stores!("metricsProvider.ssl.");
