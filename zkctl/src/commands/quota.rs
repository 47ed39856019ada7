//! The `quota` commands, which limit the number of znodes and bytes in a subtree.
//!
//! A quota is stored in two znodes under `/zookeeper/quota`. zkctl writes the limits to one, and
//! the servers track the usage in the other. Both contain `count=N,bytes=N`. Hard limits are
//! appended after `=;`, so that older servers can still parse the text.

use clap::value_parser;
use serde_json::{Value, json};
use zk_wire::Acl;
use zk_wire::path::child;
use zkclient::calls::Mode;

use crate::base::failure::{CommandFailure, Result, misuse};
use crate::base::parallel::in_parallel;
use crate::ensemble::diagnostics;
use crate::ensemble::servers::servers;
use crate::output::acl_text;
use crate::output::printer::{OutputFormat, print_notice};
use crate::session::client_session::ClientSession;
use crate::session::context::CommandContext;
use crate::tree::walk::SubtreeWalk;

/// The znode under which all quotas are stored.
pub const ROOT: &str = "/zookeeper/quota";
/// The name of the znode that stores a quota's limits.
pub const LIMITS: &str = "zookeeper_limits";
/// The name of the znode that stores a subtree's current usage.
pub const USAGE: &str = "zookeeper_stats";

/// The field names of the hard limits in the znode's data.
const COUNT_HARD: &str = "countHardLimit";
const BYTES_HARD: &str = "byteHardLimit";

/// The limits or the current usage of a subtree. A value of -1 means that there is no limit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QuotaRecord {
    /// The soft limit on the number of znodes, or their current number.
    pub count: i64,
    /// The soft limit on the data size, or the current size.
    pub bytes: i64,
    /// All other fields, including the hard limits. They are written in sorted order.
    pub extra_fields: std::collections::BTreeMap<String, i64>,
}

impl QuotaRecord {
    /// Returns a quota without any limits.
    pub fn none() -> QuotaRecord {
        QuotaRecord { count: -1, bytes: -1, extra_fields: Default::default() }
    }

    /// Returns a record with only the given hard limits.
    pub fn hard(count: Option<i32>, bytes: Option<i64>) -> QuotaRecord {
        let mut limits = QuotaRecord::none();
        limits.extra_fields.extend(count.map(|limit| (COUNT_HARD.to_owned(), limit.into())));
        limits.extra_fields.extend(bytes.map(|limit| (BYTES_HARD.to_owned(), limit)));
        limits
    }

    /// Parses the data of a limits or usage znode. A field that is not a number is read as -1.
    pub fn parse(data: &[u8]) -> QuotaRecord {
        let mut quota = QuotaRecord::none();
        for pair in String::from_utf8_lossy(data).split([',', ';']) {
            let mut parts = pair.split('=');
            let name = parts.next().unwrap_or("");
            let value = parts.next().and_then(|text| text.parse().ok()).unwrap_or(-1);
            match name {
                "" => {}
                "count" => quota.count = value,
                "bytes" => quota.bytes = value,
                other => {
                    quota.extra_fields.insert(other.to_owned(), value);
                }
            }
        }
        quota
    }

    /// Returns the hard limit on the number of znodes, or -1 if there is none.
    pub fn count_hard(&self) -> i64 {
        self.extra_fields.get(COUNT_HARD).copied().unwrap_or(-1)
    }

    /// Returns the hard limit on the data size, or -1 if there is none.
    pub fn bytes_hard(&self) -> i64 {
        self.extra_fields.get(BYTES_HARD).copied().unwrap_or(-1)
    }

    pub fn set_count_hard(&mut self, limit: i64) {
        self.extra_fields.insert(COUNT_HARD.to_owned(), limit);
    }

    pub fn set_bytes_hard(&mut self, limit: i64) {
        self.extra_fields.insert(BYTES_HARD.to_owned(), limit);
    }

    /// Copies the limits that are set in `other`, and leaves the rest unchanged.
    fn merge(&mut self, other: &QuotaRecord) {
        let pick = |old: i64, new: i64| if new > -1 { new } else { old };
        self.count = pick(self.count, other.count);
        self.bytes = pick(self.bytes, other.bytes);
        if other.count_hard() > -1 {
            self.set_count_hard(other.count_hard());
        }
        if other.bytes_hard() > -1 {
            self.set_bytes_hard(other.bytes_hard());
        }
    }
}

impl std::fmt::Display for QuotaRecord {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "count={},bytes={}", self.count, self.bytes)?;
        if !self.extra_fields.is_empty() {
            f.write_str("=")?;
        }
        for (name, value) in &self.extra_fields {
            write!(f, ";{name}={value}")?;
        }
        Ok(())
    }
}

/// Shows and sets quotas.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum QuotaCommand {
    /// Set a quota on a subtree
    Set(SetQuotaArgs),
    /// Print the quota and usage of one subtree, or of all subtrees that have a quota
    List(ListQuotaArgs),
    /// Remove quota limits from a subtree
    Del(DeleteQuotaArgs),
}

/// Sets a quota on a subtree.
#[derive(Clone, Debug, clap::Args)]
pub struct SetQuotaArgs {
    /// Soft limit on the number of znodes, including the root; exceeding it is only logged
    #[arg(short = 'n', long, value_name = "N", value_parser = value_parser!(i32).range(1..))]
    pub count: Option<i32>,
    /// Soft limit on the total data size; exceeding it is only logged
    #[arg(
        short = 'b',
        long,
        value_name = "BYTES",
        value_parser = value_parser!(i64).range(0..)
    )]
    pub bytes: Option<i64>,
    /// Hard limit on the number of znodes; requires enforceQuota=true on the server
    #[arg(short = 'N', long = "hard-count", value_name = "N")]
    #[arg(value_parser = value_parser!(i32).range(1..))]
    pub count_hard: Option<i32>,
    /// Hard limit on the total data size; requires enforceQuota=true on the server
    #[arg(short = 'B', long = "hard-bytes", value_name = "BYTES")]
    #[arg(value_parser = value_parser!(i64).range(0..))]
    pub bytes_hard: Option<i64>,
    /// The root of the subtree
    pub path: String,
}

/// Prints quota limits and current usage.
#[derive(Clone, Debug, clap::Args)]
pub struct ListQuotaArgs {
    /// The root of the subtree (default: all quotas)
    pub path: Option<String>,
}

/// Removes the selected limits, or the entire quota if no limit is selected.
#[derive(Clone, Debug, clap::Args)]
pub struct DeleteQuotaArgs {
    /// Remove the soft limit on the number of znodes
    #[arg(short = 'n', long)]
    pub count: bool,
    /// Remove the soft limit on the data size
    #[arg(short = 'b', long)]
    pub bytes: bool,
    /// Remove the hard limit on the number of znodes
    #[arg(short = 'N', long = "hard-count")]
    pub count_hard: bool,
    /// Remove the hard limit on the data size
    #[arg(short = 'B', long = "hard-bytes")]
    pub bytes_hard: bool,
    /// The root of the subtree
    pub path: String,
}

pub fn run(ctx: &mut CommandContext, command: &QuotaCommand) -> Result<()> {
    match command {
        QuotaCommand::Set(args) => set(ctx, args),
        QuotaCommand::List(args) => list(ctx, args),
        QuotaCommand::Del(args) => del(ctx, args),
    }
}

/// Returns the znode under which the quota for `path` is stored.
pub fn quota_path(path: &str) -> String {
    format!("{ROOT}{}", if path == "/" { "" } else { path })
}

/// Runs `quota set`, which zkCli.sh calls `setquota`.
pub fn set(ctx: &mut CommandContext, args: &SetQuotaArgs) -> Result<()> {
    let path = ctx.path(&args.path)?;
    let mut limits = QuotaRecord::hard(args.count_hard, args.bytes_hard);
    limits.count = args.count.map_or(-1, i64::from);
    limits.bytes = args.bytes.unwrap_or(-1);
    if limits == QuotaRecord::none() {
        return misuse(format!("quota set {path}: no limit was specified; use -n, -b, -N or -B"));
    }

    let conn = ctx.conn()?;
    for warning in set_limits(&conn, &path, &limits)? {
        eprintln!("zkctl: quota {path}: {warning}");
    }
    if args.count_hard.is_some() || args.bytes_hard.is_some() {
        warn_unless_enforced(ctx, &path);
    }
    Ok(())
}

/// Names the members that do not enforce hard limits. Any of them may become the leader, whose
/// setting applies.
fn warn_unless_enforced(ctx: &mut CommandContext, path: &str) {
    // The quota has been set, so an unreadable membership must not fail the command.
    let members = servers(ctx, true).or_else(|_| servers(ctx, false)).unwrap_or_default();
    let reports = in_parallel(&ctx.target.endpoints(&members), diagnostics::query);
    let members_with = |setting: Option<bool>| {
        let matching = members
            .iter()
            .zip(&reports)
            .filter(|(_, report)| report.as_ref().map(|report| report.enforces_quota) == setting);
        Vec::from_iter(matching.map(|(member, _)| member.as_str())).join(", ")
    };

    let disabled = members_with(Some(false));
    if !disabled.is_empty() {
        print_notice(&format!(
            "quota {path}: hard limits are not enforced, because enforceQuota is off on \
             {disabled}; set enforceQuota=true and reload the configuration"
        ));
    }
    let unknown = members_with(None);
    if !unknown.is_empty() && ctx.printer.output == OutputFormat::Table {
        print_notice(&format!(
            "quota {path}: hard limits need enforceQuota=true; check the configuration of \
             {unknown}, which did not report this setting"
        ));
    }
}

/// Creates or changes limits. Returns warnings if the subtree already exceeds them.
pub fn set_limits(conn: &ClientSession, path: &str, limits: &QuotaRecord) -> Result<Vec<String>> {
    if path == ROOT || path.starts_with("/zookeeper/quota/") {
        return misuse(format!("quota {path}: no quota can be set below {ROOT}"));
    }
    conn.stat(path)?;
    if let Some(other) = conflicting_quota(conn, path)? {
        return misuse(format!(
            "quota {path}: {other} already has a quota, and quotas cannot be nested; delete that \
             quota first"
        ));
    }

    let base = quota_path(path);
    crate::tree::znode::create_parents(conn, &format!("{base}/{LIMITS}"))?;
    let warning = |(kind, used)| {
        let unit = if kind == "count" { "znodes" } else { "bytes" };
        format!("the subtree already contains {used} {unit}")
    };
    Ok(write_limits(conn, &base, limits)?.into_iter().map(warning).collect())
}

/// Stores limits below the existing znode `base`, and keeps the limits that are not given. Returns
/// the usage that already exceeds them, as `count` or `bytes` with the amount.
pub fn write_limits(
    conn: &ClientSession,
    base: &str,
    limits: &QuotaRecord,
) -> Result<Vec<(&'static str, i64)>> {
    let limits_path = child(base, LIMITS);
    let usage_path = child(base, USAGE);
    let mut merged = limits.clone();
    let acl = protect(conn, base)?;
    if conn.exists(&limits_path, false)?.is_some() {
        merged = QuotaRecord::parse(&conn.get(&limits_path, false)?.0.unwrap_or_default());
        merged.merge(limits);
        conn.set(&limits_path, Some(merged.to_string().as_bytes()), -1)?;
    } else {
        let text = merged.to_string();
        conn.create(&limits_path, Some(text.as_bytes()), &acl, Mode::Persistent)?;
        let zero = QuotaRecord { count: 0, bytes: 0, ..QuotaRecord::none() };
        conn.create(&usage_path, Some(zero.to_string().as_bytes()), &acl, Mode::Persistent)?;
    }

    let usage = QuotaRecord::parse(&conn.get(&usage_path, false)?.0.unwrap_or_default());
    let exceeds =
        |soft: i64, hard: i64, used: i64| (soft > -1 && soft < used) || (hard > -1 && hard < used);
    let mut exceeded = Vec::new();
    if exceeds(merged.count, merged.count_hard(), usage.count) {
        exceeded.push(("count", usage.count));
    }
    if exceeds(merged.bytes, merged.bytes_hard(), usage.bytes) {
        exceeded.push(("bytes", usage.bytes));
    }
    Ok(exceeded)
}

/// Gives the open znodes of the quota in `base` the ACL of [`ROOT`], so that only those who may set
/// a quota can change it. Returns the ACL for new znodes.
fn protect(conn: &ClientSession, base: &str) -> Result<Vec<Acl>> {
    let acl = conn.get_acl(ROOT)?.0;
    // A hidden hash cannot be copied.
    if acl.is_empty() || acl == Acl::open() || acl_text::has_masked_digest(&acl) {
        return Ok(Acl::open());
    }
    let files = [LIMITS, USAGE].map(|name| child(base, name));
    let directories = std::iter::successors(Some(base), |path| zk_wire::path::parent(path));
    let directories = directories.take_while(|path| path.len() > ROOT.len());
    for path in files.iter().map(String::as_str).chain(directories) {
        match conn.get_acl(path) {
            Ok((current, _)) if current == Acl::open() => _ = conn.set_acl(path, &acl, -1)?,
            Err(failure) if !failure.is_no_node() => return Err(failure),
            _ => {}
        }
    }
    Ok(acl)
}

/// Returns an ancestor or descendant of `path` that already has a quota.
fn conflicting_quota(conn: &ClientSession, path: &str) -> Result<Option<String>> {
    for (end, _) in path.match_indices('/').filter(|(end, _)| *end > 0) {
        if conn.exists(&format!("{}/{LIMITS}", quota_path(&path[..end])), false)?.is_some() {
            return Ok(Some(path[..end].to_owned()));
        }
    }
    let base = quota_path(path);
    let own = child(&base, LIMITS);
    let mut paths = paths_with_quota(conn, &base)?.into_iter();
    Ok(paths.find(|other| child(&quota_path(other), LIMITS) != own))
}

/// Returns the paths whose quotas are stored under `base`, which must be inside [`ROOT`].
pub fn paths_with_quota(conn: &ClientSession, base: &str) -> Result<Vec<String>> {
    let mut paths = Vec::new();
    let walked =
        SubtreeWalk::new(conn, base).require_readable().try_for_each(|znode| -> Result<()> {
            let znode = znode?;
            if znode.children.iter().any(|name| name == LIMITS) {
                let path = &znode.path[ROOT.len()..];
                paths.push(if path.is_empty() { "/" } else { path }.to_owned());
            }
            Ok(())
        });
    match walked {
        Err(failure) if failure.is_no_node() => Ok(paths),
        walked => walked.map(|()| paths),
    }
}

/// Returns the limits and the current usage of a path that has a quota.
pub fn read(conn: &ClientSession, path: &str) -> Result<(QuotaRecord, QuotaRecord)> {
    let base = quota_path(path);
    let limits = conn.get(&child(&base, LIMITS), false)?.0.unwrap_or_default();
    let usage = conn.get(&child(&base, USAGE), false)?.0.unwrap_or_default();
    Ok((QuotaRecord::parse(&limits), QuotaRecord::parse(&usage)))
}

fn explain_missing_quota(path: &str, failure: CommandFailure) -> CommandFailure {
    if !failure.is_no_node() {
        return failure;
    }
    let message = format!("quota {path}: no quota is set; create one with zkctl quota set");
    CommandFailure { message, ..failure }
}

/// Runs `quota list`, which zkCli.sh calls `listquota`.
pub fn list(ctx: &mut CommandContext, args: &ListQuotaArgs) -> Result<()> {
    let conn = ctx.conn()?;
    let paths = match &args.path {
        Some(path) => vec![ctx.path(path)?],
        None => paths_with_quota(&conn, ROOT)?,
    };

    let mut rows = Vec::new();
    let limit = |value: i64| if value < 0 { Value::Null } else { json!(value) };
    for path in paths {
        let (limits, usage) = match read(&conn, &path) {
            // The quota was deleted after it was listed.
            Err(failure) if failure.is_no_node() && args.path.is_none() => continue,
            read => read.map_err(|failure| explain_missing_quota(&path, failure))?,
        };
        rows.push(vec![
            json!(path),
            limit(usage.count),
            limit(limits.count),
            limit(limits.count_hard()),
            limit(usage.bytes),
            limit(limits.bytes),
            limit(limits.bytes_hard()),
        ]);
    }
    let columns = ["path", "znodes", "count", "hard_count", "total_bytes", "bytes", "hard_bytes"];
    ctx.printer.rows(&columns, rows)
}

/// Runs `quota del`, which zkCli.sh calls `delquota`.
pub fn del(ctx: &mut CommandContext, args: &DeleteQuotaArgs) -> Result<()> {
    let path = ctx.path(&args.path)?;
    let selected = [args.count, args.bytes, args.count_hard, args.bytes_hard];
    let conn = ctx.conn()?;
    remove(&conn, &path, selected).map_err(|failure| explain_missing_quota(&path, failure))
}

/// Removes the selected limits, or the entire quota if no limit is selected. The flags are in the
/// order count, bytes, hard count and hard bytes.
pub fn remove(conn: &ClientSession, path: &str, selected: [bool; 4]) -> Result<()> {
    let base = quota_path(path);
    let limits_path = child(&base, LIMITS);
    let (data, _) = conn.get(&limits_path, false)?;
    if selected == [false; 4] {
        for name in conn.children(&base, false)?.0 {
            // The children may include the quotas of other paths.
            if name == LIMITS || name == USAGE {
                conn.delete(&child(&base, &name), -1)?;
            }
        }
        return delete_empty_ancestors(conn, &base);
    }

    let mut limits = QuotaRecord::parse(&data.unwrap_or_default());
    let [count, bytes, count_hard, bytes_hard] = selected;
    if count {
        limits.count = -1;
    }
    if bytes {
        limits.bytes = -1;
    }
    if count_hard {
        limits.set_count_hard(-1);
    }
    if bytes_hard {
        limits.set_bytes_hard(-1);
    }
    conn.set(&limits_path, Some(limits.to_string().as_bytes()), -1).map(|_| ())
}

/// Deletes `base` and its ancestors under [`ROOT`], stopping at the first that still has children.
fn delete_empty_ancestors(conn: &ClientSession, base: &str) -> Result<()> {
    let mut path = base;
    while path.len() > ROOT.len() {
        if !conn.children(path, false)?.0.is_empty() {
            return Ok(());
        }
        conn.delete(path, -1)?;
        path = zk_wire::path::parent(path).unwrap_or(ROOT);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_is_that_of_zookeeper() {
        for text in ["count=-1,bytes=-1", "count=4,bytes=5=;byteHardLimit=9;countHardLimit=-1"] {
            assert_eq!(QuotaRecord::parse(text.as_bytes()).to_string(), text);
        }
        let mut quota = QuotaRecord::parse(b"count=4,bytes=5");
        quota.merge(&QuotaRecord { count: 7, ..QuotaRecord::none() });
        assert_eq!(quota.to_string(), "count=7,bytes=5");
        quota.set_count_hard(3);
        assert_eq!(quota.to_string(), "count=7,bytes=5=;countHardLimit=3");
        assert_eq!(QuotaRecord::parse(b"garbage,=,count=x"), {
            let mut quota = QuotaRecord::none();
            quota.extra_fields.insert("garbage".to_owned(), -1);
            quota
        });
    }

    #[test]
    fn quotas_have_their_place() {
        assert_eq!(quota_path("/a/b"), "/zookeeper/quota/a/b");
        assert_eq!(quota_path("/"), "/zookeeper/quota");
    }
}
