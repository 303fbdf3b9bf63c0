//! Draws the charts of a report.

use maud::{Markup, html};

use super::{Table, figure, grouped};
use crate::measure::loadgen::stats::Spread;

/// A finished chart, as a part of an HTML page.
pub(crate) type Chart = Markup;

/// Width and height of a chart that shows values over time, in SVG units.
const WIDTH: f64 = 1_000.0;
const HEIGHT: f64 = 180.0;
/// Width of the space for the numbers at the left side of a chart, in SVG units.
const LEFT: f64 = 60.0;
/// Height of one row of a [`lane_chart`], in SVG units.
const LANE: f64 = 44.0;
/// Number of characters in one row of [`lane_text`], which draws a chart on a terminal.
const COLUMNS: usize = 76;
/// Height of a text line in SVG units.
const LINE: f64 = 16.0;

/// Draws a chart that compares values by horizontal bars.
pub(crate) fn bar_chart(title: &str, bars: &[(String, f64)]) -> Chart {
    let longest = bars.iter().map(|(_, value)| *value).fold(0.0, f64::max).max(1e-9);
    let number = |value: f64| if value >= 100.0 { grouped(value) } else { format!("{value:.2}") };
    html! {
        figure {
            figcaption { (title) }
            @for (name, value) in bars {
                div class="bar" {
                    span { (name) }
                    span { b style={ "width:" (format!("{:.1}", 80.0 * value / longest)) "%" } {} (number(*value)) }
                }
            }
        }
    }
}

/// Draws shares as horizontal bars on a track that ends at 1. A line reaches from the lowest to the highest round.
pub(crate) fn spread_chart(title: &str, bars: &[(String, Spread)]) -> Chart {
    let longest = bars.iter().map(|(_, spread)| spread.highest).fold(1.0, f64::max);
    let percent = |share: f64| format!("{:.1}%", 100.0 * share.max(0.0) / longest);
    html! {
        figure {
            figcaption { (title) }
            @for (name, spread) in bars {
                @let [median, lowest, highest] = spread.cells();
                div class="bar" style="grid-template-columns:210px 1fr max-content;column-gap:12px" {
                    span { (name) }
                    svg height="14" aria-hidden="true" {
                        rect fill="var(--line)" width=(percent(1.0)) height="14" {}
                        rect fill="var(--c1)" width=(percent(spread.median)) height="14" {}
                        line style="stroke:currentColor;stroke-width:2" y1="7" y2="7"
                            x1=(percent(spread.lowest)) x2=(percent(spread.highest)) {}
                    }
                    span { (median) " (" (lowest) " to " (highest) ")" }
                }
            }
        }
    }
}

/// Returns a table with a bar in each cell, and its text. A row has a name, the class of its colour, and values.
/// The `legend` explains these classes. Each column has a short name for the text, and a full one.
pub(crate) fn bar_table(
    title: &str,
    legend: &[(&str, &str)],
    head: &[(&str, &str)],
    rows: impl Iterator<Item = (String, &'static str, Vec<f64>)> + Clone,
) -> (Chart, String) {
    let longest = |at| rows.clone().filter_map(|(.., values)| values.into_iter().nth(at)).fold(1e-9, f64::max);
    let width = |at, value: f64| format!("width:{:.1}%", 60.0 * value.max(0.0) / longest(at));
    let chart = html! {
        figure class="modes" {
            figcaption {
                strong { (title) }
                @for (class, meaning) in legend { span class=(class) { (class) ": " (meaning) } }
            }
            table {
                tr { @for (_, name) in head { th { @for line in name.lines() { div { (line) } } } } }
                @for (name, class, values) in rows.clone() {
                    tr class=(class) {
                        td { (name) }
                        @for (at, value) in (0..).zip(values) { td { b style=(width(at, value)) {} (figure(value, 2)) } }
                    }
                }
            }
        }
    };
    let cells =
        rows.map(|(name, _, values)| [vec![name], values.iter().map(|value| figure(*value, 2)).collect()].concat());
    let head: Vec<_> = head.iter().map(|(short, _)| *short).collect();
    (chart, Table { rows: cells.collect(), ..Table::new(&head) }.text())
}

/// Joins two results of [`bar_table`] into the overview of a report.
pub(crate) fn overview(heading: &str, [first, second]: [(Chart, String); 2]) -> (Chart, String) {
    let text = format!("\n{heading}\n\n{}\n{}\n", first.1, second.1);
    (html! { h2 { (heading) } (first.0) (second.0) }, text)
}

/// Values over time that a chart shows in one colour.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Series {
    /// The name of the values in the legend of the chart.
    pub name: &'static str,
    /// The value of each period as (start, end, value). Times are in seconds.
    pub periods: Vec<(f64, f64, f64)>,
}

/// Draws a chart with up to three series of values over time. `range` is the time that the chart covers, in seconds.
/// `marks` are moments with a name, such as the start of a server.
pub(crate) fn time_chart(title: &str, range: (f64, f64), series: &[Series], marks: &[(f64, String)]) -> Chart {
    let values = series.iter().flat_map(|series| &series.periods).map(|(_, _, value)| *value);
    let highest = values.fold(0.0, f64::max).max(1.0);
    // The chart marks moments such as the start of the server by vertical lines with names. Write each name at a
    // different height, so that names don't overlap.
    let top = LINE * (marks.len() + 1) as f64;
    let bottom = top + HEIGHT;
    let round = |value: f64| (value * 10.0).round() / 10.0;
    let x = |time: f64| {
        let share = (time.clamp(range.0, range.1) - range.0) / (range.1 - range.0).max(1e-3);
        round(LEFT + share * (WIDTH - LEFT))
    };
    let y = |value: f64| round(bottom - HEIGHT * value / highest);
    let (y_step, x_step) = (tick_step(highest), tick_step(range.1 - range.0));
    html! {
        figure {
            figcaption {
                (title)
                @for (index, series) in series.iter().enumerate() {
                    span style={ "--key:var(--c" (index) ")" } { (series.name) }
                }
            }
            svg viewBox={ "0 0 " (WIDTH) " " (bottom + 2.0 * LINE) } role="img" aria-label=(title) {
                @for value in ticks(0.0, highest, y_step) {
                    line x1=(LEFT) x2=(WIDTH) y1=(y(value)) y2=(y(value)) {}
                    text x=(LEFT - 8.0) y=(y(value) + 4.0) text-anchor="end" { (grouped(value)) }
                }
                @for time in ticks(range.0, range.1, x_step) {
                    text x=(x(time)) y=(bottom + LINE) text-anchor="middle" { (round(time)) " s" }
                }
                @for (index, series) in series.iter().enumerate() {
                    @for (start, end, value) in series.periods.iter().filter(|(_, _, value)| *value > 0.0) {
                        rect fill={ "var(--c" (index) ")" } x=(x(*start)) width=(round((x(*end) - x(*start)).max(1.0)))
                            y=(y(*value)) height=(round(bottom - y(*value))) {}
                    }
                }
                @for (index, (time, name)) in marks.iter().enumerate() {
                    @let line = LINE * (index + 1) as f64;
                    line class="mark" x1=(x(*time)) x2=(x(*time)) y1=(line) y2=(bottom) {}
                    text x=(x(*time) + 4.0) y=(line) { (name) }
                }
            }
        }
    }
}

/// One row of a [`lane_chart`]. It shows one restart of a server: how many of the registered instances the server
/// returned in its instance lists, moment by moment.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Lane {
    /// The name of the server.
    pub name: String,
    /// The result in a few words.
    pub verdict: String,
    /// The share of the registered instances that the server returned, as (start, end, share). Start and end are in
    /// seconds after the stop of the server. The share is `None` while the server returned no instance lists at all.
    pub periods: Vec<(f64, f64, Option<f64>)>,
}

/// Draws several restarts below each other, on one time axis. At time 0, the server is stopped.
pub(crate) fn lane_chart(title: &str, range: (f64, f64), lanes: &[Lane]) -> Chart {
    let round = |value: f64| (value * 10.0).round() / 10.0;
    let x = |time: f64| {
        let share = (time.clamp(range.0, range.1) - range.0) / (range.1 - range.0).max(1e-3);
        round(share * WIDTH)
    };
    let top = |index: usize| LINE * 1.5 + index as f64 * (LANE + LINE * 2.5);
    let bottom = top(lanes.len()) - LINE;
    let parts = [("found", "instances in the lists"), ("lost", "missing instances"), ("down", "no answer")];
    html! {
        figure class="lanes" {
            figcaption { strong { (title) } @for (class, name) in parts { span class=(class) { (name) } } }
            svg viewBox={ "0 0 " (WIDTH) " " (round(bottom + LINE)) } role="img" aria-label=(title) {
                @for (index, lane) in lanes.iter().enumerate() {
                    @let top = top(index);
                    text class="name" x="0" y=(round(top - 6.0)) { (lane.name) }
                    text x=(WIDTH) y=(round(top - 6.0)) text-anchor="end" { (lane.verdict) }
                    @for (start, end, share) in lane.periods.iter().filter(|(start, end, _)| x(*end) > x(*start)) {
                        @let (x, width) = (x(*start), round(x(*end) - x(*start)));
                        @let found = share.map_or(0.0, |share| round(LANE * share));
                        rect class=(if share.is_some() { "lost" } else { "down" }) x=(x) width=(width)
                            y=(round(top)) height=(round(LANE - found)) {}
                        rect class="found" x=(x) width=(width) y=(round(top + LANE - found)) height=(found) {}
                    }
                    line class="mark" x1=(x(0.0)) x2=(x(0.0)) y1=(round(top)) y2=(round(top + LANE)) {}
                }
                // Leave out a label at the right end of the time axis, because a part of its text would be cut off.
                @for time in ticks(range.0, range.1 * 0.98, tick_step(range.1 - range.0)).filter(|time| *time > 0.0) {
                    text x=(x(time)) y=(round(bottom + LINE / 2.0)) text-anchor="middle" { (round(time)) " s" }
                }
                text x=(x(0.0)) y=(round(bottom + LINE / 2.0)) text-anchor="middle" { "0 s" }
            }
        }
    }
}

/// Returns the same picture as [`lane_chart`] as text for a terminal.
pub(crate) fn lane_text(range: (f64, f64), lanes: &[Lane]) -> String {
    let step = (range.1 - range.0) / COLUMNS as f64;
    let mut text = String::new();
    for lane in lanes {
        text += &format!("{}: {}\n  ", lane.name, lane.verdict);
        for column in 0..COLUMNS {
            let (start, end) = (range.0 + step * column as f64, range.0 + step * (column + 1) as f64);
            let shares =
                lane.periods.iter().filter(|(from, to, _)| *from < end && *to > start).map(|(.., share)| share);
            // Each character stands for a short period. It shows the worst state in this period: no answer of the
            // server is worse than missing instances.
            text.push(match shares.map(|share| share.unwrap_or(-1.0)).reduce(f64::min) {
                None => ' ',
                Some(..0.0) => '.',
                Some(..1.0) => '░',
                Some(_) => '█',
            });
        }
        text.push('\n');
    }
    text + &format!("  █ complete lists  ░ missing instances  . no answer; {:.1} s in all\n", range.1 - range.0)
}

/// Returns the distance between two labels of an axis. It divides `range` into at most ten parts, and is 1, 2 or 5
/// times a power of ten.
fn tick_step(range: f64) -> f64 {
    let power = 10_f64.powf((range / 10.0).max(1.0).log10().floor());
    [1.0, 2.0, 5.0].map(|factor| factor * power).into_iter().find(|step| range / step <= 10.0).unwrap_or(10.0 * power)
}

/// Returns the multiples of `step` from `first` to `last`, at which an axis has labels.
fn ticks(first: f64, last: f64, step: f64) -> impl Iterator<Item = f64> {
    ((first / step).ceil() as i64..=(last / step).floor() as i64).map(move |index| index as f64 * step)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ticks_are_round_numbers() {
        for (range, step) in [(1.0, 1.0), (20.0, 2.0), (42.0, 5.0), (100.0, 10.0), (101.0, 20.0), (1234.0, 200.0)] {
            assert!((tick_step(range) - step).abs() < 1e-9, "{range}: {}", tick_step(range));
        }
        assert_eq!(ticks(-1.5, 4.0, 2.0).collect::<Vec<_>>(), [0.0, 2.0, 4.0]);
    }

    #[test]
    fn values_are_drawn_in_proportion() {
        let bars = bar_chart("rates", &[("a < b".into(), 1_000.0), ("c".into(), 500.0)]).into_string();
        assert!(bars.contains("width:80.0%") && bars.contains("width:40.0%") && bars.contains("a &lt; b"), "{bars}");
        let series = Series { name: "missing", periods: vec![(0.0, 5.0, 100.0), (5.0, 10.0, 50.0), (7.0, 8.0, 0.0)] };
        let chart = time_chart("lists", (0.0, 10.0), &[series], &[(2.0, "start".into())]).into_string();
        assert_eq!(chart.matches("<rect").count(), 2);
        assert!(chart.contains("height=\"180\"") && chart.contains("height=\"90\""), "{chart}");
        assert!(time_chart("empty", (0.0, 0.0), &[], &[]).into_string().contains("</svg>"));
    }
}
