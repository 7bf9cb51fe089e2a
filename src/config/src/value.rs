//! Values: parsing and validation exactly as `ConfigDef.parseType` and its validators do, with Kafka's error texts,
//! because clients see them (INVALID_CONFIG).
//!
//! The texts are held against Kafka's by `tests/golden/config-validation.tsv`.
//! Deliberately different: a class name is checked for its form only, since no Java class can be loaded.

use super::def::{ConfigDef, Default, Number, Type, Validator};
use regex::Regex;
use std::fmt;
use std::sync::LazyLock;

/// Why a value is rejected. The message matches Kafka's `ConfigException`.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct ConfigError(pub String);

impl ConfigError {
    /// `new ConfigException(name, value, message)`.
    pub fn invalid(name: &str, value: impl fmt::Display, message: impl fmt::Display) -> ConfigError {
        let value = value.to_string();
        let shown = super::redaction::shown(name, &value);
        let message = if shown == value { message.to_string() } else { message.to_string().replace(&value, &shown) };
        ConfigError(format!("Invalid value {shown} for configuration {name}: {message}"))
    }

    /// Replaces an error about the setting `name` if its value has a secret joined to it. A parser splits and converts
    /// the value, so the error may quote any part of the secret, in any form.
    pub(super) fn without_joined_secret(self, name: &str, value: &str) -> ConfigError {
        if !super::redaction::has_joined_secret(value) {
            return self;
        }
        ConfigError::invalid(name, value, "Each setting must be on a line of its own")
    }
}

/// A parsed value. Null is the `None` of an `Option<Value>`.
#[derive(Clone, PartialEq)]
pub enum Value {
    Boolean(bool),
    String(String),
    Int(i32),
    Short(i16),
    Long(i64),
    Double(f64),
    List(Vec<String>),
    Class(String),
    Password(String),
}

impl std::fmt::Debug for Value {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Value::Password(_) => f.write_str("[hidden]"),
            other => other.to_text().fmt(f),
        }
    }
}

impl Value {
    /// Formats the value for DescribeConfigs (`ConfigDef.convertToString`). Passwords are not hidden; the caller must
    /// do that.
    pub(crate) fn to_text(&self) -> String {
        match self {
            Value::Boolean(v) => v.to_string(),
            Value::String(v) | Value::Class(v) | Value::Password(v) => v.clone(),
            Value::Int(v) => v.to_string(),
            Value::Short(v) => v.to_string(),
            Value::Long(v) => v.to_string(),
            Value::Double(v) => ottla_java::double_text(*v),
            Value::List(v) => v.join(","),
        }
    }

    /// As an integer of any width.
    pub fn as_i64(&self) -> Option<i64> {
        match self {
            Value::Int(v) => Some((*v).into()),
            Value::Short(v) => Some((*v).into()),
            Value::Long(v) => Some(*v),
            _ => None,
        }
    }
}

/// Java's `toString` of the object, as error texts print it.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Value::List(v) => write!(f, "[{}]", v.join(", ")),
            Value::Class(v) => write!(f, "class {v}"),
            Value::Password(_) => f.write_str("[hidden]"),
            other => f.write_str(&other.to_text()),
        }
    }
}

/// Parses and validates what was set for `def` (`ConfigDef.parseValue`): `None` when it was not set, `Some(None)` when
/// it was set to null.
pub(crate) fn parse_value(def: &ConfigDef, set: Option<Option<&str>>) -> Result<Option<Value>, ConfigError> {
    let mut parsed = match (set, def.default) {
        (Some(text), _) => parse_type(def.name, text, def.ty)?,
        (None, Default::Text(text)) => parse_type(def.name, Some(text), def.ty)?,
        (None, Default::Null) => None,
        (None, Default::Required) => {
            return Err(ConfigError(format!(
                "Missing required configuration \"{}\" which has no default value.",
                def.name
            )));
        }
    };
    if let (Validator::List { .. }, Some(Value::List(values))) = (&def.validator, &mut parsed) {
        let mut distinct: Vec<String> = Vec::with_capacity(values.len());
        for value in values.drain(..) {
            if !distinct.contains(&value) {
                distinct.push(value);
            }
        }
        *values = distinct;
    }
    validate(def.name, &def.validator, parsed.as_ref())?;
    Ok(parsed)
}

/// `ConfigDef.parseType` of a string.
pub fn parse_type(name: &str, text: Option<&str>, ty: Type) -> Result<Option<Value>, ConfigError> {
    let Some(text) = text else { return Ok(None) };
    let trimmed = ottla_java::trim(text);
    let not_a_number = || ConfigError::invalid(name, text, format_args!("Not a number of type {}", ty.kafka_name()));
    let value = match ty {
        Type::Boolean if trimmed.eq_ignore_ascii_case("true") => Value::Boolean(true),
        Type::Boolean if trimmed.eq_ignore_ascii_case("false") => Value::Boolean(false),
        Type::Boolean => {
            return Err(ConfigError::invalid(name, text, "Expected value to be either true or false"));
        }
        Type::Password => Value::Password(trimmed.to_owned()),
        Type::String => Value::String(trimmed.to_owned()),
        Type::Int => Value::Int(trimmed.parse().map_err(|_| not_a_number())?),
        Type::Short => Value::Short(trimmed.parse().map_err(|_| not_a_number())?),
        Type::Long => Value::Long(trimmed.parse().map_err(|_| not_a_number())?),
        Type::Double => Value::Double(ottla_java::parse_double(trimmed).ok_or_else(not_a_number)?),
        Type::List => Value::List(split_list(trimmed)),
        Type::Class if is_class_name(trimmed) => Value::Class(trimmed.to_owned()),
        Type::Class => {
            return Err(ConfigError::invalid(name, text, format_args!("Class {text} could not be found.")));
        }
    };
    Ok(Some(value))
}

/// A validator's `ensureValid`.
pub fn validate(name: &str, validator: &Validator, value: Option<&Value>) -> Result<(), ConfigError> {
    match validator {
        Validator::Any => Ok(()),
        Validator::Range { min, max } => validate_range(name, value, *min, *max),
        Validator::OneOf(valid) => match value {
            Some(Value::String(s)) if valid.contains(&s.as_str()) => Ok(()),
            other => Err(ConfigError::invalid(
                name,
                or_null(other),
                format_args!("String must be one of: {}", valid.join(", ")),
            )),
        },
        Validator::OneOfIgnoreCase(valid) => match value {
            Some(Value::String(s)) if valid.contains(&s.to_uppercase().as_str()) => Ok(()),
            other => Err(ConfigError::invalid(
                name,
                or_null(other),
                format_args!("String must be one of (case insensitive): {}", valid.join(", ")),
            )),
        },
        Validator::List { valid, empty_allowed, null_allowed } => {
            validate_list(name, value, valid, *empty_allowed, *null_allowed)
        }
        Validator::ListSize(max) => match value {
            Some(Value::List(values)) if values.len() > *max => {
                Err(ConfigError::invalid(name, or_null(value), format_args!("exceeds maximum list size of [{max}].")))
            }
            _ => Ok(()),
        },
        Validator::NonNull => match value {
            Some(_) => Ok(()),
            None => Err(ConfigError::invalid(name, "null", "entry must be non null")),
        },
        Validator::NonEmptyString => match value {
            Some(Value::String(s)) if s.is_empty() => Err(ConfigError::invalid(name, s, "String must be non-empty")),
            _ => Ok(()),
        },
        Validator::GzipLevel => match value.and_then(Value::as_i64) {
            None => Err(ConfigError::invalid(name, "null", "Value must be non-null")),
            Some(-1 | 1..=9) => Ok(()),
            Some(level) => Err(ConfigError::invalid(name, level, "Value must be between 1 and 9 or equal to -1")),
        },
        Validator::ThrottledReplicas => validate_throttled_replicas(name, value),
        Validator::QuorumVoters => parse_voters(list_or_null(name, value)?).map(|_| ()),
        Validator::QuorumBootstrapServers => parse_bootstrap_servers(list_or_null(name, value)?).map(|_| ()),
        Validator::ShareAutoOffsetReset => validate_share_auto_offset_reset(name, value),
    }
}

fn or_null(value: Option<&Value>) -> String {
    value.map_or_else(|| "null".to_owned(), Value::to_string)
}

fn list_or_null<'a>(name: &str, value: Option<&'a Value>) -> Result<&'a [String], ConfigError> {
    match value {
        Some(Value::List(list)) => Ok(list),
        other => Err(ConfigError(format!("Invalid value {} for configuration {name}", or_null(other)))),
    }
}

fn validate_range(
    name: &str,
    value: Option<&Value>,
    min: Option<Number>,
    max: Option<Number>,
) -> Result<(), ConfigError> {
    // Kafka compares as doubles, whatever the types.
    let number = match value {
        Some(Value::Double(v)) => *v,
        Some(other) => other.as_i64().unwrap_or_default() as f64,
        None => return Err(ConfigError::invalid(name, "null", "Value must be non-null")),
    };
    let as_double = |bound: Number| match bound {
        Number::Int(v) => v as f64,
        Number::Double(v) => v,
    };
    let shown = |bound: Number| match bound {
        Number::Int(v) => v.to_string(),
        Number::Double(v) => ottla_java::double_text(v),
    };
    if let Some(min) = min
        && number < as_double(min)
    {
        return Err(ConfigError::invalid(name, or_null(value), format_args!("Value must be at least {}", shown(min))));
    }
    if let Some(max) = max
        && number > as_double(max)
    {
        return Err(ConfigError::invalid(
            name,
            or_null(value),
            format_args!("Value must be no more than {}", shown(max)),
        ));
    }
    Ok(())
}

fn validate_list(
    name: &str,
    value: Option<&Value>,
    valid: &[&str],
    empty_allowed: bool,
    null_allowed: bool,
) -> Result<(), ConfigError> {
    let Some(Value::List(values)) = value else {
        return if null_allowed {
            Ok(())
        } else {
            Err(ConfigError(format!("Configuration '{name}' values must not be null.")))
        };
    };
    if !empty_allowed && values.is_empty() {
        let allowed =
            if valid.is_empty() { "any non-empty value".to_owned() } else { format!("[{}]", valid.join(", ")) };
        return Err(ConfigError(format!("Configuration '{name}' must not be empty. Valid values include: {allowed}")));
    }
    for value in values {
        if value.is_empty() {
            return Err(ConfigError(format!("Configuration '{name}' values must not be empty.")));
        }
        if !valid.is_empty() && !valid.contains(&value.as_str()) {
            return Err(ConfigError::invalid(name, value, format_args!("String must be one of: {}", valid.join(", "))));
        }
    }
    Ok(())
}

fn validate_throttled_replicas(name: &str, value: Option<&Value>) -> Result<(), ConfigError> {
    let replica = |s: &str| {
        s.is_empty()
            || s.split_once(':').is_some_and(|(partition, broker)| {
                [partition, broker].iter().all(|n| !n.is_empty() && n.bytes().all(|b| b.is_ascii_digit()))
            })
    };
    let proposed = list_or_null(name, value)?;
    let all_pairs = proposed.iter().all(|s| replica(ottla_java::trim(s)));
    let joined: String = proposed.iter().map(|s| ottla_java::trim(s)).collect();
    if all_pairs || joined == "*" {
        return Ok(());
    }
    Err(ConfigError::invalid(
        name,
        or_null(value),
        format_args!(
            "{name} must be the literal '*' or a list of replicas in the following format: \
             [partitionId]:[brokerId],[partitionId]:[brokerId],..."
        ),
    ))
}

fn validate_share_auto_offset_reset(name: &str, value: Option<&Value>) -> Result<(), ConfigError> {
    let text = or_null(value);
    let valid = match text.strip_prefix("by_duration:") {
        Some(duration) => iso_duration_nanos(duration).is_some_and(|nanos| nanos >= 0),
        None => text == "earliest" || text == "latest",
    };
    if valid {
        return Ok(());
    }
    Err(ConfigError::invalid(
        name,
        &text,
        format_args!(
            "Invalid value `{text}` for configuration {name}. The value must be either 'earliest', 'latest' or of the \
             format 'by_duration:<PnDTnHnMn.nS>'."
        ),
    ))
}

/// `java.time.Duration.parse`.
pub fn iso_duration_nanos(text: &str) -> Option<i128> {
    static DURATION: LazyLock<Option<Regex>> = LazyLock::new(|| {
        Regex::new(
            r"(?i)^([-+]?)P(?:([-+]?[0-9]+)D)?(T(?:([-+]?[0-9]+)H)?(?:([-+]?[0-9]+)M)?(?:([-+]?[0-9]+)(?:[.,]([0-9]{0,9}))?S)?)?$",
        )
        .ok()
    });
    let captures = DURATION.as_ref()?.captures(text)?;
    let part = |i: usize| captures.get(i).map(|m| m.as_str());
    if part(3).is_some_and(|time| time.eq_ignore_ascii_case("t")) || [2, 4, 5, 6].iter().all(|&i| part(i).is_none()) {
        return None;
    }
    let mut nanos: i128 = 0;
    for (i, seconds) in [(2, 86_400), (4, 3_600), (5, 60), (6, 1)] {
        let Some(amount) = part(i) else { continue };
        let amount: i64 = amount.parse().ok()?;
        nanos += i128::from(amount) * seconds * 1_000_000_000;
    }
    if let Some(fraction) = part(7).filter(|f| !f.is_empty()) {
        let digits: i128 = format!("{fraction:0<9}").parse().unwrap_or_default();
        nanos += if part(6).is_some_and(|s| s.starts_with('-')) { -digits } else { digits };
    }
    Some(if part(1) == Some("-") { -nanos } else { nanos })
}

/// One entry of `controller.quorum.voters`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Voter {
    pub node_id: i32,
    pub host: String,
    pub port: u16,
}

/// `QuorumConfig.parseVoterConnections`, without its check for routable addresses. A later entry of the same id wins.
pub(crate) fn parse_voters(entries: &[String]) -> Result<Vec<Voter>, ConfigError> {
    voters(entries).map_err(|error| error.without_joined_secret("controller.quorum.voters", &entries.join(",")))
}

fn voters(entries: &[String]) -> Result<Vec<Voter>, ConfigError> {
    let mut voters: Vec<Voter> = Vec::new();
    for entry in entries {
        const FORM: &str = "Each entry should be in the form `{id}@{host}:{port}`.";
        // Java's split drops empty strings at the end: "1@" has one part, "@x" has two.
        let mut parts: Vec<&str> = entry.split('@').collect();
        while parts.len() > 1 && parts.last().is_some_and(|p| p.is_empty()) {
            parts.pop();
        }
        let [id, address] = parts[..] else {
            return Err(ConfigError(format!("Invalid configuration value for controller.quorum.voters. {FORM}")));
        };
        let node_id =
            id.parse().map_err(|_| ConfigError(format!("Failed to parse voter ID as an integer from {id}")))?;
        let Some((host, port)) = parse_host_port(address) else {
            return Err(ConfigError(format!(
                "Failed to parse host name from entry {entry} for the configuration controller.quorum.voters. {FORM}"
            )));
        };
        let port = port?;
        voters.retain(|v| v.node_id != node_id);
        voters.push(Voter { node_id, host, port });
    }
    Ok(voters)
}

/// `QuorumConfig.parseBootstrapServers`.
pub(crate) fn parse_bootstrap_servers(entries: &[String]) -> Result<Vec<(String, u16)>, ConfigError> {
    let parse = |entry: &String| {
        let (host, port) = parse_host_port(entry).ok_or_else(|| {
            ConfigError(format!(
                "Failed to parse host name from {entry} for the configuration controller.quorum.bootstrap.servers. Each \
                 entry should be in the form \"{{host}}:{{port}}\""
            ))
        })?;
        Ok((host, port?))
    };
    let servers: Result<_, ConfigError> = entries.iter().map(parse).collect();
    servers.map_err(|error| error.without_joined_secret("controller.quorum.bootstrap.servers", &entries.join(",")))
}

/// `Utils.getHost` and `getPort`. `None` when the form is wrong; the inner error when the port is out of range (Kafka's
/// own `InetSocketAddress` text).
pub fn parse_host_port(address: &str) -> Option<(String, Result<u16, ConfigError>)> {
    static HOST_PORT: LazyLock<Option<Regex>> =
        LazyLock::new(|| Regex::new(r"^(?:[0-9a-zA-Z\-%._]*://)?\[?([0-9a-zA-Z\-%._:]*)\]?:([0-9]+)$").ok());
    let captures = HOST_PORT.as_ref()?.captures(address)?;
    let port = match captures[2].parse::<i32>() {
        Ok(port) => u16::try_from(port).map_err(|_| ConfigError(format!("port out of range:{port}"))),
        Err(_) => Err(ConfigError(format!("For input string: \"{}\"", &captures[2]))),
    };
    Some((captures[1].to_owned(), port))
}

/// A list's text, split as Kafka does: at commas, with the white space around them dropped. An empty text is an empty
/// list.
pub fn split_list(trimmed: &str) -> Vec<String> {
    if trimmed.is_empty() {
        return Vec::new();
    }
    let space = |c: char| matches!(c, ' ' | '\t' | '\n' | '\x0b' | '\x0c' | '\r');
    trimmed.split(',').map(|part| part.trim_matches(space).to_owned()).collect()
}

/// The trimmed entries of a list's text, for callers that hold a raw value.
pub(crate) fn list_entries(text: &str) -> Vec<String> {
    split_list(ottla_java::trim(text))
}

/// Whether `text` is syntactically a Java binary class name.
fn is_class_name(text: &str) -> bool {
    text.split('.').all(|part| {
        let mut chars = part.chars();
        chars.next().is_some_and(|c| c.is_alphabetic() || c == '_' || c == '$')
            && chars.all(|c| c.is_alphanumeric() || c == '_' || c == '$')
    })
}
