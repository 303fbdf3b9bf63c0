//! Gives texts to the script `texts.js`, and draws the elements that tell it which text to fetch.

use std::sync::Arc;

use hyper::header::{CACHE_CONTROL, HeaderValue};
use maud::{Markup, html};
use serde_json::{Map, Value, json};

use super::stored::{Stored, key_in};
use super::{author, href, words};
use crate::api::configurations::versions::Place;
use crate::api::configurations::{self, browse, texts, variants};
use crate::console::view::View;
use crate::console::widgets::duration;
use crate::console::words::fill;
use crate::error::Result;
use crate::http::call::{Call, Step};
use crate::http::reply::Reply;
use crate::model::configuration::{Configuration, Content, Key, Signature};
use crate::wire::answer::print;
use crate::wire::syntax::language;

pub(super) const PATH: &str = "configuration-text";

/// Returns the address of a text. The node ignores the MD5 in it, which makes the script fetch a changed text again.
pub(super) fn address(view: &View, key: &Key, place: Place, content: &Content) -> String {
    let (name, value) = match place {
        Place::Current => ("version", "current".to_owned()),
        Place::Variant => ("variant", content.variant().unwrap_or_default().to_owned()),
        Place::History(number) => ("version", number.to_string()),
    };
    href(view, PATH, key, &[(name, &value), ("md5", &content.text.md5.hex())])
}

pub(super) fn current_address(view: &View, stored: &Stored) -> Option<String> {
    stored.current.as_ref().map(|current| address(view, &stored.key, Place::Current, &current.content))
}

/// Draws the element in which the script shows a text that can't be changed.
pub(super) fn viewer(view: &View, key: &Key, place: Place, content: &Content) -> Markup {
    html! {
        div.text data-text=(address(view, key, place, content)) data-type=(language(content.kind, key.data_id()).name()) {}
        noscript { p.note { (words::of(view).needs_script) } }
    }
}

/// Answers `GET configuration-text` with the version of the key. If there is such a text, the answer also has it,
/// its MD5, its type, details and rule, and who has published it.
///
/// The API of Nacos can't serve this purpose. It gives a variant to a browser that matches its rule, and a node in
/// doubt refuses to say that a text is missing, which the editor must know to publish it again.
pub(in crate::console) fn answer(call: &Call<'_>) -> Result<Step> {
    let (key, admitted) = (key_in(&call.params)?, call.admitted()?.clone());
    let variant = call.params.given("variant").map(str::to_owned);
    let number = call.params.optional("version", "").parse().ok();
    let view = View::of(call, PATH);
    Ok(Step::Wait(Box::pin(async move {
        let app = Arc::clone(&view.app);
        let seen = browse::version(&app, &admitted, &key)?;
        let published = |one: Arc<Configuration>| (one.content.clone(), one.modified.clone());
        let found = match (variant, number) {
            (Some(name), _) => {
                let all = variants::all(&app, &admitted, &key)?;
                all.into_iter().find(|one| one.content.variant() == Some(&name)).map(published)
            }
            (None, Some(number)) => configurations::revision(&app, &admitted, &key, number)?
                .map(|one| (one.content.clone(), one.by.clone())),
            (None, None) => browse::current(&app, &admitted, &key)?.map(published),
        };
        Ok(Step::Draw(Box::new(move || {
            let text = found.map(|(content, by)| describe(&view, &key, &content, &by)).transpose()?;
            let reply = Reply::json(print(&json!({ "seen": seen.to_string(), "text": text }))?);
            Ok(Step::Answer(reply.with_header((CACHE_CONTROL, HeaderValue::from_static("no-store")))))
        })))
    })))
}

fn describe(view: &View, key: &Key, content: &Content, by: &Signature) -> Result<Value> {
    let age = duration(view.words, view.app.date_ms().saturating_sub(by.time_ms()));
    Ok(json!({
        "content": texts::string(&view.app, &content.text)?,
        "md5": content.text.md5.hex(),
        "language": language(content.kind, key.data_id()).name(),
        "fields": content.values_and_rule().map(|(name, value)| (name.to_owned(), value.into())).collect::<Map<_, _>>(),
        "origin": fill(words::of(view).origin, &[&author(by), &age]),
    }))
}
