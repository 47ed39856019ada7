//! The C library as C programs see it.
//!
//! Goal: header and library work as documented with any C99, C++11 and C++17 compiler, and a
//! program that uses them in any wrong way gets a code and neither crashes nor leaks. Method: the
//! library is built as it is installed; the programs of `tests/clients/c/capi` are compiled against it and
//! run plain, under valgrind and with AddressSanitizer, against real servers and against one that
//! sends garbage. The examples are built and run as their readers would.

use std::io::Write;
use std::net::TcpListener;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use zk_tests::credentials::TestCredentials;
use zk_tests::fake_server::start_hostile;
use zk_tests::fixture;
use zk_tests::ports::free_address;
use zk_tests::program::{c_library, profile_dir, root, run};
use zk_tests::rng::Rng;
use zk_tests::scratch::ScratchDir;
use zk_tests::server::{ServerKind, TestServer, TestServerOptions};
use zk_tests::tools::{tool, with_valgrind};

const STRICT: &[&str] = &["-pedantic", "-Wall", "-Wextra", "-Werror", "-g"];

/// Compiles a program against the prefix. The compiler is C's or C++'s by the file's name.
fn compile(scratch: &ScratchDir, sources: &[PathBuf], extra: &[&str]) -> PathBuf {
    let cpp = sources.iter().any(|source| source.extension().is_some_and(|e| e == "cpp"));
    let (compiler, standard) = if cpp { ("c++", "-std=c++17") } else { ("cc", "-std=c99") };
    let compiler = tool(compiler);
    let prefix = c_library("capi");
    let name = sources[0].file_stem().expect("a source has a name");
    let out = scratch.path().join(name);
    let lib = prefix.join("lib");
    let done = Command::new(compiler)
        .arg(standard)
        .args(STRICT)
        .args(extra)
        .arg("-I")
        .arg(prefix.join("include"))
        .arg("-o")
        .arg(&out)
        .args(sources)
        .arg("-L")
        .arg(&lib)
        .arg(format!("-Wl,-rpath,{}", lib.display()))
        .args(["-lzkclient", "-lpthread"])
        .output()
        .expect("a compiler runs");
    assert!(done.status.success(), "{name:?}: {}", String::from_utf8_lossy(&done.stderr));
    out
}

fn source(name: &str) -> Vec<PathBuf> {
    vec![root().join("tests/clients/c/capi").join(format!("{name}.c"))]
}

/// How a program is run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Under {
    Nothing,
    Valgrind,
    Sanitizer,
}

fn program(name: &str, under: Under, arguments: &[String]) {
    if under == Under::Valgrind && !with_valgrind() {
        return;
    }
    let scratch = ScratchDir::new("capi");
    let sanitize: &[&str] = match under {
        Under::Sanitizer => &["-fsanitize=address,undefined", "-fno-sanitize-recover=all"],
        _ => &[],
    };
    let path = compile(&scratch, &source(name), sanitize);
    let mut command = match under {
        Under::Valgrind => {
            let valgrind = tool("valgrind");
            let mut command = Command::new(valgrind);
            command.args(["--quiet", "--error-exitcode=9", "--leak-check=full"]);
            command.args(["--errors-for-leak-kinds=definite,indirect,possible"]);
            command.arg("--show-leak-kinds=definite,indirect,possible");
            if name == "secure" {
                // Valgrind takes what the assembler of ring has encrypted for uninitialised, though
                // the server finds every tag right. Leaks and wild accesses are still errors.
                command.arg("--undef-value-errors=no");
            }
            command.arg(path);
            command
        }
        _ => Command::new(path),
    };
    let text = run(command.args(arguments).env("ASAN_OPTIONS", "detect_leaks=1"));
    assert!(text.starts_with("done"), "{name}: {text}");
}

fn with_server(name: &str, under: &[Under], more: &[&str]) {
    for under in under {
        let server = fixture::server();
        let mut arguments = vec![server.address().to_string()];
        arguments.extend(more.iter().map(|word| word.to_string()));
        program(name, *under, &arguments);
    }
}

const ALL: &[Under] = &[Under::Nothing, Under::Valgrind, Under::Sanitizer];

#[test]
fn the_header_is_what_the_code_says() {
    run(Command::new(profile_dir().join("xtask")).args(["header", "--check"]));
}

/// Two translation units that both see the header, in each language that may.
#[test]
fn the_header_is_fit_for_every_compiler() {
    let scratch = ScratchDir::new("header");
    let one = scratch.path().join("one");
    let two = scratch.path().join("two");
    let text = "#include <zkclient.h>\nint other(void);\n";
    for (compiler, standard, end) in [
        ("cc", "-std=c99", "c"),
        ("c++", "-std=c++11", "cpp"),
        ("cc", "-std=c17", "c"),
        ("cc", "-std=c23", "c"),
        ("c++", "-std=c++23", "cpp"),
    ] {
        let compiler = tool(compiler);
        let one = one.with_extension(end);
        let two = two.with_extension(end);
        let main = "int main(void) { return other() + (zkc_version() == 0); }\n";
        std::fs::write(&one, format!("{text}{main}")).unwrap();
        std::fs::write(&two, format!("{text}int other(void) {{ return ZKC_OK; }}\n")).unwrap();
        let mut command = Command::new(compiler);
        command.arg(standard).args(STRICT).arg("-Wshadow").arg("-I");
        command.arg(c_library("capi").join("include")).arg("-o").arg(scratch.path().join("both"));
        command.arg(&one).arg(&two).arg("-L").arg(c_library("capi").join("lib")).arg("-lzkclient");
        run(&mut command);
    }
}

#[test]
fn the_library_shows_its_own_names_and_no_others() {
    let nm = tool("nm");
    let library = c_library("capi").join("lib/libzkclient.so.1");
    let names = run(Command::new(&nm).args(["-D", "--defined-only"]).arg(&library));
    let names: Vec<&str> =
        names.lines().filter_map(|line| line.split_whitespace().nth(2)).collect();
    let strange = |name: &&&str| !name.starts_with("zkc_") && !name.starts_with("ZKCLIENT_");
    assert_eq!(names.iter().filter(strange).collect::<Vec<_>>(), [] as [&&str; 0]);
    let listed = std::fs::read_to_string(root().join("libzkclient/capi/symbols.txt")).unwrap();
    let mut own: Vec<&str> = names.iter().filter_map(|name| name.split('@').next()).collect();
    own.retain(|name| name.starts_with("zkc_"));
    own.sort_unstable();
    let listed: Vec<&str> = listed.lines().filter(|line| line.starts_with("zkc_")).collect();
    assert_eq!(own, listed, "a name that was there must stay; a new one is added to the list");
    let header = std::fs::read_to_string(root().join("include/zkclient.h")).unwrap();
    for name in own {
        assert!(header.contains(&format!("{name}(")), "{name} is not in the header");
    }
    let readelf = tool("readelf");
    let dynamic = run(Command::new(readelf).arg("-d").arg(&library));
    assert!(dynamic.contains("Library soname: [libzkclient.so.1]"), "{dynamic}");
    for line in dynamic.lines().filter(|line| line.contains("(NEEDED)")) {
        let libc = ["libc.so.6", "libgcc_s.so.1", "libm.so.6", "ld-linux"];
        assert!(libc.iter().any(|name| line.contains(name)), "{line}");
    }
}

#[test]
fn every_call_does_what_it_says() {
    with_server("calls", ALL, &[]);
}

#[test]
fn misuse_gets_a_code() {
    with_server("misuse", ALL, &[]);
}

#[test]
fn sixteen_threads_share_a_handle() {
    with_server("threads", ALL, &[]);
}

#[test]
fn closing_is_possible_anywhere() {
    with_server("closing", ALL, &[]);
}

#[test]
fn a_loop_of_the_callers_own_needs_no_thread() {
    with_server("loop", ALL, &[]);
}

#[test]
fn service_recipes_work_with_threads_and_in_an_event_loop() {
    for under in ALL {
        for mode in ["threads", "loop"] {
            let server = fixture::server_with(|options| options.line("enforceQuota=true"));
            let arguments =
                [server.address().to_string(), free_address().to_string(), mode.to_owned()];
            program("service_recipes", *under, &arguments);
        }
    }
}

#[test]
fn a_thousand_handles_cost_two_threads() {
    with_server("handles", &[Under::Nothing], &["1000"]);
}

#[test]
fn tls_and_sasl_are_options_of_a_handle() {
    for under in ALL {
        let files = TestCredentials::new();
        let (options, address) = files.enable_tls(TestServerOptions::new(ServerKind::Ours));
        let _server = TestServer::start(options);
        let (certificate, key) = files.split_client_pem();
        let paths = [&files.ca, &certificate, &key].map(|path| path.display().to_string());
        let address = format!("localhost:{}", address.port());
        program("secure", *under, &[&[address][..], &paths].concat());
    }
}

#[test]
fn a_forked_child_is_refused_and_opens_its_own() {
    with_server("forked", &[Under::Nothing], &[]);
}

#[test]
fn library_threads_leave_signals_to_the_program() {
    with_server("signals", &[Under::Nothing], &[]);
}

#[test]
fn a_fully_static_program_links_and_runs() {
    let flags = run(Command::new(tool("pkg-config"))
        .args(["--static", "--cflags", "--libs", "zkclient"])
        .env("PKG_CONFIG_PATH", c_library("capi").join("lib/pkgconfig")));
    let scratch = ScratchDir::new("static");
    let program = scratch.path().join("forked");
    run(Command::new(tool("cc"))
        .args(["-static", "-o"])
        .arg(&program)
        .args(source("forked"))
        .args(flags.split_whitespace()));
    let server = fixture::server();
    assert_eq!(run(Command::new(program).arg(server.address().to_string())), "done\n");
}

#[test]
fn a_server_may_say_anything() {
    for (under, rounds, seed) in
        [(Under::Nothing, "20", 1), (Under::Valgrind, "8", 2), (Under::Sanitizer, "20", 3)]
    {
        program("hostile", under, &[start_hostile(seed).to_string(), rounds.to_owned()]);
    }
}

/// A server that dies and comes back, over and over, under calls of every kind.
#[test]
fn a_server_may_die_at_any_moment() {
    for under in [Under::Nothing, Under::Sanitizer] {
        let mut server = fixture::server();
        let arguments = [server.address().to_string(), "15".to_owned()];
        std::thread::scope(|scope| {
            let program = scope.spawn(|| program("hostile", under, &arguments));
            let mut rng = Rng::new(7);
            while !program.is_finished() {
                std::thread::sleep(Duration::from_millis(rng.below(120) as u64));
                server.respawn();
            }
            program.join().expect("the program ends well");
        });
    }
}

#[test]
fn examples_are_what_they_show() {
    let scratch = ScratchDir::new("examples");
    for (folder, names) in [
        ("c", ["lock", "queue", "election", "config", "registry"]),
        ("cpp", ["lock", "queue", "election", "config", "registry"]),
    ] {
        for name in names {
            let server = fixture::server();
            let source = root().join("docs/examples").join(folder).join(format!("{name}.{folder}"));
            let path = compile(&scratch, &[source], &[]);
            let text =
                run(Command::new(path).stdin(Stdio::null()).arg(server.address().to_string()));
            let last = text.lines().last().unwrap_or_default();
            assert_eq!(last, "done", "{folder}/{name}: {text}");
        }
    }
}

/// Goal: the program at the top of each header compiles and prints what it has written.
#[test]
fn the_examples_in_the_headers_run() {
    let scratch = ScratchDir::new("header-examples");
    let server = fixture::server();
    for (header, file) in [("zkclient.h", "c.c"), ("zkclient.hpp", "cpp.cpp")] {
        let text = std::fs::read_to_string(root().join("include").join(header)).unwrap();
        let lines = text.lines().skip_while(|line| *line != " * Example:").skip(1);
        let code =
            lines.map_while(|line| line.strip_prefix(" *   ").or((line == " *").then_some("")));
        let source = scratch.path().join(file);
        std::fs::write(&source, code.collect::<Vec<_>>().join("\n")).unwrap();
        let path = compile(&scratch, &[source], &[]);
        assert_eq!(run(Command::new(path).arg(server.address().to_string())), "hello\n");
    }
}

/// Goal: each way in which connecting fails has a text of its own, and so has a request that is too
/// large. Method: the program gets a server, a free port, a listener that never answers, and one
/// that greets as an SSH server does.
#[test]
fn a_failure_has_its_reason_as_text() {
    let server = fixture::server();
    let [silent, foreign] = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let addresses = [
        server.address(),
        free_address(),
        silent.local_addr().unwrap(),
        foreign.local_addr().unwrap(),
    ];
    std::thread::spawn(move || {
        let mut open = Vec::new();
        for mut stream in foreign.incoming().flatten() {
            // The client may have gone already.
            let _ = stream.write_all(b"SSH-2.0-test\r\n");
            open.push(stream);
        }
    });
    program("reasons", Under::Sanitizer, &addresses.map(|address| address.to_string()));
}

#[test]
fn pkg_config_and_cmake_find_it() {
    let prefix = c_library("capi");
    let pkg_config = tool("pkg-config");
    let flags = run(Command::new(pkg_config)
        .args(["--cflags", "--libs", "zkclient"])
        .env("PKG_CONFIG_PATH", prefix.join("lib/pkgconfig")));
    assert!(flags.contains("-lzkclient") && flags.contains("-I"), "{flags}");
    let cmake = tool("cmake");
    let scratch = ScratchDir::new("cmake");
    let text = format!(
        "cmake_minimum_required(VERSION 3.10)\nproject(t C)\nfind_package(zkclient 0.1 REQUIRED)\n\
         foreach(kind zkclient static)\nadd_executable(t_${{kind}} {})\n\
         target_link_libraries(t_${{kind}} zkclient::${{kind}})\nendforeach()\n",
        root().join("tests/clients/c/capi/misuse.c").display()
    );
    std::fs::write(scratch.path().join("CMakeLists.txt"), text).unwrap();
    let build = scratch.path().join("build");
    run(Command::new(&cmake)
        .arg("-S")
        .arg(scratch.path())
        .arg("-B")
        .arg(&build)
        .arg(format!("-DCMAKE_PREFIX_PATH={}", prefix.display())));
    run(Command::new(&cmake).arg("--build").arg(&build));
    let server = fixture::server();
    for kind in ["zkclient", "static"] {
        let program = build.join(format!("t_{kind}"));
        let text = run(Command::new(program).arg(server.address().to_string()));
        assert!(text.starts_with("done"), "{kind}: {text}");
    }
}
