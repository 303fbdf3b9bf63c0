//! Draws the login form, the page for users who lack a permission, and the dialog in which users change their password.
//!
//! When a page needs a login, the node answers with the login form at the same address and with status 200. The script
//! `console.js` sends the form and then loads the address again, so users arrive at the page that they asked for. The
//! form reveals neither the version of the node, nor any numbers, nor when the node was started.
//! If a login ends while a page has typed text, the script shows that form in a dialog instead.

use maud::{DOCTYPE, Markup, html};

use super::form::{Dialog, field};
use super::view::View;
use super::words::fill;
use super::{Content, Status, assets, head, landing, messages, redirect, requested_page};
use crate::api::accounts::{self, outsiders};
use crate::error::{Error, Result};
use crate::http::auth::oidc::{self, TO_CONSOLE};
use crate::http::call::{Call, Step};
use crate::http::reply::Reply;

/// Answers a request that was refused because of a missing login or permission. A browser that asked for a page gets
/// the login form or an explanation; all other clients get `refusal`.
pub(crate) fn refused(call: &Call<'_>, refusal: Reply) -> Result<Step> {
    if call.route.refusal_page.is_none() {
        return Ok(Step::Answer(refusal));
    }
    if let Some(reply) = redirect(call) {
        return Ok(Step::Answer(reply));
    }
    let view = View::for_user(call, requested_page(call).path, call.app.auth.user(call));
    let Some(user) = &view.user else { return Ok(Step::Answer(Reply::page(form(&view)))) };
    if accounts::is_outsider_without_rights(call.app, user) {
        return Ok(Step::Answer(without_role(&view, user)));
    }
    Ok(Step::Draw(Box::new(move || {
        if let Some(reply) = landing::redirect(&view) {
            return Ok(Step::Answer(reply));
        }
        Ok(Step::Answer(not_allowed(&view).reply(&view)))
    })))
}

/// Answers `GET login` and `GET logout`. There are no pages at these addresses, so the browser is redirected to the
/// overview.
pub(crate) fn redirect_to_overview(call: &Call<'_>) -> Result<Step> {
    Ok(Step::Answer(redirect(call).unwrap_or_else(|| Reply::redirect("./"))))
}

/// Answers one half of a login at an identity provider. A failure becomes a page that says why.
pub(super) fn at_provider(
    call: &Call<'_>,
    half: Result<impl Future<Output = Result<Reply>> + Send + 'static>,
) -> Result<Step> {
    let view = View::of(call, "./");
    let address = call.peer;
    Ok(Step::Wait(Box::pin(async move {
        let error = match async { half?.await }.await {
            Ok(reply) => return Ok(Step::Answer(reply)),
            Err(error) => error,
        };
        oidc::note_failure(address, &error);
        let card = html! {
            section.card {
                (brand(TO_CONSOLE))
                p.note.bad { (view.words.login_failed) }
                p lang="en" { (error.message()) }
                a.button.main href=(TO_CONSOLE) { (view.words.back_to_login) }
            }
        };
        Ok(Step::Answer(Reply::failed_page(&error, bare(&view, TO_CONSOLE, &card))))
    })))
}

fn without_role(view: &View, user: &str) -> Reply {
    let card = html! {
        form.card data-api="POST logout" {
            (brand(""))
            p { (fill(view.words.no_role, &[&user])) }
            p.note.bad role="alert" hidden {}
            button.main { (view.words.log_out) }
        }
    };
    Reply::failed_page(&Error::Denied(view.words.not_allowed.into()), bare(view, "", &card))
}

/// Renders the login form. Its method is `post`, so that the password doesn't appear in the address when JavaScript is
/// off. The way to a provider is a link, because the content security policy keeps forms on this node.
fn form(view: &View) -> String {
    let words = view.words;
    let provider = oidc::link(&view.app, &view.here(&[]));
    let has_directory = outsiders::servers(&view.app).directory.is_some();
    let card = html! {
        form.card method="post" action="login" data-api="POST login"
            data-denied=(words.wrong_password) data-waits=(words.locked_out) {
            (brand(""))
            @if let Some(link) = &provider { a.button.main href=(link) { (words.log_in_at_provider) } }
            p.note.bad role="alert" hidden {}
            label.field {
                span { (words.user) }
                input name="username" autocomplete="username" autocapitalize="none" spellcheck="false" required autofocus;
            }
            label.field {
                span { (words.password) }
                input name="password" type="password" autocomplete="current-password" required;
            }
            button.main { (words.log_in) }
            small { (if has_directory { words.directory_password } else { words.first_password }) }
            noscript { p.note { (words.needs_script) } }
        }
    };
    bare(view, "", &card)
}

fn brand(root: &str) -> Markup {
    html! { h1.brand { img src={ (root) (assets::ICON.link()) } width="24" height="24" alt=""; "nacre" } }
}

/// Renders a page with nothing but `card`. `root` leads from its address to that of the console.
fn bare(view: &View, root: &str, card: &Markup) -> String {
    let page = html! {
        (DOCTYPE)
        html lang=(view.words.code) data-theme=[view.theme] data-words=(messages::of_script(view)) {
            (head(view.words.log_in, root))
            body.login data-user=[&view.user] { main { (card) } }
        }
    };
    page.into_string()
}

pub(super) fn not_allowed(view: &View) -> Content {
    let words = view.words;
    let user = view.user.as_deref().unwrap_or_default();
    let main = html! {
        h1 { (words.not_allowed) }
        p.note.bad { span { (fill(words.not_allowed_hint, &[&user])) } }
    };
    Content { status: Status::Denied, ..Content::new(words.not_allowed, main) }
}

/// Draws the name of the user as a button that opens the dialog for changing the password.
pub(super) fn button(view: &View) -> Markup {
    html! {
        @if let Some(user) = &view.user {
            button.quiet.user type="button" data-opens="user" title=(view.words.user) { span { (user) } }
        }
    }
}

/// Draws the dialog in which users change their own password or log out.
pub(super) fn dialog(view: &View) -> Markup {
    let words = view.words;
    let Some(user) = &view.user else { return html! {} };
    if outsiders::is_outsider(&view.app, user) {
        let fields = html! { p { (words.password_is_outside) } };
        return Dialog::new("user", html! { (user) }, "POST logout", fields, words.log_out).draw(view);
    }
    let fields = html! {
        (user_name(user))
        (new_password(view, "newPassword"))
        p { (words.tokens_end) }
    };
    let title = html! { (user) };
    let more = html! { button.quiet.start form="logout" { (words.log_out) } };
    let change = Dialog::new("user", title, "PUT v1/auth/users", fields, words.change_password);
    html! { (Dialog { more, ..change }.draw(view)) form #logout data-api="POST logout" {} }
}

/// Draws a hidden text field with the name of the user. Password managers need the field to know whose password
/// changes, and they ignore inputs of the type `hidden`.
pub(super) fn user_name(user: &str) -> Markup {
    html! { input name="username" value=(user) autocomplete="username" hidden; }
}

/// Draws two fields in which the user enters a new password twice. The script `console.js` compares both values. Only
/// the first field has a name, so only its value is sent.
pub(super) fn new_password(view: &View, name: &str) -> Markup {
    let words = view.words;
    let first = html! { input name=(name) type="password" autocomplete="new-password" required; };
    let second = html! {
        input type="password" autocomplete="new-password" required data-repeats=(name) data-differs=(words.passwords_differ);
    };
    html! { (field(words.new_password, first, "")) (field(words.repeat_password, second, "")) }
}

#[cfg(test)]
mod tests;
