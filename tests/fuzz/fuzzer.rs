//! Runs the parser that the variable `PARSER` names under libFuzzer. The first inputs are written to `CORPUS`.

#![no_main]

mod parsers;

use std::sync::LazyLock;
use std::{env, fs};

use parsers::{PARSERS, Parser};

static PARSER: LazyLock<&Parser> = LazyLock::new(|| {
    let name = env::var("PARSER").expect("the variable PARSER");
    PARSERS.iter().find(|parser| parser.name == name).expect("the name of a parser")
});

fn write_examples() {
    let corpus = env::var("CORPUS").expect("the variable CORPUS");
    for (number, example) in (PARSER.examples)().iter().enumerate() {
        fs::write(format!("{corpus}/example-{number}"), example).expect("a file");
    }
}

libfuzzer_sys::fuzz_target!(init: write_examples(), |input: &[u8]| {
    (PARSER.accepts)(input);
});
