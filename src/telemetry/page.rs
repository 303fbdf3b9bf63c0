//! Writes the page of metrics that Prometheus reads, in its text format 0.0.4.
//!
//! A *family* is a metric with a name, a help text and a type. It has one sample (a line with a value) for each
//! combination of labels:
//!
//! ```text
//! # HELP nacre_instances Instances by health.
//! # TYPE nacre_instances gauge
//! nacre_instances{healthy="true"} 12
//! nacre_instances{healthy="false"} 1
//! ```

use std::fmt::Write as _;

use super::histogram::Spread;

/// Names and values of the labels of a sample.
pub(crate) type Labels<'a> = &'a [(&'a str, &'a str)];

/// All metrics of the node in the text format of Prometheus. A metric without any value is left out.
#[derive(Debug, Default)]
pub(crate) struct Page(String);

/// A metric in the text that Prometheus reads. The methods of this type append lines with values.
pub(crate) struct Family<'a> {
    page: &'a mut Page,
    name: &'a str,
    /// The lines `# HELP` and `# TYPE` of the metric. They are written together with its first value, and this text is
    /// empty afterwards.
    head: String,
}

impl Page {
    /// Begins a metric whose values can rise and fall, such as the number of instances.
    pub(crate) fn gauge<'a>(&'a mut self, name: &'a str, help: &str) -> Family<'a> {
        self.family(name, help, "gauge")
    }

    /// Begins a metric whose values only rise while the process lives, such as the number of requests.
    pub(crate) fn counter<'a>(&'a mut self, name: &'a str, help: &str) -> Family<'a> {
        self.family(name, help, "counter")
    }

    /// Begins a metric that consists of a count and a sum. They are shown as `NAME_count` and `NAME_sum`.
    pub(crate) fn summary<'a>(&'a mut self, name: &'a str, help: &str) -> Family<'a> {
        self.family(name, help, "summary")
    }

    /// Begins a metric that consists of histograms. They are shown as `NAME_bucket`, `NAME_count` and `NAME_sum`.
    pub(crate) fn histogram<'a>(&'a mut self, name: &'a str, help: &str) -> Family<'a> {
        self.family(name, help, "histogram")
    }

    fn family<'a>(&'a mut self, name: &'a str, help: &str, kind: &str) -> Family<'a> {
        let help = help.replace('\\', r"\\").replace('\n', r"\n");
        Family { page: self, name, head: format!("# HELP {name} {help}\n# TYPE {name} {kind}\n") }
    }

    /// Returns the text of the page.
    pub(crate) fn text(self) -> String {
        self.0
    }
}

impl Family<'_> {
    /// Appends a line with this value. Call this only on a metric from [`Page::gauge`] or [`Page::counter`].
    pub(crate) fn put(&mut self, labels: Labels<'_>, value: f64) -> &mut Self {
        self.sample("", labels, value)
    }

    /// Appends a line with this whole number. Call this only on a metric from [`Page::gauge`] or [`Page::counter`].
    pub(crate) fn count(&mut self, labels: Labels<'_>, value: u64) -> &mut Self {
        self.sample("", labels, value as f64)
    }

    /// Appends two lines, one with the sum and one with the count. Call this only on a metric from [`Page::summary`] or
    /// [`Page::histogram`].
    pub(crate) fn sum(&mut self, labels: Labels<'_>, count: u64, sum: f64) -> &mut Self {
        self.sample("_sum", labels, sum).sample("_count", labels, count as f64)
    }

    /// Appends the lines of a histogram. Call this only on a metric from [`Page::histogram`]. The bounds and the sum of
    /// `spread` are divided by `unit`. For example, a `unit` of 1,000,000 shows microseconds as seconds.
    pub(crate) fn spread(&mut self, labels: Labels<'_>, spread: &Spread, unit: f64) -> &mut Self {
        let bounds = spread.bounds.iter().map(|bound| (*bound as f64 / unit).to_string());
        let mut below = 0;
        for (bound, count) in bounds.chain(["+Inf".to_owned()]).zip(&spread.counts) {
            below += count;
            self.sample("_bucket", &[labels, &[("le", &bound)]].concat(), below as f64);
        }
        self.sum(labels, spread.count(), spread.sum as f64 / unit)
    }

    fn sample(&mut self, suffix: &str, labels: Labels<'_>, value: f64) -> &mut Self {
        let text = &mut self.page.0;
        text.push_str(&std::mem::take(&mut self.head));
        text.push_str(self.name);
        text.push_str(suffix);
        for (index, (name, value)) in labels.iter().enumerate() {
            let value = value.replace('\\', r"\\").replace('"', r#"\""#).replace('\n', r"\n");
            let separator = if index == 0 { '{' } else { ',' };
            // Writing into a string never fails.
            let _ = write!(text, "{separator}{name}=\"{value}\"");
        }
        text.push_str(if labels.is_empty() { "" } else { "}" });
        let _ = writeln!(text, " {value}");
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::telemetry::histogram;

    #[test]
    fn families_have_the_text_format_of_prometheus() {
        let sizes = histogram::Histogram::new(&[100, 2_000]);
        [50, 100, 1_500, 9_000].into_iter().for_each(|value| sizes.note(value));
        let mut page = Page::default();
        page.gauge("g", "A gauge.").put(&[], -1.0).put(&[("a", "b"), ("c", "")], 0.25);
        page.counter("c_total", "Two\nlines \\ one.").count(&[("uri", "/a\"b\\c\nd")], 1 << 40);
        page.summary("s", "S.").sum(&[], 3, 1.5);
        page.histogram("h_seconds", "H.").spread(&[("k", "v")], &sizes.spread(), 1_000_000.0);
        page.gauge("none", "Left out.");
        let lines = [
            "# HELP g A gauge.",
            "# TYPE g gauge",
            "g -1",
            "g{a=\"b\",c=\"\"} 0.25",
            "# HELP c_total Two\\nlines \\\\ one.",
            "# TYPE c_total counter",
            "c_total{uri=\"/a\\\"b\\\\c\\nd\"} 1099511627776",
            "# HELP s S.",
            "# TYPE s summary",
            "s_sum 1.5",
            "s_count 3",
            "# HELP h_seconds H.",
            "# TYPE h_seconds histogram",
            "h_seconds_bucket{k=\"v\",le=\"0.0001\"} 2",
            "h_seconds_bucket{k=\"v\",le=\"0.002\"} 3",
            "h_seconds_bucket{k=\"v\",le=\"+Inf\"} 4",
            "h_seconds_sum{k=\"v\"} 0.01065",
            "h_seconds_count{k=\"v\"} 4",
        ];
        let text = page.text();
        assert_eq!(text.lines().collect::<Vec<_>>(), lines);
        assert!(openmetrics_parser::prometheus::parse_prometheus(&text.replace("g -1\n", "")).is_ok());
    }

    #[test]
    fn an_empty_page_is_an_empty_text() {
        assert_eq!(Page::default().text(), "");
    }
}
