"""The justified differences from earlier releases. The manual's upgrade notes describe them."""

import re

from servers import offered_keys

CONFLUENT_MEMBERS = r"^\$ZOOKEEPER_SERVERS=.*:2888"
STRAY_PREFIX = r"^(-Dzookeeper\.|\ufeff)"

# Inputs that an earlier release ignored and this build may refuse, by what ignoring them would cost.
REFUSED_INPUTS = {
    "a required login": r"^\$(ALLOW_ANONYMOUS_LOGIN=no|ZOOKEEPER_SASL_ENABLED=true|KAFKA_OPTS=.*enforce\.auth)",
    "the users of a JAAS file": r"^\$KAFKA_OPTS=.*auth\.login\.config=/missing",
    "TLS": r"^\$ZOO_TLS_ENABLE=yes|^tls\.(quorum=|plain=\"?false|enabled=true)",
    "the members of the ensemble": rf"{CONFLUENT_MEMBERS}|{STRAY_PREFIX}(server\.|dynamicConfigFile|oraclePath)",
    "the address of the metrics port": r"(?i)metricsProvider[._]httpHost=",
    "a protection in zoo.cfg": (
        STRAY_PREFIX + r"(enforce\.|sessionRequire|quorum\.auth\.\w+Sasl|sslQuorum|secureClientPort|clientPortAddress"
        r"|(client\.)?portUnification|metricsProvider\.httpsPort|admin\.|audit\.enable|fips-mode|ensembleAuthName"
        r"|(Digest|IP)AuthenticationProvider)"
    ),
}

# The first release accepted any value for the features that it lacked: TLS, SASL, the admin port and metrics.
# It also treated a mistyped enforce.auth.enabled as false.
UNCHECKED_BY_FIRST_RELEASE = (
    r"(?i)ssl|sasl|secureClient|portUnification|auth\.login|auth_to_local|enforce\.auth|admin\.|metricsProvider\."
)

# Inputs that releases before 0.1.1 applied differently.
CHANGED_INPUTS = {
    "the members form one ensemble, instead of each running standalone": CONFLUENT_MEMBERS,
    "Java's names for log levels apply": r"^\$ZOO_LOG_LEVEL=(FATAL|WARNING)",
}


def may_refuse(release: str, entry: str) -> bool:
    if release == "6a5aeec" and re.search(UNCHECKED_BY_FIRST_RELEASE, entry):
        return True
    return is_later_key(release, entry) or any(re.search(pattern, entry) for pattern in REFUSED_INPUTS.values())


def is_later_key(release: str, entry: str) -> bool:
    """A key that did not exist yet is now validated like any other."""
    key = re.match(r"(agent\.|admin\.|iothreads|jdk\.|com\.sun\.)[\w.]*", entry.lower())
    return key is not None and key[0] not in map(str.lower, offered_keys(release))


def may_change(entry: str) -> bool:
    return any(re.search(pattern, entry) for pattern in CHANGED_INPUTS.values())


def holds_version(key: str, value: str) -> bool:
    """Every release has its own version number."""
    return key.endswith(("/version", "helm.sh/chart")) or re.fullmatch(r"zk-agent:\d+\.\d+\.\d+", value) is not None
