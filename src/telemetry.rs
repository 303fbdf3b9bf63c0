//! Writes the logs of the node and collects its metrics.
//!
//! All modules log through the macros of `tracing`, and [`start`] decides what happens to each log line. Lines below
//! the configured level are dropped ([`levels`]). Lines that are repeated too often are dropped and counted (`limit`).
//! All others go to standard error and to log files in the folder `logs`, which have the same names as in Nacos
//! (`spec/configuration.md` 7). The log of HTTP requests ([`access`]) doesn't use `tracing`, because it must be cheap
//! enough for a line per request.
//!
//! Three things are always true. A thread that logs never waits for a disk or a terminal. A log line in text format
//! stays one line, whatever a client has sent, because control characters are escaped. And every lost line is counted,
//! so that the log can say how many lines are missing.
//!
//! The other modules are about metrics. Some count events ([`histogram`], [`daily`], [`history`]). Others read the load
//! of the machine and of this process from Linux ([`host`], [`process`]). [`page`] writes the text that Prometheus
//! reads.

pub(crate) mod access;
mod category;
pub(crate) mod daily;
pub(crate) mod histogram;
pub(crate) mod history;
pub(crate) mod host;
pub(crate) mod levels;
mod limit;
pub(crate) mod page;
pub(crate) mod performance;
pub(crate) mod process;
pub(crate) mod progress;
mod reports;
mod rolling;
pub(crate) mod slow;
pub(crate) mod targets;
#[cfg(test)]
mod tests;
mod writer;

use std::fmt;
use std::io::{self, Write};
use std::sync::Arc;
use std::sync::mpsc::{self, Sender};
use std::thread::JoinHandle;
use std::time::Instant;

use tracing::{Event, Subscriber};
use tracing_appender::non_blocking::WorkerGuard;
use tracing_subscriber::Layer;
use tracing_subscriber::fmt::format::{Writer, debug_fn};
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::fmt::writer::MakeWriterExt as _;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields, MakeWriter};
use tracing_subscriber::prelude::*;
use tracing_subscriber::registry::LookupSpan;

use crate::error::{Error, Result, one_line};
use crate::settings::{LogFormat, LogSettings};
use levels::Levels;
use limit::{LimitLayer, Limiter};
use reports::{Losses, Reports};
use writer::{FileLines, FileThread};

/// The threads that write the log of this process. Call [`stop`](Logging::stop) before the process ends, so that no
/// line is lost.
#[must_use]
pub(crate) struct Logging {
    reports: JoinHandle<Reports>,
    stop_reports: Sender<()>,
    files: Option<FileThread>,
    console: WorkerGuard,
}

impl Logging {
    /// Writes all log lines that are still waiting, and reports how many lines were lost. Lines that are logged later
    /// are ignored.
    pub(crate) fn stop(self) {
        drop(self.stop_reports);
        let reports = self.reports.join();
        if let Some(files) = self.files {
            files.stop();
        }
        // Report for the last time how many log lines were lost. This is impossible if the thread that usually reports
        // them has panicked. Its panic message has been printed already.
        if let Ok(mut reports) = reports {
            reports.losses.iter_mut().for_each(|losses| losses.report());
        }
        drop(self.console);
    }
}

/// Starts logging for the whole process: to standard error and, if configured, to log files.
pub(crate) fn start(settings: &LogSettings) -> Result<Logging> {
    let start = Instant::now();
    let limiter = Arc::new(Limiter::new(Box::new(move || start.elapsed().as_millis() as u64)));
    let (console, console_guard) = writer::queue("console", io::stderr());
    let dropped = console.error_counter();
    let mut losses = vec![Losses::new("standard error", move || dropped.dropped_lines() as u64)];
    let (mut files, mut file_queue) = (None, None);
    if let Some(settings) = &settings.files {
        let (thread, queue, lost) = FileThread::start(settings);
        losses.push(Losses::new("the log files", lost));
        (files, file_queue) = (Some(thread), Some(queue));
    }
    let style = Style { format: settings.format, colours: crate::os::process::shows_colours(io::stderr()) };
    let (subscriber, levels) = subscriber(&settings.filter, style, console, file_queue.clone(), &limiter)?;
    tracing::subscriber::set_global_default(subscriber)
        .map_err(|_| Error::Setup("logging has already been started".to_owned()))?;
    levels.install();
    if let Some(queue) = file_queue.filter(|_| settings.files.as_ref().is_some_and(|files| files.access.is_some())) {
        access::install(queue);
    }
    let (stop_reports, stop) = mpsc::channel();
    let reports = Reports { limiter, losses };
    let thread = std::thread::Builder::new().name("log-reports".into()).spawn(move || reports.run(&stop));
    let reports =
        thread.map_err(|error| Error::Setup(format!("the thread for log reports can't be started: {error}")))?;
    Ok(Logging { reports, stop_reports, files, console: console_guard })
}

/// The format of log lines.
#[derive(Clone, Copy)]
struct Style {
    format: LogFormat,
    /// Whether text on standard error is coloured.
    colours: bool,
}

/// The type of every `tracing` subscriber. A subscriber is called for every log event.
type AnySubscriber = Box<dyn Subscriber + Send + Sync>;
/// The type of every `tracing` layer. Here, each layer writes the log events to one destination.
type AnyLayer<S> = Box<dyn Layer<S> + Send + Sync>;

/// Builds the subscriber, which receives all log events. Also returns the [`Levels`], with which the log levels can be
/// changed later. Without `files`, all lines go to the console.
fn subscriber<C, F>(
    filter: &str,
    style: Style,
    console: C,
    files: Option<F>,
    limiter: &Arc<Limiter>,
) -> Result<(AnySubscriber, Levels)>
where
    C: for<'a> MakeWriter<'a> + Send + Sync + 'static,
    F: Write + Clone + Send + Sync + 'static,
{
    let (filter, levels) = Levels::new(filter)?;
    let has_files = files.is_some();
    // The writer leaves out the lines, and not a filter of the layer. Such a filter keeps its verdict in the thread, and
    // can apply it to the next line.
    let console = console.with_filter(move |metadata| !(has_files && category::is_for_files(metadata.target())));
    let console = layer(style, console);
    let files = files.map(|queue| match style.format {
        LogFormat::Json => layer(style, FileLines(queue)),
        LogFormat::Text => {
            let layer = tracing_subscriber::fmt::layer().with_writer(FileLines(queue));
            layer.event_format(NacosFormat).fmt_fields(escaped_fields()).boxed()
        }
    });
    let registry = tracing_subscriber::registry().with(filter).with(LimitLayer(limiter.clone()));
    Ok((Box::new(registry.with(files).with(console)), levels))
}

/// Builds a layer that writes log lines to `writer`, either as text for people or as JSON for programs.
fn layer<S, W>(style: Style, writer: W) -> AnyLayer<S>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    W: for<'a> MakeWriter<'a> + Send + Sync + 'static,
{
    let layer = tracing_subscriber::fmt::layer().with_writer(writer).with_timer(LocalTime);
    match style.format {
        LogFormat::Json => layer.json().flatten_event(true).boxed(),
        LogFormat::Text => layer.with_ansi(style.colours).fmt_fields(escaped_fields()).boxed(),
    }
}

/// The local time with its offset, as in RFC 3339.
struct LocalTime;

impl FormatTime for LocalTime {
    fn format_time(&self, out: &mut Writer<'_>) -> fmt::Result {
        let now = jiff::ZonedDateTime::now();
        match now.offset() {
            jiff::tz::Offset::UTC => write!(out, "{:.6}", now.timestamp()),
            offset => write!(out, "{:.6}", now.timestamp().display_with_offset(offset)),
        }
    }
}

/// Formats the message and the fields of an event as `message name=value`, with control characters escaped.
fn escaped_fields() -> impl for<'w> FormatFields<'w> + 'static {
    let field = debug_fn(|out: &mut Writer<'_>, field: &tracing::field::Field, value: &dyn fmt::Debug| {
        if field.name() != "message" {
            write!(out, "{}=", field.name())?;
        }
        out.write_str(&one_line(&format!("{value:?}")))
    });
    field.delimited(" ")
}

/// The format of Nacos' log files: `2021-03-04 05:06:07,890 LEVEL message` in local time, followed by an empty line.
struct NacosFormat;

impl<S, N> FormatEvent<S, N> for NacosFormat
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'w> FormatFields<'w> + 'static,
{
    fn format_event(&self, context: &FmtContext<'_, S, N>, mut out: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let time = jiff::ZonedDateTime::now();
        write!(out, "{} {} ", time.strftime("%Y-%m-%d %H:%M:%S,%3f"), event.metadata().level())?;
        context.format_fields(out.by_ref(), event)?;
        out.write_str("\n\n")
    }
}
