//! Draws the dialogs that import, export, clone and delete configurations. The script `texts.js` sends exports, and
//! writes the ids of the ticked rows into a dialog when it opens. Imports and clones go on in the dialog of the [`plan`].

use maud::{Markup, html};

use super::stored::{self, Stored};
use super::{guarded_fields, plan, words};
use crate::console::form::{Dialog, field, hidden};
use crate::console::landing;
use crate::console::view::View;
use crate::console::words::fill;
use crate::model::configuration::Key;
use crate::model::{DEFAULT_GROUP, DEFAULT_NAMESPACE};

const DELETE: &str = "DELETE v1/cs/configs";

/// Draws the dialogs of the list. Those that change this namespace are left out unless `may_write` is true.
pub(super) fn list_dialogs(view: &View, may_write: bool) -> Markup {
    let (words, own) = (view.words, words::of(view));
    let ticked = html! { p.long data-ticked {} input name="ids" hidden; };
    let deletion =
        html! { (ticked) (hidden([("delType", "ids")])) p { (own.all_variants_go) " " (own.delete_effect) } };
    html! {
        (export(view, "export-all", &fill(own.export_all_title, &[&view.namespace_name()]), &hidden([("ids", "")])))
        (export(view, "export", own.export_title, &ticked))
        (clone(view, own.clone_title, &ticked, |id| id != view.namespace))
        @if may_write {
            (import(view))
            (Dialog::new("delete", html! { (own.delete_title) }, DELETE, deletion, words.delete).draw(view))
        }
    }
}

/// Draws the dialog that copies one configuration, possibly under another name.
pub(super) fn clone_one(view: &View, key: &Key) -> Markup {
    let own = words::of(view);
    let fields = html! {
        (hidden([("ids", &*key.id().to_string())]))
        (field(own.data_id, html! { input name="dataId" value=(key.data_id()) required autocomplete="off"; }, ""))
        (field(view.words.group, html! { input name="group" value=(key.group()) required autocomplete="off"; }, ""))
    };
    clone(view, &fill(own.clone_one, &[&key.data_id()]), &fields, |id| id == view.namespace)
}

/// Draws the dialog that copies the whole namespace, and proposes `target` for it.
pub(super) fn clone_all(view: &View, target: &str) -> Markup {
    let title = fill(words::of(view).clone_all_title, &[&view.namespace_name()]);
    clone(view, &title, &hidden([("from", &*view.namespace)]), |id| id == target)
}

pub(super) fn delete_one(view: &View, stored: &Stored) -> Markup {
    let own = words::of(view);
    let title = html! { (fill(own.delete_one, &[&stored.key.data_id()])) };
    let names: Vec<_> = stored.variants.iter().filter_map(|one| one.content.variant()).collect();
    let fields = html! {
        (guarded_fields(stored))
        @if !names.is_empty() { p.note.long { (fill(own.variants_go, &[&names.join(", ")])) } }
        p { (own.delete_effect) }
    };
    let dialog = Dialog::new("delete", title, DELETE, fields, view.words.delete);
    Dialog { then: Some(view.href("configurations", &[])), ..dialog }.draw(view)
}

/// Returns the ids and names of the namespaces into which the user may clone.
pub(super) fn targets(view: &View) -> Vec<(String, String)> {
    let mut all = landing::choices(view);
    all.retain(|(id, _)| stored::may_write_in(view, id));
    all
}

/// The dialog proposes the first target whose id `suits`.
fn clone(view: &View, title: &str, chosen: &Markup, suits: impl Fn(&str) -> bool) -> Markup {
    let (own, targets) = (words::of(view), targets(view));
    if targets.is_empty() {
        return html! {};
    }
    let proposed = targets.iter().map(|(id, _)| id).find(|id| suits(id));
    let choice = html! {
        select name="namespace" { @for (id, name) in &targets { option value=(id) selected[Some(id) == proposed] { (name) } } }
    };
    let fields = html! { (chosen) (field(own.target, choice, "")) };
    Dialog::new("clone", html! { (title) }, plan::API, fields, own.show_plan).draw(view)
}

fn import(view: &View) -> Markup {
    let own = words::of(view);
    let group = html! { input name="group" value=(DEFAULT_GROUP) required autocomplete="off"; };
    let fields = html! {
        (field(own.files, html! { input type="file" multiple required; }, own.files_hint))
        (field(own.loose_group, group, ""))
        @if view.namespace == DEFAULT_NAMESPACE { p.soft { (own.dump_keeps_namespaces) } }
        @else { (hidden([("namespace", &*view.namespace)])) }
    };
    Dialog::new(
        "import",
        html! { (fill(own.import_title, &[&view.namespace_name()])) },
        plan::API,
        fields,
        own.show_plan,
    )
    .draw(view)
}

fn export(view: &View, id: &str, title: &str, chosen: &Markup) -> Markup {
    let own = words::of(view);
    let forms = html! {
        select name="form" { option value="exportV2" { (own.new_form) } option value="export" { (own.old_form) } }
    };
    let fields =
        html! { (chosen) (hidden([("tenant", &*view.namespace)])) (field(own.archive_form, forms, own.export_hint)) };
    Dialog::new(id, html! { (title) }, "GET v1/cs/configs", fields, own.export).draw(view)
}
