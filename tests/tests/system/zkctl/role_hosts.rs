//! The jobs and the `cluster` commands on hosts that the Ansible role manages.
//!
//! Goal: no command silently makes a change that the role's next run would overwrite.
//! Method: real servers on [`SshHosts`], whose files begin like the role's template.

use super::ssh_hosts::{SshHosts, has};

const TEMPLATE: &str =
    include_str!("../../../../packaging/ansible/roles/zk_agent/templates/zoo.cfg.j2");

fn hand_to_role(hosts: &SshHosts) {
    let header = TEMPLATE.lines().next().unwrap();
    hosts.ok(&format!("sed -i '1i {header}' @?/etc/zoo.cfg && cat @?/etc/zoo.cfg > before"));
}

#[test]
fn a_change_of_the_membership_is_refused_and_a_change_of_settings_is_confirmed() {
    let hosts = SshHosts::unsecured(3);
    hand_to_role(&hosts);
    for (code, job, variable) in [
        (9, "restart --set syncLimit=21", "zk_agent_sync_limit (for syncLimit)"),
        (9, "restart --unset forceSync", "zk_agent_config (for forceSync)"),
        (9, "secure start --port $((PORT + 3))", "zk_agent_tls_quorum (for sslQuorum)"),
        (9, "add-user ann", "zk_agent_config (for sasl.users)"),
        (10, "remove-member @3 --yes", "zk_agent_group"),
        (10, "add-member @3 --yes", "zk_agent_group"),
        (10, "create @1 @2 @3 --name new --ssh ./ssh --yes", "zk_agent_group"),
    ] {
        let output = hosts.job(code, job);
        has(&output, variable);
        has(&output, "Nothing was changed");
    }
    let on_third = |command| format!("./ssh @3 'zkctl cluster {command} --conf etc/zoo.cfg'");
    has(&hosts.exits(9, &on_third("reset")), "zk_agent_group");
    hosts.job(0, "restart");
    hosts.ok("./ssh @1 'zkctl cluster remove 3'");
    has(&hosts.exits(10, "./ssh @1 'zkctl cluster save-list'"), "zk_agent_group");
    hosts.ok("cat @?/etc/zoo.cfg | cmp - before && test ! -e zk-tls");
}

#[test]
fn only_the_first_revocation_needs_a_confirmation() {
    let hosts = SshHosts::secured(2);
    hosts.ok("sed -i /crlFile/d @?/etc/zoo.cfg");
    hand_to_role(&hosts);
    hosts.ok("zkctl tls client first && zkctl tls client second");
    has(&hosts.job(9, "revoke first"), "zk_agent_config (for ssl.crlFile, ssl.quorum.crlFile)");
    hosts.ok("cat @?/etc/zoo.cfg | cmp - before");
    has(&hosts.job(0, "revoke first --yes"), "warning: on 127.0.0.1, 127.0.0.2, the Ansible role");
    assert!(!hosts.job(0, "revoke second").contains("Ansible"));
}

#[test]
fn a_recovery_keeps_the_plaintext_port_beside_a_tls_port_on_loopback() {
    let hosts = SshHosts::secured(2);
    hosts.ok("sed -i \"/^server/s/$/;$((PORT + 3))/\" @1/etc/zoo.cfg");
    hosts.ok("echo clientPortAddress=127.0.0.1 >> @1/etc/zoo.cfg && zkctl create /kept");
    hosts.on_all("systemctl stop zk-agent");
    let ports = "--ports $((PORT + 1)):$((PORT + 2)) --client-port $((PORT + 3))";
    let recover = format!("zkctl cluster recover @1 --id 1 {ports} --conf etc/zoo.cfg --dry-run");
    has(&hosts.ok(&format!("./ssh @1 \"{recover}\"")), "\nclientPortAddress=127.0.0.1\n");

    hosts.ok("echo reconfigEnabled=true >> @1/etc/zoo.cfg");
    let planned = hosts.ok(&format!("./ssh @1 \"{recover}\""));
    has(&planned, &format!("\nclientPortAddress=127.0.0.1\nclientPort={}\n", hosts.port() + 3));
    assert!(planned.lines().all(|line| !line.starts_with("server.") || !line.contains(';')));
}
