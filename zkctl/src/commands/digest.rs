//! The `digest` command, which hashes a password for use in `digest` ACLs and `superDigest`.

use serde_json::json;
use sha1::{Digest as _, Sha1};

use crate::base::failure::Result;
use crate::base::password::{Password, user_name};
use crate::output::encoding::to_base64;
use crate::session::context::Context;

/// Prints NAME:HASH using SHA-1, the servers' default algorithm.
#[derive(Clone, Debug, clap::Args)]
pub struct Digest {
    /// The user name
    #[arg(value_parser = user_name)]
    pub name: String,
    #[command(flatten)]
    pub password: Password,
}

pub fn digest(ctx: &mut Context<'_>, args: &Digest) -> Result<()> {
    let hash = Sha1::digest(format!("{}:{}", args.name, args.password.read()?));
    ctx.printer.list(vec![json!(format!("{}:{}", args.name, to_base64(&hash)))])
}
