//! The files that turn the minimal image into the variant for existing deployments.
//!
//! The programs and libraries come unchanged from Debian. The image also contains the source of
//! BusyBox. The other sources are too large for that, and are a separate file of the release.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::architecture::Architecture;
use crate::builder::WorkspaceBuilder;
use crate::debian::DebianPackages;
use crate::elf::LinkRequirements;
use crate::host;
use crate::system_component::{self, SystemComponent};

/// Each Debian package, the file that is taken from it, the file's path in the image, and its
/// license.
const PROGRAMS: [[&str; 4]; 3] = [
    ["busybox", "bin/busybox", "usr/bin/busybox", "GPL-2.0-only"],
    ["bash", "bin/bash", "usr/bin/bash", "GPL-3.0-or-later"],
    // Debian builds the nc of BusyBox without -z, -v and -q, which most health checks use.
    ["netcat-openbsd", "bin/nc.openbsd", "usr/bin/nc", "BSD-3-Clause"],
];

/// Each Debian package, the library that is taken from it, and its license.
const LIBRARIES: [[&str; 3]; 9] = [
    ["libbsd0", "libbsd.so.0", "BSD-2-Clause AND BSD-3-Clause AND ISC AND MIT"],
    ["libmd0", "libmd.so.0", "BSD-2-Clause AND BSD-3-Clause AND ISC AND Beerware"],
    ["libtinfo6", "libtinfo.so.6", "X11"],
    // zk-agent and zkctl load this library for Kerberos, and it needs the remaining ones.
    ["libgssapi-krb5-2", "libgssapi_krb5.so.2", "MIT"],
    ["libkrb5-3", "libkrb5.so.3", "MIT"],
    ["libk5crypto3", "libk5crypto.so.3", "MIT"],
    ["libkrb5support0", "libkrb5support.so.0", "MIT"],
    ["libcom-err2", "libcom_err.so.2", "MIT"],
    ["libkeyutils1", "libkeyutils.so.1", "LGPL-2.0-or-later"],
];

const BASH_ENV: &str = "usr/lib/zk-agent/bash-env.sh";

/// The paths in the image of the scripts from `packaging/oci/busybox`.
const SCRIPTS: [&str; 4] =
    ["docker-entrypoint.sh", BASH_ENV, "usr/bin/zkServer.sh", "usr/lib/zk-agent/environment.sh"];

/// The paths at which other images have their programs, and the target of each link.
const LINKS: [(&str, &str); 6] = [
    ("bin", "usr/bin"),
    ("etc/confluent/docker/run", ENTRY_POINT),
    ("opt/bitnami/scripts/zookeeper/entrypoint.sh", ENTRY_POINT),
    ("opt/bitnami/scripts/zookeeper/run.sh", ENTRY_POINT),
    ("opt/bitnami/zookeeper/bin/zkCli.sh", "/usr/bin/zkCli.sh"),
    ("opt/bitnami/zookeeper/bin/zkServer.sh", "/usr/bin/zkServer.sh"),
];

const ENTRY_POINT: &str = "/docker-entrypoint.sh";

/// Adds the variant's files to the tree of the minimal image, and returns their packages.
pub fn add_to_image(
    image: &Path,
    builder: &WorkspaceBuilder,
) -> Result<Vec<SystemComponent>, String> {
    let WorkspaceBuilder { root, target, toolchain, .. } = builder;
    let system = DebianPackages::new(toolchain.architecture()?, target);
    let mut components = Vec::new();
    for [package, file, destination, license] in PROGRAMS {
        host::copy(&find(&system, package, file)?, &image.join(destination))?;
        components.push(system_component::register_package(image, &system, package, license)?);
    }
    for [package, file, license] in LIBRARIES {
        host::copy(&find(&system, package, file)?, &image.join("usr/lib").join(file))?;
        components.push(system_component::register_package(image, &system, package, license)?);
    }
    system.copy_source(&system.record("busybox")?, &image.join("usr/share/doc/busybox/source"))?;

    for script in SCRIPTS.map(|path| image.join(path)) {
        let name = script.file_name().expect("every script has a name");
        host::copy(&root.join("packaging/oci/busybox").join(name), &script)?;
        host::set_mode(&script, 0o755)?;
    }
    let programs = image.join("usr/bin");
    for applet in list_applets(target)?.lines() {
        if !programs.join(applet).exists() {
            host::symlink(&programs, "busybox", applet)?;
        }
    }
    for (link, target) in LINKS {
        host::symlink(image, target, link)?;
    }
    host::create_dir_all(&image.join("tmp"))?;
    host::set_mode(&image.join("tmp"), 0o1777)?;
    Ok(components)
}

/// Changes the runtime configuration of the minimal image into that of the variant.
pub fn adjust_config(config: &mut Value) {
    config["Entrypoint"] = json!([ENTRY_POINT]);
    config["Cmd"] = json!(["zkServer.sh", "start-foreground"]);
    // Health checks for the official image often call ./bin/zkServer.sh.
    config["WorkingDir"] = json!("/");
    let variables = config["Env"].as_array_mut().expect("the minimal image sets PATH");
    variables.push(json!(format!("BASH_ENV=/{BASH_ENV}")));
}

/// Returns the BusyBox commands, one per line. Debian enables the same ones on all architectures.
fn list_applets(target: &Path) -> Result<String, String> {
    let native = DebianPackages::new(Architecture::host()?, target);
    let busybox = find(&native, "busybox", "bin/busybox")?;
    // This machine's C library may be too old for the program, so it runs on Debian's.
    let libraries = native.unpack("libc6")?.join("lib").join(native.architecture.multiarch());
    let loader = LinkRequirements::read(&busybox)?.interpreter.ok_or("busybox has no loader")?;
    let mut list = Command::new(libraries.join(Path::new(&loader).file_name().unwrap_or_default()));
    list.arg("--library-path").arg(&libraries);
    host::output(list.arg(busybox).arg("--list"))
}

fn find(system: &DebianPackages, package: &str, file: &str) -> Result<PathBuf, String> {
    let entries = host::entries_below(&system.unpack(package)?)?;
    let found = entries.into_iter().find(|path| path.ends_with(file));
    found.ok_or_else(|| format!("the package {package} has no {file}"))
}
