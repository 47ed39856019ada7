#!/usr/bin/env python3
"""usage: arm64_units.py [CARGO_TEST_ARGUMENT..]

Goal: the unit tests of all released crates pass on arm64.
Method: the release toolchain cross-compiles them, and qemu-user runs them on glibc 2.28.
"""

import os
import subprocess
import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "lib"))
from installation import TOOLCHAIN, TOP, only

TARGET = "aarch64-unknown-linux-gnu"
CRATES = ("zk-wire", "zk-status", "zk-secure", "zk-config", "zk-core", "zk-agent", "zkclient", "zkctl")
SKIPPED = (
    # It executes its own binary, which would require registering the emulator with the kernel.
    "sigbus_in_a_map_is_a_disk_error",
    # These four exhaustive searches are too slow under emulation.
    "disk::tests::crash::",
    # qemu-user does not pass on SO_MEMINFO, the memory fields of /proc/self/stat, or NETLINK_SOCK_DIAG.
    "a_check_within_the_share_does_not_delay_the_next_one",
    "a_client_that_is_disconnected_for_its_unread_replies_counts_as_refused",
    "a_flush_ends_when_the_journal_has_read_everything",
    "a_growing_tree_reduces_the_share",
    "a_local_address_is_trusted_only_if_a_trusted_user_owns_the_connection",
    "only_as_many_slow_readers_as_necessary_are_disconnected",
    "readers_that_catch_up_stay_connected",
    "scarce_memory_is_noticed_without_new_output",
    "sys::socket_memory::",
    "the_fields_are_the_right_ones",
    "only_an_open_socket_has_an_owner",
)


def main() -> int:
    tools = f"{TOOLCHAIN}/bin/aarch64-conda-linux-gnu"
    libgcc = only(TOOLCHAIN, "lib/gcc/aarch64-*/*/libgcc_s.so.1").parent
    sysroot = f"{TOOLCHAIN}/aarch64-conda-linux-gnu/sysroot"
    # The default CPU model has pointer authentication, which is very slow to emulate.
    runner = ["qemu-aarch64", "-cpu", "neoverse-n1", "-L", sysroot, "-E", f"LD_LIBRARY_PATH={libgcc}"]
    settings = [
        f"target.{TARGET}.linker='{tools}-gcc'",
        f"target.{TARGET}.runner={runner}",
        "profile.dev.incremental=false",
    ]
    command = [f"{TOOLCHAIN}/bin/cargo", "test", "--locked", "--no-fail-fast", "--target", TARGET]
    command += ["--lib", "--bin=zkctl", *(f"--package={crate}" for crate in CRATES)]
    command += [f"--config={setting}" for setting in settings]
    command += [*sys.argv[1:], "--", *(f"--skip={name}" for name in SKIPPED)]
    compilers = {"RUSTC": f"{TOOLCHAIN}/bin/rustc", "TARGET_CC": f"{tools}-gcc", "TARGET_AR": f"{tools}-ar"}
    return subprocess.run(command, cwd=TOP, env={**os.environ, **compilers}).returncode


if __name__ == "__main__":
    sys.exit(main())
