//! The `create` command, which creates a znode.

use serde_json::json;
use zk_wire::Acl;
use zk_wire::path::child;

use crate::base::duration;
use crate::base::failure::{Result, misuse};
use crate::output::acl_text;
use crate::output::printer::print_notice;
use crate::session::context::CommandContext;
use crate::tree::create_mode::mode_from_flags;
use crate::tree::znode::{DataArgs, create_parents};

/// Creates a znode and prints its path.
#[derive(Clone, Debug, clap::Args)]
pub struct CreateArgs {
    /// The znode
    pub path: String,
    #[command(flatten)]
    pub data: DataArgs,
    /// ACL of the new znode, as scheme:id:perms,... (default: open to everyone)
    #[arg(value_name = "ACL")]
    pub acl_word: Option<String>,
    /// The ACL of the new znode. Use this form if you give no DATA argument
    #[arg(long, value_name = "ACL", conflicts_with = "acl_word")]
    pub acl: Option<String>,
    /// Create an ephemeral znode, which is deleted when the session ends. Outside the shell, the
    /// session ends as soon as this command exits
    #[arg(short = 'e', long)]
    pub ephemeral: bool,
    /// Append a sequence number to the name
    #[arg(short = 's', long)]
    pub sequential: bool,
    /// Create a container znode, which is deleted after its last child is deleted
    #[arg(short = 'c', long, conflicts_with_all = ["ephemeral", "sequential"])]
    pub container: bool,
    /// Delete the znode once it has no children and has been unchanged for this long, such as 5s. A
    /// bare number means milliseconds
    #[arg(short = 't', long, value_name = "TIME", value_parser = duration::millis)]
    #[arg(conflicts_with_all = ["ephemeral", "container"])]
    pub ttl: Option<i64>,
    /// Create missing parents as empty persistent znodes
    #[arg(short = 'p', long)]
    pub parents: bool,
}

/// Works like [`create`], except that `-p` accepts an existing znode if only a path is given.
pub fn mkdir(ctx: &mut CommandContext, args: &CreateArgs) -> Result<()> {
    let is_plain = [&args.data.data, &args.data.file, &args.acl].iter().all(|it| it.is_none())
        && !(args.ephemeral || args.container || args.ttl.is_some());
    match create(ctx, args) {
        Err(failure) if failure.is_node_exists() && args.parents && is_plain => Ok(()),
        result => result,
    }
}

pub fn create(ctx: &mut CommandContext, args: &CreateArgs) -> Result<()> {
    // A sequential znode may have an empty prefix. For example, `/a/` creates `/a/0000000000`.
    let has_empty_prefix = args.sequential && args.path.ends_with('/');
    let mut path = ctx.path(&args.path)?;
    if has_empty_prefix {
        path = child(&path, "");
    }
    let acl = match args.acl.as_ref().or(args.acl_word.as_ref()) {
        Some(text) => acl_text::parse(text)?,
        None => Acl::open(),
    };
    // Default to empty data rather than null, which many clients do not expect.
    let data = args.data.read(ctx.cwd.is_some())?.unwrap_or_default();

    let conn = ctx.conn()?;
    // The server would append the number to the name of the chroot itself.
    if has_empty_prefix && path == "/" && !conn.chroot().is_empty() {
        return misuse(
            "create -s /: the znode would be outside the chroot; add a prefix, such as /item-",
        );
    }
    if args.parents {
        create_parents(&conn, &path)?;
    }
    let mode = mode_from_flags(args.ttl, args.container, args.ephemeral, args.sequential);
    let created = conn.create(&path, Some(&data), &acl, mode)?;
    if args.ephemeral && ctx.cwd.is_none() {
        print_notice(&format!(
            "{created} is ephemeral and is deleted when this command exits; use zkctl shell to \
             keep it"
        ));
    }
    ctx.printer.list(vec![json!(created)])
}
