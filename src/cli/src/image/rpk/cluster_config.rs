//! `rpk cluster config set` and `get`, on top of Kafka's cluster-wide dynamic configuration.
//!
//! Invariant: success is reported only if the broker itself describes the new value as in effect.

use super::command_line::CommandLine;
use super::connection::{alter_request, describe_broker, send, wait_for_metadata};
use super::error::Error;
use super::node::PROPERTIES;
use super::output::{error_text, print};
use super::security;
use super::settings::RETENTION_LIMITS;
use super::target::one_server;
use crate::image::warn;
use ottla_base::errors::codes;
use ottla_client::admin::configs::Kind;
use ottla_config::describe::ConfigSource;
use ottla_config::keys;
use ottla_metadata::requests::OpType;
use ottla_protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use ottla_server::node::redpanda;
use std::process::ExitCode;

pub(super) fn get(line: &CommandLine, name: &str) -> Result<ExitCode, Error> {
    let property = property(name).ok_or_else(|| Error::NoSuchSetting(name.to_owned()))?;
    print(&format!("{}\n", Broker::describe(&one_server(line, "")?)?.value(property)));
    Ok(ExitCode::SUCCESS)
}

pub(super) fn set(line: &CommandLine, words: &[&str]) -> Result<ExitCode, Error> {
    let pairs = pairs(words)?;
    let server = one_server(line, "--no-confirm")?;
    let broker = Broker::describe(&server)?;
    let (mut changes, mut expected) = (Vec::new(), Vec::new());
    for (name, value) in pairs {
        let Some(property) = property(name) else {
            warn(&format!("The setting {name} was not changed: it does not exist in Ottla, and has no effect."));
            continue;
        };
        let value = translate(name, value)?;
        if let Some(key) = broker.dynamic_setting(property) {
            changes.push((if value.is_empty() { OpType::Delete } else { OpType::Set }, key, value));
            expected.extend((!value.is_empty()).then_some((name, property)));
        } else if broker.value(property) == value {
            print(&format!("{name} is already {value}.\n"));
        } else {
            return Err(Error::StartupSetting { name: name.to_owned(), value: value.to_owned() });
        }
    }
    if changes.is_empty() {
        return Ok(ExitCode::SUCCESS);
    }
    let response = send(&server, &alter_request(Kind::Broker, &[""], &changes))?;
    if let Some(failed) = response.responses.iter().find(|it| it.error_code != codes::NONE) {
        return Err(Error::Rejected(error_text(failed.error_code, failed.error_message.as_deref())));
    }
    let broker = Broker::describe(&server)?;
    for (name, property) in expected {
        if broker.entry(property).is_none_or(|it| it.config_source != ConfigSource::DynamicDefaultBroker as i8) {
            return Err(Error::NotInEffect { name: name.to_owned(), property, value: broker.value(property) });
        }
    }
    print("Successfully updated configuration.\n");
    Ok(ExitCode::SUCCESS)
}

/// Parses `KEY VALUE` or `KEY=VALUE...`, and rejects security settings.
fn pairs<'a>(words: &[&'a str]) -> Result<Vec<(&'a str, &'a str)>, Error> {
    let pairs = match *words {
        [] => None,
        [name, value] if !name.contains('=') => Some(vec![(name, value)]),
        _ => words.iter().map(|word| word.split_once('=')).collect(),
    };
    let pairs = pairs.ok_or(Error::Usage("KEY VALUE, or KEY=VALUE"))?;
    pairs.iter().try_for_each(|(name, value)| security::check(name, value))?;
    Ok(pairs)
}

fn property(name: &str) -> Option<&'static str> {
    let name = name.trim_start_matches("redpanda.");
    PROPERTIES.iter().find(|(setting, _)| *setting == name).map(|(_, property)| *property)
}

/// Returns Kafka's form of a value. An empty value restores the one from startup.
fn translate<'a>(name: &str, value: &'a str) -> Result<&'a str, Error> {
    match (name.trim_start_matches("redpanda."), value.to_lowercase().as_str()) {
        (_, "") => Ok(""),
        (name, "null") if RETENTION_LIMITS.contains(&name) => Ok("-1"),
        ("auto_create_topics_enabled", "true" | "yes" | "on") => Ok("true"),
        ("auto_create_topics_enabled", "false" | "no" | "off") => Ok("false"),
        ("auto_create_topics_enabled", _) => Err(Error::invalid(name, value, "true or false")),
        _ => Ok(value),
    }
}

/// The effective configuration of the broker at the bootstrap address.
struct Broker(Vec<DescribeConfigsResourceResult>);

impl Broker {
    fn describe(server: &str) -> Result<Broker, Error> {
        describe_broker(server, &wait_for_metadata(server)?).map(Broker)
    }

    /// Returns the dynamic setting that changes `property`, if there is one.
    fn dynamic_setting(&self, property: &'static str) -> Option<&'static str> {
        if property == keys::AUTO_CREATE_TOPICS_ENABLE.name {
            let is_redpanda = self.value(keys::CONTROLLER_LISTENER_NAMES.name) == redpanda::CONTROLLER_LISTENER;
            return is_redpanda.then_some(redpanda::AUTO_CREATE_TOPICS);
        }
        self.entry(property).filter(|it| !it.read_only).map(|_| property)
    }

    /// Returns a property's value. An unset duration falls back to its synonyms in larger units.
    fn value(&self, property: &str) -> String {
        let own = |name: &str| self.entry(name)?.value.as_deref();
        let in_unit = |unit: &str, unit_ms: i64| {
            let count: i64 = own(&format!("{}.{unit}", property.strip_suffix(".ms")?))?.parse().ok()?;
            Some(count.saturating_mul(unit_ms).max(-1).to_string())
        };
        let value = own(property).map(str::to_owned).or_else(|| in_unit("minutes", 60_000));
        value.or_else(|| in_unit("hours", 3_600_000)).unwrap_or_else(|| "null".to_owned())
    }

    fn entry(&self, property: &str) -> Option<&DescribeConfigsResourceResult> {
        self.0.iter().find(|it| it.name.as_str() == property)
    }
}
