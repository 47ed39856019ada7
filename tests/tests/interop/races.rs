//! Data races of the C libraries, looked for by ThreadSanitizer.
//!
//! Goal: whatever threads do with a handle, and whatever a server sends, no memory is touched by two
//! threads without an order between them.
//! Method: both libraries and the C programs are compiled with the sanitizer and run against real
//! servers and strange ones. The stage `build-tsan` of `.ci/run` builds the libraries.

use std::path::{Path, PathBuf};
use std::process::Command;

use zk_tests::fake_server::start_hostile;
use zk_tests::fixture;
use zk_tests::ports::free_address;
use zk_tests::program::{profile_dir, root, run};
use zk_tests::rng::Rng;
use zk_tests::scratch::ScratchDir;

/// What the sanitizer cannot see of the standard library, which is not compiled with it: the last
/// owner of an `Arc` or `Weak` frees after a fence, as does a thread's own record. So does a
/// channel whose sender was in an `Arc`, if its last message was never received. The store that
/// publishes the value of a `OnceLock` is invisible too, as is the reference count that libstdc++
/// keeps for the exception in a future.
const UNSEEN: &str = "race:alloc::sync::Arc<*>::drop_slow\nrace:<alloc::sync::Arc<std::thread::*\n\
                      race:<alloc::sync::Weak<*> as core::ops::drop::Drop>::drop\n\
                      race:<std::sync::mpmc::counter::Receiver<*>>::release\n\
                      race:<std::sys::sync::once::futex::Once>::call\n\
                      race:std::__exception_ptr::exception_ptr::_M_release\n";

/// What is linked: the two archives, and the sanitizer's own code.
struct Parts {
    archives: PathBuf,
    runtime: PathBuf,
}

fn rustc(words: &[&str]) -> String {
    let rustc = std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
    let output = Command::new(rustc).args(words).output().expect("a compiler runs");
    String::from_utf8_lossy(&output.stdout).into_owned()
}

fn parts() -> Parts {
    let libraries = std::fs::read_dir(rustc(&["--print", "target-libdir"]).trim()).unwrap();
    let mut names = libraries.flatten().map(|entry| entry.path());
    let runtime = names.find(|path| path.to_string_lossy().ends_with("_rt.tsan.a"));
    let host = rustc(&["--print", "host-tuple"]);
    let archives = profile_dir().with_file_name("races").join(host.trim()).join("debug");
    assert!(archives.exists(), "{} is missing; run .ci/run build-tsan", archives.display());
    Parts { archives, runtime: runtime.expect("the toolchain has ThreadSanitizer") }
}

/// Compiles with the sanitizer, and links with the one that came with the library.
fn link(
    parts: &Parts,
    scratch: &ScratchDir,
    sources: &[&str],
    flags: &[&str],
    archive: &str,
) -> PathBuf {
    let mut objects = Vec::new();
    for (number, source) in sources.iter().enumerate() {
        let object = scratch.path().join(format!("{number}.o"));
        let mut command = Command::new("cc");
        command.args(["-g", "-O1", "-fsanitize=thread", "-c", "-o"]).arg(&object);
        run(command.args(flags).arg(source).current_dir(root()));
        objects.push(object);
    }
    let program = scratch.path().join("program");
    let mut command = Command::new("cc");
    command.arg("-o").arg(&program).args(&objects).arg(parts.archives.join(archive));
    command.arg("-Wl,--whole-archive").arg(&parts.runtime).arg("-Wl,--no-whole-archive");
    run(command.args(["-lstdc++", "-lgcc_s", "-lpthread", "-ldl", "-lm"]));
    program
}

fn own(parts: &Parts, scratch: &ScratchDir, name: &str) -> PathBuf {
    let source = format!("tests/clients/c/capi/{name}.c");
    link(parts, scratch, &[&source], &["-std=c23", "-Iinclude"], "libzkcapi.a")
}

/// Ready to run; the first race ends it with a code of its own.
fn watched(scratch: &ScratchDir, program: &Path) -> Command {
    let unseen = scratch.path().join("unseen");
    std::fs::write(&unseen, UNSEEN).expect("a scratch directory can be written");
    let options = format!("suppressions={} halt_on_error=1 exitcode=66", unseen.display());
    let mut command = Command::new(program);
    command.env("TSAN_OPTIONS", options);
    command
}

#[test]
fn the_sanitizer_sees_a_race() {
    let parts = parts();
    let scratch = ScratchDir::new("races");
    let program = own(&parts, &scratch, "planted");
    let output = watched(&scratch, &program).output().expect("what was compiled runs");
    assert_eq!(output.status.code(), Some(66));
    assert!(String::from_utf8_lossy(&output.stderr).contains("data race"));
}

#[test]
fn the_c_library_has_no_races() {
    let parts = parts();
    for name in ["calls", "misuse", "threads", "closing", "loop"] {
        let server = fixture::server();
        let scratch = ScratchDir::new("races");
        let program = own(&parts, &scratch, name);
        let text = run(watched(&scratch, &program).arg(server.address().to_string()));
        assert!(text.starts_with("done"), "{name}: {text}");
    }
}

#[test]
fn the_service_recipes_have_no_races() {
    let scratch = ScratchDir::new("races");
    let program = own(&parts(), &scratch, "service_recipes");
    for mode in ["threads", "loop"] {
        let server = fixture::server_with(|options| options.line("enforceQuota=true"));
        let addresses = [server.address().to_string(), free_address().to_string()];
        assert_eq!(run(watched(&scratch, &program).args(addresses).arg(mode)), "done\n");
    }
}

#[test]
fn the_cpp_layer_has_no_races() {
    let parts = parts();
    for name in ["service_recipes", "client_cpp"] {
        let scratch = ScratchDir::new("races");
        let source = format!("tests/clients/c/{name}.cpp");
        let flags = ["-std=c++23", "-O0", "-Iinclude"];
        let program = link(&parts, &scratch, &[&source], &flags, "libzkcapi.a");
        let server = fixture::server();
        let addresses = [server.address().to_string(), free_address().to_string()];
        assert_eq!(run(watched(&scratch, &program).args(addresses)), "done\n", "{name}");
    }
}

#[test]
fn strange_and_dying_servers_make_no_races() {
    let parts = parts();
    let scratch = ScratchDir::new("races");
    let program = own(&parts, &scratch, "hostile");
    let text = run(watched(&scratch, &program).arg(start_hostile(4).to_string()).arg("20"));
    assert!(text.starts_with("done"), "{text}");
    let mut server = fixture::server();
    let address = server.address().to_string();
    std::thread::scope(|scope| {
        let calls = scope.spawn(|| run(watched(&scratch, &program).arg(&address).arg("15")));
        let mut rng = Rng::new(8);
        while !calls.is_finished() {
            std::thread::sleep(std::time::Duration::from_millis(rng.below(120) as u64));
            server.respawn();
        }
        assert!(calls.join().expect("no race").starts_with("done"));
    });
}

#[test]
fn the_drop_in_has_no_races() {
    let parts = parts();
    for name in ["many_threads", "misuse"] {
        let server = fixture::server();
        let scratch = ScratchDir::new("races");
        let source = format!("tests/clients/c/dropin/{name}.c");
        let sources = [&source, "libzkclient/dropin/shim.c", "libzkclient/dropin/jute.c"];
        let flags = ["-std=gnu23", "-Iinclude/zookeeper", "-DTHREADED", "-DZKD_THREADED=1"];
        let program = link(&parts, &scratch, &sources, &flags, "libzkdropin.a");
        run(watched(&scratch, &program).arg(server.address().to_string()));
    }
}
