//! The C++ layer (`include/zkclient.hpp`).
//!
//! Goal: a program whose server is down, or whose calls are refused, gets an exception; whatever it
//! has given to the library is freed once, and a lock is held for as long as its handle lives.
//! Method: `client_cpp.cpp` makes each call so that it works and so that it fails, built with
//! AddressSanitizer.

use std::process::Command;

use zk_tests::fixture;
use zk_tests::ports::free_address;
use zk_tests::program::{c_library, root, run};
use zk_tests::scratch::Scratch;
use zk_tests::tools::tool;

#[test]
fn the_layer_wraps_every_function_of_c() {
    let read = |path: &str| std::fs::read_to_string(root().join(path)).unwrap();
    let parts = ["zkclient.hpp", "zkclient/types.hpp", "zkclient/recipes.hpp"];
    let text = parts.map(|part| read(&format!("include/{part}"))).concat();
    let words: Vec<&str> = text.split(|c: char| !c.is_alphanumeric() && c != '_').collect();
    let symbols = read("libzkclient/capi/symbols.txt");
    let names = symbols.lines().filter(|name| name.starts_with("zkc_"));
    let missing: Vec<&str> = names.filter(|name| !words.contains(name)).collect();
    assert_eq!(missing, ["zkc_result_count"], "a vector has its own size; all else is wrapped");
}

#[test]
fn what_fails_is_an_exception_and_frees_once() {
    let compiler = tool("c++");
    let server = fixture::server();
    let scratch = Scratch::new("client-cpp");
    let prefix = c_library("capi");
    let (program, lib) = (scratch.path().join("client_cpp"), prefix.join("lib"));
    run(Command::new(compiler)
        .args(["-std=c++17", "-pedantic", "-Wall", "-Wextra", "-Werror", "-g"])
        .args(["-fsanitize=address,undefined", "-fno-sanitize-recover=all"])
        .arg("-I")
        .arg(prefix.join("include"))
        .arg("-o")
        .arg(&program)
        .arg(root().join("tests/clients/c/client_cpp.cpp"))
        .arg("-L")
        .arg(&lib)
        .arg(format!("-Wl,-rpath,{}", lib.display()))
        .arg("-lzkclient"));
    let text = run(Command::new(&program)
        .env("ASAN_OPTIONS", "detect_leaks=1")
        .arg(server.address().to_string())
        .arg(free_address().to_string()));
    assert_eq!(text, "done\n");
}
