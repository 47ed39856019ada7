//! The job `add-app` of `zkctl ensemble`.
//!
//! Goal: the generated settings work, and a repeated job keeps what the application depends on.
//! Method: real servers on [`SshHosts`].

use super::ssh_hosts::{SshHosts, has};

#[test]
fn repeating_add_app_says_what_happens_to_edited_settings() {
    let hosts = SshHosts::secured(3);
    let in_settings = |command: &str| hosts.ok(&format!("cd zk-tls/apps/clickhouse && {command}"));
    hosts.job(0, "add-app clickhouse");
    in_settings("cp clickhouse.xml generated && : > clickhouse.xml");
    hosts.job(0, "add-app clickhouse");
    in_settings("cmp clickhouse.xml generated");

    in_settings("sed -i 's/<identity>clickhouse:/&old/' clickhouse.xml");
    in_settings("sed -i 's/^ *hosts=.*/#&\\n&/' kazoo_client.py");
    in_settings("printf '# caf\\351' >> java.options && cp java.options latin-1");
    let output = hosts.job(0, "add-app clickhouse");
    has(&output, "clickhouse.xml now has the password from clickhouse.pw");
    has(&output, "kazoo_client.py: its list of servers has been edited");
    has(&output, "java.options: cannot be read, so it is not updated");
    in_settings("cmp java.options latin-1");
}
