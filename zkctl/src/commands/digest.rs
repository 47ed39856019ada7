//! The `digest` command, which hashes a password for use in `digest` ACLs and `superDigest`.

use serde_json::json;
use sha1::{Digest as _, Sha1};

use crate::base::failure::Result;
use crate::base::password::{PasswordArgs, parse_user_name};
use crate::output::encoding::to_base64;
use crate::session::context::CommandContext;

/// Prints NAME:HASH using SHA-1, the servers' default algorithm.
#[derive(Clone, Debug, clap::Args)]
pub struct DigestArgs {
    /// The user name
    #[arg(value_parser = parse_user_name)]
    pub name: String,
    #[command(flatten)]
    pub password: PasswordArgs,
}

pub fn digest(ctx: &mut CommandContext, args: &DigestArgs) -> Result<()> {
    let hash = Sha1::digest(format!("{}:{}", args.name, args.password.read()?));
    ctx.printer.list(vec![json!(format!("{}:{}", args.name, to_base64(&hash)))])
}
