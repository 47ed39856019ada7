//! The CPU architectures of a release, and their names in different tools.

/// An architecture that the release toolchain can build for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, clap::ValueEnum)]
pub enum Architecture {
    #[value(alias = "x86_64")]
    Amd64,
    #[value(alias = "aarch64")]
    Arm64,
}

impl Architecture {
    /// Returns the architecture of this machine, or an error if releases do not cover it.
    pub fn host() -> Result<Architecture, String> {
        match std::env::consts::ARCH {
            "x86_64" => Ok(Architecture::Amd64),
            "aarch64" => Ok(Architecture::Arm64),
            other => Err(format!("this task needs an x86-64 or arm64 machine, not {other}")),
        }
    }

    /// Returns the name used in Debian packages and container images.
    pub fn debian_name(self) -> &'static str {
        match self {
            Architecture::Amd64 => "amd64",
            Architecture::Arm64 => "arm64",
        }
    }

    /// Returns the name that `uname -m` prints, which rpm and compilers also use.
    pub fn machine(self) -> &'static str {
        match self {
            Architecture::Amd64 => "x86_64",
            Architecture::Arm64 => "aarch64",
        }
    }

    pub fn rust_target(self) -> String {
        format!("{}-unknown-linux-gnu", self.machine())
    }

    /// Returns the name of the library directory under `/lib` and `/usr/lib` on Debian.
    pub fn multiarch(self) -> String {
        format!("{}-linux-gnu", self.machine())
    }
}
