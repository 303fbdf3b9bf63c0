//! Draws line charts for the pages of the web console, as SVG. Positions and sizes are SVG attributes, because the
//! content security policy of the pages forbids inline styles.

use std::fmt::Write as _;
use std::sync::Arc;

use maud::{Markup, html};

use crate::telemetry::history::{Point, Sample, Span};

/// The width of every chart in SVG units. The browser stretches the chart to the available width.
const WIDTH: f64 = 200.0;
/// The height of the small charts at the top of the overview page, in SVG units.
const SMALL: f64 = 40.0;
/// The height of the chart on the restart page, in SVG units.
const TALL: f64 = 130.0;
/// The free space at the top of a chart, in SVG units. Without this space, the edge of the chart would cut off a part
/// of the line's thickness where the line is highest.
const MARGIN: f64 = 2.0;

/// The period that a chart shows. The newest sample is at the right edge.
#[derive(Debug, Clone, Copy)]
pub(super) struct Window {
    span: Span,
    /// Time of the newest sample, in ms on the monotonic `AwakeClock`.
    end_ms: u64,
    /// Time of the oldest sample, in ms on the monotonic `AwakeClock`.
    first_ms: u64,
}

impl Window {
    pub(super) fn of(samples: &[Arc<Sample>], span: Span) -> Self {
        let at_ms = |sample: Option<&Arc<Sample>>| sample.map_or(0, |sample| sample.at_ms);
        Self { span, end_ms: at_ms(samples.last()), first_ms: at_ms(samples.first()) }
    }

    fn x(self, at_ms: u64) -> f64 {
        let ago_ms = self.end_ms.saturating_sub(at_ms) as f64;
        (WIDTH * (1.0 - ago_ms / self.span.ms() as f64)).max(0.0)
    }

    /// Draws a vertical line that marks the start of the node, if the chart reaches back to this time.
    fn start_line(self, height: f64) -> Markup {
        let x = self.x(self.first_ms);
        // The node takes its first sample when it starts. If the oldest sample is at the left edge of the chart, the
        // node may have started earlier, so the chart shows no line for the start.
        html! { @if x > WIDTH / 50.0 { line.start x1=(round(x)) x2=(round(x)) y1="0" y2=(height) {} } }
    }
}

/// Draws one of the small charts of the overview page. Screen readers skip the chart, because the page also shows the
/// newest value as text.
pub(super) fn small(window: Window, points: &[Point]) -> Markup {
    html! {
        svg.chart viewBox={ "0 0 " (WIDTH) " " (SMALL) } preserveAspectRatio="none" aria-hidden="true" {
            (window.start_line(SMALL)) (curve(window, points, scale_end(points), SMALL))
        }
    }
}

/// Draws a large chart with two lines that share one scale. Horizontal lines divide the height into thirds.
pub(super) fn tall(window: Window, first: &[Point], second: &[Point]) -> Markup {
    let top = scale_end(first).max(scale_end(second));
    html! {
        svg.chart.tall viewBox={ "0 0 " (WIDTH) " " (TALL) } preserveAspectRatio="none" aria-hidden="true" {
            @for third in [1.0, 2.0] { line x1="0" x2=(WIDTH) y1=(round(TALL * third / 3.0)) y2=(round(TALL * third / 3.0)) {} }
            (window.start_line(TALL)) (curve(window, first, top, TALL))
            path.second d=(path(window, second, top, TALL)) {}
        }
    }
}

/// Returns the value at the upper end of the chart's scale. It is a round number such as 10, 20, 50 or 100. For
/// example, the scale ends at 50 if the highest point is 37.
pub(super) fn scale_end(points: &[Point]) -> f64 {
    let highest = points.iter().map(|point| point.value).fold(0.0, f64::max);
    if highest <= 0.0 {
        return 1.0;
    }
    let unit = 10_f64.powf(highest.log10().floor());
    [1.0, 2.0, 5.0].into_iter().map(|step| step * unit).find(|end| *end >= highest).unwrap_or(10.0 * unit)
}

/// Draws a line through `points` and fills the area below it.
fn curve(window: Window, points: &[Point], top: f64, height: f64) -> Markup {
    let (Some(first), Some(last)) = (points.first(), points.last()) else { return html! {} };
    let line = path(window, points, top, height);
    let area = format!("{line}L{} {height}L{} {height}Z", round(window.x(last.at_ms)), round(window.x(first.at_ms)));
    html! { path.area d=(area) {} path d=(line) {} }
}

fn path(window: Window, points: &[Point], top: f64, height: f64) -> String {
    let mut path = String::new();
    for point in points {
        let y = height - (height - MARGIN) * (point.value / top).clamp(0.0, 1.0);
        let command = if path.is_empty() { 'M' } else { 'L' };
        // This can't fail, because the target is a string in memory.
        let _ = write!(path, "{command}{} {}", round(window.x(point.at_ms)), round(y));
    }
    path
}

/// Rounds a position in a chart to one decimal. Smaller differences are not visible.
fn round(value: f64) -> f64 {
    (value * 10.0).round() / 10.0
}

#[cfg(test)]
mod tests {
    use super::*;

    fn points(values: &[(u64, f64)]) -> Vec<Point> {
        values.iter().map(|(at_ms, value)| Point { at_ms: *at_ms, value: *value }).collect()
    }

    #[test]
    fn scales_end_at_round_numbers() {
        let end = |value| scale_end(&points(&[(0, value / 2.0), (1, value)]));
        assert_eq!([0.0, 0.3, 1.0, 1.1, 7.0, 12_408.0].map(end), [1.0, 0.5, 1.0, 2.0, 10.0, 20_000.0]);
        assert_eq!(scale_end(&[]), 1.0);
    }

    #[test]
    fn the_newest_point_is_at_the_right_edge() {
        let window = Window { span: Span::Minutes, end_ms: 900_000, first_ms: 750_000 };
        let line = path(window, &points(&[(600_000, 0.0), (750_000, 1.0), (900_000, 2.0)]), 2.0, SMALL);
        assert_eq!(line, "M0 40L100 21L200 2");
        assert!(small(window, &[]).into_string().contains("class=\"start\" x1=\"100\""), "the node was started there");
        let window = Window { first_ms: 600_000, ..window };
        assert!(!small(window, &[]).into_string().contains("start"));
    }
}
