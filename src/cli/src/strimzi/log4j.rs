//! Reads log levels from `log4j2.properties`. Strimzi changes that file in a running pod without restarting the node.
//!
//! Deliberately absent: appenders, layouts, filters and `${…}`.

use ottla_config::properties;
use ottla_server::telemetry::loggers::PROCESS;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tracing::warn;

const LOGGER: &str = "kafka.Kafka$";

#[derive(Debug, PartialEq)]
struct Levels {
    /// The levels, in the syntax of `OTTLA_LOG`.
    spec: String,
    /// `monitorInterval`: how often the file is read again.
    interval: Option<Duration>,
}

/// Applies the file's levels, and starts a thread that applies them again whenever they change.
pub(super) fn follow(path: PathBuf) {
    let mut levels = match read(&path) {
        Ok(levels) => levels,
        Err(why) => {
            return warn!(
                target: LOGGER,
                "Cannot read {}: {why}. Its log levels are not applied, and later changes are not noticed. Check \
                 spec.kafka.logging, and restart the pod.",
                path.display()
            );
        }
    };
    apply(&levels, &path);
    let watching = std::thread::Builder::new().name("log4j".into()).spawn(move || {
        while let Some(interval) = levels.interval {
            std::thread::sleep(interval);
            // Levels that were altered by a request stay until the file changes.
            if let Some(new) = read(&path).ok().filter(|new| *new != levels) {
                levels = new;
                apply(&levels, &path);
            }
        }
    });
    if let Err(error) = watching {
        warn!(
            target: LOGGER,
            "Cannot start the thread that watches log4j2.properties: {error}. Changes of log levels in that file are \
             not noticed. Restart the pod to apply them."
        );
    }
}

fn apply(levels: &Levels, path: &Path) {
    if !PROCESS.replace(&levels.spec) {
        warn!(
            target: LOGGER,
            "{} has an invalid log level among {}. That entry is ignored. Use TRACE, DEBUG, INFO, WARN, ERROR or \
             FATAL.",
            path.display(),
            levels.spec
        );
    }
}

fn read(path: &Path) -> Result<Levels, String> {
    parse(&std::fs::read(path).map_err(|error| error.to_string())?)
}

fn parse(content: &[u8]) -> Result<Levels, String> {
    let set: BTreeMap<String, String> = properties::parse(content)?.into_iter().map(|it| (it.key, it.value)).collect();
    // The short form is `logger.x = LEVEL, APPENDER`.
    let level = |logger: &str| {
        let text = set.get(&format!("{logger}.level")).or_else(|| set.get(logger))?;
        let level = text.split(',').next().map(str::trim).filter(|level| !level.is_empty())?;
        Some(if level.eq_ignore_ascii_case("ALL") { "TRACE" } else { level })
    };
    let named = set.iter().filter_map(|(key, name)| {
        let logger = key.strip_suffix(".name").filter(|logger| logger.starts_with("logger."))?;
        Some(format!("{}={}", name.trim(), level(logger)?))
    });
    let entries: Vec<String> = level("rootLogger").map(str::to_owned).into_iter().chain(named).collect();
    let seconds = set.get("monitorInterval").and_then(|text| text.trim().parse::<u32>().ok());
    let interval = seconds.filter(|seconds| *seconds > 0).map(|seconds| Duration::from_secs(seconds.into()));
    Ok(Levels { spec: entries.join(","), interval })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn levels_are_found_in_both_forms_and_nothing_else_is() {
        let text = "appender.console.name = STDOUT\nrootLogger.level = WARN \nmonitorInterval=30\n\
                    logger.a.name = kafka.request.logger\nlogger.a.level = all\n\
                    logger.b.name = kafka\nlogger.b = DEBUG, STDOUT\nlogger.c.name = no.level\nlogger.d.level = INFO\n";
        let spec = "WARN,kafka.request.logger=TRACE,kafka=DEBUG".to_owned();
        assert_eq!(parse(text.as_bytes()), Ok(Levels { spec, interval: Some(Duration::from_secs(30)) }));
        let short = parse(b"rootLogger = ERROR, STDOUT\nmonitorInterval = 0");
        assert_eq!(short, Ok(Levels { spec: "ERROR".to_owned(), interval: None }));
    }
}
