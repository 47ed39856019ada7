#!/usr/bin/env python3
"""usage: files.py RELEASE_DIRECTORY XTASK [REPOSITORIES_DIRECTORY]

Goal: a release has every download for both architectures, and none of them needs more than glibc 2.28.
The images stay small, and every component has its license, its entry in the SBOM and, if required, its source.
Method: all packages are unpacked and inspected with readelf. skopeo selects each architecture from the combined images,
whose programs are then run. Finally, xtask is given a program that needs a newer glibc, and a wrong tag.
"""

import json
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
from installation import TOOLCHAIN, TOP, only, run

DEBIAN_NAMES = {"x86_64": "amd64", "aarch64": "arm64"}
READELF_NAMES = {"x86_64": "X86-64", "aarch64": "AArch64"}
PACKAGES = ("zk-agent", "zkctl", "libzkclient1", "libzkclient-compat")
BINARIES = ("bin/zk-agent", "bin/zkctl", "libzkclient.so.1", "libzookeeper_mt.so.2", "libzookeeper_st.so.2")
SHELL_PACKAGES = ("bash", "libtinfo6", "busybox", "netcat-openbsd", "libbsd0", "libmd0")
KERBEROS_PACKAGES = ("libgssapi-krb5-2", "libkrb5-3", "libk5crypto3", "libkrb5support0", "libcom-err2", "libkeyutils1")
IMAGE_BYTES_MAX = {"": 25_000_000, "-busybox": 32_000_000}


def newest_glibc_minor(text: str) -> int:
    return max(map(int, re.findall(r"GLIBC_2\.(\d+)", text)))


def check_tree(tree: Path, machine: str) -> None:
    for name in BINARIES:
        file = only(tree, f"**/{name}")
        report = run("readelf", "--wide", "--file-header", "--sections", "--version-info", file)
        assert READELF_NAMES[machine] in report, f"{file} is not built for {machine}"
        assert newest_glibc_minor(report) <= 28, f"{file} needs a newer glibc"
        assert ".debug_line" not in report, f"{file} is not stripped"
        assert bytes(TOOLCHAIN) not in file.read_bytes(), f"{file} contains the path of the toolchain"
    assert READELF_NAMES[machine] in run("readelf", "--file-header", only(tree, "**/libzkclient.a"))


def check_packages(release: Path, repositories: Path, machine: str, work: Path) -> None:
    trees = {kind: work / f"{kind}-{machine}" for kind in ("deb", "rpm", "tar")}
    for tree in trees.values():
        tree.mkdir()
    for name in (*PACKAGES, "libzkclient-dev*"):
        deb = only(release, f"{name}_*_{DEBIAN_NAMES[machine]}.deb")
        rpm = only(release, f"{name}-[0-9]*.{machine}.rpm")
        run("dpkg-deb", "--extract", deb, trees["deb"])
        run("sh", "-c", 'rpm2cpio "$0" | cpio --extract --make-directories --directory "$1"', rpm, trees["rpm"])
        if name in PACKAGES:
            assert "libc6 (>= 2.28)" in run("dpkg-deb", "--field", deb, "Depends"), deb
            assert newest_glibc_minor(run("rpm", "--query", "--requires", "--package", rpm)) <= 28, rpm
    run("tar", "-xf", only(release, f"zk-agent-*-{machine}-linux.tar.gz"), "-C", trees["tar"])
    for tree in trees.values():
        check_tree(tree, machine)
    index = repositories / f"apt/dists/stable/main/binary-{DEBIAN_NAMES[machine]}/Packages"
    assert set(re.findall(r"Architecture: (\w+)", index.read_text())) == {DEBIAN_NAMES[machine]}
    print(f"ok: .deb, .rpm and tarball for {machine}")


def check_notices(release: Path, image: Path, packages: set[str]) -> None:
    sbom = image / "usr/share/doc/zk-agent/sbom.cdx.json"
    release_sbom = only(release, "*.cdx.json")
    for document in (sbom, release_sbom):
        run(TOP / "tests/hosts/packages/sbom.sh", document, image / "usr/bin/zk-agent", image / "usr/bin/zkctl")
    for program in ("zk-agent", "zkctl"):
        assert (image / f"usr/share/licenses/{program}/LICENSE").read_text() == (TOP / "LICENSE").read_text()
        assert "rustls" in (image / f"usr/share/licenses/{program}/THIRD-PARTIES").read_text()

    components = json.loads(sbom.read_text())["components"]
    released = json.loads(release_sbom.read_text())["components"]
    assert all(component in released for component in components)
    debian = {part["name"]: part for part in components if part.get("purl", "").startswith("pkg:deb/")}
    assert set(debian) == packages, debian
    sources = run("tar", "-tf", only(release, "*-image-sources.tar"))
    for name, component in debian.items():
        notice = (image / f"usr/share/doc/{name}/copyright").read_text()
        for text in re.findall(r"usr/share/common-licenses/[\w.-]*\w", notice):
            assert (image / text).is_file(), f"{name} refers to the missing {text}"
        record = (image / "var/lib/dpkg/status.d" / name).read_text()
        assert f"Version: {component['version']}\n" in record, record
        if "GPL" in component["licenses"][0]["expression"]:
            [(source, version)] = re.findall(r"Source: (\S+) \((?:\d+:)?(.*)\)", record)
            assert f"/{source}_{version}.dsc" in sources and re.search(rf"/{source}_.*\.orig\.tar", sources), name


def check_image(release: Path, suffix: str, machine: str, work: Path) -> None:
    combined = only(release, f"zk-agent-*[0-9]{suffix}-multiarch.oci.tar")
    single = only(release, f"zk-agent-*[0-9]{suffix}-{machine}.oci.tar")
    image = work / f"image{suffix}-{machine}"
    run("skopeo", "--override-arch", DEBIAN_NAMES[machine], "copy", f"oci-archive:{combined}", f"dir:{image}")
    (layer,) = json.loads((image / "manifest.json").read_text())["layers"]
    assert layer["size"] <= IMAGE_BYTES_MAX[suffix], f"{single.name} has grown to {layer['size']} bytes"
    details = json.loads(run("skopeo", "inspect", f"docker-archive:{single}"))
    assert details["Architecture"] == DEBIAN_NAMES[machine], details
    assert details["Layers"] == [layer["digest"]], details
    run("tar", "-xf", image / layer["digest"].removeprefix("sha256:"), "-C", image)

    def run_inside(program: str, *arguments: str) -> str:
        if machine == "aarch64":
            return run("qemu-aarch64", "-L", image, image / "usr/bin" / program, *arguments)
        return run("chroot", image, f"/usr/bin/{program}", *arguments)

    for program in ("zk-agent", "zkctl"):
        assert run_inside(program, "--version").startswith(program)
    if suffix:
        assert run_inside("busybox", "uname", "-m").strip() == machine
        run_inside("nc", "-h")
        assert run_inside("bash", "-c", "echo $HOSTTYPE").strip() == machine
        links = {path.name for path in (image / "usr/bin").iterdir() if path.resolve().name == "busybox"}
        assert links | {"nc"} == {"busybox", *run_inside("busybox", "--list").split()}
    check_notices(release, image, {"libc6", *(SHELL_PACKAGES + KERBEROS_PACKAGES if suffix else ())})
    print(f"ok: {combined.name} for {machine}")


def check_refusals(xtask: str, work: Path) -> None:
    target = work / "target"
    programs = target / "x86_64-unknown-linux-gnu/dist"
    programs.mkdir(parents=True)
    source = work / "newer.c"
    source.write_text("int gettid(void); int main(void) { return gettid(); }\n")
    run("cc", source, "-o", programs / "zk-agent")
    environment = {**os.environ, "CARGO_TARGET_DIR": str(target), "ZK_TOOLCHAIN": str(TOOLCHAIN)}
    cases = {task: "gettid@GLIBC_2.30" for task in ("release", "deb", "rpm", "tarball", "oci", "publish")}
    for task, reason in {**cases, "publish --tag v0.0.0": "requires the tag"}.items():
        command = [xtask, *task.split(), "--arch", "amd64", "--no-build"]
        result = subprocess.run(command, env=environment, capture_output=True, text=True)
        assert result.returncode == 1 and reason in result.stderr, result
    print("ok: a newer glibc symbol and a wrong tag are refused")


def main() -> None:
    if len(sys.argv) not in (3, 4):
        sys.exit(__doc__)
    release = Path(sys.argv[1])
    repositories = Path(sys.argv[3]) if len(sys.argv) == 4 else release
    run("env", "--chdir", release, "sha256sum", "--check", "--strict", "SHA256SUMS")
    with tempfile.TemporaryDirectory() as directory:
        work = Path(directory)
        for machine in DEBIAN_NAMES:
            check_packages(release, repositories, machine, work)
            for suffix in ("", "-busybox"):
                check_image(release, suffix, machine, work)
        static = work / "static"
        static.mkdir()
        run("tar", "-xf", only(release, "zkctl-*-static.tar.gz"), "--strip-components=1", "-C", static)
        assert run("chroot", static, "/zkctl", "--version").startswith("zkctl")
        check_refusals(sys.argv[2], work)


if __name__ == "__main__":
    main()
