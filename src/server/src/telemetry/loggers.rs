//! Loggers and their levels, by Kafka's names (`LoggingController`): what BROKER_LOGGER resources describe and alter.
//!
//! A logger's name is the target of its events where that is Kafka's own; events of our modules belong to the logger of the
//! class that does the same in Kafka (`LOGGERS`). Names are a hierarchy by dots, with [`ROOT`] above all; a logger without a
//! level of its own has its nearest ancestor's.
//!
//! One value per process, as in Kafka: nodes that share a process share their log. Levels are forgotten at the end of the
//! process. Whoever writes the log asks [`Loggers::is_enabled`]; called from any thread.
//! Deliberately absent: appenders, and loggers that come into being by being named.

use ottla_base::errors::KafkaError;
use parking_lot::RwLock;
use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicBool, Ordering};
use tracing::level_filters::LevelFilter;

/// Kafka's name of the logger above all others.
pub(crate) const ROOT: &str = "root";
/// Logs each failed request at DEBUG.
pub(crate) const REQUESTS: &str = "kafka.request.logger";
/// The audit log. It is below `kafka`, which Kafka's log4j files keep at INFO when the root's level is raised.
pub(crate) const AUDIT: &str = "kafka.audit.logger";

/// `LogLevelConfig.VALID_LOG_LEVELS` and `OFF`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Level {
    Off,
    /// Nothing here is worse than an error, so this silences a logger.
    Fatal,
    Error,
    Warn,
    Info,
    Debug,
    Trace,
}

impl Level {
    /// Returns the level's name as log4j spells it.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Level::Off => "OFF",
            Level::Fatal => "FATAL",
            Level::Error => "ERROR",
            Level::Warn => "WARN",
            Level::Info => "INFO",
            Level::Debug => "DEBUG",
            Level::Trace => "TRACE",
        }
    }

    /// Parses a level that Kafka lets an administrator set. The match is case-sensitive.
    pub(crate) fn settable(text: &str) -> Option<Level> {
        [Level::Fatal, Level::Error, Level::Warn, Level::Info, Level::Debug, Level::Trace]
            .into_iter()
            .find(|level| level.name() == text)
    }

    /// Parses a level in `OTTLA_LOG`, ignoring case.
    fn parse(text: &str) -> Option<Level> {
        if text.eq_ignore_ascii_case("off") {
            return Some(Level::Off);
        }
        Level::settable(&text.to_ascii_uppercase())
    }

    fn filter(self) -> LevelFilter {
        match self {
            Level::Off | Level::Fatal => LevelFilter::OFF,
            Level::Error => LevelFilter::ERROR,
            Level::Warn => LevelFilter::WARN,
            Level::Info => LevelFilter::INFO,
            Level::Debug => LevelFilter::DEBUG,
            Level::Trace => LevelFilter::TRACE,
        }
    }
}

/// Pairs each logger with a module whose events it receives. The longest matching module wins. The module is empty for
/// a logger that events name directly as their target.
const LOGGERS: &[(&str, &str)] = &[
    ("kafka.Kafka$", ""),
    (AUDIT, ""),
    ("kafka.coordinator.group.GroupCoordinator", "ottla_server::shards"),
    ("kafka.coordinator.transaction.TransactionCoordinator", "ottla_server::shards::brokers"),
    ("kafka.coordinator.transaction.TransactionCoordinator", "ottla_server::shards::transactions"),
    ("kafka.coordinator.transaction.TransactionCoordinator", "ottla_coordinator::transaction"),
    ("kafka.log.LogManager", "ottla_storage::log_dirs"),
    ("kafka.network.DataPlaneAcceptor", "ottla_server::network::listener"),
    ("kafka.network.Processor", "ottla_server::network::connection"),
    ("kafka.network.RequestChannel", "ottla_server::limits::budget"),
    ("kafka.server.BrokerLifecycleManager", ""),
    ("kafka.server.BrokerServer", "ottla_server::node"),
    ("kafka.server.BrokerServer", "ottla_server::testing::state"),
    ("kafka.server.ControllerServer", "ottla_server::quorum"),
    ("kafka.server.KafkaApis", "ottla_broker::http"),
    ("kafka.server.KafkaApis", "ottla_server::dispatch"),
    ("kafka.server.KafkaApis", "ottla_server::handlers"),
    ("kafka.server.KafkaApis", "ottla_server::network"),
    ("kafka.server.KafkaApis", "ottla_server::request"),
    ("kafka.server.KafkaApis", "ottla_server::schema_registry"),
    ("kafka.server.KafkaApis", "ottla_server::testing"),
    ("kafka.server.KafkaConfig", "ottla_config"),
    ("kafka.server.KafkaRaftServer", ""),
    ("kafka.server.LogDirFailureChannel", "ottla_server::replica::directories"),
    ("kafka.server.ReplicaFetcherThread", "ottla_server::replica::fetchers"),
    ("kafka.server.ReplicaManager", "ottla_server::replica"),
    ("kafka.server.metadata.BrokerMetadataPublisher", "ottla_broker::boot::publisher"),
    ("org.apache.kafka.common.utils.AppInfoParser", ""),
    ("org.apache.kafka.common.utils.LoggingSignalHandler", ""),
    ("org.apache.kafka.controller.EventPerformanceMonitor", ""),
    ("org.apache.kafka.controller.QuorumController", "ottla_controller"),
    ("org.apache.kafka.coordinator.group.GroupMetadataManager", "ottla_coordinator"),
    ("org.apache.kafka.image.loader.MetadataLoader", "ottla_metadata"),
    ("org.apache.kafka.raft.KafkaRaftClient", "ottla_controller::raft"),
    ("org.apache.kafka.raft.KafkaRaftClient", "raft"),
    ("org.apache.kafka.server.log.remote.storage.RemoteLogManager", "ottla_server::remote"),
    ("org.apache.kafka.server.logger.LoggingController", "ottla_server::telemetry"),
    ("org.apache.kafka.storage.internals.log.UnifiedLog", "ottla_storage::log"),
    // Kafka's own log4j2.yaml declares these, and so runbooks set their levels.
    ("kafka", ""),
    ("kafka.authorizer.logger", ""),
    (REQUESTS, ""),
    ("org.apache.kafka", ""),
    ("org.apache.kafka.controller", ""),
    ("org.apache.kafka.storage.internals.log.LogCleaner", "ottla_server::replica::cleaner"),
    ("org.apache.kafka.storage.internals.log.LogCleaner", "ottla_server::replica::manager::cleaned"),
    ("org.apache.kafka.storage.internals.log.LogCleaner", "ottla_storage::log::cleaner"),
    ("state.change.logger", "ottla_replication::partition"),
];

/// The logger that an event with this target belongs to.
pub fn logger_of(target: &str) -> Cow<'_, str> {
    // Only a logger's own name has dots.
    if target.contains('.') && !target.contains(':') {
        return Cow::Borrowed(target);
    }
    let is_within = |module: &str| {
        !module.is_empty() && target.strip_prefix(module).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"))
    };
    match LOGGERS.iter().filter(|(_, module)| is_within(module)).max_by_key(|(_, module)| module.len()) {
        Some((name, _)) => Cow::Borrowed(name),
        None if target.contains("::") => Cow::Owned(target.replace("::", ".")),
        None => Cow::Borrowed(target),
    }
}

/// The loggers of this process.
pub static PROCESS: LazyLock<Loggers> = LazyLock::new(Loggers::new);

/// Loggers with their levels.
#[derive(Debug)]
pub struct Loggers {
    state: RwLock<State>,
    /// Whether [`REQUESTS`] logs at DEBUG. Every request reads this flag, which avoids a table lookup under a lock.
    logs_requests: AtomicBool,
}

#[derive(Debug)]
struct State {
    root: Level,
    /// Levels that were set, by name.
    own: BTreeMap<String, Level>,
    /// The names of loggers that have been seen at runtime, in addition to those in `LOGGERS`.
    met: BTreeSet<String>,
}

impl State {
    fn level(&self, logger: &str) -> Level {
        let mut name = logger;
        loop {
            if let Some(level) = self.own.get(name) {
                return *level;
            }
            match name.rsplit_once('.') {
                Some((parent, _)) => name = parent,
                None => return self.root,
            }
        }
    }

    fn exists(&self, logger: &str) -> bool {
        logger == ROOT
            || LOGGERS.iter().any(|(name, _)| *name == logger)
            || self.met.contains(logger)
            || self.own.contains_key(logger)
    }
}

impl Loggers {
    fn new() -> Loggers {
        let state = State { root: Level::Info, own: BTreeMap::new(), met: BTreeSet::new() };
        Loggers { state: RwLock::new(state), logs_requests: AtomicBool::new(false) }
    }

    /// Whether [`REQUESTS`] logs at DEBUG.
    #[inline]
    pub(crate) fn logs_requests(&self) -> bool {
        self.logs_requests.load(Ordering::Relaxed)
    }

    fn note_levels(&self, state: &State) {
        self.logs_requests.store(state.level(REQUESTS).filter() >= LevelFilter::DEBUG, Ordering::Relaxed);
    }

    /// Applies `level` and `target=level` entries, separated by commas: `OTTLA_LOG`. False if some were not understood;
    /// those are left out.
    pub fn configure(&self, spec: &str) -> bool {
        let mut understood = true;
        let mut state = self.state.write();
        for entry in spec.split(',').map(str::trim).filter(|entry| !entry.is_empty()) {
            match entry.split_once('=') {
                None => match Level::parse(entry) {
                    Some(level) => state.root = level,
                    None => understood = false,
                },
                Some((target, level)) => match Level::parse(level.trim()) {
                    Some(level) => {
                        state.own.insert(logger_of(target.trim()).into_owned(), level);
                    }
                    None => understood = false,
                },
            }
        }
        self.note_levels(&state);
        understood
    }

    /// Like [`Loggers::configure`], but replaces all previous levels, and works while the process is logging.
    pub fn replace(&self, spec: &str) -> bool {
        let new = Loggers::new();
        let understood = new.configure(spec);
        let State { root, own, .. } = new.state.into_inner();
        let mut state = self.state.write();
        state.root = root;
        state.own = own;
        self.note_levels(&state);
        drop(state);
        tracing::callsite::rebuild_interest_cache();
        understood
    }

    /// Every logger with the level in force, sorted by name.
    pub(crate) fn list(&self) -> BTreeMap<String, Level> {
        let state = self.state.read();
        let names = LOGGERS.iter().map(|(name, _)| *name);
        let others = state.met.iter().chain(state.own.keys()).map(String::as_str);
        let mut all: BTreeMap<String, Level> =
            names.chain(others).map(|name| (name.to_owned(), state.level(name))).collect();
        all.insert(ROOT.to_owned(), state.root);
        all
    }

    /// Validates level changes, and applies them unless `validate_only` is set
    /// (`RuntimeLoggerManager.validateLogLevelConfigs`, `alterLogLevelConfigs`). Each change is (logger, operation
    /// code, level). Nothing changes if any of them is rejected.
    pub fn alter(&self, changes: &[(&str, i8, Option<&str>)], validate_only: bool) -> Result<(), Rejected> {
        let mut state = self.state.write();
        let mut new = Vec::with_capacity(changes.len());
        for (logger, op, level) in changes {
            let exists = || {
                let text = format!("Logger {logger} does not exist!");
                if state.exists(logger) { Ok(()) } else { Err(Rejected(KafkaError::InvalidConfig, text)) }
            };
            match op {
                0 => {
                    exists()?;
                    let text = level.unwrap_or("null");
                    let level = Level::settable(text).ok_or_else(|| {
                        Rejected(
                            KafkaError::InvalidConfig,
                            format!(
                                "Cannot set the log level of {logger} to {text} as it is not a supported log level. Valid \
                                 log levels are DEBUG, ERROR, FATAL, INFO, TRACE, WARN"
                            ),
                        )
                    })?;
                    new.push((*logger, Some(level)));
                }
                1 => {
                    exists()?;
                    if *logger == ROOT {
                        return Err(invalid("Removing the log level of the root logger is not allowed"));
                    }
                    new.push((*logger, None));
                }
                2 => return Err(invalid("APPEND operation is not allowed for the BROKER_LOGGER resource")),
                3 => return Err(invalid("SUBTRACT operation is not allowed for the BROKER_LOGGER resource")),
                _ => return Err(Rejected(KafkaError::UnknownServerError, String::new())),
            }
        }
        if validate_only {
            return Ok(());
        }
        for (logger, level) in new {
            match level {
                Some(level) if logger == ROOT => state.root = level,
                Some(level) => {
                    state.own.insert(logger.to_owned(), level);
                }
                None => {
                    // Keep the logger listed, although it no longer has its own level.
                    state.own.remove(logger);
                    state.met.insert(logger.to_owned());
                }
            }
        }
        self.note_levels(&state);
        drop(state);
        // Invalidate tracing's cached decision for each call site.
        tracing::callsite::rebuild_interest_cache();
        Ok(())
    }

    /// Whether an event is logged. Remembers its logger.
    pub fn is_enabled(&self, metadata: &tracing::Metadata<'_>) -> bool {
        let logger = logger_of(metadata.target());
        let state = self.state.read();
        let enabled = *metadata.level() <= state.level(&logger).filter();
        let known = state.exists(&logger);
        drop(state);
        if !known {
            self.state.write().met.insert(logger.into_owned());
        }
        enabled
    }

    /// Returns the most verbose level of any logger.
    pub fn max_level(&self) -> LevelFilter {
        let state = self.state.read();
        state.own.values().map(|level| level.filter()).fold(state.root.filter(), LevelFilter::max)
    }
}

/// Why a change of levels was rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Rejected(pub KafkaError, pub String);

fn invalid(text: &str) -> Rejected {
    Rejected(KafkaError::InvalidRequest, text.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn events_of_our_modules_belong_to_kafkas_loggers() {
        for (target, logger) in [
            ("ottla_storage::log::roll", "org.apache.kafka.storage.internals.log.UnifiedLog"),
            ("ottla_storage::log_manager::stop", "ottla_storage.log_manager.stop"),
            ("ottla_controller::raft::node", "org.apache.kafka.raft.KafkaRaftClient"),
            ("ottla_storage::log_dirs::scan", "kafka.log.LogManager"),
            ("ottla_server::replica::manager", "kafka.server.ReplicaManager"),
            ("ottla_server::replica::directories", "kafka.server.LogDirFailureChannel"),
            ("ottla_server::handlers::fetch", "kafka.server.KafkaApis"),
            ("ottla_server::replica::manager::cleaned", "org.apache.kafka.storage.internals.log.LogCleaner"),
            ("ottla_server::share::partitions", "ottla_server.share.partitions"),
            ("raft", "org.apache.kafka.raft.KafkaRaftClient"),
            ("kafka.server.BrokerServer", "kafka.server.BrokerServer"),
            ("some_crate::module", "some_crate.module"),
        ] {
            assert_eq!(logger_of(target), logger, "{target}");
        }
    }

    #[test]
    fn each_module_of_a_logger_exists() {
        for path in LOGGERS.iter().filter_map(|(_, module)| module.strip_prefix("ottla_")) {
            let (name, module) = path.split_once("::").unwrap_or((path, "lib"));
            let file = format!("{}/../{name}/src/{}", env!("CARGO_MANIFEST_DIR"), module.replace("::", "/"));
            assert!([format!("{file}.rs"), file].iter().any(|it| std::fs::exists(it).unwrap()), "{path}");
        }
    }

    #[test]
    fn a_logger_without_a_level_has_its_nearest_ancestors() {
        let loggers = Loggers::new();
        assert!(loggers.configure("warn,kafka.server=debug, ottla_controller::raft=trace"));
        let all = loggers.list();
        assert_eq!(all["root"], Level::Warn);
        assert_eq!(all["kafka.server.ReplicaManager"], Level::Debug);
        assert_eq!(all["kafka.log.LogManager"], Level::Warn);
        assert_eq!(all["org.apache.kafka.raft.KafkaRaftClient"], Level::Trace);
        loggers.alter(&[("kafka.server.ReplicaManager", 0, Some("ERROR")), ("root", 0, Some("INFO"))], false).unwrap();
        assert_eq!(loggers.list()["kafka.server.ReplicaManager"], Level::Error);
        assert_eq!(loggers.list()["kafka.log.LogManager"], Level::Info);
        loggers.alter(&[("kafka.server.ReplicaManager", 1, None)], false).unwrap();
        assert_eq!(loggers.list()["kafka.server.ReplicaManager"], Level::Debug);
        assert_eq!(loggers.max_level(), LevelFilter::TRACE);
        assert!(!loggers.configure("loud"));
    }

    #[test]
    fn requests_are_logged_while_their_logger_or_its_ancestor_is_at_debug() {
        let loggers = Loggers::new();
        assert!(!loggers.logs_requests());
        loggers.configure("kafka=trace");
        assert!(loggers.logs_requests());
        loggers.alter(&[(REQUESTS, 0, Some("INFO"))], false).unwrap();
        assert!(!loggers.logs_requests());
    }

    #[test]
    fn a_rejected_request_changes_no_level() {
        let loggers = Loggers::new();
        let before = loggers.list();
        let raft = "org.apache.kafka.raft.KafkaRaftClient";
        for (changes, code, text) in [
            (vec![(raft, 0, Some("DEBUG")), ("no.such", 0, Some("INFO"))], 40, "Logger no.such does not exist!"),
            (vec![("root", 1, None)], 42, "Removing the log level of the root logger is not allowed"),
            (vec![(raft, 2, Some("INFO"))], 42, "APPEND operation is not allowed for the BROKER_LOGGER resource"),
            (
                vec![(raft, 0, Some("debug"))],
                40,
                "Cannot set the log level of org.apache.kafka.raft.KafkaRaftClient to debug as it is not a supported log level. Valid log levels are DEBUG, ERROR, FATAL, INFO, TRACE, WARN",
            ),
        ] {
            let Rejected(error, returned) = loggers.alter(&changes, false).unwrap_err();
            assert_eq!((error.code(), returned.as_str()), (code, text));
        }
        loggers.alter(&[("root", 0, Some("TRACE"))], true).unwrap();
        assert_eq!(loggers.list(), before);
    }
}
