//! The properties of a consumer, as `ConsumerConfig` reads them.

use super::Start;
use super::assignor::Assignor;
use crate::call::MissingTopics;
use crate::settings::Keys;
use crate::{Config, Error, Isolation, Properties, Result};
use ottla_base::errors::codes;
use ottla_config::Type;
use ottla_config::def::Validator;
use ottla_config::value::iso_duration_nanos;
use std::time::Duration;

#[derive(Clone, Debug)]
pub struct ConsumerConfig {
    pub client: Config,
    pub(super) group_id: Option<String>,
    pub(super) instance_id: Option<String>,
    /// Whether `group.protocol` is `consumer` (KIP-848).
    pub(super) has_new_protocol: bool,
    pub(super) remote_assignor: Option<String>,
    pub(super) assignors: Vec<Assignor>,
    pub(super) session_timeout: Duration,
    pub(super) rebalance_timeout: Duration,
    pub(super) heartbeat_interval: Duration,
    /// The auto-commit interval, or `None` if auto-commit is disabled.
    pub(super) commit_interval: Option<Duration>,
    /// Where to start without a valid offset (`auto.offset.reset`). With `None`, that is an error.
    pub(super) reset: Option<Start>,
    pub(super) isolation: Isolation,
    pub(super) missing: MissingTopics,
    pub(super) excludes_internal_topics: bool,
    pub(super) checks_crcs: bool,
    pub(super) max_poll_records: usize,
    pub(super) fetch_min_bytes: i32,
    pub(super) fetch_max_bytes: i32,
    pub(super) partition_max_bytes: i32,
    pub(super) fetch_max_wait: Duration,
    /// Whether `share.acquire.mode` is `record_limit`.
    pub(super) has_record_limit: bool,
}

/// The upper limit for the fetch size settings. It is only half the response size limit, because a broker adds headers
/// and returns the first batch regardless of its size.
const FETCH_BYTES_MAX: usize = crate::session::RESPONSE_BYTES_MAX / 2;

/// The properties that a share consumer rejects, because they are group-level settings or do not apply to it.
const NOT_FOR_SHARE_GROUPS: [&str; 10] = [
    "auto.offset.reset",
    "enable.auto.commit",
    "group.instance.id",
    "isolation.level",
    "partition.assignment.strategy",
    "interceptor.classes",
    "session.timeout.ms",
    "heartbeat.interval.ms",
    "group.protocol",
    "group.remote.assignor",
];

impl ConsumerConfig {
    pub fn new(properties: &Properties) -> Result<ConsumerConfig> {
        let properties = &crate::settings::resolved(properties)?;
        ConsumerConfig::read(Keys(properties), has_new_protocol, "Consumer")?
            .with_addresses(properties)
            .map_err(construction_error)
    }

    /// Parses the properties as `ShareConsumerConfig` does.
    pub fn for_share_group(properties: &Properties) -> Result<ConsumerConfig> {
        const MODE: &str = "share.acquire.mode";
        let properties = &crate::settings::resolved(properties)?;
        let keys = Keys(properties);
        let set = Vec::from_iter(NOT_FOR_SHARE_GROUPS.into_iter().filter(|key| keys.text(key).is_some()));
        if !set.is_empty() {
            return Err(Error::config(format!("{} cannot be set when using a share group.", set.join(", "))));
        }
        let mode = keys.text(MODE).unwrap_or("batch_optimized");
        let has_record_limit = mode.eq_ignore_ascii_case("record_limit");
        if !has_record_limit && !mode.eq_ignore_ascii_case("batch_optimized") {
            let allowed = "The value must either be 'batch_optimized' or 'record_limit'.";
            return Err(keys.invalid(MODE, &format!("Invalid value `{mode}` for configuration {MODE}. {allowed}")));
        }
        let config = ConsumerConfig { has_record_limit, ..ConsumerConfig::read(keys, |_| Ok(false), "ShareConsumer")? };
        config.with_addresses(properties).map_err(share_construction_error)
    }

    fn read(keys: Keys, has_new_protocol: fn(Keys) -> Result<bool>, kind: &str) -> Result<ConsumerConfig> {
        keys.require("bootstrap.servers")?;
        keys.reject("interceptor.classes", "Ottla's tools cannot load Java classes.")?;
        let has_new_protocol = has_new_protocol(keys)?;
        let is_on = |key| keys.flag(key).map(|flag| flag.unwrap_or(true));
        let bytes = |key, default| keys.count(key, default, 0).map(|bytes| bytes.min(FETCH_BYTES_MAX) as i32);
        let isolation = keys.valid(
            "isolation.level",
            "read_uncommitted",
            Validator::OneOf(&["read_committed", "read_uncommitted"]),
        )?;
        Ok(ConsumerConfig {
            group_id: keys.text("group.id").map(str::to_owned),
            instance_id: keys.text("group.instance.id").map(str::to_owned),
            has_new_protocol,
            remote_assignor: keys.text("group.remote.assignor").map(str::to_owned),
            assignors: assignors(keys)?,
            session_timeout: keys.millis("session.timeout.ms", Type::Int, 45_000)?,
            rebalance_timeout: keys.millis("max.poll.interval.ms", Type::Int, 300_000)?,
            heartbeat_interval: keys.millis("heartbeat.interval.ms", Type::Int, 3000)?,
            commit_interval: is_on("enable.auto.commit")?.then_some(keys.millis(
                "auto.commit.interval.ms",
                Type::Int,
                5000,
            )?),
            reset: reset(keys)?,
            isolation: if isolation == "read_committed" {
                Isolation::ReadCommitted
            } else {
                Isolation::ReadUncommitted
            },
            missing: if is_on("allow.auto.create.topics")? { MissingTopics::Create } else { MissingTopics::Leave },
            excludes_internal_topics: is_on("exclude.internal.topics")?,
            checks_crcs: is_on("check.crcs")?,
            max_poll_records: keys.count("max.poll.records", 500, 1)?,
            fetch_min_bytes: bytes("fetch.min.bytes", 1)?,
            fetch_max_bytes: bytes("fetch.max.bytes", 50 << 20)?,
            partition_max_bytes: bytes("max.partition.fetch.bytes", 1 << 20)?,
            fetch_max_wait: keys.millis("fetch.max.wait.ms", Type::Int, 500)?,
            has_record_limit: false,
            client: Config::common(keys, kind, "consumer-1")?,
        })
    }

    fn with_addresses(mut self, properties: &Properties) -> Result<ConsumerConfig> {
        self.client.bootstrap = Keys(properties).nodes("bootstrap.servers")?;
        self.with_group()
    }

    fn with_group(mut self) -> Result<ConsumerConfig> {
        let Some(group) = &self.group_id else { return Ok(self) };
        if group.is_empty() {
            return Err(Error::with(
                codes::INVALID_GROUP_ID,
                "The configured group.id should not be an empty string or whitespace.",
            ));
        }
        if self.heartbeat_interval >= self.session_timeout {
            return Err(Error::new(
                "java.lang.IllegalArgumentException",
                "Heartbeat must be set lower than the session timeout",
            ));
        }
        self.client.log_context += &format!(", groupId={group}");
        Ok(self)
    }
}

pub(super) fn construction_error(cause: Error) -> Error {
    Error::kafka("Failed to construct kafka consumer").caused_by(cause)
}

pub(super) fn share_construction_error(cause: Error) -> Error {
    Error::kafka("Failed to construct Kafka share consumer").caused_by(cause)
}

/// Returns whether `group.protocol` is `consumer`, and rejects properties that belong to another protocol.
fn has_new_protocol(keys: Keys) -> Result<bool> {
    let protocol = keys
        .valid("group.protocol", "classic", Validator::OneOfIgnoreCase(&["CONSUMER", "CLASSIC"]))?
        .to_ascii_uppercase();
    let of_other: &[&str] = match protocol.as_str() {
        "CLASSIC" => &["group.remote.assignor"],
        _ => &["partition.assignment.strategy", "heartbeat.interval.ms", "session.timeout.ms"],
    };
    let foreign = of_other.iter().copied().chain(["share.acknowledgement.mode", "share.acquire.mode"]);
    let set: Vec<&str> = foreign.filter(|key| keys.text(key).is_some_and(|text| !text.trim().is_empty())).collect();
    if !set.is_empty() {
        return Err(Error::config(format!("{} cannot be set when group.protocol={protocol}", set.join(", "))));
    }
    Ok(protocol != "CLASSIC")
}

fn assignors(keys: Keys) -> Result<Vec<Assignor>> {
    const KEY: &str = "partition.assignment.strategy";
    let assignor = |class: &String| match class.strip_prefix("org.apache.kafka.clients.consumer.") {
        Some("RangeAssignor") => Ok(Assignor::Range),
        Some("RoundRobinAssignor") => Ok(Assignor::RoundRobin),
        Some("CooperativeStickyAssignor") => Ok(Assignor::CooperativeSticky),
        _ => Err(keys.invalid(
            KEY,
            "Ottla's tools have Kafka's RangeAssignor, RoundRobinAssignor and CooperativeStickyAssignor.",
        )),
    };
    match keys.list(KEY).as_slice() {
        [] => Ok(vec![Assignor::Range, Assignor::CooperativeSticky]),
        classes => classes.iter().map(assignor).collect(),
    }
}

fn reset(keys: Keys) -> Result<Option<Start>> {
    const KEY: &str = "auto.offset.reset";
    match keys.text(KEY).unwrap_or("latest") {
        "earliest" => Ok(Some(Start::Earliest)),
        "latest" => Ok(Some(Start::Latest)),
        "none" => Ok(None),
        other => other.strip_prefix("by_duration:").and_then(duration).map(|ago| Some(Start::Ago(ago))).ok_or_else(|| {
            let allowed = "The value must be either 'earliest', 'latest', 'none' or of the format 'by_duration:<PnDTnHnMn.nS.>'.";
            keys.invalid(KEY, &format!("Invalid value `{other}` for configuration {KEY}. {allowed}"))
        }),
    }
}

/// Parses an ISO 8601 duration with units from days to seconds.
fn duration(text: &str) -> Option<Duration> {
    // Unlike Java, this client accepts a fraction with more than nine digits.
    let fraction = text.strip_suffix(['S', 's']).and_then(|it| it.split_once('.'));
    let nanos = match fraction.filter(|(_, digits)| digits.bytes().all(|byte| byte.is_ascii_digit())) {
        Some((whole, digits)) => iso_duration_nanos(&format!("{whole}.{digits:.9}S")),
        None => iso_duration_nanos(text),
    };
    let nanos = u128::try_from(nanos?).ok()?;
    Some(Duration::new((nanos / 1_000_000_000).try_into().ok()?, (nanos % 1_000_000_000) as u32))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_read_from_days_to_fractions_of_seconds() {
        assert_eq!(duration("P1DT2H3M4.5S"), Some(Duration::from_millis(93_784_500)));
        assert_eq!(duration("pt5m"), Some(Duration::from_secs(300)));
        for text in ["+PT1.5S", "PT1,5S", "PT1M-58.5S", "PT1.5000000001S"] {
            assert_eq!(duration(text), Some(Duration::from_millis(1500)), "{text}");
        }
        for wrong in ["", "P", "P1DT", "P1M", "-PT1S", "P99999999999999999999999D"] {
            assert_eq!(duration(wrong), None, "{wrong}");
        }
    }
}
