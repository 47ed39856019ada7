//! `cargo xtask header` and `cargo xtask capi`: the C library, its header, and its files for
//! pkg-config and CMake.
//!
//! cbindgen generates the header from `libzkclient/src/ffi`. It is committed, and `--check`
//! compares it. The library is linked from one static archive, and exports only the names in
//! `libzkclient/capi/symbols.txt`.

use std::path::{Path, PathBuf};

use crate::builder::{BuildOptions, C_API, DIST, WorkspaceBuilder};
use crate::host::{self, WorkDir};
use crate::library::{self, LibrarySpec};

/// The number in the SONAME. It changes when linked programs must be relinked.
const ABI: &str = "1";

/// The headers that are installed, by their paths below `include`.
const HEADERS: [&str; 4] =
    ["zkclient.h", "zkclient.hpp", "zkclient/types.hpp", "zkclient/recipes.hpp"];

/// The sections of the header, in order. Each entry holds a search string that identifies the
/// section's first item, and the section's heading.
const SECTIONS: &[(&str, &str)] = &[
    ("#define ZKC_OK ", "Result codes"),
    ("#define ZKC_PERM_READ ", "Permissions of an ACL"),
    ("#define ZKC_PERSISTENT ", "Modes of a new znode"),
    ("#define ZKC_EVENT_SESSION ", "Kinds of events"),
    ("#define ZKC_STATE_NOT_CONNECTED ", "States of a session (not result codes)"),
    ("#define ZKC_OPEN_READ_ONLY ", "Flags of a handle"),
    ("#define ZKC_OP_CREATE ", "Operations of a multi"),
    ("#define ZKC_WATCH_PERSISTENT ", "Kinds of watches"),
    ("#define ZKC_HELD ", "States of locks, contenders, registrations and caches"),
    ("#define ZKC_LOCK_EXCLUSIVE ", "Kinds of contenders"),
    ("#define ZKC_LOG_OFF ", "Levels of the log"),
    ("typedef struct zkc_cache_t ", "Handles, structs and callbacks"),
    ("zkc_strerror(int", "Error texts and the version"),
    ("void zkc_result_free(", "Results"),
    ("int32_t zkc_options_init(", "Connecting and sessions"),
    ("int32_t zkc_fd(", "The program's own event loop"),
    ("int32_t zkc_call_init(", "Completions and cancelling"),
    ("int32_t zkc_create(", "Znodes and their ACLs"),
    ("int32_t zkc_who_am_i(", "Identities and the members of the ensemble"),
    ("int32_t zkc_multi(", "Several operations at once"),
    ("int32_t zkc_add_watch(", "Persistent watches"),
    ("int32_t zkc_lock(", "Locks, semaphores and elections"),
    ("int32_t zkc_queue_put(", "Queues"),
    ("int32_t zkc_counter_add(", "Counters and barriers"),
    ("int32_t zkc_contender_open(", "Locks and elections without blocking"),
    ("int32_t zkc_registration_open(", "Service registrations"),
    ("int32_t zkc_cache_open(", "Caches of a subtree"),
    ("int32_t zkc_set_log(", "Logging"),
];

/// Writes `include/zkclient.h`, or with `--check` fails if it is stale.
pub fn header(check: bool, root: &Path) -> Result<(), String> {
    let file = root.join("include/zkclient.h");
    let generated = make_header(root)?;
    if !check {
        return host::write(&file, &generated);
    }
    let committed = std::fs::read_to_string(&file)
        .map_err(|error| format!("{}: {error}; run cargo xtask header", file.display()))?;
    if committed != generated {
        return Err(format!("{} is stale: run cargo xtask header", file.display()));
    }
    Ok(())
}

fn make_header(root: &Path) -> Result<String, String> {
    let folder = root.join("libzkclient");
    let config = cbindgen::Config::from_file(folder.join("cbindgen.toml"))
        .map_err(|error| format!("libzkclient/cbindgen.toml: {error}"))?;
    let mut builder = cbindgen::Builder::new().with_config(config);
    // The modules are listed in the order in which they should appear in the header.
    for name in [
        "codes",
        "failure",
        "types",
        "result",
        "registry",
        "options",
        "client",
        "call",
        "data",
        "multi",
        "watch",
        "status",
        "recipes",
        "contender",
        "registration",
        "cache",
        "logs",
    ] {
        builder = builder.with_src(folder.join(format!("src/ffi/{name}.rs")));
    }
    let bindings = builder.generate().map_err(|error| format!("cbindgen: {error}"))?;
    let mut bytes = Vec::new();
    bindings.write(&mut bytes);
    let header = String::from_utf8(bytes)
        .map_err(|error| format!("cbindgen: {error}"))?
        .replace("@MAJOR@", env!("CARGO_PKG_VERSION_MAJOR"))
        .replace("@MINOR@", env!("CARGO_PKG_VERSION_MINOR"))
        .replace("@PATCH@", env!("CARGO_PKG_VERSION_PATCH"));
    with_sections(&header)
}

/// Inserts the section headings and replaces `@CONTENTS@` with a table of contents.
fn with_sections(header: &str) -> Result<String, String> {
    let mut output = String::new();
    let mut rest = header;
    let mut contents = Vec::new();
    for (number, (first, heading)) in (1..).zip(SECTIONS) {
        // An item begins with its comment, after an empty line.
        let begin =
            rest.find(first).and_then(|offset| rest[..offset].rfind("\n\n")).ok_or_else(|| {
                format!("cannot find {first:?}, which starts section {heading:?}; update SECTIONS")
            })?;
        let rule = "=".repeat(90);
        output += &format!("{}\n\n// {rule}\n// {number}. {heading}\n// {rule}", &rest[..begin]);
        rest = &rest[begin..];
        contents.push(format!(" *   {number:2}. {heading}"));
    }
    Ok((output + rest).replace("@CONTENTS@", &contents.join("\n")))
}

/// The options of a build of the C library.
pub struct CapiBuild {
    /// The output directory, which is laid out like an installation prefix.
    pub out: PathBuf,
    /// The cargo profile to build with.
    pub profile: String,
    /// The installation prefix written to the pkg-config and CMake files.
    pub prefix: String,
    /// The library directory relative to the prefix, such as `lib` or `lib/x86_64-linux-gnu`.
    pub libdir: String,
    /// Whether the shared object keeps its debug information.
    pub debug: bool,
}

#[derive(clap::Args)]
pub struct CapiOptions {
    /// The output directory [default: target/capi]
    #[arg(long, value_name = "DIR")]
    out: Option<PathBuf>,
    /// The prefix in the pkg-config file [default: the output directory]
    #[arg(long)]
    prefix: Option<String>,
    /// The library directory below the prefix
    #[arg(long, value_name = "DIR", default_value = "lib")]
    libdir: String,
    /// Cargo's profile
    #[arg(long, default_value = DIST)]
    profile: String,
    #[command(flatten)]
    build: BuildOptions,
}

pub fn run(options: CapiOptions, root: &Path, target: &Path) -> Result<(), String> {
    let out = options.out.unwrap_or_else(|| target.join("capi"));
    let prefix = options.prefix.filter(|prefix| !prefix.is_empty());
    let build = CapiBuild {
        prefix: prefix.unwrap_or_else(|| out.to_string_lossy().into_owned()),
        out,
        profile: options.profile,
        libdir: options.libdir,
        debug: false,
    };
    make(&build, &options.build.single(root, target)?)?;
    println!("{}", build.out.display());
    Ok(())
}

/// Builds and links the library, and writes its files.
pub fn make(build: &CapiBuild, builder: &WorkspaceBuilder) -> Result<(), String> {
    let WorkspaceBuilder { root, target, toolchain, .. } = builder;
    let lib = build.out.join(&build.libdir);
    let include = build.out.join("include");
    let work_dir = WorkDir::new(target, "capi")?;
    let work = work_dir.path();
    for folder in [&include.join("zkclient"), &lib.join("pkgconfig"), &lib.join("cmake/zkclient")] {
        host::create_dir_all(folder)?;
    }
    let built = builder.build(&build.profile, &[C_API])?;
    for header in HEADERS {
        host::copy(&root.join("include").join(header), &include.join(header))?;
    }
    let folder = root.join("libzkclient/capi");
    let symbols = host::read(&folder.join("symbols.txt"))?;
    let library = LibrarySpec {
        toolchain,
        name: "zkclient",
        abi: ABI,
        version: env!("CARGO_PKG_VERSION"),
        symbol_version: Some("ZKCLIENT_1"),
        names: &library::parse_symbols(&symbols),
        archive: &built.join("libzkcapi.a"),
        objects: &[],
        debug: build.debug,
    };
    library.link_shared(&lib, work)?;
    library.link_static(&lib, work)?;
    for (from, to) in [
        ("zkclient.pc.in", "pkgconfig/zkclient.pc"),
        ("zkclient-config.cmake.in", "cmake/zkclient/zkclient-config.cmake"),
        ("zkclient-config-version.cmake.in", "cmake/zkclient/zkclient-config-version.cmake"),
    ] {
        let text = host::read(&folder.join(from))?;
        let text = text.replace("@PREFIX@", &build.prefix).replace("@LIBDIR@", &build.libdir);
        let text = text.replace("@UP@", &"../".repeat(build.libdir.split('/').count()));
        host::write(&lib.join(to), &text.replace("@VERSION@", env!("CARGO_PKG_VERSION")))?;
    }
    Ok(())
}
