#![no_main]
libfuzzer_sys::fuzz_target!(|bytes: &[u8]| zk_tests::fuzz::shell::java_options(bytes));
