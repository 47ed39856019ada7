//! The files that turn the minimal image into the variant for existing deployments.
//!
//! The programs come unchanged from Debian, with their copyright notices. BusyBox is under the GPL,
//! so the image also contains its source, which then accompanies every copy of the image.

use std::path::Path;

use serde_json::{Value, json};

use crate::debian::DebianPackages;
use crate::host;

/// The BusyBox commands that get a link. The others can be run as `busybox NAME`.
const APPLETS: &str = "[ ash awk base64 basename cat chgrp chmod chown cmp cp cut date dd df diff \
    dirname du echo egrep env expr false fgrep find free grep gunzip gzip head hostname id ip kill \
    less ln ls md5sum mkdir mktemp mv netstat nproc nslookup od pidof ping printf ps pwd readlink \
    realpath rm rmdir sed seq sh sha256sum sleep sort stat sync tail tar tee telnet test timeout \
    top touch tr true uname uniq vi wc wget which whoami xargs yes zcat";

/// Each Debian package, the file that is taken from it, and the file's path in the image.
const PACKAGE_FILES: [[&str; 3]; 5] = [
    ["busybox", "bin/busybox", "usr/bin/busybox"],
    ["base-files", "common-licenses/GPL-2", "usr/share/common-licenses/GPL-2"],
    // Debian builds the nc of BusyBox without -z, -v and -q, which most health checks use.
    ["netcat-openbsd", "bin/nc.openbsd", "usr/bin/nc"],
    ["libbsd0", "libbsd.so.0", "usr/lib/libbsd.so.0"],
    ["libmd0", "libmd.so.0", "usr/lib/libmd.so.0"],
];

/// The paths in the image of the scripts from `packaging/oci/busybox`.
const SCRIPTS: [&str; 4] = [
    "docker-entrypoint.sh",
    "usr/bin/bash",
    "usr/bin/zkServer.sh",
    "usr/lib/zk-agent/environment.sh",
];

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

/// Adds the variant's files to the tree of the minimal image. `root` is the repository.
pub fn add_to_image(image: &Path, root: &Path, system: &DebianPackages) -> Result<(), String> {
    for [package, file, destination] in PACKAGE_FILES {
        let unpacked = system.unpack(package)?;
        let source = host::entries_below(&unpacked)?.into_iter().find(|path| path.ends_with(file));
        let source = source.ok_or_else(|| format!("the package {package} has no {file}"))?;
        install(&source, &image.join(destination))?;
        let copyright = format!("usr/share/doc/{package}/copyright");
        install(&unpacked.join(&copyright), &image.join(&copyright))?;
    }
    system.download_source("busybox", &image.join("usr/share/doc/busybox/source"))?;

    for script in SCRIPTS.map(|path| image.join(path)) {
        let name = script.file_name().expect("every script has a name");
        install(&root.join("packaging/oci/busybox").join(name), &script)?;
        host::set_mode(&script, 0o755)?;
    }
    for applet in APPLETS.split_whitespace() {
        host::symlink(&image.join("usr/bin"), "busybox", applet)?;
    }
    for (link, target) in LINKS {
        create_parent(&image.join(link))?;
        host::symlink(image, target, link)?;
    }
    host::create_dir_all(&image.join("tmp"))?;
    host::set_mode(&image.join("tmp"), 0o1777)
}

/// Changes the runtime configuration of the minimal image into that of the variant.
pub fn adjust_config(config: &mut Value) {
    config["Entrypoint"] = json!([ENTRY_POINT]);
    config["Cmd"] = json!(["zkServer.sh", "start-foreground"]);
    // Health checks for the official image often call ./bin/zkServer.sh.
    config["WorkingDir"] = json!("/");
    let licenses = &mut config["Labels"]["org.opencontainers.image.licenses"];
    let minimal = licenses.as_str().expect("the minimal image names its licenses");
    *licenses = json!(format!("{minimal} AND GPL-2.0-only AND BSD-3-Clause"));
}

fn install(source: &Path, destination: &Path) -> Result<(), String> {
    create_parent(destination)?;
    host::copy(source, destination)
}

fn create_parent(path: &Path) -> Result<(), String> {
    host::create_dir_all(path.parent().expect("the path is inside the image"))
}
