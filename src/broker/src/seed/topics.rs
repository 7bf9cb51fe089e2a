//! Reads a declared topic without its records: from `--topic`, from `KAFKA_CREATE_TOPICS`, or from a seed.

use ottla_base::ids::{CLUSTER_METADATA_TOPIC, REMOTE_LOG_METADATA_TOPIC, is_internal_topic};
use ottla_config::releases::TopicRules;
use ottla_config::schema_validation::SchemaValidation;
use ottla_config::{BrokerConfig, TopicOverrides, TopicSettings, keys, table, topic};
use ottla_controller::topics::validate_topic_name;
use ottla_seed_files::error::{FieldError, LoadError, TopicError};
use ottla_seed_files::fields::PARTITIONS_MAX;
use ottla_seed_files::yaml::{Fields, Kind, Value, hint};
use ottla_server::testing::state::seeds::Topic;

const FORM: &str = "NAME[:PARTITIONS[:REPLICAS[:CLEANUP_POLICY]]]";

/// Parses the syntax of `--topic`. An empty part takes its default.
pub(crate) fn from_option(text: &str, place: String) -> Result<Topic, LoadError> {
    let mut parts = text.splitn(4, ':').map(str::trim);
    let mut next = || parts.next().filter(|part| !part.is_empty());
    let name = next().unwrap_or_default().to_owned();
    let count = |what: &str, part: Option<&str>, most: i32| {
        let count = |part: &str| part.parse().ok().filter(|count| (1..=most).contains(count));
        let invalid = |part: &str| FieldError::InvalidValue {
            name: what.to_owned(),
            value: format!("{part:?}"),
            allowed: format!("1 to {most}, in {FORM}"),
        };
        part.map(|part| count(part).ok_or_else(|| LoadError::at(&place, invalid(part)))).transpose()
    };
    let partitions = count("PARTITIONS", next(), PARTITIONS_MAX)?;
    let replicas = count("REPLICAS", next(), i16::MAX.into())?.map(|count| count as i16);
    let config = next().map_or(Ok(TopicOverrides::new()), policy).map_err(|why| LoadError::at(&place, why))?;
    Ok(Topic { name, place, partitions, replicas, config, ..Topic::default() })
}

/// Parses the cleanup policy. The `wurstmeister/kafka` image passes it to a shell, so existing compose files append
/// `--config=KEY=VALUE` to it.
fn policy(text: &str) -> Result<TopicOverrides, TopicError> {
    let mut parts = text.split("--config").map(str::trim);
    let policy = parts.next().filter(|policy| !policy.is_empty());
    let mut config = TopicOverrides::from_iter(policy.map(|it| (keys::topic::CLEANUP_POLICY.into(), it.into())));
    for part in parts {
        let pair = part.trim_start_matches('=').split_once('=');
        let (key, value) = pair.ok_or_else(|| TopicError::MalformedSetting { text: part.to_owned() })?;
        config.insert(key.to_owned(), value.to_owned());
    }
    Ok(config)
}

/// Splits `KAFKA_CREATE_TOPICS` as a shell does whose `IFS` is `separators`.
pub(crate) fn split_variable(text: &str, separators: Option<&str>) -> Vec<String> {
    let separators = separators.unwrap_or(",").replace("\\n", "\n");
    let mut entries: Vec<String> = Vec::new();
    for entry in text.split(|letter: char| separators.contains(letter)) {
        // A list of variables in a compose file keeps the quotes around a value.
        let entry = entry.trim_matches(|letter: char| letter.is_whitespace() || letter == '"' || letter == '\'');
        match entries.last_mut() {
            _ if entry.is_empty() => {}
            Some(last) if ["compact", "delete"].contains(&entry) && last.matches(':').count() == 3 => {
                *last += &format!(",{entry}");
            }
            _ => entries.push(entry.to_owned()),
        }
    }
    entries
}

pub(super) fn from_seed(fields: Fields<'_>, rules: TopicRules) -> Result<Topic, LoadError> {
    let name = fields.required("name")?;
    check_name(name.text("name")?).map_err(|why| name.place.error(why))?;
    let mut config = TopicOverrides::new();
    for entry in fields.get("config").map_or(Ok(&[][..]), |config| config.entries("config"))? {
        let text = config_value(&entry.key, &entry.value)?;
        if lifts_missing_limit(rules, &entry.key, &text) {
            continue;
        }
        check_setting(rules, &entry.key, &text).map_err(|why| entry.place.error(why))?;
        config.insert(entry.key.to_string(), text);
    }
    Ok(Topic {
        name: name.text("name")?.to_owned(),
        place: fields.place.to_string(),
        partitions: fields.get("partitions").map(|it| it.number("partitions", 1, PARTITIONS_MAX)).transpose()?,
        replicas: fields.get("replicas").map(|it| it.number("replicas", 1, i16::MAX)).transpose()?,
        config,
        ..Topic::default()
    })
}

/// Whether a setting lifts the limit on future timestamps in a release without that limit. Every seed that `ottla copy`
/// writes has this setting.
fn lifts_missing_limit(rules: TopicRules, key: &str, value: &str) -> bool {
    key == keys::topic::MESSAGE_TIMESTAMP_AFTER_MAX_MS && value.parse() == Ok(i64::MAX) && rules.find(key).is_none()
}

fn config_value(key: &str, value: &Value) -> Result<String, LoadError> {
    match &value.kind {
        Kind::List(items) => Ok(items.iter().map(|item| item.text(key)).collect::<Result<Vec<_>, _>>()?.join(",")),
        _ => value.text(key).map(str::to_owned),
    }
}

/// Adds what `other` declares for the same topic. The two must not contradict each other.
pub(crate) fn merge(topic: &mut Topic, other: Topic) -> Result<(), LoadError> {
    let differs = |key: &&String| topic.config.get(*key).is_some_and(|value| *value != other.config[*key]);
    let contradicted = if topic.partitions.zip(other.partitions).is_some_and(|(a, b)| a != b) {
        Some("partitions")
    } else if topic.replicas.zip(other.replicas).is_some_and(|(a, b)| a != b) {
        Some("replicas")
    } else {
        other.config.keys().find(differs).map(String::as_str)
    };
    if let Some(what) = contradicted {
        let conflict =
            TopicError::Conflict { name: topic.name.clone(), setting: what.to_owned(), other_place: other.place };
        return Err(LoadError::at(&topic.place, conflict));
    }
    topic.partitions = topic.partitions.or(other.partitions);
    topic.replicas = topic.replicas.or(other.replicas);
    topic.config.extend(other.config);
    Ok(())
}

/// Validates a topic as the controller will, and returns its effective settings.
pub(super) fn check(declared: &Topic, config: &BrokerConfig) -> Result<TopicSettings, LoadError> {
    let at_place = |cause: TopicError| LoadError::at(&declared.place, cause);
    check_name(&declared.name).map_err(at_place)?;
    let defaults = &config.topic_defaults;
    declared
        .config
        .iter()
        .try_for_each(|(key, value)| check_setting(defaults.rules(), key, value))
        .map_err(at_place)?;
    let is_tiered = config.values.of(keys::REMOTE_LOG_STORAGE_SYSTEM_ENABLE);
    topic::validate(&TopicOverrides::new(), &declared.config, defaults, is_tiered)
        .and_then(|()| TopicSettings::resolve(&declared.config, defaults))
        .map_err(|why| at_place(TopicError::InvalidSetting(why)))
}

fn check_name(name: &str) -> Result<(), TopicError> {
    validate_topic_name(name).map_err(TopicError::InvalidName)?;
    if is_internal_topic(name) || [CLUSTER_METADATA_TOPIC, REMOTE_LOG_METADATA_TOPIC].contains(&name) {
        return Err(TopicError::Internal { name: name.to_owned() });
    }
    Ok(())
}

fn check_setting(rules: TopicRules, key: &str, value: &str) -> Result<(), TopicError> {
    if rules.find(key).is_none() || key == table::SEEDING.name {
        let hint = hint(key, rules.all().iter().map(|def| def.name));
        return Err(TopicError::UnknownSetting { key: key.to_owned(), hint });
    }
    let alone = TopicOverrides::from([(key.to_owned(), value.to_owned())]);
    SchemaValidation::of(&alone).and_then(|_| rules.check(key, value)).map_err(TopicError::InvalidSetting)
}
