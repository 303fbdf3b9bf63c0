//! Draws the section about backups on the restart page, and the sentence about them on the overview.

use maud::{Markup, html};

use super::view::View;
use super::widgets::{DATE_AND_TIME, Severity, duration, number, size, status, time};
use super::words::{fill, words};
use crate::api::backups::{self, OtherSeries, Timer};
use crate::auth::access::READ_ACCOUNTS;
use crate::model::restart::{Restoration, RestoreAction};

words! {
    backups: "Backups" / "备份";
    off: "Not automatic" / "未开启自动备份";
    on: "Automatic" / "自动备份";
    failing: "Backups are failing" / "备份异常";
    how: "The server makes backups by itself if you give it a directory, ideally on another disk:" / "指定备份目录后，节点会自动备份。该目录最好位于另一块磁盘：";
    download: "Download a backup" / "下载备份";
    latest: "Latest" / "最近备份";
    ago: "{} ago" / "{}前";
    latest_is: "Latest backup: {} ago" / "最近备份：{}前";
    none: "No backup yet" / "尚无备份";
    checked: "Last verified" / "上次校验";
    next: "Next" / "下次备份";
    next_in: "in {}, if anything has changed" / "{}后（如有变更）";
    unsaved: "Oldest unsaved change" / "最早的未备份变更";
    last_restore: "Last restore" / "上次从备份恢复";
    restored: "The data were restored from a backup." / "数据已从备份恢复。";
    merged: "A backup was merged into the data." / "已将备份合并到数据中。";
    emptied: "The data were moved aside for the restore of a backup." / "为恢复备份，原有数据已移至别处。";
    replaced: "The data of the cluster have replaced them since." / "此后这些数据已被集群的数据替换。";
    backup_date: "Date of the backup:" / "备份时间：";
    kept: "Kept" / "保留份数";
    folder: "Directory" / "目录";
    idle: "Older series" / "未续写的系列";
    idle_hint: "No server has added to these series since the start. They stay until you remove them." / "自启动以来没有节点续写这些系列。它们会一直保留，直到你手动删除。";
    idle_files: "{} kept, {}" / "保留 {} 份，共 {}";
    idle_more: "and {} more" / "另有 {} 个";
}

/// The page names this many other series, those with the latest backups first.
const MAX_IDLE_SERIES: usize = 10;

fn of(view: &View) -> &'static Words {
    if view.words.code == "zh" { &CHINESE } else { &ENGLISH }
}

fn age(view: &View, text: &str, date_ms: u64) -> String {
    fill(text, &[&duration(view.words, view.app.date_ms().saturating_sub(date_ms))])
}

/// Draws a link to the section that says how the backups are doing, if the node makes any.
pub(super) fn link(view: &View) -> Markup {
    let (own, Some(timer)) = (of(view), backups::timer(&view.app)) else { return html! {} };
    html! {
        " · " a href={ (view.href("restart", &[])) "#backups" } {
            @if timer.trouble().is_some() { (status(Severity::Bad, own.failing)) }
            @else if let Some((date_ms, _)) = timer.report().latest { (age(view, own.latest_is, date_ms)) }
            @else { (own.none) }
        }
    }
}

pub(super) fn draw(view: &View) -> Markup {
    let (own, timer) = (of(view), backups::timer(&view.app));
    let trouble = timer.and_then(Timer::trouble);
    html! {
        section.card #backups {
            header {
                h2 { (own.backups) }
                @if timer.is_none() { (status(Severity::Idle, own.off)) }
                @else if trouble.is_some() { (status(Severity::Bad, own.failing)) }
                @else { (status(Severity::Good, own.on)) }
                @if view.may(READ_ACCOUNTS) && !backups::needs_logins(&view.app) {
                    span.end { a.button href="backup" { (own.download) } }
                }
            }
            div.in {
                @if let Some(trouble) = trouble { p.note.bad { (super::messages::explain(view, &trouble)) } }
                @if let Some(last) = backups::last_restore(&view.app) { (last_restore(view, &last)) }
                @if let Some(timer) = timer { (facts(view, timer)) }
                @else { p { (own.how) } pre tabindex="0" { "nacre.backup.dir=/mnt/backups/nacre" } }
            }
        }
    }
}

fn last_restore(view: &View, last: &Restoration) -> Markup {
    let own = of(view);
    html! {
        p.long #last-restore {
            b { (own.last_restore) } " " (time(last.time_ms, DATE_AND_TIME)) " · "
            @match last.action {
                RestoreAction::Restored => (own.restored),
                RestoreAction::Merged => (own.merged),
                RestoreAction::Emptied => (own.emptied),
            }
            @if last.replaced { " " (own.replaced) }
            @if let Some(backup_ms) = last.backup_ms { " " (own.backup_date) " " (time(backup_ms, DATE_AND_TIME)) }
            @if let Some(file) = &last.file { " " code { (file) } }
        }
    }
}

fn facts(view: &View, timer: &Timer) -> Markup {
    let (own, report, due_in_ms) = (of(view), timer.report(), timer.due_in_ms());
    html! {
        dl.facts {
            dt { (own.latest) } dd #latest-backup {
                @if let Some((date_ms, bytes)) = report.latest { (age(view, own.ago, date_ms)) " " small { (size(bytes)) } }
                @else { (own.none) }
            }
            @if let Some(date_ms) = report.checked_ms { dt { (own.checked) } dd { (age(view, own.ago, date_ms)) } }
            @if let Some(age_ms) = timer.unsaved_for_ms() {
                dt { (own.unsaved) } dd #unsaved-change { (fill(own.ago, &[&duration(view.words, age_ms)])) }
            }
            @if timer.trouble().is_none() { dt { (own.next) } dd { (fill(own.next_in, &[&duration(view.words, due_in_ms)])) } }
            dt { (own.kept) } dd { (number(report.kept)) }
            dt { (own.folder) } dd { code { (timer.options.dir.display()) } }
            @if !report.idle_series.is_empty() { dt { (own.idle) } dd #idle-series { (idle_series(own, report.idle_series)) } }
        }
    }
}

fn idle_series(own: &Words, mut all: Vec<OtherSeries>) -> Markup {
    all.sort_by(|a, b| b.latest.cmp(&a.latest));
    html! {
        @for other in all.iter().take(MAX_IDLE_SERIES) {
            div.long { code { (other.latest) } " " small { (fill(own.idle_files, &[&number(other.files), &size(other.bytes)])) } }
        }
        @if all.len() > MAX_IDLE_SERIES { div { (fill(own.idle_more, &[&number(all.len() - MAX_IDLE_SERIES)])) } }
        small { (own.idle_hint) }
    }
}
