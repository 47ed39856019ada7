//! A migration never silently loses the settings next to `zoo.cfg`.
//!
//! Goal: Java options, the membership and passwords are either carried over, or stop the migration
//! with their location. No password is shown.
//! Method: run `zkctl migrate --dry-run` and `in-place` on typical configuration directories.
//! Neither needs a server for that.

use std::path::Path;
use std::process::{Command, Output};

use zk_tests::ports::free_address;
use zk_tests::program::{agent_binary, zkctl_binary};
use zk_tests::scratch::ScratchDir;

/// Writes a configuration directory from file names and contents. `DATA` is replaced by a separate
/// data directory.
fn folder(scratch: &ScratchDir, files: &[(&str, &str)]) {
    let data = scratch.path().join("data");
    std::fs::create_dir_all(&data).unwrap();
    for (name, text) in files {
        let path = scratch.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text.replace("DATA", &data.display().to_string())).unwrap();
    }
}

/// The exit code, the table and the remarks of a dry run.
fn planned(scratch: &ScratchDir, conf: &str) -> (i32, String, String) {
    let top = scratch.path();
    let ran = Command::new(zkctl_binary())
        .args(["migrate", "from-zookeeper", "--dry-run", "-o", "plain", "--conf"])
        .arg(top.join(conf))
        .args(["--to", "/nowhere/new.cfg", "--start", "false", "--data-dir"])
        .arg(top.join("new"))
        // A relative path in the settings does not begin at this directory.
        .current_dir("/")
        .output()
        .unwrap();
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    (ran.status.code().unwrap(), text(&ran.stdout), text(&ran.stderr))
}

fn row<'a>(table: &'a str, key: &str) -> Vec<&'a str> {
    let row = table.lines().find(|line| line.split('\t').next() == Some(key));
    row.unwrap_or_else(|| panic!("{key} is not in the table:\n{table}")).split('\t').collect()
}

fn config() -> String {
    format!("dataDir=DATA\nclientPort={}\n", free_address().port())
}

#[test]
fn options_of_java_are_taken_over() {
    let scratch = ScratchDir::new("migration-options");
    let env = "export SERVER_JVMFLAGS=\"-Dzookeeper.maxCnxns=7\n-Djute.maxbuffer=5000000\"\n";
    let java =
        "# -Dzookeeper.maxCnxns=8\nexport JVMFLAGS=\"-Xmx1g -Dzookeeper.maxCnxns=9 $JVMFLAGS\"\n";
    folder(
        &scratch,
        &[("conf/zoo.cfg", &config()), ("conf/zookeeper-env.sh", env), ("conf/java.env", java)],
    );
    let (exit, table, remarks) = planned(&scratch, "conf");
    assert_eq!(exit, 0, "{table}{remarks}");
    assert_eq!(row(&table, "-Dzookeeper.maxCnxns")[1..3], ["9", "renamed"], "the last one wins");
    assert_eq!(row(&table, "-Djute.maxbuffer")[1], "5000000");
    assert_eq!(row(&table, "-Xmx1g")[2], "ignored");
}

#[test]
fn options_that_only_a_start_knows_stop_it_with_their_place() {
    let scratch = ScratchDir::new("migration-doubt");
    let java = "JVMFLAGS=-Xmx1g\nJVMFLAGS=\"$JVMFLAGS -Djute.maxbuffer=$(cat /etc/size)\"\n";
    folder(&scratch, &[("conf/zoo.cfg", &config()), ("conf/java.env", java)]);
    let (exit, table, remarks) = planned(&scratch, "conf");
    assert_eq!(exit, 10, "{table}{remarks}");
    let row = row(&table, "Java options");
    assert!(row[2] == "unsupported" && row[3].contains("java.env:2: "), "{row:?}");
    assert!(!table.contains("/etc/size"), "a command may contain a password: {table}");
}

#[test]
fn a_script_like_debians_needs_no_change() {
    let scratch = ScratchDir::new("migration-debian");
    let environment = "NAME=zookeeper\nZOOCFGDIR=/etc/$NAME/conf\nZOOCFG=\"$ZOOCFGDIR/zoo.cfg\"\n\
        ZOOMAIN=org.apache.zookeeper.server.quorum.QuorumPeerMain\n\
        ZOO_LOG4J_PROP=INFO,ROLLINGFILE\nJAVA_OPTS=\"\"\n\n# For `zkCli.sh`\n\
        JAVA=$JAVA_HOME/bin/java\nCLASSPATH=\"$CLASSPATH:/usr/share/java/*\"\n";
    folder(&scratch, &[("conf/zoo.cfg", &config()), ("conf/environment", environment)]);
    let (exit, table, remarks) = planned(&scratch, "conf");
    assert_eq!(exit, 0, "{table}{remarks}");
}

#[test]
fn members_in_a_file_of_their_own_are_found_or_stop_it() {
    let scratch = ScratchDir::new("migration-members");
    let members = "server.1=127.0.0.1:2888:3888:participant\nserver.2=127.0.0.2:2888:3888\n\
                   server.3=127.0.0.3:2888:3888\n";
    let config = config() + "initLimit=5\nsyncLimit=5\ndynamicConfigFile=conf/members\n";
    let files =
        [("conf/zoo.cfg", config.as_str()), ("conf/members", members), ("data/myid", "1\n")];
    folder(&scratch, &files);
    let (exit, table, remarks) = planned(&scratch, "conf");
    assert_eq!(exit, 0, "{table}{remarks}");
    assert_eq!(row(&table, "dynamicConfigFile")[2], "renamed");
    let place = scratch.path().join("conf/members").display().to_string();
    assert!(remarks.contains(&place), "{remarks}");

    std::fs::remove_file(scratch.path().join("conf/members")).unwrap();
    let (exit, table, remarks) = planned(&scratch, "conf");
    assert_eq!(exit, 10, "without its members it would come up alone: {table}{remarks}");
    assert_eq!(row(&table, "dynamicConfigFile")[2], "unsupported");
}

#[test]
fn passwords_are_not_shown() {
    let scratch = ScratchDir::new("migration-secrets");
    let config = config() + "ssl.keyStore.password=correct-horse\n";
    let java = "JVMFLAGS=\"-Dzookeeper.DigestAuthenticationProvider.superDigest=super:battery \
                -Djavax.net.ssl.trustStorePassword=staple\"\n";
    folder(&scratch, &[("conf/zoo.cfg", &config), ("conf/java.env", java)]);
    let (_, table, remarks) = planned(&scratch, "conf");
    for secret in ["correct-horse", "battery", "staple"] {
        assert!(!table.contains(secret) && !remarks.contains(secret), "{table}{remarks}");
    }
    for key in ["ssl.keyStore.password", "-Dzookeeper.DigestAuthenticationProvider.superDigest"] {
        assert_eq!(row(&table, key)[1], "(not shown)");
    }
}

fn migrate_in_place(config: &Path, options: &[&str]) -> Output {
    Command::new(zkctl_binary())
        .args(["migrate", "in-place", "--stop=false", "--start=false"])
        .arg(format!("--members={}", free_address()))
        .arg("--zk-agent")
        .arg(agent_binary())
        .args(options)
        .arg("to-zk-agent")
        .arg(config)
        .output()
        .unwrap()
}

#[test]
fn a_migration_in_place_refuses_options_that_zk_agent_does_not_read() {
    let scratch = ScratchDir::new("migration-in-place");
    let java = "# -Dzookeeper.no=1\nJVMFLAGS=-Djute.maxbuffer=5000000\n";
    folder(&scratch, &[("conf/zoo.cfg", &config()), ("conf/java.env", java)]);
    let file = scratch.path().join("conf/zoo.cfg");
    let ran = migrate_in_place(&file, &[]);
    let said = String::from_utf8_lossy(&ran.stderr).into_owned();
    assert!(
        ran.status.code() == Some(2) && said.contains("java.env:2: -Djute.maxbuffer"),
        "{said}"
    );
    // The command then continues, and fails because no server is running.
    let ran = migrate_in_place(&file, &["--options-taken"]);
    let said = String::from_utf8_lossy(&ran.stderr).into_owned();
    assert!(ran.status.code() == Some(2) && said.contains("is not serving"), "{said}");
}
