//! Writes log lines to standard output in Kafka's layout, `[%d] %p %m (%c)%n`. Test harnesses wait for some of them.
//!
//! Logging never blocks, because a dedicated thread does the writing (`ottla_server::telemetry::lines`).
//!
//! Levels come from `OTTLA_LOG` (`warn`, `info,kafka.server=debug`), and default to info. Altering the broker loggers
//! changes them at runtime. Loggers have Kafka's names (`ottla_server::telemetry::loggers`).

use ottla_server::telemetry::lines::{LINES, LineWriter};
use ottla_server::telemetry::loggers::{self, PROCESS};
use std::sync::{Mutex, mpsc};
use std::{fmt, io};
use tracing::field::{Field, Visit};
use tracing::level_filters::LevelFilter;
use tracing::subscriber::Interest;
use tracing::{Event, Level, Metadata, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::{FmtContext, FormatEvent, FormatFields, MakeWriter};
use tracing_subscriber::layer::{Context, SubscriberExt};
use tracing_subscriber::registry::LookupSpan;
use tracing_subscriber::util::SubscriberInitExt;

struct KafkaLayout;

impl<S, N> FormatEvent<S, N> for KafkaLayout
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
{
    fn format_event(&self, _: &FmtContext<'_, S, N>, mut out: Writer<'_>, event: &Event<'_>) -> fmt::Result {
        let level = match *event.metadata().level() {
            Level::ERROR => "ERROR",
            Level::WARN => "WARN",
            Level::INFO => "INFO",
            Level::DEBUG => "DEBUG",
            Level::TRACE => "TRACE",
        };
        write_time(&mut out, chrono::Utc::now())?;
        out.write_str(level)?;
        out.write_char(' ')?;
        let mut fields = Fields { message: String::new(), rest: String::new() };
        event.record(&mut fields);
        write_message(&mut out, &(fields.message + &fields.rest))?;
        writeln!(out, " ({})", loggers::logger_of(event.metadata().target()))
    }
}

/// Writes the start of a line. A request can log hundreds of lines in one millisecond, so the last text is reused.
fn write_time(out: &mut impl fmt::Write, time: chrono::DateTime<chrono::Utc>) -> fmt::Result {
    static LAST: Mutex<(i64, String)> = Mutex::new((i64::MIN, String::new()));
    let (last_ms, text) = &mut *ottla_base::sync::lock(&LAST);
    if *last_ms != time.timestamp_millis() {
        (*last_ms, *text) = (time.timestamp_millis(), format!("[{}] ", ottla_base::clock::log_time(time)));
    }
    out.write_str(text)
}

/// Escapes a message, which may contain client-supplied names and line breaks. It must not be able to forge a log
/// entry, or to send control sequences to the terminal that displays a failed test. Every continuation is indented,
/// because an invisible character could precede a forged entry.
fn write_message(out: &mut impl fmt::Write, message: &str) -> fmt::Result {
    // Unlike `all`, a fold has no early exit, so it is vectorised.
    if message.bytes().fold(true, |is_plain, byte| is_plain & matches!(byte, b' '..=b'~')) {
        return out.write_str(message);
    }
    let mut letters = message.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '\n' if letters.peek() != Some(&'\t') => out.write_str("\n\t")?,
            '\n' | '\t' => out.write_char(letter)?,
            // Unicode's separators of lines and paragraphs are not control characters.
            _ if letter.is_control() || matches!(letter, '\u{2028}' | '\u{2029}') => {
                write!(out, "{}", letter.escape_default())?
            }
            _ => out.write_char(letter)?,
        }
    }
    Ok(())
}

/// Collects an event's message, followed by its other fields as ` key=value`.
struct Fields {
    message: String,
    rest: String,
}

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        use fmt::Write;
        // Writing to a String cannot fail.
        let _ = if field.name() == "message" {
            write!(self.message, "{value:?}")
        } else {
            write!(self.rest, " {}={value:?}", field.name())
        };
    }
}

/// Filters events by their logger's level. The result for each call site is cached until a level changes.
struct Levels;

impl<S: Subscriber> Layer<S> for Levels {
    fn register_callsite(&self, metadata: &'static Metadata<'static>) -> Interest {
        if PROCESS.is_enabled(metadata) { Interest::always() } else { Interest::never() }
    }

    fn enabled(&self, metadata: &Metadata<'_>, _: Context<'_, S>) -> bool {
        PROCESS.is_enabled(metadata)
    }

    fn max_level_hint(&self) -> Option<LevelFilter> {
        Some(PROCESS.max_level())
    }
}

struct Writers;

impl MakeWriter<'_> for Writers {
    type Writer = LineWriter;

    fn make_writer(&self) -> LineWriter {
        LineWriter::of("")
    }

    fn make_writer_for(&self, metadata: &Metadata<'_>) -> LineWriter {
        LineWriter::of(metadata.target())
    }
}

/// Installs the subscriber for the process, and starts the thread that writes its lines.
pub(crate) fn init() -> io::Result<()> {
    let understood = std::env::var("OTTLA_LOG").ok().is_none_or(|spec| PROCESS.configure(&spec));
    std::thread::Builder::new().name("log".into()).spawn(|| LINES.write_to(io::stdout()))?;
    let report = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |panic| {
        // Flush the log lines that led up to the panic before reporting it.
        LINES.finish();
        report(panic);
    }));
    let lines = tracing_subscriber::fmt::layer().event_format(KafkaLayout).with_writer(Writers);
    tracing_subscriber::registry().with(lines).with(Levels).init();
    if !understood {
        tracing::warn!(target: "kafka.Kafka$", "OTTLA_LOG has entries that are neither a level nor LOGGER=LEVEL.");
    }
    Ok(())
}

struct Warnings(mpsc::Sender<String>);

impl<S: Subscriber> Layer<S> for Warnings {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        if *event.metadata().level() == Level::WARN {
            let mut fields = Fields { message: String::new(), rest: String::new() };
            event.record(&mut fields);
            // Sending cannot fail, because the receiver outlives this subscriber.
            let _ = self.0.send(fields.message + &fields.rest);
        }
    }
}

/// Runs `work`, and returns the warnings that it has logged on this thread.
pub(crate) fn warnings_of<T>(work: impl FnOnce() -> T) -> (T, Vec<String>) {
    let (sender, warnings) = mpsc::channel();
    let result = tracing::subscriber::with_default(tracing_subscriber::registry().with(Warnings(sender)), work);
    (result, warnings.try_iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use std::sync::Arc;

    #[derive(Clone, Default)]
    struct Lines(Arc<Mutex<Vec<u8>>>);

    impl Write for Lines {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().unwrap().write(bytes)
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn messages_cannot_forge_log_entries_or_control_the_terminal() {
        let mut written = String::new();
        write_message(&mut written, "group ü\n[1] ERROR x\r\u{1b}[2J\n\tkey = 1").unwrap();
        assert_eq!(written, "group ü\n\t[1] ERROR x\\r\\u{1b}[2J\n\tkey = 1");
    }

    #[test]
    fn every_continuation_is_indented_and_other_line_breaks_are_escaped() {
        let mut written = String::new();
        write_message(&mut written, "a\n [1]\n\u{200b}[2]\n\nb\u{b}\u{c}\u{85}\u{2028}\u{2029}\n").unwrap();
        assert_eq!(written, "a\n\t [1]\n\t\u{200b}[2]\n\t\n\tb\\u{b}\\u{c}\\u{85}\\u{2028}\\u{2029}\n\t");
    }

    #[test]
    fn each_line_has_its_own_time() {
        for ms in [5, 5, 6, 1_005, 5] {
            let (time, mut written) = (chrono::DateTime::from_timestamp_millis(ms).unwrap(), String::new());
            write_time(&mut written, time).unwrap();
            assert_eq!(written, format!("[{}] ", ottla_base::clock::log_time(time)));
        }
    }

    #[test]
    fn level_changes_take_effect_immediately() {
        let lines = Lines::default();
        let writer = lines.clone();
        let layer = tracing_subscriber::fmt::layer().event_format(KafkaLayout).with_writer(move || writer.clone());
        let logger = "kafka.server.KafkaConfig";
        let alter = |changes: &[(&str, i8, Option<&str>)]| PROCESS.alter(changes, false).unwrap();
        let said = || {
            tracing::debug!(target: "ottla_config", "in detail");
            tracing::info!(target: "ottla_config", "in short");
            let text = String::from_utf8(std::mem::take(&mut *lines.0.lock().unwrap())).unwrap();
            let words = |line: &str| line.split("] ").nth(1).unwrap_or_default().to_owned();
            text.lines().map(words).collect::<Vec<_>>()
        };
        tracing::subscriber::with_default(tracing_subscriber::registry().with(layer).with(Levels), || {
            assert_eq!(said(), ["INFO in short (kafka.server.KafkaConfig)"]);
            alter(&[(logger, 0, Some("DEBUG"))]);
            assert_eq!(said().len(), 2);
            alter(&[(logger, 0, Some("FATAL"))]);
            assert!(said().is_empty());
            alter(&[(logger, 1, None)]);
            assert_eq!(said().len(), 1);
        });
    }
}
