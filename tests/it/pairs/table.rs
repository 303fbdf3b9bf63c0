//! Reads `table.txt`, whose lines have these forms:
//!
//! ```text
//! define NAME TEXT                 from here on, {NAME} stands for the text
//! [TOPIC: STATE]                   begins a subject, and is its title
//! prepare REQUEST                  makes the subject; it must succeed
//! keep NAME PATTERN REQUEST        in this trial, {NAME} stands for the pattern's group in the answer
//! read REQUEST                     shows the subject after a pair
//! find REQUEST                     the same for a list, of which only the elements with the trial's name count
//! ignore FIELD...                  these fields of the answers don't count
//! like TITLE                       takes all lines of that subject, but doesn't prepare it
//! REQUEST                          a changing request
//! omit PATTERN...: REASON          routes without a row
//! ```
//!
//! A request is `METHOD TARGET`, followed by `json BODY` or `upload PATH TEXT` if it has a body.

/// Something that requests can meet at, in one state.
#[derive(Clone, Default)]
pub(super) struct Subject {
    pub(super) title: String,
    pub(super) preparations: Vec<Preparation>,
    /// Each request, and whether it is a `find`.
    pub(super) reads: Vec<(String, bool)>,
    pub(super) ignored: Vec<String>,
    pub(super) changes: Vec<String>,
}

#[derive(Clone)]
pub(super) struct Preparation {
    pub(super) request: String,
    /// The name and the pattern of a `keep`.
    pub(super) kept: Option<(String, String)>,
}

#[derive(Default)]
pub(super) struct Table {
    pub(super) subjects: Vec<Subject>,
    /// The patterns of the paths without a row.
    pub(super) omitted: Vec<String>,
}

fn first_word(text: &str) -> (String, String) {
    let (word, rest) = text.split_once(' ').unwrap();
    (word.to_owned(), rest.to_owned())
}

pub(super) fn read() -> Table {
    let mut table = Table::default();
    let mut definitions: Vec<(String, String)> = Vec::new();
    for line in include_str!("table.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        if let Some(title) = line.strip_prefix('[') {
            table.subjects.push(Subject { title: title.trim_end_matches(']').to_owned(), ..Subject::default() });
            continue;
        }
        let line = super::fill(line, &definitions);
        let (word, rest) = first_word(&line);
        match (&*word, table.subjects.as_mut_slice()) {
            ("define", _) => definitions.push(first_word(&rest)),
            ("omit", _) => table.omitted.extend(rest.split_once(':').unwrap().0.split(' ').map(str::to_owned)),
            ("prepare", [.., subject]) => subject.preparations.push(Preparation { request: rest, kept: None }),
            ("keep", [.., subject]) => {
                let (name, rest) = first_word(&rest);
                let (pattern, request) = first_word(&rest);
                subject.preparations.push(Preparation { request, kept: Some((name, pattern)) });
            }
            ("read" | "find", [.., subject]) => subject.reads.push((rest, word == "find")),
            ("ignore", [.., subject]) => subject.ignored.extend(rest.split(' ').map(str::to_owned)),
            ("like", [earlier @ .., subject]) => {
                let model = earlier.iter().find(|one| one.title == rest).unwrap().clone();
                *subject = Subject { title: subject.title.clone(), preparations: Vec::new(), ..model };
            }
            (_, [.., subject]) => subject.changes.push(line.clone()),
            (_, []) => panic!("this line is outside of a subject: {line}"),
        }
    }
    table
}
