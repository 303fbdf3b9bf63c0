//! Checks the examples that the fuzzer (`tests/fuzz/run`) starts with.

#[path = "../fuzz/parsers.rs"]
mod targets;

use targets::PARSERS;

#[test]
fn the_examples_of_the_fuzzer_are_valid() {
    for parser in &PARSERS {
        for example in (parser.examples)() {
            assert!((parser.accepts)(&example), "{}: {}", parser.name, String::from_utf8_lossy(&example));
        }
    }
}
