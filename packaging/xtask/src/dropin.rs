//! `cargo xtask dropin`: links the multithreaded and single-threaded replacements for ZooKeeper's C
//! client.
//!
//! Both are linked from one static library, and have the same SONAMEs and exported symbols as
//! ZooKeeper's libraries. `-Bsymbolic` must not be used, because programs hold their own copies of
//! the exported data objects.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::builder::{BuildOptions, DIST, DROP_IN, WorkspaceBuilder};
use crate::host::{self, WorkDir};
use crate::library::{self, LibrarySpec};

#[derive(clap::Args)]
pub struct DropInOptions {
    /// The output directory [default: target/dropin]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// Cargo's profile
    #[arg(long, default_value = DIST)]
    profile: String,
    #[command(flatten)]
    build: BuildOptions,
}

pub fn run(options: DropInOptions, root: &Path, target: &Path) -> Result<(), String> {
    let out = options.out.unwrap_or_else(|| target.join("dropin"));
    make(&out, &options.profile, false, &options.build.single(root, target)?)?;
    println!("{}", out.display());
    Ok(())
}

/// Links both libraries into `out`. If `debug` is set, the shared objects keep their debug
/// information.
pub fn make(
    out: &Path,
    profile: &str,
    debug: bool,
    builder: &WorkspaceBuilder,
) -> Result<(), String> {
    let WorkspaceBuilder { root, target, toolchain, .. } = builder;
    let work_dir = WorkDir::new(target, "dropin")?;
    let work = work_dir.path();
    host::create_dir_all(out)?;
    let archive = builder.build(profile, &[DROP_IN])?;
    let archive = archive.join("libzkdropin.a");
    let symbols = host::read(&root.join("libzkclient/dropin/symbols.txt"))?;
    for threads in [true, false] {
        let name = if threads { "zookeeper_mt" } else { "zookeeper_st" };
        let library = LibrarySpec {
            toolchain,
            name,
            abi: "2",
            version: "0.0",
            symbol_version: None,
            names: &exported(&symbols, threads),
            archive: &archive,
            objects: &compile(builder, work, name, threads)?,
            debug,
        };
        library.link_shared(out, work)?;
        library.link_static(out, work)?;
    }
    Ok(())
}

/// Compiles the C sources.
fn compile(
    builder: &WorkspaceBuilder,
    work: &Path,
    name: &str,
    threads: bool,
) -> Result<Vec<PathBuf>, String> {
    let root = &builder.root;
    let mut objects = Vec::new();
    for source in ["shim", "jute"] {
        let object = work.join(format!("{name}-{source}.o"));
        host::run(
            Command::new(builder.toolchain.c_tool("cc"))
                // C23, by the name that the compilers of the supported distributions also know.
                .args(["-std=gnu2x", "-g1", "-O2", "-fPIC", "-Wall", "-Wextra", "-Werror"])
                // Keep this machine's paths out of the object files.
                .arg("-ffile-prefix-map=.=/usr/src/zk-agent")
                .arg(format!("-ffile-prefix-map={}=/usr/src/zk-agent", root.display()))
                .args(builder.c_path_flags()?)
                .arg(format!("-DZKD_THREADED={}", u8::from(threads)))
                .args(["-I", "include/zookeeper", "-c", "-o"])
                .arg(&object)
                .arg(format!("libzkclient/dropin/{source}.c"))
                .current_dir(root),
        )?;
        objects.push(object);
    }
    Ok(objects)
}

/// Returns the symbols to export. The single-threaded library has no blocking calls.
fn exported(symbols: &str, threads: bool) -> Vec<&str> {
    let lines = library::parse_symbols(symbols)
        .into_iter()
        .filter(|line| threads || !line.starts_with("mt "));
    lines.map(|line| line.strip_prefix("mt ").unwrap_or(line)).collect()
}
