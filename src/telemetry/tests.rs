use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};

use super::*;

use tracing_subscriber::filter::LevelFilter;

/// Returns a limiter that drops no lines. Its clock advances by a minute with every line, so each line is the first of
/// its minute.
fn unlimited() -> Arc<Limiter> {
    let now = AtomicU64::new(0);
    Arc::new(Limiter::new(Box::new(move || now.fetch_add(60_000, Ordering::Relaxed))))
}

/// Collects the messages for the console or for the log files instead of writing them.
#[derive(Clone, Default)]
struct Output(Arc<Mutex<Vec<Vec<u8>>>>);

impl io::Write for Output {
    fn write(&mut self, message: &[u8]) -> io::Result<usize> {
        self.0.lock().unwrap().push(message.to_vec());
        Ok(message.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Output {
    /// Returns the text that the console has received since the last call.
    fn take_text(&self) -> String {
        let messages = std::mem::take(&mut *self.0.lock().unwrap());
        String::from_utf8(messages.concat()).unwrap()
    }

    /// Returns the collected lines of one log, such as `naming-event`.
    fn log(&self, name: &str) -> String {
        let index = category::LOGS.iter().position(|(log, _)| *log == name).unwrap() as u8;
        let messages = self.0.lock().unwrap();
        let lines = messages.iter().filter_map(|message| message.strip_prefix(&[index]));
        lines.map(|line| str::from_utf8(line).unwrap()).collect()
    }

    fn bytes(&self) -> usize {
        self.0.lock().unwrap().iter().map(|message| message.len() - 1).sum()
    }
}

/// Runs `log` and returns the lines for the console and for the log files.
fn filed(format: LogFormat, limiter: &Arc<Limiter>, log: impl FnOnce()) -> (String, Output) {
    let (console, files) = (Output::default(), Output::default());
    let (into, style) = (console.clone(), Style { format, colours: false });
    let made = subscriber(&LogSettings::filter("info"), style, move || into.clone(), Some(files.clone()), limiter);
    let (subscriber, _levels) = made.unwrap();
    tracing::subscriber::with_default(subscriber, log);
    (console.take_text(), files)
}

#[test]
fn lines_that_nobody_wants_are_dropped_without_asking_the_layers() {
    for files in [None, Some(Output::default())] {
        let made = subscriber(&LogSettings::filter("info"), TEXT, io::sink, files, &unlimited());
        assert_eq!(made.unwrap().0.max_level_hint(), Some(LevelFilter::INFO));
    }
}

/// Builds a subscriber without log files.
fn without_files(filter: &str, style: Style, limiter: &Arc<Limiter>) -> Result<(AnySubscriber, Levels, Output)> {
    let console = Output::default();
    let into = console.clone();
    let (subscriber, levels) = subscriber(filter, style, move || into.clone(), None::<Output>, limiter)?;
    Ok((subscriber, levels, console))
}

/// Runs `log` and returns the lines for the console.
pub(super) fn logged(filter: &str, style: Style, log: impl FnOnce()) -> String {
    let (subscriber, _levels, console) = without_files(filter, style, &unlimited()).unwrap();
    tracing::subscriber::with_default(subscriber, log);
    console.take_text()
}

pub(super) const TEXT: Style = Style { format: LogFormat::Text, colours: false };
const JSON: Style = Style { format: LogFormat::Json, colours: false };

#[test]
fn text_lines_stay_one_line_each() {
    let bad = "a\nERROR forged\r\u{1b}[31m\u{85}é";
    let lines = logged("info", TEXT, || tracing::warn!(service = %bad, count = 3, quoted = bad, "from {bad}"));
    assert_eq!(lines.lines().count(), 1, "{lines}");
    let shown = r"a\nERROR forged\r\u{1b}[31m\u{85}é";
    assert!(lines.ends_with('\n') && !lines.contains('\u{1b}'), "{lines:?}");
    assert!(lines.contains(&format!("from {shown} service={shown} count=3 quoted=\"")), "{lines}");
    assert!(lines.contains(" WARN nacre::telemetry"), "{lines}");
}

#[test]
fn colours_only_when_wanted() {
    let log = || tracing::info!("hello");
    assert!(logged("info", Style { colours: true, ..TEXT }, log).contains('\u{1b}'));
    assert!(!logged("info", TEXT, log).contains('\u{1b}'));
}

#[test]
fn json_lines_are_json() {
    let lines = logged("info", JSON, || tracing::info!(rows = 2, name = "a\nb", "restored"));
    let line: serde_json::Value = serde_json::from_str(&lines).unwrap();
    assert_eq!((&line["message"], &line["rows"], &line["name"]), (&"restored".into(), &2.into(), &"a\nb".into()));
    assert_eq!(line["level"], "INFO");
}

#[test]
fn the_level_counts_for_us_and_libraries_are_quieter() {
    let log = || {
        tracing::debug!("ours");
        tracing::info!(target: "sled", "theirs");
        tracing::error!(target: "sled", "serious");
    };
    let lines = logged(&LogSettings::filter("debug"), TEXT, log);
    assert!(lines.contains("ours") && lines.contains("serious") && !lines.contains("theirs"), "{lines}");
    assert!(!logged(&LogSettings::filter("info"), TEXT, log).contains("ours"));
    assert_eq!(logged(&LogSettings::filter("off"), TEXT, log), "");
}

#[test]
fn a_filter_may_name_a_target_or_its_alias() {
    let log = || {
        tracing::warn!(target: targets::INCIDENTS, "<down>");
        tracing::warn!(target: targets::NOTIFICATIONS, "<undelivered>");
        tracing::warn!(target: "nacre::api::admit", "<other>");
    };
    for (filter, expected) in [
        ("error,nacre::api=warn", [1, 1, 1]),
        ("error,nacre::alarms=warn", [1, 1, 0]),
        ("nacre::alarms", [1, 1, 0]),
        ("nacre::alarms=warn,nacre::api=warn", [1, 1, 1]),
        ("nacre::alarms=warn,nacre::api=off", [1, 1, 0]),
        ("nacre::alarms::incidents=warn", [1, 0, 0]),
        ("nacre::alarms::incidents=off,nacre::alarms=warn", [0, 1, 0]),
        ("nacre::api::incidents=off,nacre::alarms=warn", [0, 1, 0]),
        ("nacre=info,nacre::alarms=error", [0, 0, 1]),
        ("nacre=info,nacre::api=error", [0, 0, 0]),
    ] {
        let lines = logged(filter, TEXT, log);
        assert_eq!(
            ["<down>", "<undelivered>", "<other>"].map(|word| lines.matches(word).count()),
            expected,
            "{filter}"
        );
    }
}

#[test]
fn levels_change_while_logging_and_the_longest_target_counts() {
    let (subscriber, levels, lines) = without_files(&LogSettings::filter("info"), TEXT, &unlimited()).unwrap();
    let logged = || {
        tracing::debug!(target: "nacre::push::udp", "pushed");
        tracing::info!(target: "nacre::http", "served");
        tracing::debug!(target: "nacre::http", "detail");
        let text = lines.take_text();
        ["pushed", "served", "detail"].map(|word| text.contains(word))
    };
    tracing::subscriber::with_default(subscriber, || {
        assert_eq!(logged(), [false, true, false]);
        levels.set(&["nacre::push"], LevelFilter::DEBUG).unwrap();
        assert_eq!(logged(), [true, true, false]);
        levels.set(&["nacre"], LevelFilter::OFF).unwrap();
        assert_eq!(logged(), [true, false, false]);
        levels.set(&["nacre"], LevelFilter::TRACE).unwrap();
        levels.set(&["nacre::push"], LevelFilter::OFF).unwrap();
        assert_eq!(logged(), [false, true, true]);
        levels.set_filter("off").unwrap();
        assert_eq!(logged(), [false, true, true], "what was set for a target stays");
    });
    let (subscriber, levels, _) = without_files(&LogSettings::filter("info"), TEXT, &unlimited()).unwrap();
    tracing::subscriber::with_default(subscriber, || {
        let shown = || tracing::enabled!(target: "nacre::push", tracing::Level::DEBUG);
        assert!(!shown());
        levels.set_filter(&LogSettings::filter("debug")).unwrap();
        assert!(shown());
        assert!(levels.set_filter("nacre=loud").is_err() && shown(), "what is wrong changes nothing");
    });
}

#[test]
fn bad_directives_are_one_line() {
    let error = without_files("info,nacre=\nloud", TEXT, &unlimited()).err().unwrap();
    assert!(error.message().starts_with(r"RUST_LOG=info,nacre=\nloud: must be"), "{error}");
    assert!(!error.message().contains('\n'), "{error}");
}

#[test]
fn files_have_the_lines_of_their_category_in_the_format_of_nacos() {
    let (console, files) = filed(LogFormat::Text, &unlimited(), || {
        tracing::info!("started");
        tracing::warn!(target: "nacre::event", service = "a\nb", "{{IP-DISABLED}} \u{1b}[31m");
        tracing::info!(target: "nacre::http::auth", "refused");
        tracing::debug!(target: "nacre::push", "pushed");
    });
    let form = regex::Regex::new(r"^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d,\d{3} INFO started\n\n$").unwrap();
    assert!(form.is_match(&files.log("nacos")), "{}", files.log("nacos"));
    let event = files.log("naming-event");
    assert!(event.ends_with(" WARN {IP-DISABLED} \\u{1b}[31m service=\"a\\nb\"\n\n"), "{event:?}");
    assert_eq!((event.lines().count(), event.contains('\u{1b}')), (2, false));
    assert!(files.log("core-auth").ends_with(" INFO refused\n\n"));
    assert_eq!(files.log("naming-push"), "", "debug is off");
    assert!(console.contains("started") && console.contains("refused"), "{console}");
    assert!(!console.contains("IP-DISABLED"), "changes are for files alone: {console}");
}

#[test]
fn files_are_json_when_that_is_wanted() {
    let (_, files) = filed(LogFormat::Json, &unlimited(), || {
        tracing::info!(target: "nacre::event", ip = "1.1.1.1\n", "[IP-UPDATED]");
    });
    let line: serde_json::Value = serde_json::from_str(&files.log("naming-event")).unwrap();
    assert_eq!((&line["message"], &line["ip"]), (&"[IP-UPDATED]".into(), &"1.1.1.1\n".into()));
}

#[test]
fn without_files_the_console_has_it_all() {
    assert!(logged("info", TEXT, || tracing::info!(target: "nacre::event", "[IP-UPDATED]")).contains("[IP-UPDATED]"));
}

#[test]
fn a_repeated_line_is_logged_some_times_and_then_counted() {
    let now = Arc::new(AtomicU64::new(5));
    let clock = now.clone();
    let limiter = Arc::new(Limiter::new(Box::new(move || clock.load(Ordering::Relaxed))));
    let (console, files) = filed(LogFormat::Text, &limiter, || {
        for number in 0..100 {
            tracing::error!("number {number}");
            tracing::info!("of another place {number}");
        }
        for number in 0..400 {
            tracing::info!(target: "nacre::event", "[IP-UPDATED] {number}");
        }
        limiter.report(false);
        now.fetch_add(60_000, Ordering::Relaxed);
        limiter.report(false);
        tracing::info!("of a third place");
    });
    let events = files.log("naming-event");
    assert_eq!(events.matches("[IP-UPDATED]").count(), 301, "{events}");
    assert!(events.ends_with(" INFO ... and 100 more like: [IP-UPDATED] 300\n\n"), "{events}");
    assert!(!console.contains("[IP-UPDATED]"), "that is for files alone: {console}");
    for text in [console, files.log("nacos")] {
        let of = |what: &str| text.lines().filter(|line| line.contains(what)).count();
        assert_eq!((of(" number "), of("of another place "), of("of a third place")), (61, 61, 1), "{text}");
        let told: Vec<&str> = text.lines().filter(|line| line.contains("... and 40 more like: number 60")).collect();
        assert!(told.len() == 1 && told[0].contains("ERROR"), "{told:?}");
    }
}

#[test]
fn a_dropped_line_for_the_files_takes_no_line_from_the_console() {
    let limiter = Arc::new(Limiter::new(Box::new(|| 0)));
    let (console, _) = filed(LogFormat::Text, &limiter, || {
        for _ in 0..1_000 {
            tracing::info!(target: "nacre::event", "one of many");
        }
        tracing::info!("the next line");
    });
    assert!(console.contains("the next line") && !console.contains("one of many"), "{console}");
}

#[test]
fn ten_minutes_of_errors_are_at_most_5_mb() {
    let now = Arc::new(AtomicU64::new(0));
    let clock = now.clone();
    let limiter = Arc::new(Limiter::new(Box::new(move || clock.load(Ordering::Relaxed))));
    let long = "x".repeat(10_000);
    let (console, files) = filed(LogFormat::Text, &limiter, || {
        for _ in 0..600 {
            for _ in 0..100 {
                tracing::error!(reason = "no space left on device", "the store takes no writes");
                tracing::warn!(target: "nacre::refused", "POST /nacos/v1/ns/instance?serviceName=orders: 500");
                tracing::info!(target: "nacre::event", "[IP-UPDATED] {{IP-DISABLED}} service: public G@@orders");
                tracing::info!(target: "nacre::service", "[NEW-SERVICE] service: public G@@orders");
            }
            tracing::warn!(long, "as long as lines get");
            now.fetch_add(1_000, Ordering::Relaxed);
            limiter.report(false);
        }
    });
    let filed_bytes = files.bytes();
    println!("{filed_bytes} bytes in files, {} on the console", console.len());
    assert!(filed_bytes < 5_000_000, "{filed_bytes}");
    assert!(filed_bytes > 500_000, "{filed_bytes}");
}

#[test]
fn debug_lines_are_not_limited() {
    let limiter = Arc::new(Limiter::new(Box::new(|| 0)));
    let (subscriber, _levels, console) = without_files(&LogSettings::filter("debug"), TEXT, &limiter).unwrap();
    tracing::subscriber::with_default(subscriber, || (0..1_000).for_each(|number| tracing::debug!(number)));
    assert_eq!(console.take_text().matches('\n').count(), 1_000);
}
