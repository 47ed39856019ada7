//! cluster status: whether each member serves, and whether it may be stopped.
//!
//! The members are read from the ensemble. Without a quorum there is no session for that: then they
//! are read from this host's settings, or only the servers of -s are shown.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};
use zk_wire::ensemble::Ensemble;
use zk_wire::properties;

use crate::client_addresses::ClientAddresses;
use crate::cluster::{CONFIG, limit, parse_config, parse_members};
use crate::conn::addresses;
use crate::context::Context;
use crate::failure::{Failure, Result, exit};
use crate::host;
use crate::no_session::quorum_is_lost;
use crate::quorum::is_quorum;
use crate::safe::{Status, ask_all};

/// The settings of this host's server, as the packages have them.
const SETTINGS: &str = "/etc/zk-agent/zoo.cfg";

/// Time limit for one answer.
const ANSWER: Duration = Duration::from_secs(3);

/// The configuration that the ensemble of -s has.
pub fn configuration(ctx: &mut Context<'_>) -> Result<Ensemble> {
    let (data, _) = ctx.conn()?.get(CONFIG, false)?;
    parse_config(&data.unwrap_or_default())?.ok_or_else(|| {
        let what = format!(
            "cluster: {} is standalone; set up an ensemble with cluster init",
            ctx.target.servers
        );
        Failure::new(exit::NO, what)
    })
}

/// Each member's id, and where this call reaches it; `named` are the servers of -s.
fn members(ensemble: &Ensemble, named: &[String]) -> Vec<(i64, String)> {
    let places = ClientAddresses::new(named);
    ensemble.servers.iter().map(|(id, server)| (*id, places.of(server))).collect()
}

/// The members in the text of a zoo.cfg; `dynamic` reads the dynamic file, if one is named.
pub fn in_settings(
    text: &str,
    dynamic: impl Fn(&str) -> Result<String>,
) -> Result<Option<Ensemble>> {
    let wrong = |error: &dyn std::fmt::Display| {
        Failure::new(exit::FAILED, format!("the settings of this host: {error}"))
    };
    let parsed = |text: &str| properties::parse(text).map_err(|error| wrong(&error));
    let mut entries = parsed(text)?;
    if let Some(file) = entries.iter().rfind(|entry| entry.key == "dynamicConfigFile") {
        entries = parsed(&dynamic(file.value.trim())?)?;
    }
    let about_members =
        |key: &str| ["server.", "group.", "weight."].iter().any(|start| key.starts_with(start));
    let lines = entries.iter().filter(|entry| about_members(&entry.key));
    let lines: Vec<String> = lines.map(|e| format!("{}={}", e.key, e.value.trim())).collect();
    parse_members(&lines.join("\n")).map_err(|error| wrong(&error))
}

/// Whether two addresses of servers are the same one.
fn same(one: &str, other: &str) -> bool {
    let (Some(one), Some(other)) = (one.rsplit_once(':'), other.rsplit_once(':')) else {
        return false;
    };
    let here = |host: &str| host == "localhost" || host::is_here(host);
    one.1 == other.1 && (one.0 == other.0 || here(one.0) && here(other.0))
}

/// The members that a `zoo.cfg` or its dynamic file names.
pub fn in_file(conf: &Path) -> Result<Option<Ensemble>> {
    let folder = conf.parent().filter(|folder| *folder != Path::new("")).unwrap_or(Path::new("."));
    in_settings(&host::read_settings(conf)?, |path| {
        let found = host::dynamic_file(Path::new(path), folder)?;
        host::read_settings(&found.unwrap_or_else(|| PathBuf::from(path)))
    })
}

/// The ensemble of the settings, if the servers of the call belong to it.
fn of_file(conf: &Path, named: &[String]) -> Result<Option<Ensemble>> {
    if !conf.exists() {
        return Ok(None);
    }
    Ok(in_file(conf)?.filter(|ensemble| {
        let members = members(ensemble, named);
        members.iter().any(|(_, address)| named.iter().any(|named| same(named, address)))
    }))
}

/// cluster status
pub fn status(ctx: &mut Context<'_>) -> Result<()> {
    let named = addresses(&ctx.target.servers)?;
    let lost = quorum_is_lost(&named, limit(ctx));
    let ensemble = match lost {
        false => Some(configuration(ctx)?),
        true => of_file(Path::new(SETTINGS), &named).unwrap_or_else(|failure| {
            eprintln!("zkctl: only the servers of -s are shown: {failure}");
            None
        }),
    };
    let all = match &ensemble {
        Some(ensemble) => members(ensemble, &named),
        None => (0..).zip(named).collect(),
    };
    let said = ask_all(&all.iter().collect::<Vec<_>>(), ANSWER);
    ctx.go_on()?;
    let serving = said.iter().filter(|(_, said)| matches!(said, Status::Serves { .. }));
    let serving: BTreeSet<i64> = serving.map(|(id, _)| *id).collect();
    let rows = said.iter().zip(&all).map(|((id, said), (_, address))| {
        let mut others = serving.clone();
        others.remove(id);
        let (shown, role, spared) = match &ensemble {
            Some(ensemble) => {
                let observer = ensemble.servers[id].observer;
                let role = if observer { "observer" } else { "participant" };
                (json!(id), json!(role), is_quorum(ensemble, &others))
            }
            None => (Value::Null, Value::Null, false),
        };
        let (mode, zxid, remark) = match said {
            Status::Serves { mode, zxid, remark } => {
                (json!(mode), json!(crate::output::hex(*zxid)), json!(remark))
            }
            Status::Not(why) => (Value::Null, Value::Null, json!(why)),
        };
        vec![shown, role, json!(address), mode, zxid, json!(spared), remark]
    });
    let columns = ["id", "role", "client", "mode", "zxid", "may_stop", "remark"];
    ctx.printer.rows(&columns, rows.collect())?;
    let count = format!("{} of {} members serve", serving.len(), all.len());
    match serving.len() == all.len() {
        true => Ok(()),
        false if lost => {
            Err(Failure::new(exit::NO_QUORUM, format!("cluster: there is no quorum: {count}")))
        }
        false => Err(Failure::new(exit::NO, format!("cluster: {count}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_name_the_members() {
        let none = |path: &str| -> Result<String> { panic!("{path}: there is no such key") };
        let text = "tickTime=2000\nserver.1=a:1:2;2181\nserver.2=b:1:2\nclientPort=5\n";
        let ensemble = in_settings(text, none).unwrap().unwrap();
        let wanted = [(1, "a:2181".to_owned()), (2, "b:99".to_owned())];
        let named = ["a:99".to_owned()];
        assert_eq!(members(&ensemble, &named), wanted);
        assert_eq!(in_settings("clientPort=5\n", none).unwrap(), None);
        let dynamic = |path: &str| {
            assert_eq!(path, "/x/members");
            Ok("server.7=c:1:2;3\nserver.8=d:1:2;3\nversion=1\n".to_owned())
        };
        let ensemble = in_settings("dynamicConfigFile=/x/members\n", dynamic).unwrap().unwrap();
        assert_eq!(members(&ensemble, &named)[0], (7, "c:3".to_owned()));
    }

    #[test]
    fn the_settings_of_another_ensemble_are_passed_over() {
        let folder = tempfile::tempdir().unwrap();
        let conf = folder.path().join("zoo.cfg");
        host::write(&conf, "dataDir=/d\nserver.1=a:1:2;2181\nserver.2=b:1:2;2181\n").unwrap();
        let of = |named: &str| of_file(&conf, &[named.to_owned()]).unwrap();
        assert_eq!(of("b:2181").map(|ensemble| ensemble.servers.len()), Some(2));
        assert_eq!(of("c:2181"), None);
        folder.close().unwrap();
        assert_eq!(of("b:2181"), None, "a host without a server");
    }

    #[test]
    fn addresses_of_this_host_are_one() {
        assert!(same("localhost:1", "127.0.0.1:1") && same("zk1:1", "zk1:1"));
        assert!(!same("localhost:1", "127.0.0.1:2") && !same("zk1:1", "zk2:1"));
    }
}
