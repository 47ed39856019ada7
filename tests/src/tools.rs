//! Where other projects' software is. A test that needs some fails when it is missing, and is not part
//! of a plain `cargo test`.

use std::path::PathBuf;

/// Debian's server (package `libzookeeper-java`).
const DEBIAN_JAR: &str = "/usr/share/java/zookeeper.jar";

/// What prints its log (package `libslf4j-java`, which the server's needs).
const DEBIAN_LOG_JAR: &str = "/usr/share/java/slf4j-simple.jar";

/// The newest Apache release that a test can be held against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Release {
    /// 3.8, from Debian's package.
    Debian38,
    /// 3.9, the jars under `$ZKPEER/zk39`.
    Apache39,
    /// A release under `$ZKPEER/zk-older`, such as "3.5.10".
    Older(&'static str),
}

impl Release {
    /// The reference for the 3.8 line. Debian's package is 3.8.0.
    pub const LATEST_38: Release = Release::Older("3.8.6");
}

/// Where the jars of the peers are.
pub fn peer_root() -> PathBuf {
    std::env::var_os("ZKPEER").map_or_else(|| PathBuf::from("/opt/zkpeer"), PathBuf::from)
}

/// The Java class path of a release.
pub fn class_path(release: Release) -> String {
    match release {
        Release::Debian38 => format!("{}:{DEBIAN_LOG_JAR}", installed(DEBIAN_JAR).display()),
        Release::Apache39 => format!("{}/*", installed(peer_root().join("zk39")).display()),
        Release::Older(name) => {
            let release_dir = installed(peer_root().join("zk-older").join(name));
            let jars =
                std::fs::read_dir(installed(peer_root().join("zk39"))).expect("a folder").flatten();
            let libraries =
                jars.filter(|jar| !jar.file_name().to_string_lossy().starts_with("zookeeper"));
            libraries.fold(format!("{}/*", release_dir.display()), |class_path, jar| {
                format!("{class_path}:{}", jar.path().display())
            })
        }
    }
}

/// Has Java map the classes of a release instead of loading them, where `tests/setup.sh` has stored them.
pub fn class_archive(release: Release) -> Option<String> {
    let archive = peer_root().join("zk39.jsa");
    let is_available = release == Release::Apache39 && archive.exists();
    is_available.then(|| format!("-XX:SharedArchiveFile={}", archive.display()))
}

/// The first executable of that name on the path, or in `/usr/sbin`, which not every user's path has.
pub fn which(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let dirs = std::env::split_paths(&path).chain(["/usr/sbin".into()]);
    dirs.map(|dir| dir.join(name)).find(|file| file.is_file())
}

/// A program that the test cannot do without.
pub fn tool(name: &str) -> PathBuf {
    which(name).unwrap_or_else(|| panic!("{name} is missing; tests/setup.sh installs it"))
}

/// A file or folder that the test cannot do without.
pub fn installed(path: impl Into<PathBuf>) -> PathBuf {
    let path = path.into();
    assert!(path.exists(), "{} is missing; tests/setup.sh installs it", path.display());
    path
}

/// Whether C programs run once more under valgrind. The gate saves that time by `ZK_TESTS_VALGRIND=no`.
pub fn with_valgrind() -> bool {
    std::env::var("ZK_TESTS_VALGRIND").as_deref() != Ok("no")
}
