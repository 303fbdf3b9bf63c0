//! Repeats the inputs of the fuzzer (`tests/fuzz/run`): its examples, and those with which it has found a fault.

#[path = "../fuzz/parsers.rs"]
mod targets;

use std::fs;

use targets::PARSERS;

#[test]
fn the_examples_of_the_fuzzer_are_valid() {
    for parser in &PARSERS {
        for example in (parser.examples)() {
            assert!((parser.accepts)(&example), "{}: {}", parser.name, String::from_utf8_lossy(&example));
        }
    }
}

#[test]
fn what_the_fuzzer_has_found_causes_no_panic() {
    for file in fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fuzz/found")).unwrap().flatten() {
        let (name, input) = (file.file_name().into_string().unwrap(), fs::read(file.path()).unwrap());
        let parser = PARSERS.iter().find(|parser| name.starts_with(parser.name)).unwrap();
        assert!(std::panic::catch_unwind(|| (parser.accepts)(&input)).is_ok(), "{name}");
    }
}
