//! The properties of a producer, as `ProducerConfig` reads them.

use super::partitioner::Strategy;
use crate::settings::Keys;
use crate::{Config, Error, Properties, Result};
use ottla_config::Type;
use ottla_config::def::{Number, Validator};
use ottla_record::compression::Compression;
use std::time::Duration;

/// The most requests that an idempotent producer may have in flight. A broker detects duplicates only among a
/// producer's last five batches.
const IDEMPOTENT_IN_FLIGHT_MAX: usize = 5;
const ROUND_ROBIN: &str = "org.apache.kafka.clients.producer.RoundRobinPartitioner";

#[derive(Clone, Debug)]
pub struct ProducerConfig {
    pub client: Config,
    pub(super) acks: i16,
    pub(super) is_idempotent: bool,
    pub(super) transactional_id: Option<String>,
    pub(super) transaction_timeout_ms: i32,
    pub(super) compression: Compression,
    pub(super) strategy: Strategy,
    /// The size limit of a batch before compression. Java applies `batch.size` to the estimated compressed size.
    pub(super) batch_size: usize,
    pub(super) buffer_memory: usize,
    pub(super) max_request_size: usize,
    pub(super) max_in_flight: usize,
    pub(super) retries: usize,
    pub(super) linger: Duration,
    pub(super) max_block: Duration,
    pub(super) delivery_timeout: Duration,
}

impl ProducerConfig {
    pub fn new(properties: &Properties) -> Result<ProducerConfig> {
        let keys = Keys(&crate::settings::resolved(properties)?);
        keys.require("bootstrap.servers")?;
        keys.reject("interceptor.classes", "Ottla's tools cannot load Java classes.")?;
        let mut config = ProducerConfig {
            acks: keys.valid("acks", "all", Validator::OneOf(&["all", "-1", "0", "1"]))?.parse().unwrap_or(-1),
            is_idempotent: keys.flag("enable.idempotence")?.unwrap_or(true),
            transactional_id: transactional_id(keys)?,
            transaction_timeout_ms: keys.number("transaction.timeout.ms", Type::Int, 60_000, i32::MIN.into())? as i32,
            compression: compression(keys)?,
            strategy: strategy(keys)?,
            batch_size: keys.count("batch.size", 16_384, 0)?,
            buffer_memory: keys.number("buffer.memory", Type::Long, 32 << 20, 0)? as usize,
            max_request_size: keys.count("max.request.size", 1 << 20, 0)?,
            max_in_flight: keys.count("max.in.flight.requests.per.connection", 5, 1)?,
            retries: keys.count("retries", i32::MAX, 0)?,
            linger: keys.millis("linger.ms", Type::Long, 5)?,
            max_block: keys.millis("max.block.ms", Type::Long, 60_000)?,
            delivery_timeout: keys.millis("delivery.timeout.ms", Type::Int, 120_000)?,
            client: Config::common(keys, "Producer", "producer-1")?,
        };
        config.client.bootstrap = keys.nodes("bootstrap.servers").map_err(construction_error)?;
        config.is_idempotent = config.is_idempotent && config.allows_idempotence(keys)?;
        if config.transactional_id.is_some() && !config.is_idempotent {
            return Err(Error::config("Cannot set a transactional.id without also enabling idempotence."));
        }
        let one_attempt = config.linger + config.client.request_timeout;
        if config.delivery_timeout < one_attempt && keys.text("delivery.timeout.ms").is_some() {
            let message = "delivery.timeout.ms should be equal to or larger than linger.ms + request.timeout.ms";
            return Err(construction_error(Error::config(message)));
        }
        config.delivery_timeout = config.delivery_timeout.max(one_attempt);
        Ok(config)
    }

    /// Whether the other settings allow idempotence. Conflicting `acks` or `retries` disable it, or are an error if it
    /// was enabled explicitly.
    fn allows_idempotence(&self, keys: Keys) -> Result<bool> {
        let conflict = if self.retries == 0 {
            "Must set retries to non-zero when using the idempotent producer."
        } else if self.acks != -1 {
            "Must set acks to all in order to use the idempotent producer. Otherwise we cannot guarantee idempotence."
        } else if self.max_in_flight > IDEMPOTENT_IN_FLIGHT_MAX {
            return Err(Error::config(format!(
                "To use the idempotent producer, max.in.flight.requests.per.connection must be set to at most 5. Current value is {}.",
                self.max_in_flight
            )));
        } else {
            return Ok(true);
        };
        keys.text("enable.idempotence").map_or(Ok(false), |_| Err(Error::config(conflict)))
    }
}

pub(super) fn construction_error(cause: Error) -> Error {
    Error::kafka("Failed to construct kafka producer").caused_by(cause)
}

fn transactional_id(keys: Keys) -> Result<Option<String>> {
    const TWO_PHASES: &str = "transaction.two.phase.commit.enable";
    match keys.text("transactional.id") {
        Some("") => Err(keys.invalid("transactional.id", "String must be non-empty")),
        Some(_) if keys.flag(TWO_PHASES)? == Some(true) => {
            Err(keys.invalid(TWO_PHASES, "Ottla's tools have no two-phase commit."))
        }
        id => Ok(id.map(str::to_owned)),
    }
}

fn compression(keys: Keys) -> Result<Compression> {
    let between = |min, max| Validator::Range { min: Some(Number::Int(min)), max: Some(Number::Int(max)) };
    let level =
        |key, default, validator| keys.valid_number(key, Type::Int, default, validator).map(|level| level as i32);
    Ok(match keys.valid("compression.type", "none", Validator::OneOf(&["none", "gzip", "snappy", "lz4", "zstd"]))? {
        "gzip" => Compression::Gzip(level("compression.gzip.level", -1, Validator::GzipLevel)?),
        "snappy" => Compression::Snappy,
        "lz4" => Compression::Lz4(level("compression.lz4.level", 9, between(1, 17))?),
        "zstd" => Compression::Zstd(level("compression.zstd.level", 3, between(-131_072, 22))?),
        _ => Compression::None,
    })
}

fn strategy(keys: Keys) -> Result<Strategy> {
    match keys.text("partitioner.class") {
        Some(ROUND_ROBIN) => Ok(Strategy::RoundRobin),
        Some(_) => Err(keys.invalid("partitioner.class", &format!("Ottla's tools have only {ROUND_ROBIN}."))),
        None if keys.flag("partitioner.ignore.keys")? == Some(true) => Ok(Strategy::Sticky),
        None => Ok(Strategy::ByKey),
    }
}
