//! Locates third-party software for tests.
//!
//! A test fails if software that it needs is missing, so such tests are not part of a plain `cargo
//! test`.

use std::path::PathBuf;

/// The ZooKeeper server from Debian's `libzookeeper-java` package.
const DEBIAN_JAR: &str = "/usr/share/java/zookeeper.jar";

/// The logging backend from `libslf4j-java`, on which Debian's ZooKeeper package depends.
const DEBIAN_LOG_JAR: &str = "/usr/share/java/slf4j-simple.jar";

/// A ZooKeeper release that tests can run against.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ZooKeeperRelease {
    /// ZooKeeper 3.8 from the Debian package.
    Debian38,
    /// The release that `tests/pom.xml` names, from `$ZKPEER/zookeeper`.
    Current,
    /// A release under `$ZKPEER/zk-older`, such as "3.5.10".
    Older(&'static str),
}

impl ZooKeeperRelease {
    /// The reference release for the 3.8 series. Debian only packages 3.8.0.
    pub const LATEST_38: ZooKeeperRelease = ZooKeeperRelease::Older("3.8.6");
    /// The reference release for the 3.9 series.
    pub const LATEST_39: ZooKeeperRelease = ZooKeeperRelease::Older("3.9.7");
}

/// Returns the directory in which `tests/setup.sh` installs third-party software.
pub fn peer_root() -> PathBuf {
    std::env::var_os("ZKPEER").map_or_else(|| PathBuf::from("/opt/zkpeer"), PathBuf::from)
}

/// Returns the directory with the jars of [`ZooKeeperRelease::Current`] and its libraries.
pub fn current_jars() -> PathBuf {
    installed(peer_root().join("zookeeper"))
}

/// Returns the Java class path of a release.
pub fn class_path(release: ZooKeeperRelease) -> String {
    match release {
        ZooKeeperRelease::Debian38 => {
            format!("{}:{DEBIAN_LOG_JAR}", installed(DEBIAN_JAR).display())
        }
        ZooKeeperRelease::Current => format!("{}/*", current_jars().display()),
        ZooKeeperRelease::Older(name) => {
            let release_dir = installed(peer_root().join("zk-older").join(name));
            let jars =
                std::fs::read_dir(current_jars()).expect("cannot list the directory").flatten();
            let libraries =
                jars.filter(|jar| !jar.file_name().to_string_lossy().starts_with("zookeeper"));
            libraries.fold(format!("{}/*", release_dir.display()), |class_path, jar| {
                format!("{class_path}:{}", jar.path().display())
            })
        }
    }
}

/// Returns the JVM option that speeds up startup with a class data sharing archive, if
/// `tests/setup.sh` has created one for `release`.
pub fn class_archive(release: ZooKeeperRelease) -> Option<String> {
    let archive = peer_root().join("zookeeper.jsa");
    let is_available = release == ZooKeeperRelease::Current && archive.exists();
    is_available.then(|| format!("-XX:SharedArchiveFile={}", archive.display()))
}

/// Searches for a program in `PATH` and then in `/usr/sbin`, which is missing from some users'
/// `PATH`.
pub fn which(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let dirs = std::env::split_paths(&path).chain(["/usr/sbin".into()]);
    dirs.map(|dir| dir.join(name)).find(|file| file.is_file())
}

/// Returns the path of a required program, and panics if it is not installed.
pub fn tool(name: &str) -> PathBuf {
    which(name).unwrap_or_else(|| panic!("{name} is missing; tests/setup.sh installs it"))
}

/// Returns `path` after asserting that the file or directory exists.
pub fn installed(path: impl Into<PathBuf>) -> PathBuf {
    let path = path.into();
    assert!(path.exists(), "{} is missing; tests/setup.sh installs it", path.display());
    path
}

/// Returns whether C programs should also run under Valgrind. The CI gate sets
/// `ZK_TESTS_VALGRIND=no` to save time.
pub fn with_valgrind() -> bool {
    std::env::var("ZK_TESTS_VALGRIND").as_deref() != Ok("no")
}
