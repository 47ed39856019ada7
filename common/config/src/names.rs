//! Defines constants for the keys that more than one program reads.
//!
//! A name that is missing from the settings table causes a compile error.

use crate::keys::SECTIONS;

/// If this key is unset, any other `admin.*` key enables the admin port.
pub const ADMIN_SWITCH: &str = declared("admin.enableServer");
pub const DATA_DIR: &str = declared("dataDir");
pub const DATA_LOG_DIR: &str = declared("dataLogDir");
pub const DYNAMIC_CONFIG_FILE: &str = declared("dynamicConfigFile");
pub const STANDALONE_ENABLED: &str = declared("standaloneEnabled");
pub const CLIENT_PORT: &str = declared("clientPort");
pub const CLIENT_PORT_ADDRESS: &str = declared("clientPortAddress");
pub const SECURE_CLIENT_PORT: &str = declared("secureClientPort");
pub const SECURE_CLIENT_PORT_ADDRESS: &str = declared("secureClientPortAddress");
pub const CLIENT_PORT_UNIFICATION: &str = declared("client.portUnification");
pub const LEADER_SERVES: &str = "leaderServes";
pub const REQUIRE_SASL: &str = declared("sessionRequireClientSASLAuth");
pub const ENFORCE_AUTH: &str = declared("enforce.auth.enabled");
pub const FIPS_MODE: &str = declared("fips-mode");
pub const JAAS_FILE: &str = declared("java.security.auth.login.config");
pub const KRB5_CONF: &str = declared("java.security.krb5.conf");
pub const PRIVATE_SUBTREES: &str = declared("agent.privateSubtrees");
pub const QUORUM_MEMBERS: &str = declared("ssl.quorum.members");
pub const SASL_USERS: &str = declared("sasl.users");

/// The keys that each require every client to authenticate.
pub const LOGIN_REQUIREMENTS: [&str; 2] = [REQUIRE_SASL, ENFORCE_AUTH];

const fn declared(name: &'static str) -> &'static str {
    let mut sections = SECTIONS;
    while let [section, later_sections @ ..] = sections {
        let mut keys = section.2;
        while let [key, later_keys @ ..] = keys {
            if are_equal(key.name.as_bytes(), name.as_bytes()) {
                return name;
            }
            keys = later_keys;
        }
        sections = later_sections;
    }
    panic!("the name is not in the table of keys")
}

/// Compares two slices, which the `==` operator cannot do in a `const fn`.
const fn are_equal(left: &[u8], right: &[u8]) -> bool {
    match (left, right) {
        ([], []) => true,
        ([a, left @ ..], [b, right @ ..]) => *a == *b && are_equal(left, right),
        _ => false,
    }
}
