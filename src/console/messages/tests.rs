//! Tests the templates in `messages.txt`.

use std::fmt::Display;
use std::path::Path;

use super::*;

/// Returns the Rust code below `folder`, with its continued strings joined.
fn code_in(folder: &Path) -> String {
    let mut code = String::new();
    for path in std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            code += &code_in(&path);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            code.extend(std::fs::read_to_string(path).unwrap().split("\\\n").map(str::trim_start));
        }
    }
    code
}

#[test]
fn each_template_is_of_a_message_that_the_code_has() {
    let code = code_in(Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/src")));
    let code = code.replace("\\\"", "\"").replace("\\\\", "\\");
    let is_missing = |template: &&str| {
        let longest = template.split(['{', '}']).max_by_key(|literal| literal.len()).unwrap();
        memchr::memmem::find(code.as_bytes(), longest.as_bytes()).is_none()
    };
    let missing: Vec<&str> = ENGLISH.iter().map(|(template, _)| *template).filter(is_missing).collect();
    assert_eq!(missing, [""; 0]);
}

#[test]
fn each_template_is_reached_and_has_a_chinese_text_and_names_no_flag() {
    assert_eq!(include_str!("../messages.txt").matches("\nzh: ").count(), ENGLISH.len());
    let sevens = [&7 as &dyn Display; 9];
    for ((template, english), (_, chinese)) in ENGLISH.iter().zip(CHINESE.iter()) {
        assert_eq!(target_of(&CHINESE, &fill(template, &sevens)), Some(*chinese), "{template}");
        for text in [english, chinese] {
            assert!(!text.contains(" --") && !text.contains("force=true"), "{text}");
        }
    }
}
