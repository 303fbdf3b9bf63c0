//! Renders a report as an HTML page.
//!
//! The page is a single file without scripts. It loads nothing from other places, and its content security policy
//! forbids that as well.

use maud::{DOCTYPE, PreEscaped, html};

use super::{Report, Table, plain};

const STYLE: &str = include_str!("page.css");

/// Renders a report as a page.
pub(super) fn page(report: &Report) -> String {
    let (class, verdict) = if report.is_good { ("good", "Good") } else { ("bad", "Not good") };
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'";
                title { (report.title) }
                style { (PreEscaped(STYLE)) }
            }
            body {
                h1 { (report.title) }
                (report.overview.0)
                div class={ "verdict " (class) } {
                    b { (verdict) }
                    @for remark in &report.remarks { p { (remark) } }
                }
                dl { @for (name, value) in &report.facts { dt { (name) } dd { (value) } } }
                @for section in &report.sections {
                    h2 { (section.heading) }
                    @for chart in &section.charts { (chart) }
                    (table(&section.table))
                    @for note in section.notes { p { (note) } }
                }
            }
        }
    };
    // Remove control characters from the whole page. This turns line breaks into spaces too, which does no harm,
    // because only the style sheet has any.
    plain(&page.into_string())
}

fn table(table: &Table) -> maud::Markup {
    html! {
        table {
            tr { @for name in &table.head { th { (name) } } }
            @for row in &table.rows { tr { @for cell in row { td { (cell) } } } }
        }
    }
}
