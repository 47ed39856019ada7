//! Recognizes a host on which ZooKeeper is the server, and zk-agent therefore must not be started.

use zk_config::names::DATA_DIR;
use zk_wire::diagnosis::ZooKeeperFacts;
use zk_wire::properties::PropertiesDocument;

use crate::base::quoting::sh_quoted;
use crate::base::zoo_cfg::SERVICE_CONFIG;
use crate::commands::cluster::DEFAULT_DATA_DIR;

/// Looks for ZooKeeper's main class among the processes' arguments. A process in a container has
/// another network namespace, and does not count.
const PROCESS_SCRIPT: &str = "\
    for f in $(timeout 3 grep -lszxE \
    'org[.]apache[.]zookeeper[.]server[.](quorum[.]QuorumPeerMain|ZooKeeperServerMain)' \
    /proc/[0-9]*/cmdline); do \
    [ \"$(readlink \"${f%/*}/ns/net\")\" != \"$(readlink /proc/self/ns/net)\" ] || \
    echo zookeeper running; done";
/// Examines ZooKeeper's files. `$m` is the file in which a migration records the path of
/// ZooKeeper's configuration, and `$a` is zk-agent's data directory. After a rollback, ZooKeeper's
/// data is newer than both.
const FILES_SCRIPT: &str = "\
    if [ -e \"$m\" ]; then \
    z=$(sed -n 's/^ *dataDir *[=:] *//p' \"$(cat \"$m\")\" | tr -d '\\r' | tail -n 1); \
    a=$(timeout 3 ls -t \"$m\" \"$a\"/zk-agent/epochs \"$a\"/zk-agent/snapshot-* | head -n 1); \
    [ -z \"$(timeout 3 find \"$z/version-2\" -newer \"$a\" \
    '(' -name 'snapshot.*' -o -name currentEpoch ')')\" ] || echo zookeeper rolled-back; \
    elif grep -qsE '^ *(server[.]|dynamicConfigFile)' /etc/zookeeper/conf/zoo.cfg; then \
    echo zookeeper configured; fi";

/// Returns a script that never fails, for a host on which zk-agent has these settings.
pub fn script(settings: Option<&PropertiesDocument>) -> String {
    let data_dir = settings.and_then(|settings| settings.path(DATA_DIR));
    let data_dir = sh_quoted(data_dir.as_deref().unwrap_or(DEFAULT_DATA_DIR));
    format!("m={SERVICE_CONFIG}.migrated-from; a={data_dir}; {PROCESS_SCRIPT}; {FILES_SCRIPT}")
}

/// Interprets the output of [`script`], and ignores any other lines.
pub fn facts(output: &str) -> ZooKeeperFacts {
    let has = |fact| output.lines().any(|line| line.strip_prefix("zookeeper ") == Some(fact));
    ZooKeeperFacts {
        is_running: has("running"),
        is_rolled_back: has("rolled-back"),
        awaits_migration: has("configured"),
    }
}
