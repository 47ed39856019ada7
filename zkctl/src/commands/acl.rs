//! The commands for permissions and identities: `acl get`, `acl set`, `whoami` and `addauth`.

use serde_json::json;

use crate::base::failure::{Result, misuse};
use crate::output::acl_text;
use crate::output::printer::print_notice;
use crate::output::progress::start_progress;
use crate::session::context::CommandContext;
use crate::tree::listing::acls;
use crate::tree::pipeline::pipelined;
use crate::tree::walk::SubtreeWalk;
use crate::tree::znode::{print_stat, version};

/// Shows and sets ACLs.
#[derive(Clone, Debug, clap::Subcommand)]
pub enum AclCommand {
    /// Print the ACL of a znode
    Get(GetAclArgs),
    /// Set the ACL of a znode
    Set(SetAclArgs),
}

/// Prints the ACL of a znode.
#[derive(Clone, Debug, clap::Args)]
pub struct GetAclArgs {
    /// The znode
    pub path: String,
    /// Include all descendants
    #[arg(short = 'R', short_alias = 'r', long)]
    pub recursive: bool,
    /// Also print the metadata (stat)
    #[arg(short = 's', long, conflicts_with = "recursive")]
    pub stat: bool,
}

/// Sets the ACL of a znode.
#[derive(Clone, Debug, clap::Args)]
pub struct SetAclArgs {
    /// The znode
    pub path: String,
    /// The new ACL, as scheme:id:perms,... where perms is any combination of c, d, r, w and a
    pub acl: String,
    /// Include all descendants
    #[arg(short = 'R', short_alias = 'r', long)]
    pub recursive: bool,
    /// Change the ACL only if it still has this version
    #[arg(short = 'v', long, allow_negative_numbers = true, value_parser = version)]
    pub version: Option<i32>,
    /// Print the updated metadata (stat)
    #[arg(short = 's', long, conflicts_with = "recursive")]
    pub stat: bool,
}

/// Adds an identity to the session; useful in the shell.
#[derive(Clone, Debug, clap::Args)]
pub struct AddAuthArgs {
    /// The authentication scheme, such as digest
    pub scheme: String,
    /// The credentials, which are user:password for the digest scheme
    #[arg(default_value = "")]
    pub auth: String,
}

pub fn run(ctx: &mut CommandContext, command: &AclCommand) -> Result<()> {
    match command {
        AclCommand::Get(args) => get(ctx, args),
        AclCommand::Set(args) => set(ctx, args),
    }
}

/// Runs `acl get`, which zkCli.sh calls `getAcl`.
pub fn get(ctx: &mut CommandContext, args: &GetAclArgs) -> Result<()> {
    let path = ctx.path(&args.path)?;
    let conn = ctx.conn()?;

    if args.recursive {
        let mut rows = Vec::new();
        for listed in acls(&conn, &path) {
            ctx.check_interrupt()?;
            let (znode, acl) = listed?;
            rows.push(vec![json!(znode.path), acl_text::to_json(&acl)]);
        }
        return ctx.printer.rows(&["path", "acl"], rows);
    }

    let (acl, stat) = conn.get_acl(&path)?;
    if ctx.printer.is_json() {
        let acl = acl_text::to_json(&acl);
        return ctx.printer.value(&json!({ "path": path, "acl": acl, "aversion": stat.aversion }));
    }

    ctx.printer.list(acl.iter().map(|acl| json!(acl_text::entry(acl))).collect())?;
    if args.stat { print_stat(ctx, &stat) } else { Ok(()) }
}

/// Runs `acl set`, which zkCli.sh calls `setAcl`.
pub fn set(ctx: &mut CommandContext, args: &SetAclArgs) -> Result<()> {
    let path = ctx.path(&args.path)?;
    let acl = acl_text::parse(&args.acl)?;
    let conn = ctx.conn()?;
    let version = args.version.unwrap_or(-1);
    if !args.recursive {
        let stat = conn.set_acl(&path, &acl, version)?;
        if args.stat || ctx.printer.is_json() {
            print_stat(ctx, &stat)?;
        }
        return Ok(());
    }

    if version != -1 {
        return misuse("acl set: -v cannot be combined with -R");
    }

    let mut levels: Vec<Vec<String>> = Vec::new();
    for znode in SubtreeWalk::new(&conn, &path).require_readable() {
        ctx.check_interrupt()?;
        let znode = znode?;
        levels.resize_with(levels.len().max(znode.depth + 1), Vec::new);
        levels[znode.depth].push(znode.path.clone());
    }
    let total = levels.iter().map(Vec::len).sum::<usize>();
    let progress = start_progress(ctx.shows_progress(), "setting ACLs", total as u64);
    let mut changed = 0;
    // Finish each level before its parents, because the new ACL may lock this session out.
    for level in levels.iter().rev() {
        for started in pipelined(level.iter().map(Ok), |_| 0, |path| conn.start_set_acl(path, &acl))
        {
            ctx.check_interrupt()?;
            let (path, reply) = started?;
            // A rejected write is repeated as a blocking call, which diagnoses the exact cause.
            let result = match reply.wait() {
                Err(failure) if failure.code.is_some() => conn.set_acl(path, &acl, -1),
                result => result,
            };
            match result {
                Ok(_) => changed += 1,
                Err(failure) if failure.is_no_node() => {}
                Err(failure) => return Err(failure),
            }
            progress.inc(1);
        }
    }
    drop(progress);

    if ctx.printer.is_json() {
        ctx.printer.value(&json!({ "changed": changed }))?;
    }
    Ok(())
}

/// Prints the identities that the server has authenticated for this session.
pub fn who_am_i(ctx: &mut CommandContext) -> Result<()> {
    let identities = ctx.conn()?.who_am_i()?;
    if ctx.target.sasl.is_some() && identities.iter().all(|(scheme, _)| scheme != "sasl") {
        print_notice(
            "not logged in: the server has no users; run zkctl user add on its host, then \
             restart the server",
        );
    }
    let rows = identities.into_iter().map(|(scheme, user)| vec![json!(scheme), json!(user)]);
    ctx.printer.rows(&["scheme", "user"], rows.collect())
}

pub fn add_auth(ctx: &mut CommandContext, args: &AddAuthArgs) -> Result<()> {
    ctx.conn()?.auth(&args.scheme, args.auth.as_bytes())
}
