//! Builds the responses to four-letter words.

mod budget;
pub mod caller;
pub mod environment;
pub mod mntr;

use std::collections::BTreeMap;
use std::fmt::Write;

use zk_core::metrics::SizeStats;
use zk_core::tree::watch_table::mark;
use zk_core::{ConnId, Now, Replica};
use zk_status::{MemberStatus, NOT_WHITELISTED, RequestLatency, ServerStatus};

use self::caller::WordCaller;
use crate::admin::directory_id::BackupOutcome;
use crate::admin::ensemble::NOT_SERVING;
use crate::admin::format::{
    average, connections, expiry_sets, group, groups, minimum, peer, session,
};
use crate::admin::info::ServerInfo;
use crate::metrics::readings;
use crate::net::ClientTable;
use crate::settings::{CommandWhitelist, Word};
use crate::sys::date;
use zk_core::replica::ServerRole;

/// The four-letter words that a server answers even without a quorum.
const WITHOUT_QUORUM: [Word; 6] =
    [Word::Ruok, Word::Envi, Word::Gtmk, Word::Stmk, Word::Itself, Word::Telnet];

/// Returns the version string in ZooKeeper's format, which clients and scripts parse.
pub fn version() -> String {
    let seconds: i64 = env!("ZK_AGENT_BUILT").parse().unwrap_or(0);
    format!(
        "3.9.5-zk-agent-{}-{}, built on {}",
        env!("CARGO_PKG_VERSION"),
        env!("ZK_AGENT_COMMIT"),
        date::format(seconds * 1000, "%Y-%m-%d %H:%M UTC")
    )
}

/// A four-letter word received from a client, with the context needed to answer it.
pub struct FourLetterRequest<'a> {
    pub word: Word,
    pub caller: WordCaller,
    /// The mask after `stmk` or the backup token after `self`, if there is one.
    pub mask: Option<i64>,
    /// The four-letter words that are enabled.
    pub whitelist: &'a CommandWhitelist,
    pub now: Now,
    /// The monotonic time of the core's last step.
    pub last_step_ms: i64,
    /// Returns the sizes of the snapshots and the transaction log in bytes. It scans directories,
    /// so it is called only when needed.
    pub directory_sizes: &'a dyn Fn() -> (u64, u64),
    /// If disk space is low, a message that describes what the operator can remove.
    pub space_warning: Option<&'a str>,
    /// The reason why writes are refused, if that is not a full disk.
    pub log_fault: Option<String>,
    /// The response to `self`. It is built only for that word.
    pub member_status: Option<MemberStatus>,
}

/// Executes a four-letter word and returns its response.
pub fn answer(
    request: FourLetterRequest<'_>,
    core: &mut Replica,
    clients: &mut ClientTable,
    info: &mut ServerInfo,
) -> String {
    let FourLetterRequest { word, caller, mask, now, .. } = request;
    if !request.whitelist.allows(word) {
        return format!("{word} {NOT_WHITELISTED}.\n");
    }
    let role = core.role();
    if role == ServerRole::Looking && !WITHOUT_QUORUM.contains(&word) {
        return not_serving(word, core);
    }
    if let Some(refusal) = caller.refusal(word) {
        return refusal;
    }
    if caller.may_list_clients
        && let Some(refusal) = budget::refusal(word, core, clients, clients.word_bytes_max())
    {
        return refusal;
    }

    match word {
        Word::Ruok => "imok".to_owned(),
        Word::Isro if role == ServerRole::ReadOnly => "ro".to_owned(),
        Word::Isro => "rw".to_owned(),
        Word::Conf => conf(info, clients, role, (request.directory_sizes)()),
        Word::Cons => connections(core, clients, true),
        Word::Crst => {
            core.reset_conn_stats();
            clients.reset_received();
            "Connection stats reset.\n".to_owned()
        }
        Word::Dirs => {
            let (data, log) = (request.directory_sizes)();
            format!("datadir_size: {data}\nlogdir_size: {log}\n")
        }
        Word::Dump => dump(core, clients, now, request.last_step_ms),
        Word::Envi => environment::text(&version()),
        Word::Gtmk => info.trace_mask.to_string(),
        Word::Stmk => match mask {
            Some(mask) => {
                info.trace_mask = mask;
                mask.to_string()
            }
            None => String::new(),
        },
        Word::Hash => hash(core),
        Word::Mntr => mntr::text(&version(), core, clients, info, now),
        Word::Srst => {
            core.reset_stats();
            clients.reset_counters();
            "Server stats reset.\n".to_owned()
        }
        Word::Srvr => srvr(core, server_status(core, clients, info, request)),
        Word::Stat => {
            let list = if caller.may_list_clients {
                connections(core, clients, false)
            } else {
                "\n".to_owned()
            };
            server_status(core, clients, info, request).to_stat(&list)
        }
        Word::Wchs => watch_counts(core, clients),
        Word::Wchc => watches_by_session(core),
        Word::Wchp => watches_by_path(core),
        Word::Itself => {
            record_backup(info, mask, now);
            request.member_status.map(|status| status.to_string()).unwrap_or_default()
        }
        Word::Telnet => String::new(),
    }
}

fn not_serving(word: Word, core: &Replica) -> String {
    match word {
        Word::Isro => "null".to_owned(),
        Word::Hash => NOT_SERVING.trim_end().to_owned(),
        Word::Srvr => srvr(core, ServerStatus { is_not_serving: true, ..Default::default() }),
        _ => NOT_SERVING.to_owned(),
    }
}

/// Records a backup's outcome if `token` is one of the data directory's backup tokens.
pub(super) fn record_backup(info: &mut ServerInfo, token: Option<i64>, now: Now) {
    let Some(directory) = info.directory else { return };
    if token == Some(directory.backup_token(BackupOutcome::Stored)) {
        info.last_backup_ms = Some(now.wall_ms);
        info.has_upload_failed = false;
    } else if token == Some(directory.backup_token(BackupOutcome::UploadFailed)) {
        info.has_upload_failed = true;
    }
}

fn watch_counts(core: &Replica, clients: &ClientTable) -> String {
    fn has_data_watch<T>(mut watches: impl Iterator<Item = (T, u32)>) -> bool {
        watches.any(|(_, marks)| marks & mark::ON_DATA != 0)
    }

    let table = core.watches();
    let sessions =
        clients.iter().filter(|(slot, _)| has_data_watch(table.of_conn(ConnId(*slot)).1)).count();
    let paths = (0..table.entries()).filter(|entry| has_data_watch(table.entry(*entry).1)).count();
    let watches = core.status().data_watches;
    format!("{sessions} connections watching {paths} paths\nTotal watches:{watches}\n")
}

fn conf(
    info: &ServerInfo,
    clients: &ClientTable,
    role: ServerRole,
    (data_bytes, log_bytes): (u64, u64),
) -> String {
    let (timeout_min_ms, timeout_max_ms) = info.session_timeouts_ms;
    let mut out = String::new();
    let mut line = |key: &str, value: &dyn std::fmt::Display| {
        let _ = writeln!(out, "{key}={value}");
    };

    let secure = info.secure_address.map_or(-1, |address| i32::from(address.port()));
    line("clientPort", &info.plain_port());
    line("secureClientPort", &secure);
    line("dataDir", &info.data_dir);
    line("dataDirSize", &data_bytes);
    line("dataLogDir", &info.log_dir);
    line("dataLogSize", &log_bytes);
    line("tickTime", &info.tick_ms);
    line("maxClientCnxns", &clients.limits().connections_per_ip_max);
    line("minSessionTimeout", &timeout_min_ms);
    line("maxSessionTimeout", &timeout_max_ms);
    line("clientPortListenBacklog", &info.backlog);
    line("serverId", &info.ensemble.as_ref().map_or(0, |ensemble| ensemble.my_id));
    if let Some(ensemble) = &info.ensemble {
        out.push_str(match role {
            ServerRole::ReadOnly => ensemble.conf_read_only(),
            _ => ensemble.conf(),
        });
    }
    out
}

/// Formats the response to `srvr`. Unlike `stat`, it also reports problems with the server's data.
fn srvr(core: &Replica, status: ServerStatus) -> String {
    let data_problem = core.data_problem().map(|(_, reason)| reason).or(status.data_problem);
    ServerStatus { data_problem, ..status }.to_string()
}

fn server_status(
    core: &Replica,
    clients: &ClientTable,
    info: &ServerInfo,
    request: FourLetterRequest<'_>,
) -> ServerStatus {
    let FourLetterRequest { space_warning, log_fault, now, .. } = request;
    let status = core.status();
    let stats = &status.stats;
    let proposal_bytes = match (core.role(), &info.ensemble) {
        (ServerRole::Leading(_), Some(ensemble)) => {
            let SizeStats { last, min, max } = ensemble.proposals;
            Some([last, min, max])
        }
        _ => None,
    };

    ServerStatus {
        is_not_serving: false,
        version: Some(version()),
        latency: Some(RequestLatency {
            min_ms: minimum(stats.min_latency_ms, stats.count),
            average_text: average(stats.total_latency_ms, stats.count),
            max_ms: stats.max_latency_ms,
        }),
        packets_received: Some(clients.counters.packets_received as i64),
        packets_sent: Some((stats.sent + clients.counters.words_answered) as i64),
        connections: Some(clients.count() as i64),
        outstanding_requests: Some(status.outstanding as i64),
        zxid: Some(status.zxid),
        mode: Some(readings::server_mode(&core.role())),
        znodes: Some(status.znodes as u64),
        proposal_bytes,
        memory_warning: crate::service::memory::tree_warning(core)
            .as_ref()
            .map(ToString::to_string),
        is_disk_full: !status.has_disk_space && log_fault.is_none(),
        space_warning: space_warning.map(str::to_owned),
        certificate_days: info.tls_metrics.certificate_days(now),
        data_problem: log_fault,
    }
}

fn watches_by_session(core: &Replica) -> String {
    let mut by_session: BTreeMap<i64, Vec<String>> = BTreeMap::new();
    for (path, sessions) in core.watched_paths() {
        for id in sessions {
            by_session.entry(id).or_default().push(path.clone());
        }
    }
    groups(by_session.into_iter().map(|(id, paths)| (session(id), paths)))
}

fn watches_by_path(core: &Replica) -> String {
    groups(core.watched_paths().into_iter().map(|(path, ids)| (path, format_ids(ids))))
}

fn format_ids(ids: Vec<i64>) -> Vec<String> {
    ids.into_iter().map(session).collect()
}

fn hash(core: &Replica) -> String {
    let mut out = String::new();
    for (zxid, digest) in core.digests() {
        let _ = writeln!(out, "{:x}: {digest}", zxid.0);
    }
    out
}

fn dump(core: &Replica, clients: &ClientTable, now: Now, last_step_ms: i64) -> String {
    let mut out = String::from("SessionTracker dump:\n");
    dump_sessions(&mut out, core, now, last_step_ms);

    let ephemerals = core.ephemerals();
    out.push_str("ephemeral nodes dump:\n");
    let _ = writeln!(out, "Sessions with Ephemerals ({}):", ephemerals.len());
    for (id, paths) in ephemerals {
        group(&mut out, &format!("{}:", session(id)), &paths);
    }

    out.push_str("Connections dump:\n");
    expiry_sets(&mut out, "Connections Sets", now, &connection_sets(core, clients, now));
    out
}

/// Writes the session section of `dump`.
///
/// A learner does not know when global sessions expire, so it lists their timeouts instead.
fn dump_sessions(out: &mut String, core: &Replica, now: Now, last_step_ms: i64) {
    let format_sets = |sets: BTreeMap<i64, Vec<i64>>| -> Vec<(i64, Vec<String>)> {
        sets.into_iter().map(|(left_ms, ids)| (last_step_ms + left_ms, format_ids(ids))).collect()
    };
    let locals = core.local_sessions_by_expiry();
    if let Some(sets) = &locals {
        expiry_sets(out, "Local Session Sets", now, &format_sets(sets.clone()));
    }

    match core.role() {
        ServerRole::Following | ServerRole::Observing | ServerRole::ReadOnly => {
            let sessions = core.sessions().collect::<Vec<_>>();
            let _ = writeln!(out, "Global Sessions({}):", sessions.len());
            for (id, timeout_ms) in sessions {
                let _ = writeln!(out, "{}\t{timeout_ms}ms", session(id));
            }
        }
        _ => {
            let name = if locals.is_some() { "Global Session Sets" } else { "Session Sets" };
            expiry_sets(out, name, now, &format_sets(core.sessions_by_expiry()));
        }
    }
}

/// Groups the connections by the time at which ZooKeeper would close them if they stayed idle.
fn connection_sets(core: &Replica, clients: &ClientTable, now: Now) -> Vec<(i64, Vec<String>)> {
    let bucket_ms = clients.limits().handshake_ms;
    let mut sets: BTreeMap<i64, Vec<String>> = BTreeMap::new();
    for (slot, conn) in clients.iter() {
        let status = core.conn_status(ConnId(slot));
        let (id, timeout_ms) = status.map_or((0, 0), |status| (status.session, status.timeout_ms));
        let idle_ms = if id == 0 { bucket_ms } else { timeout_ms.into() };
        let expiry_ms = ((now.mono_ms + idle_ms) / bucket_ms + 1) * bucket_ms;
        let address = peer(conn.peer);
        let line = format!("ip: {address} sessionId: {}", session(id));
        sets.entry(expiry_ms).or_default().push(line);
    }
    sets.into_iter().collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::admin::collect;
    use crate::metrics::zookeeper::complete_mntr;
    use crate::settings::{self, PortTlsMode, SettingsSource};
    use crate::test_server::TestServer;
    use zk_wire::wording::is_refusal;
    use zk_wire::{StatPersisted, Zxid};

    const FIRST: i64 = 0x1000026d6a20000;
    const SECOND: i64 = 0x1000026d6a20001;

    /// Recreates the tree and sessions of the ZooKeeper server that produced the expected
    /// responses.
    fn sample(config: &zk_core::Config, now: Now) -> Replica {
        let mut loader = zk_core::StateLoader::new(config);
        loader.load_session(FIRST, 4000);
        loader.load_session(SECOND, 4000);
        for (path, owner) in [("", 0), ("/a", 0), ("/e", FIRST), ("/e2", FIRST), ("/a/f", SECOND)] {
            let stat = StatPersisted { ephemeral_owner: owner, ..StatPersisted::default() };
            loader.load_znode(path, None, -1, &stat).unwrap();
        }
        loader.snapshot_end(Zxid(6)).unwrap();
        Replica::new(config.clone(), loader.finish(), now)
    }

    fn response_to(word: Word) -> String {
        let overrides = [("dataDir", "/tmp/d"), ("tickTime", "2000"), ("maxClientCnxns", "0")];
        let overrides = overrides.map(|(key, value)| (key.to_owned(), value.to_owned())).to_vec();
        let settings =
            settings::load(&SettingsSource::default().with_command_line(overrides)).unwrap();
        let now = Now { mono_ms: 0, wall_ms: 1_795_418_330_000 };
        let mut info = ServerInfo::new(&settings, "127.0.0.1:23811".parse().unwrap(), 0, now);
        let mut clients = ClientTable::new(settings.limits.clone(), 10);
        clients.counters.packets_received = 23;
        clients.counters.words_answered = 23;
        let (whitelist, _) = CommandWhitelist::parse("*");
        let directory_sizes = &|| (67_109_358, 67_109_358);
        let request = FourLetterRequest {
            word,
            caller: WordCaller { may_list_root: true, may_list_clients: true },
            mask: None,
            whitelist: &whitelist,
            now,
            last_step_ms: 0,
            directory_sizes,
            space_warning: None,
            log_fault: None,
            member_status: None,
        };
        let mut core = sample(&settings.core, now);
        let mut text = answer(request, &mut core, &mut clients, &mut info);
        if word == Word::Mntr {
            complete_mntr(&mut text, &collect::gauges_only(&mut core, &clients, &info, 0));
        }
        text
    }

    /// Goal: the responses match ZooKeeper's byte for byte.
    ///
    /// Method: compare them with responses recorded from ZooKeeper 3.9.5 in the same state. The
    /// words that need connections are covered by `tests/system/event_loop.rs`.
    #[test]
    fn answers_match_zookeeper() {
        let srvr = "Latency min/avg/max: 0/0.0/0\nReceived: 23\nSent: 23\nConnections: 0\n\
                    Outstanding: 0\nZxid: 0x6\nMode: standalone\nNode count: 9\n";
        let version = format!("Zookeeper version: {}\n", version());
        for (word, text) in [
            (Word::Ruok, "imok".to_owned()),
            (Word::Isro, "rw".to_owned()),
            (Word::Gtmk, "306".to_owned()),
            (Word::Stmk, String::new()),
            (Word::Srvr, format!("{version}{srvr}")),
            (Word::Stat, format!("{version}Clients:\n\n{srvr}")),
            (Word::Cons, "\n".to_owned()),
            (Word::Crst, "Connection stats reset.\n".to_owned()),
            (Word::Srst, "Server stats reset.\n".to_owned()),
            (Word::Dirs, "datadir_size: 67109358\nlogdir_size: 67109358\n".to_owned()),
        ] {
            assert_eq!(response_to(word), text, "{word}");
        }
    }

    #[test]
    fn conf_and_dump_match_zookeeper() {
        assert_eq!(
            response_to(Word::Conf),
            "clientPort=23811\nsecureClientPort=-1\ndataDir=/tmp/d/version-2\n\
             dataDirSize=67109358\ndataLogDir=/tmp/d/version-2\ndataLogSize=67109358\n\
             tickTime=2000\nmaxClientCnxns=0\nminSessionTimeout=4000\nmaxSessionTimeout=40000\n\
             clientPortListenBacklog=-1\nserverId=0\n"
        );
        assert_eq!(
            response_to(Word::Dump),
            "SessionTracker dump:\nSession Sets (1)/(2):\n\
             2 expire at Mon Nov 23 07:18:56 UTC 2026:\n\
             \t0x1000026d6a20000\n\t0x1000026d6a20001\n\
             ephemeral nodes dump:\nSessions with Ephemerals (2):\n0x1000026d6a20000:\n\t/e\n\
             \t/e2\n0x1000026d6a20001:\n\t/a/f\n\
             Connections dump:\nConnections Sets (0)/(0):\n"
        );
    }

    #[test]
    fn metrics_for_monitoring_have_zookeepers_names_and_values() {
        let text = response_to(Word::Mntr);
        assert!(text.starts_with("zk_version\t3.9.5-zk-agent-"), "{text}");
        assert_eq!(text.lines().nth(1), Some("zk_server_state\tstandalone"));
        for line in [
            "zk_avg_latency\t0.0",
            "zk_packets_received\t23",
            "zk_packets_sent\t23",
            "zk_znode_count\t9",
            "zk_ephemerals_count\t3",
            "zk_approximate_data_size\t55",
            "zk_watch_count\t0",
            "zk_global_sessions\t2",
            "zk_connection_drop_probability\t0.0",
        ] {
            assert!(text.lines().any(|other| other == line), "{line} is missing in {text}");
        }
    }

    /// Goal: `cons` and `stat` are refused once their connection list needs too much memory.
    ///
    /// Method: add connections under a 4 KiB limit, because reaching the server's smallest real
    /// limit would take thousands of them. `cons` has longer lines, so it is refused first.
    #[test]
    fn cons_and_stat_are_refused_when_they_need_too_much_memory() {
        const BYTES_MAX: usize = 4 << 10;
        let overrides = vec![("dataDir".to_owned(), "/none".to_owned())];
        let settings =
            settings::load(&SettingsSource::default().with_command_line(overrides)).unwrap();
        let now = Now::default();
        let core = sample(&settings.core, now);
        let mut clients = ClientTable::new(settings.limits.clone(), 100);
        let poll = mio::Poll::new().unwrap();
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let address = listener.local_addr().unwrap();

        let cases = [(2, vec![]), (8, vec![Word::Cons]), (20, vec![Word::Cons, Word::Stat])];
        for (count, refused) in cases {
            while clients.count() < count {
                let socket = mio::net::TcpStream::connect(address).unwrap();
                clients
                    .admit((socket, address, PortTlsMode::Plain), poll.registry(), now, 0)
                    .unwrap();
            }
            for word in [Word::Cons, Word::Stat, Word::Srvr] {
                let refusal = budget::refusal(word, &core, &clients, BYTES_MAX);
                assert_eq!(refusal.is_some(), refused.contains(&word), "{word}, {count} clients");
                if let Some(line) = refusal {
                    assert!(is_refusal(&line), "{line}");
                    assert!(line.contains(&format!("{word} needs more than")), "{line}");
                }
            }
        }
    }

    #[test]
    fn versions_have_zookeepers_format() {
        let version = version();
        let (name, built) = version.split_once(", built on ").unwrap();
        assert!(name.starts_with("3.9.5-zk-agent-"), "{name}");
        assert_eq!(built.len(), "2026-02-11 20:18 UTC".len(), "{built}");
    }

    #[test]
    fn a_backup_is_recorded_only_with_a_token_of_the_data_directory() {
        let mut test = TestServer::standalone("");
        let info = test.server.view().info;
        let directory = info.directory.unwrap();
        let stored = directory.backup_token(BackupOutcome::Stored);
        let failed = directory.backup_token(BackupOutcome::UploadFailed);
        for (wall_ms, token, expected) in [
            (1, None, (None, false)),
            (2, Some(stored ^ 1), (None, false)),
            (3, Some(stored), (Some(3), false)),
            (4, Some(failed), (Some(3), true)),
            (5, None, (Some(3), true)),
            (6, Some(stored), (Some(6), false)),
        ] {
            record_backup(info, token, Now { mono_ms: 0, wall_ms });
            assert_eq!((info.last_backup_ms, info.has_upload_failed), expected, "at {wall_ms}");
        }
    }
}
