//! The variables by which a command, and the frameworks in it, find the broker and the schema registry.
//!
//! An inherited address may be that of a shared broker or registry, so none reaches the command. Addresses are
//! recognized by how their names end, because frameworks derive a name for each client, channel, binder and profile.
//! `InheritedAddresses` of the Java package has the same rule.

use crate::environment::BOOTSTRAP_SERVERS_VARIABLE;
use serde_json::Value;
use tokio::process::Command;

const REGISTRY_VARIABLE: &str = "SCHEMA_REGISTRY_URL";
/// These are set even if they are not inherited. Quarkus reads the first one too.
const BROKER_VARIABLES: [&str; 2] = [BOOTSTRAP_SERVERS_VARIABLE, "SPRING_KAFKA_BOOTSTRAP_SERVERS"];
/// Both frameworks hand `schema.registry.url` to Confluent's serializers.
const REGISTRY_VARIABLES: [&str; 3] = [
    REGISTRY_VARIABLE,
    "SPRING_KAFKA_PROPERTIES_SCHEMA_REGISTRY_URL",
    "MP_MESSAGING_CONNECTOR_SMALLRYE_KAFKA_SCHEMA_REGISTRY_URL",
];
/// Spring Boot reads properties from the JSON in this variable.
const JSON_VARIABLE: &str = "SPRING_APPLICATION_JSON";

const BOOTSTRAP_ENDINGS: [&str; 2] = ["BOOTSTRAPSERVER", "METADATABROKERLIST"];
/// Other systems have brokers too, so these and the next count only in a name that mentions Kafka.
const BROKER_ENDINGS: [&str; 2] = ["BROKER", "BOOTSTRAP"];
/// A name may also end with a broker and then its place, as `KAFKA_ADDR` and `KAFKA_BROKER_HOSTS` do.
const BROKERS: [&str; 8] =
    ["KAFKA", "REDPANDA", "BROKER", "BOOTSTRAP", "BOOTSTRAPSERVER", "KAFKASERVER", "KAFKASERVICE", "KAFKACLUSTER"];
const PLACES: [&str; 9] = ["LIST", "URL", "URI", "ADDR", "ADDRESS", "ADDRESSES", "ENDPOINT", "SERVER", "SEEDS"];
const HOSTS: [&str; 2] = ["HOST", "HOSTNAME"];
/// A registry's name is followed by its place, or has a URL as its value.
const REGISTRIES: [&str; 3] = ["SCHEMAREGISTRY", "SCHEMAREGISTRYCLIENT", "APICURIOREGISTRY"];
const REGISTRY_PLACES: [&str; 6] = ["URL", "URI", "ADDR", "ADDRESS", "ENDPOINT", "HOST"];
const DEFAULT_PORT: &str = "9092";

#[derive(Clone, Copy, Debug)]
pub(super) struct Addresses<'a> {
    broker: &'a str,
    registry: Option<&'a str>,
    /// Whether the command inherits the broker's port separately from its host.
    has_port: bool,
}

/// What becomes of an inherited value.
#[derive(Debug, PartialEq, Eq)]
enum Change {
    Replace(String),
    /// The value names a registry, and this run has none.
    Remove,
}

impl<'a> Addresses<'a> {
    pub(super) fn new(broker: &'a str, registry: Option<&'a str>) -> Self {
        Addresses { broker, registry, has_port: false }
    }

    /// Sets the command's variables, and reports the inherited ones that change. The GitHub action reads those lines.
    /// Values are not printed, because they may contain passwords.
    pub(super) fn give_to(self, command: &mut Command) {
        let own = self
            .among(std::env::vars_os().map(|(name, value)| is_port(&name.to_string_lossy(), &value.to_string_lossy())));
        for (name, value) in std::env::vars_os() {
            let text = name.to_string_lossy();
            match own.change_of_variable(&text, &value.to_string_lossy()) {
                Some(Change::Replace(new)) if value != *new => {
                    if ![BOOTSTRAP_SERVERS_VARIABLE, REGISTRY_VARIABLE].contains(&&*text) {
                        eprintln!("ottla: {text} is changed to this run's address");
                    }
                    command.env(&name, new);
                }
                Some(Change::Remove) => {
                    eprintln!("ottla: {text} is removed, because this run has no --schema-registry");
                    command.env_remove(&name);
                }
                _ => {}
            }
        }
        command.envs(BROKER_VARIABLES.map(|name| (name, self.broker)));
        command.envs(self.registry.into_iter().flat_map(|url| REGISTRY_VARIABLES.map(|name| (name, url))));
    }

    /// Returns the addresses for a group of values. `ports` says for each of them whether it is the broker's port.
    fn among(self, mut ports: impl Iterator<Item = bool>) -> Self {
        Addresses { has_port: self.has_port || ports.any(|is_port| is_port), ..self }
    }

    fn change_of_variable(self, name: &str, value: &str) -> Option<Change> {
        if name.eq_ignore_ascii_case(JSON_VARIABLE) {
            let old: Value = serde_json::from_str(value).ok()?;
            let new = self.in_json("", &old)?;
            return (new != old).then(|| Change::Replace(new.to_string()));
        }
        self.change_of(name, value).or_else(|| {
            let words = || value.split_inclusive(char::is_whitespace);
            let own = self.among(words().filter_map(property_of).map(|(name, value)| is_port(name, value)));
            let new = String::from_iter(words().map(|word| own.in_option(word)));
            (new != value).then_some(Change::Replace(new))
        })
    }

    /// `name` is a variable or a property in any spelling, such as `Kafka__BootstrapServers` or `kafka.brokers[0]`.
    fn change_of(self, name: &str, value: &str) -> Option<Change> {
        let letters = letters_of(name);
        let ends_with = |endings: &[&str]| stems(&letters, endings).next().is_some();
        let (host, port) = self.broker.split(',').next()?.rsplit_once(':')?;
        // `controller.quorum.bootstrap.servers` is a setting of brokers.
        if value.is_empty() || value.parse::<bool>().is_ok() || letters.contains("CONTROLLERQUORUM") {
            None
        } else if value.parse::<u32>().is_ok() {
            is_port(name, value).then(|| Change::Replace(port.to_owned()))
        } else if is_of_broker(&letters, &HOSTS) {
            // A host alone leads to the default port, which may be another broker's.
            let is_host_enough = !value.contains(':') && (self.has_port || port == DEFAULT_PORT);
            Some(Change::Replace(if is_host_enough { host } else { self.broker }.to_owned()))
        } else if ends_with(&BOOTSTRAP_ENDINGS)
            || mentions_kafka(&letters) && ends_with(&BROKER_ENDINGS)
            || is_of_broker(&letters, &PLACES)
        {
            Some(Change::Replace(self.broker.to_owned()))
        } else {
            (is_place_of(&letters, &REGISTRIES, &REGISTRY_PLACES) || ends_with(&REGISTRIES) && value.contains("://"))
                .then(|| self.registry.map_or(Change::Remove, |url| Change::Replace(url.into())))
        }
    }

    /// Returns `value` with this run's addresses, or `None` if it is removed. `path` has the names that lead to it.
    fn in_json(self, path: &str, value: &Value) -> Option<Value> {
        Some(match value {
            Value::Object(fields) => {
                let is_port = |(name, it): (&String, &Value)| {
                    is_port(&format!("{path}.{name}"), it.to_string().trim_matches('"'))
                };
                let own = self.among(fields.iter().map(is_port));
                let field =
                    |(name, it): (&String, _)| Some((name.clone(), own.in_json(&format!("{path}.{name}"), it)?));
                fields.iter().filter_map(field).collect()
            }
            Value::Array(items) => items.iter().filter_map(|item| self.in_json(path, item)).collect(),
            Value::Number(number) => match self.change_of(path, &number.to_string()) {
                Some(Change::Replace(port)) => port.parse().map_or(port.into(), Value::Number),
                _ => value.clone(),
            },
            _ => match value.as_str().and_then(|text| self.change_of(path, text)) {
                Some(Change::Replace(address)) => address.into(),
                Some(Change::Remove) => return None,
                None => value.clone(),
            },
        })
    }

    /// Changes a word such as `-Dkafka.bootstrap.servers=shared:9092` of `JAVA_TOOL_OPTIONS` or `MAVEN_OPTS`.
    fn in_option(self, word: &str) -> String {
        let changed = property_of(word).and_then(|(name, value)| {
            let (option, padded) = word.split_once('=')?;
            Some(match self.change_of(name, value)? {
                Change::Replace(address) => format!("{option}={}", padded.replacen(value, &address, 1)),
                Change::Remove => String::new(),
            })
        });
        changed.unwrap_or_else(|| word.to_owned())
    }
}

/// Returns the name and the value of a `-D` option.
fn property_of(word: &str) -> Option<(&str, &str)> {
    let is_padding = |letter: char| letter.is_whitespace() || letter == '"' || letter == '\'';
    let (option, value) = word.split_once('=')?;
    Some((option.trim_matches(is_padding).strip_prefix("-D")?, value.trim_matches(is_padding)))
}

fn letters_of(name: &str) -> String {
    String::from_iter(name.chars().filter(char::is_ascii_alphabetic)).to_ascii_uppercase()
}

fn is_port(name: &str, value: &str) -> bool {
    value.parse::<u32>().is_ok() && is_of_broker(&letters_of(name), &["PORT"])
}

fn mentions_kafka(letters: &str) -> bool {
    letters.contains("KAFKA") || letters.contains("REDPANDA")
}

fn is_of_broker(letters: &str, places: &[&str]) -> bool {
    mentions_kafka(letters) && is_place_of(letters, &BROKERS, places)
}

fn is_place_of(letters: &str, owners: &[&str], places: &[&str]) -> bool {
    stems(letters, places).any(|stem| stems(stem, owners).next().is_some())
}

/// Returns what precedes each of `endings` that `letters` ends with, in the singular or the plural.
fn stems<'a>(letters: &'a str, endings: &[&str]) -> impl Iterator<Item = &'a str> {
    endings.iter().filter_map(|it| letters.strip_suffix(it).or_else(|| letters.strip_suffix('S')?.strip_suffix(it)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const BOTH: Addresses<'_> = Addresses { broker: "own:1", registry: Some("http://own:2"), has_port: false };
    const NO_REGISTRY: Addresses<'_> = Addresses { registry: None, ..BOTH };

    fn replaced(value: &str) -> Option<Change> {
        Some(Change::Replace(value.to_owned()))
    }

    #[test]
    fn every_spelling_of_a_brokers_address_is_replaced() {
        for name in [
            "SPRING_KAFKA_BOOTSTRAPSERVERS",
            "SPRING_KAFKA_BOOTSTRAP_SERVERS_0_",
            "SPRING_KAFKA_PRODUCER_BOOTSTRAP_SERVERS",
            "SPRING_KAFKA_ADMIN_PROPERTIES_BOOTSTRAP_SERVERS",
            "SPRING_CLOUD_STREAM_KAFKA_STREAMS_BINDER_BROKERS",
            "MP_MESSAGING_OUTGOING_ORDERS_BOOTSTRAP_SERVERS",
            "_TEST_QUARKUS_KAFKA_STREAMS_BOOTSTRAP_SERVERS",
            "KAFKA_PRODUCERS_DEFAULT_BOOTSTRAP_SERVERS",
            "CAMEL_COMPONENT_KAFKA_BROKERS",
            "KAFKA_BROKER",
            "KAFKA_BROKER_LIST",
            "KAFKA_BROKERS_URL",
            "KAFKA_BROKER_HOSTS",
            "KAFKA_HOSTS",
            "KAFKA_ADDR",
            "KAFKA_ADDRESS",
            "APP_KAFKA_ADDRESSES",
            "KAFKA_ENDPOINT",
            "KAFKA_SERVERS",
            "REDPANDA_URI",
            "Kafka__BootstrapServers",
            "kafka.bootstrap.servers",
        ] {
            assert_eq!(BOTH.change_of_variable(name, "shared:9092"), replaced("own:1"), "{name}");
        }
    }

    #[test]
    fn a_separate_host_and_port_are_both_replaced() {
        let cluster = Addresses::new("own:1,own:2", None);
        let with_port = Addresses { has_port: true, ..cluster };
        assert_eq!(with_port.change_of_variable("KAFKA_HOST", "shared"), replaced("own"));
        let (options, expected) = ("-Dkafka.host=a -Dkafka.port=9", "-Dkafka.host=own -Dkafka.port=1");
        assert_eq!(cluster.change_of_variable("MAVEN_OPTS", options), replaced(expected));
        assert_eq!(cluster.change_of_variable("KAFKA_BROKER_PORT", "9092"), replaced("1"));
        let (json, expected) = (r#"{"kafka":{"host":"a","port":9}}"#, r#"{"kafka":{"host":"own","port":1}}"#);
        assert_eq!(cluster.change_of_variable(JSON_VARIABLE, json), replaced(expected));
    }

    #[test]
    fn a_host_without_a_port_does_not_lead_to_another_broker_on_the_default_port() {
        assert_eq!(BOTH.change_of_variable("KAFKA_HOSTS", "localhost"), replaced("own:1"));
        assert_eq!(Addresses::new("own:9092", None).change_of_variable("KAFKA_HOST", "shared"), replaced("own"));
    }

    #[test]
    fn a_registrys_address_is_replaced_or_removed() {
        for name in [
            "SCHEMA_REGISTRY_URL",
            "SCHEMA_REGISTRY_URI",
            "SCHEMA_REGISTRY_ADDR",
            "SCHEMA_REGISTRY_HOST",
            "KAFKA_SCHEMA_REGISTRY",
            "SPRING_KAFKA_PRODUCER_PROPERTIES_SCHEMA_REGISTRY_URL",
            "SPRING_CLOUD_STREAM_SCHEMAREGISTRYCLIENT_ENDPOINT",
            "MP_MESSAGING_OUTGOING_ORDERS_APICURIO_REGISTRY_URL",
        ] {
            assert_eq!(BOTH.change_of_variable(name, "https://shared"), replaced("http://own:2"), "{name}");
            assert_eq!(NO_REGISTRY.change_of_variable(name, "https://shared"), Some(Change::Remove), "{name}");
        }
    }

    #[test]
    fn other_variables_stay() {
        for (name, value) in [
            ("CELERY_BROKER_URL", "redis://cache"),
            ("NPM_REGISTRY_URL", "https://packages"),
            ("KAFKA_CONNECT_URL", "http://connect"),
            ("KAFKA_NUM_BROKERS", "3"),
            ("KAFKA_UI_HOST", "ui"),
            ("OTTLA_SCHEMA_REGISTRY", "127.0.0.1:8081"),
            ("KAFKA_JMX_PORT", "9999"),
            ("MQTT_BROKER_HOST", "mqtt"),
            ("KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS", "controller:9093"),
            ("JAVA_TOOL_OPTIONS", "-Xmx1g  -Dkafka.group=a"),
            (JSON_VARIABLE, r#"{ "server": { "port": 1 } }"#),
        ] {
            assert_eq!(NO_REGISTRY.change_of_variable(name, value), None, "{name}");
        }
    }

    #[test]
    fn addresses_inside_a_value_are_replaced() {
        let options = "-Xmx1g '-Dspring.kafka.bootstrap-servers=a:1,b:2' -Dschema.registry.url=http://c -Dd=e";
        let expected = "-Xmx1g '-Dspring.kafka.bootstrap-servers=own:1' -Dd=e";
        assert_eq!(NO_REGISTRY.change_of_variable("JAVA_TOOL_OPTIONS", options), replaced(expected));
        let json = r#"{"a":1,"spring":{"kafka":{"bootstrap-servers":["a:1"],"properties.schema.registry.url":"c"}}}"#;
        let expected = r#"{"a":1,"spring":{"kafka":{"bootstrap-servers":["own:1"]}}}"#;
        assert_eq!(NO_REGISTRY.change_of_variable(JSON_VARIABLE, json), replaced(expected));
    }
}
