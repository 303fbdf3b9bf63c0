//! Puts the messages of the node into the words of the console, in the language of the page.
//!
//! The API has the texts of Nacos, on which programs rely, and it names flags and parameters. So the file `messages.txt`
//! has a [template](super::templates) for each message, with what a person in a browser should read instead. Pages call
//! [`explain`], and the script sends each refusal and the remarks of a plan to [`answer`].

use std::sync::LazyLock;

use super::form::field_values;
use super::journal::details::NODE;
use super::templates::{Table, fill, target_of, translate};
use super::view::View;
use crate::error::{Error, Result};
use crate::http::call::{Call, Step};
use crate::wire::answer::print;

type Templates = Vec<(&'static str, &'static str)>;

static ENGLISH: LazyLock<Templates> = LazyLock::new(|| templates("en: "));
static CHINESE: LazyLock<Templates> = LazyLock::new(|| [&templates("zh: "), NODE].concat());

/// Returns each template of the file with its line that has this `label`. One without such a line stays as it is.
fn templates(label: &str) -> Templates {
    let mut all = Templates::new();
    for line in include_str!("messages.txt").lines() {
        if let Some(template) = line.strip_prefix("api: ") {
            all.push((template, template));
        } else if let Some(((_, target), text)) = all.last_mut().zip(line.strip_prefix(label)) {
            *target = text;
        }
    }
    all
}

/// Returns what a page says for a `message` of the node.
pub(super) fn explain(view: &View, message: &str) -> String {
    let table: Table<'_> = if view.words.code == "zh" { &CHINESE } else { &ENGLISH };
    let Some(target) = target_of(table, message) else { return fill(view.words.untranslated, &[&message]) };
    let mut text = translate(table, message);
    // A sentence gets a capital letter, unless it begins with `{}`. That may stand for a name, whose case matters.
    if !target.starts_with('{')
        && let Some(first) = text.get_mut(..1)
    {
        first.make_ascii_uppercase();
    }
    text
}

/// Answers `POST messages`: explains each text of the JSON list in `content`. The access log hides that parameter.
pub(super) fn answer(call: &Call<'_>) -> Result<Step> {
    let messages: Vec<String> = serde_json::from_str(call.present("content")?)
        .map_err(|_| Error::Input("content must be a JSON list of texts".into()))?;
    let view = View::of(call, "messages");
    Ok(Step::Draw(Box::new(move || {
        Step::json(print(&messages.iter().map(|message| explain(&view, message)).collect::<Vec<_>>())?)
    })))
}

/// Returns the messages of `console.js` as a JSON object.
pub(super) fn of_script(View { words, .. }: &View) -> String {
    field_values([
        ("unanswered", words.unanswered),
        ("untranslated", words.untranslated),
        ("loginEnded", words.login_ended),
        ("meanwhile", words.changed_meanwhile),
    ])
}

#[cfg(test)]
mod tests;
