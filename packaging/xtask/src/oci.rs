//! `cargo xtask oci`: writes container images to a tar archive, without Docker or a registry.
//!
//! The archive is an OCI image layout plus Docker's `manifest.json`, for `docker load`, `podman
//! load` and `skopeo copy oci-archive:`. With several architectures, the image's name refers to an
//! OCI index. `manifest.json` has no such concept, so there each tag ends in its architecture.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::{Value, json};

use crate::builder::BuildOptions;
use crate::busybox;
use crate::host::{self, WorkDir};
use crate::image::{ContainerImage, ImageVariant, SourceCommit, USER, VERSION};

const INDEX_TYPE: &str = "application/vnd.oci.image.index.v1+json";
const MANIFEST_TYPE: &str = "application/vnd.oci.image.manifest.v1+json";
const CONFIG_TYPE: &str = "application/vnd.oci.image.config.v1+json";
const LAYER_TYPE: &str = "application/vnd.oci.image.layer.v1.tar";

const SECOND_NS: u64 = 1_000_000_000;

#[derive(clap::Args)]
pub struct OciOptions {
    /// The archive to write [default: target/oci/zk-agent.tar or zk-agent-busybox.tar]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
    /// Use the programs in DIR instead of building them
    #[arg(long, value_name = "DIR")]
    binaries: Option<PathBuf>,
    /// The image's name and tag [default: zk-agent:VERSION or zk-agent:VERSION-busybox]
    #[arg(long, value_parser = name_with_tag)]
    name: Option<String>,
    /// The contents of the image
    #[arg(long, default_value = "minimal")]
    variant: ImageVariant,
    #[command(flatten)]
    build: BuildOptions,
}

pub fn run(options: OciOptions, root: &Path, target: &Path) -> Result<(), String> {
    let OciOptions { out, binaries, name, variant, build } = options;
    let builders = build.builders(root, target)?;
    if binaries.is_some() && builders.len() > 1 {
        return Err("--binaries holds one architecture; use --no-build for several".to_owned());
    }
    let out = out.unwrap_or_else(|| target.join(format!("oci/zk-agent{}.tar", variant.suffix())));
    let name = name.unwrap_or_else(|| variant.default_name());
    let commit = SourceCommit::of(root)?;
    let mut images = Vec::new();
    for builder in &builders {
        let image = ContainerImage::build(builder, variant, binaries.as_deref(), &commit)?;
        eprintln!("{name} of {} bytes", host::size_bytes(&image.layer())?);
        images.push(image);
    }
    write_archive(&images, &name, &commit, &out)?;
    println!("{}", out.display());
    Ok(())
}

/// Writes images of different architectures under one name into the archive `out`.
pub fn write_archive(
    images: &[ContainerImage],
    name: &str,
    commit: &SourceCommit,
    out: &Path,
) -> Result<(), String> {
    let work = WorkDir::at(out.with_extension(format!("partial-{}", std::process::id())))?;
    let layout = work.path();
    host::create_dir_all(&layout.join("blobs/sha256"))?;
    let mut manifests = Vec::new();
    let mut docker_entries = Vec::new();
    for image in images {
        let architecture = image.architecture;
        let layer = StoredBlob::from_file(layout, LAYER_TYPE, &image.layer())?;
        let config = json!({
            "created": commit.created,
            "architecture": architecture,
            "os": "linux",
            "config": runtime_config(image, commit),
            "rootfs": {"type": "layers", "diff_ids": [layer.descriptor["digest"]]},
            "history": [{"created": commit.created, "created_by": "cargo xtask oci"}],
        });
        let config = StoredBlob::from_json(layout, CONFIG_TYPE, &config)?;
        let manifest = json!({
            "schemaVersion": 2,
            "mediaType": MANIFEST_TYPE,
            "config": config.descriptor,
            "layers": [layer.descriptor],
        });
        let mut manifest = StoredBlob::from_json(layout, MANIFEST_TYPE, &manifest)?.descriptor;
        manifest["platform"] = json!({"architecture": architecture, "os": "linux"});
        manifests.push(manifest);
        let tag =
            if images.len() == 1 { name.to_owned() } else { format!("{name}-{architecture}") };
        docker_entries
            .push(json!({"Config": config.path, "RepoTags": [tag], "Layers": [layer.path]}));
    }
    let mut named = match manifests.as_slice() {
        [single] => single.clone(),
        several => StoredBlob::from_json(layout, INDEX_TYPE, &index(several))?.descriptor,
    };
    named["annotations"] = json!({
        "io.containerd.image.name": qualified_name(name),
        "org.opencontainers.image.ref.name": name.rsplit(':').next(),
    });
    let archive = layout.join("archive.tar");
    let mut tar = commit.tar(layout, &archive, 0, 0);
    tar.args(["--mode=u=rwX,go=rX", "blobs"]);
    for (file, contents) in [
        ("index.json", index(&[named])),
        ("manifest.json", docker_entries.into()),
        ("oci-layout", json!({"imageLayoutVersion": "1.0.0"})),
    ] {
        host::write(&layout.join(file), &contents.to_string())?;
        tar.arg(file);
    }
    host::run(&mut tar)?;
    host::rename(&archive, out)
}

/// Returns the settings for the container engine, such as the entry point.
fn runtime_config(image: &ContainerImage, commit: &SourceCommit) -> Value {
    let mut config = json!({
        "User": format!("{USER}:{USER}"),
        "Env": ["PATH=/usr/bin"],
        "WorkingDir": "/data",
        "Entrypoint": ["/usr/bin/zk-agent", "container"],
        "StopSignal": "SIGTERM",
        "ExposedPorts": {"2181/tcp": {}, "2888/tcp": {}, "3888/tcp": {}},
        "Volumes": {"/data": {}, "/datalog": {}},
        "Healthcheck": {
            "Test":["CMD", "/usr/bin/zk-agent", "container", "health"],
            "Interval": 10 * SECOND_NS,
            "Timeout": 5 * SECOND_NS,
            "StartPeriod": 30 * SECOND_NS,
            "Retries": 3,
        },
        "Labels": {
            "org.opencontainers.image.title": "zk-agent",
            "org.opencontainers.image.description": "ZooKeeper-compatible coordination server",
            "org.opencontainers.image.licenses": image.licenses,
            "org.opencontainers.image.authors": image.owner.maintainer,
            "org.opencontainers.image.url": image.owner.homepage,
            "org.opencontainers.image.source": image.owner.repository,
            "org.opencontainers.image.version": VERSION,
            "org.opencontainers.image.revision": commit.revision,
            "org.opencontainers.image.created": commit.created,
        },
    });
    if image.variant == ImageVariant::Busybox {
        busybox::adjust_config(&mut config);
    }
    config
}

fn index(manifests: &[Value]) -> Value {
    json!({"schemaVersion": 2, "mediaType": INDEX_TYPE, "manifests": manifests})
}

fn name_with_tag(name: &str) -> Result<String, &'static str> {
    // A colon before the last slash belongs to the registry's port.
    let has_tag = name.rfind(':') > name.rfind('/');
    if has_tag { Ok(name.to_owned()) } else { Err("no tag; give NAME:TAG") }
}

/// Expands a name as Docker and Kubernetes do before they look it up in containerd.
fn qualified_name(name: &str) -> String {
    let path = match name.split_once('/') {
        Some(("docker.io" | "index.docker.io", path)) => path,
        Some((host, _)) if host == "localhost" || host.contains(['.', ':']) => {
            return name.to_owned();
        }
        _ => name,
    };
    let namespace = if path.contains('/') { "" } else { "library/" };
    format!("docker.io/{namespace}{path}")
}

/// A file in the image layout, named after its SHA-256.
struct StoredBlob {
    /// The path relative to the layout.
    path: String,
    /// The OCI descriptor by which other files refer to it.
    descriptor: Value,
}

impl StoredBlob {
    fn from_file(layout: &Path, media_type: &str, file: &Path) -> Result<StoredBlob, String> {
        let report = host::output(Command::new("sha256sum").arg(file))?;
        let sum = report.split_whitespace().next().ok_or("sha256sum printed no checksum")?;
        let path = format!("blobs/sha256/{sum}");
        host::copy(file, &layout.join(&path))?;
        let descriptor = json!({
            "mediaType": media_type,
            "digest": format!("sha256:{sum}"),
            "size": host::size_bytes(file)?,
        });
        Ok(StoredBlob { path, descriptor })
    }

    fn from_json(layout: &Path, media_type: &str, value: &Value) -> Result<StoredBlob, String> {
        let file = layout.join("blob.json");
        host::write(&file, &value.to_string())?;
        StoredBlob::from_file(layout, media_type, &file)
    }
}

#[cfg(test)]
mod tests {
    use super::{name_with_tag, qualified_name};

    #[test]
    fn only_a_name_without_a_registry_belongs_to_docker_hub() {
        assert_eq!(qualified_name("zk:1.0"), "docker.io/library/zk:1.0");
        assert_eq!(qualified_name("docker.io/zk:1"), "docker.io/library/zk:1");
        assert_eq!(qualified_name("team/zk:1"), "docker.io/team/zk:1");
        for name in ["images.example.org/team/zk:1", "localhost/zk:1", "registry:5000/zk:1"] {
            assert_eq!(qualified_name(name), name);
        }
    }

    #[test]
    fn the_port_of_a_registry_is_not_a_tag() {
        assert!(name_with_tag("registry:5000/zk").is_err());
        assert!(name_with_tag("zk").is_err());
        assert!(name_with_tag("registry:5000/zk:1").is_ok());
        assert!(name_with_tag("zk:1").is_ok());
    }
}
