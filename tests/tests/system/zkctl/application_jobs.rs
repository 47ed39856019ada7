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
    in_settings("sed -i 's/127.0.0.2:/balancer:/' libzkclient.cpp");
    let output = hosts.job(0, "add-app clickhouse");
    in_settings("grep balancer: libzkclient.cpp");
    has(&output, "clickhouse.xml now has the password from clickhouse.pw");
    has(&output, "kazoo_client.py: its list of servers has been edited");
    has(&output, "java.options: cannot be read, so it is not updated");
    in_settings("cmp java.options latin-1");
}

#[test]
fn an_existing_application_keeps_its_acls_and_is_told_to_keep_its_root() {
    let hosts = SshHosts::secured(2);
    let keep_root = "existing application must keep its present root";
    let settings = |name: &str, file: &str| hosts.read(&format!("zk-tls/apps/{name}/{file}"));
    hosts.ok("zkctl create /shop x && zkctl create /foreign --acl world:anyone:r,sasl:bob:cdrwa");
    has(&hosts.job(10, "add-app foreign"), "belongs to someone else");

    let output = hosts.job(0, "add-app shop");
    has(&output, keep_root);
    has(&output, "end that with: zkctl ensemble secure finish");
    hosts.ok("zkctl acl get /shop > acl && grep anyone acl && ! grep x509 acl");
    has(&settings("shop", "kazoo_client.py"), "\n    # default_acl=");
    has(&settings("shop", "libzkclient.cpp"), "\n// options.default_acl");
    has(&settings("shop", "clickhouse.xml"), "</identity> -->");

    // Another copy of the directory has begun a rotation.
    hosts.ok("zkctl tls init --dir newer localhost && cat newer/ca.pem >> @2/etc/ca.pem");
    let output = hosts.job(0, "add-app new");
    has(&output, "new loses its access when that rotation finishes");
    has(&output, keep_root);
    has(&settings("new", "kazoo_client.py"), "\n    default_acl=");
    for file in ["java.options", "kazoo_client.py", "libzkclient.cpp"] {
        has(&settings("new", file), keep_root);
        has(&settings("shop", file), keep_root);
    }

    // The files of an earlier release lack only the comment.
    hosts.ok("sed -i '/ root/d' zk-tls/apps/new/kazoo_client.py");
    let output = hosts.job(0, "add-app new");
    assert!(!output.contains("keeps its settings"), "{output}");
}
