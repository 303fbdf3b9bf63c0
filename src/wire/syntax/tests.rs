//! Tests the syntax check. The verdicts on YAML and properties are those of Spring Boot 3.2 with SnakeYAML 2.2.

use super::messages::*;
use super::{Kind, Mistake, check, language};

/// Asserts that the texts of `good` have no mistake, and that those of `bad` have theirs at a line and a column.
#[track_caller]
fn judge(kind: Kind, good: &[&str], bad: &[(&str, usize, usize, &str)]) {
    for text in good {
        assert_eq!(check(kind, text), None, "{text:?}");
    }
    for &(text, line, column, message) in bad {
        assert_eq!(check(kind, text), Some(Mistake { line, column, message: message.into() }), "{text:?}");
    }
}

#[test]
fn the_extension_decides_only_for_plain_text() {
    assert_eq!(language(Kind::Text, "shop.YML"), Kind::Yaml);
    assert_eq!(language(Kind::Text, "yaml"), Kind::Text);
    assert_eq!(language(Kind::Json, "shop.yaml"), Kind::Json);
}

#[test]
fn yaml_is_judged_as_spring_boot_does() {
    let good = [
        "",
        "just text",
        "a: b\t# c\nd: e\tf\t\ng: '\t' # \t",
        "a: |\n  x\n  \ty\nb: >-\n x: @\n\n y\nc: |2\n    x\n  y\nd: |",
        "a:\n  b: \"x\ny\"\n  c: 'it''s\n'\n  d: [1,\n2]\n  e: {f: 1,\ng: 2\n}",
        "a: 1\n---\na: 2\n...\n---\n",
        "%YAML 1.1\n---\n? a\n: b",
        "a: ${B:c}\nb: x\n  y\nc: {{d}}\ne: [http://x:80/y, f: g]\nh: {i:, j:1}",
        "a:\n- b: 1\n  c:\n  - - 2\n-\nd: -1",
        "a: &名 {b: 1}\nc:\n  <<: *名\n  b: 2\nd:\n  <<: [*名]",
        "a: !!str 1\nb: ! x\nc: !!float 1\nd: !!set {x, y}",
        "1: a\n\"1\": b\non: c",
        "a: \"\\uD83D\\uDE00 \\x41\\\n\\\\\"",
        "\u{feff}a: 1\r\nb: |\r\n  x\r\n\r\n  y\r\n",
    ];
    let bad = [
        ("a:\tb", 1, 3, TAB),
        ("a:\n\tb: 1", 2, 1, TAB),
        ("a: \"b\"\t# c", 1, 7, TAB),
        ("a: 1\n  \t\nb: 2", 2, 3, TAB),
        ("a: [1,\t2]", 1, 7, TAB),
        ("a: |\t\n  x", 1, 5, TAB),
        ("password: !abc\nb: 1", 1, 11, TAG),
        ("a: !x [1]", 1, 4, TAG),
        ("a: [!x, b]", 1, 5, TAG),
        ("a: !!int x", 1, 4, TAG),
        ("a: @x@", 1, 4, RESERVED),
        ("a: *", 1, 4, RESERVED),
        ("a: - b", 1, 4, RESERVED),
        ("a: >x", 1, 4, RESERVED),
        ("a: &x 1\n---\nb: *x", 3, 4, ALIAS),
        ("a: &x [*x]", 1, 8, UNFOLDS),
        ("<<: 1", 1, 1, MERGE),
        ("\u{feff}a: 1\r\nb: 2\r\"a\": 3", 3, 1, REPEATED_KEY),
        ("on: 1\nyes: 2", 2, 1, REPEATED_KEY),
        ("a: {名: 1, 名: 2}", 1, 11, REPEATED_KEY),
        ("null: 1", 1, 1, KEY_NOT_TEXT),
        ("a:\n- 404: x", 2, 3, KEY_NOT_TEXT),
        ("a: \"C:\\data\"", 1, 7, ESCAPE),
        ("a: \"\\", 1, 5, ESCAPE),
        ("a: \"b\nc: 1", 1, 4, UNCLOSED),
        ("a: [1,\n2", 1, 4, UNCLOSED),
        ("a: [${B}]", 1, 6, UNEXPECTED),
        ("a: [http://x?y=1]", 1, 13, UNEXPECTED),
        ("a: [1,,2]", 1, 7, UNEXPECTED),
        ("a: b: c", 1, 5, COLON),
        ("a: 1\nb:2\n", 2, 1, NO_COLON),
        ("a:\n  b: 1\n c: 2", 3, 2, INDENTATION),
        ("a: \x07", 1, 4, CONTROL),
    ];
    judge(Kind::Yaml, &good, &bad);
}

#[test]
fn unlike_in_spring_boot_a_mapping_may_have_any_tag() {
    judge(Kind::Yaml, &["rules:\n- !SHARDING\n  tables: {}\n- !!org.example.Rule {a: 1}"], &[]);
}

#[test]
fn properties_are_judged_as_spring_boot_does() {
    let good = ["a=\\u4e2d\\d\nb\n=\nc=C:\\\\users\\", " # C:\\users\r! see \\u"];
    judge(Kind::Properties, &good, &[("a=1\nb=C:\\users", 2, 5, ESCAPE), ("a=\\\r\n#\\u12", 2, 2, ESCAPE)]);
}

#[test]
fn json_xml_and_toml_are_judged_by_their_standards() {
    let bad = [("{\n\"名\": 1,}", 2, 8, NOT_JSON), ("1 // c", 1, 3, NOT_JSON), ("[1,\n", 1, 4, CUT_OFF)];
    judge(Kind::Json, &[" ", "\u{feff}{\"a\": [1e999, null]}\r\n", &format!("\"\\\"{}\"", "[".repeat(300))], &bad);
    let good = ["<?xml version=\"1.0\"?>\n<x:a b='&lt;'>&#65;<![CDATA[&]]><c/></x:a>", "<!DOCTYPE a><a>&own;</a>"];
    let bad = [
        ("<a>\n<b>\n</a>", 3, 1, END_TAG),
        ("<a>\n<b/>", 1, 1, UNCLOSED),
        ("<a b='1' b='2'/>", 1, 10, REPEATED_ATTRIBUTE),
        ("<a b='x&y=1'/>", 1, 8, REFERENCE),
        ("<a>&own;</a>", 1, 4, REFERENCE),
        ("<a/>\n<b/>", 2, 1, UNEXPECTED),
        ("<!-- a -->", 1, 11, CUT_OFF),
    ];
    judge(Kind::Xml, &good, &bad);
    let bad = [("a = 1\nb =\n", 2, 4, UNEXPECTED), ("a = 1\na = 2", 2, 1, REPEATED_KEY)];
    judge(Kind::Toml, &["", "[a]\r\nb = 99999999999999999999\r\n"], &bad);
}

#[test]
fn the_limits_are_those_that_the_messages_name() {
    for (kind, [start, open, close], most, message) in [
        (Kind::Yaml, ["a: ", "[", "]"], MAX_YAML_DEPTH, DEEP_YAML),
        (Kind::Yaml, ["", "- ", ""], MAX_YAML_DEPTH, DEEP_YAML),
        (Kind::Json, ["", "[", "]"], MAX_DEPTH, DEEP),
        (Kind::Xml, ["", "<a>", "</a>"], MAX_DEPTH, DEEP),
        (Kind::Toml, ["a = ", "[", "]"], 80, DEEP_TOML),
    ] {
        let said = |depth| check(kind, &[start, &open.repeat(depth), &close.repeat(depth)].concat());
        assert_eq!(said(most), None, "{open}");
        assert!(said(20_000).is_some(), "{open}");
        assert_eq!(said(most + 1).unwrap().message, message);
        assert!(message.contains(&format!(" {most} ")));
    }
    let dotted = format!("{}a={{", "a.".repeat(70)).repeat(70);
    judge(Kind::Toml, &[&format!("a = [{}]", "1.5,".repeat(300))], &[(&dotted, 1, 404, DEEP)]);
    assert!(check(Kind::Toml, &format!("x=[{}", dotted.replace('=', ",="))).is_some());
    let long = format!("a: &a {}\nb:\n{}", "x".repeat(64_000), "- *a\n".repeat(2_000));
    judge(Kind::Yaml, &[], &[(&long, 2_001, 3, UNFOLDS)]);
    let lines = (0..30).map(|n| format!("a{}: &a{} [{}]\n", n + 1, n + 1, format!("*a{n},").repeat(9)));
    judge(Kind::Yaml, &[], &[(&format!("a0: &a0 x\n{}", lines.collect::<String>()), 8, 18, UNFOLDS)]);
}

#[test]
fn the_markers_of_a_merge_conflict_are_a_mistake_in_every_language() {
    for language in Kind::ALL {
        for text in ["\r\n<<<<<<< HEAD\r\na=1\r\n=======\r\na=2\r\n>>>>>>> topic\r\n", "a=2\n>>>>>>> 1a2b3c (Raise a)"]
        {
            let found = check(language, text).unwrap();
            assert_eq!((found.line, found.column, &*found.message), (2, 1, CONFLICT));
        }
    }
    assert_eq!(check(Kind::Text, "Welcome\n=======\n>>>>>>> shop <<<<<<<\n<<<<<<<<<< a\na <<<<<<< b"), None);
}
