//! Arranges all packaged files in their installed layout, for `cargo xtask deb`, `rpm` and
//! `tarball`.
//!
//! Binaries and shared objects keep their debug information; the packaging splits it off.

use std::path::{Path, PathBuf};
use std::process::Command;

use crate::builder::{BuildOptions, DIST, PROGRAMS, WorkspaceBuilder};
use crate::{capi, crates, documentation, dropin, host, library, licences};

/// The paths and names that differ between distributions.
pub struct InstallLayout {
    /// The prefix in the pkg-config file.
    pub prefix: &'static str,
    /// The library directory, relative to `/usr`.
    pub libdir: String,
    /// The directory of systemd units, or `None` to leave out the service and its configuration.
    pub units: Option<&'static str>,
    /// The directory for zsh completions.
    pub zsh: &'static str,
    /// The name of the package that contains the headers.
    pub development: &'static str,
    /// The name of a package's README.
    pub readme: &'static str,
    /// The date in the manual pages.
    pub date: String,
}

#[derive(clap::Args)]
pub struct PackageOptions {
    /// The output directory. Packages that it already contains are removed
    #[arg(long, value_name = "DIR")]
    pub out: Option<PathBuf>,
    /// Override the version in the changelog, for testing upgrades
    #[arg(long)]
    pub version: Option<String>,
    #[command(flatten)]
    pub build: BuildOptions,
}

/// Runs a packaging tool, which is part of `package`. Its output is shown only if it fails.
pub fn run_packer(command: &mut Command, package: &str) -> Result<(), String> {
    let name = command.get_program().to_string_lossy().into_owned();
    let output =
        command.output().map_err(|error| format!("{name} (package {package}): {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    let text = [output.stdout, output.stderr].concat();
    Err(format!("{}\n{name}: {}", String::from_utf8_lossy(&text), output.status))
}

/// Builds everything into `out`, which must be empty or missing.
pub fn make(layout: &InstallLayout, out: &Path, builder: &WorkspaceBuilder) -> Result<(), String> {
    let root = &builder.root;
    let bin = builder.programs()?;
    let c_library = capi::CapiBuild {
        out: out.join("usr"),
        profile: DIST.to_owned(),
        prefix: layout.prefix.to_owned(),
        libdir: layout.libdir.clone(),
        debug: true,
    };
    capi::make(&c_library, builder)?;
    let stage = StagingTree { layout, out, root };
    stage.drop_in(builder)?;
    for name in PROGRAMS {
        stage.install(&bin.join(name), "usr/bin")?;
    }
    stage.completions(builder, &bin.join("zkctl"))?;
    stage.manuals(builder, &bin.join("zkctl"))?;
    if let Some(units) = layout.units {
        stage.systemd(units)?;
        stage.install(&root.join("packaging/config/zoo.cfg"), "etc/zk-agent")?;
        let needrestart = host::read(&root.join("packaging/config/needrestart.conf"))?;
        stage.write(&needrestart, "etc/needrestart/conf.d/zk-agent.conf")?;
        for script in host::files(&root.join("packaging/lib"))? {
            stage.install(&script, "usr/lib/zk-agent")?;
        }
    }
    stage.documents()
}

/// Adds the license texts of each package in `usr/share/licenses`.
pub fn add_licenses(
    layout: &InstallLayout,
    out: &Path,
    builder: &WorkspaceBuilder,
) -> Result<(), String> {
    let stage = StagingTree { layout, out, root: &builder.root };
    let linked = crates::linked([builder])?;
    for (package, name) in crates::by_package(layout.development) {
        let directory = format!("usr/share/licenses/{package}");
        stage.install(&builder.root.join("LICENSE"), &directory)?;
        let notice = licences::third_party_notice(&linked, name, false)?;
        stage.write(&notice, &format!("{directory}/THIRD-PARTIES"))?;
    }
    Ok(())
}

struct StagingTree<'a> {
    layout: &'a InstallLayout,
    out: &'a Path,
    root: &'a Path,
}

impl StagingTree<'_> {
    /// Copies a file into a directory of the staging tree, preserving its mode.
    fn install(&self, from: &Path, folder: &str) -> Result<(), String> {
        let name = from.file_name().ok_or_else(|| format!("{} is not a file", from.display()))?;
        host::copy(from, &self.out.join(folder).join(name))
    }

    fn write(&self, contents: &(impl AsRef<[u8]> + ?Sized), file: &str) -> Result<(), String> {
        host::write(&self.out.join(file), contents)
    }

    fn drop_in(&self, builder: &WorkspaceBuilder) -> Result<(), String> {
        let work = host::WorkDir::new(&builder.target, "packaged-dropin")?;
        let linked = work.path();
        dropin::make(linked, DIST, true, builder)?;
        let folder = format!("usr/{}/zkclient-compat", self.layout.libdir);
        for name in ["libzookeeper_mt.so.2", "libzookeeper_st.so.2"] {
            let file = format!("{name}.0.0");
            self.install(&linked.join(&file), &folder)?;
            host::symlink(&self.out.join(&folder), &file, name)?;
        }
        Ok(())
    }

    fn systemd(&self, unit_directory: &str) -> Result<(), String> {
        let units = ["service", "socket", "target", "slice", "timer"];
        for file in host::files(&self.root.join("systemd"))? {
            let extension = file.extension().unwrap_or_default().to_string_lossy().into_owned();
            match extension.as_str() {
                "catalog" => self.install(&file, "usr/lib/systemd/catalog")?,
                "sysusers" => {
                    self.write(&host::read(&file)?, "usr/lib/sysusers.d/zk-agent.conf")?;
                }
                // Older versions of systemd do not support these settings, so the generator enables
                // them only where they work.
                "conf" => self.install(&file, "usr/lib/zk-agent")?,
                "generator" => {
                    let folder = self.out.join("usr/lib/systemd/system-generators");
                    host::copy(&file, &folder.join("zk-agent-generator"))?;
                }
                kind if units.contains(&kind) => self.install(&file, unit_directory)?,
                _ => {}
            }
        }
        Ok(())
    }

    fn completions(&self, builder: &WorkspaceBuilder, zkctl: &Path) -> Result<(), String> {
        for (shell, folder, source, name) in [
            ("bash", "usr/share/bash-completion/completions", "zk-agent.bash", "NAME"),
            ("zsh", self.layout.zsh, "_zk-agent", "_NAME"),
            ("fish", "usr/share/fish/vendor_completions.d", "zk-agent.fish", "NAME.fish"),
        ] {
            let agent_script = host::read(&self.root.join("packaging/completions").join(source))?;
            let zkctl_script =
                host::output(builder.toolchain.runner(zkctl)?.args(["completions", shell]))?;
            for (program, text) in [("zk-agent", agent_script), ("zkctl", zkctl_script)] {
                self.write(&text, &format!("{folder}/{}", name.replace("NAME", program)))?;
            }
        }
        Ok(())
    }

    fn manuals(&self, builder: &WorkspaceBuilder, zkctl: &Path) -> Result<(), String> {
        let source = |name: &str| host::read(&self.root.join("packaging/man").join(name));
        for (file, text) in [
            ("man1/zkctl.1", host::output(builder.toolchain.runner(zkctl)?.arg("man"))?),
            ("man3/libzkclient.3", source("libzkclient.3")?),
            ("man5/zk-agent.cfg.5", source("zk-agent.cfg.5.in")?),
            ("man8/zk-agent.8", source("zk-agent.8")?),
        ] {
            let text = crate::manual::fill_template(&text, &self.layout.date);
            self.write(&text, &format!("usr/share/man/{file}"))?;
        }
        let functions = host::read(&self.root.join("libzkclient/capi/symbols.txt"))?;
        let section = self.out.join("usr/share/man/man3");
        for name in library::parse_symbols(&functions).into_iter().chain(["zkclient"]) {
            host::symlink(&section, "libzkclient.3", &format!("{name}.3"))?;
        }
        Ok(())
    }

    fn documents(&self) -> Result<(), String> {
        for (package, pages) in [
            ("zk-agent", documentation::SERVER),
            ("zkctl", documentation::COMMAND_LINE),
            (self.layout.development, documentation::DEVELOPMENT),
            ("libzkclient-compat", documentation::DROP_IN),
        ] {
            for (path, contents) in documentation::collect(self.root, pages)? {
                self.write(&contents, &format!("usr/share/doc/{package}/{path}"))?;
            }
        }
        let readme = host::read(&self.root.join("packaging/config/drop-in.README"))?;
        let readme = readme.replace("@LIBDIR@", &self.layout.libdir);
        self.write(&readme, &format!("usr/share/doc/libzkclient-compat/{}", self.layout.readme))
    }
}

/// Copies the packages with the extension `kind` to `out`, after removing any old ones there.
pub fn collect(from: &Path, kind: &str, out: &Path) -> Result<(), String> {
    host::create_dir_all(out)?;
    for old in host::files_of_kind(out, kind)? {
        std::fs::remove_file(&old).map_err(|error| format!("{}: {error}", old.display()))?;
    }
    let built = host::files_of_kind(from, kind)?;
    if built.is_empty() {
        return Err(format!("{} contains no .{kind} files", from.display()));
    }
    for file in built {
        let to = out.join(file.file_name().unwrap_or_default());
        host::copy(&file, &to)?;
        println!("{}", to.display());
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    #[test]
    fn an_upgrade_blames_the_configuration_only_for_exit_code_78() {
        let script = include_str!("../../lib/restart-after-upgrade");
        // Only the main loop runs, with mocks for everything that touches the host.
        let main_loop = script[script.find("for unit in").unwrap()..]
            .replace("/usr/lib/zk-agent/check-unit-config", "check");
        let mocks = "units() { echo unit; }; postpone() { echo postponed; }";
        for code in [1, 78] {
            let program = format!("{mocks}; check() {{ return {code}; }}; {main_loop}");
            let output = std::process::Command::new("sh").arg("-c").arg(program).output().unwrap();
            let advice = String::from_utf8(output.stderr).unwrap();
            assert_eq!(advice.contains("fix the configuration"), code == 78, "{advice}");
            assert_eq!(output.stdout, b"postponed\n");
        }
    }
}
