//! Parses the entities to configure: `--entity-type topics --entity-name t`, or the shorthand `--topic t`.

use ottla_client::admin::configs::Kind;

use super::reject;
use crate::failure::Outcome;
use crate::jdk;
use crate::jopt::Options;

const TYPES: [&str; 8] = ["broker-loggers", "topics", "clients", "users", "brokers", "ips", "client-metrics", "groups"];
/// The short options with their types, in the order in which Kafka reads them.
const FLAGS: [(&str, &str); 12] = [
    ("topic", "topics"),
    ("client", "clients"),
    ("user", "users"),
    ("broker", "brokers"),
    ("broker-logger", "broker-loggers"),
    ("ip", "ips"),
    ("client-metrics", "client-metrics"),
    ("group", "groups"),
    ("client-defaults", "clients"),
    ("user-defaults", "users"),
    ("broker-defaults", "brokers"),
    ("ip-defaults", "ips"),
];

pub(super) struct Entities<'a> {
    /// The entity types: either a single type, or both `users` and `clients`.
    pub types: Vec<&'a str>,
    /// The entity names, in the order of `types`. An empty name means the default entity.
    pub names: Vec<&'a str>,
}

impl<'a> Entities<'a> {
    pub(super) async fn of(options: &'a Options) -> Outcome<Self> {
        let named = options.given.iter().filter(|(option, _)| matches!(*option, "entity-name" | "entity-default"));
        let names = named.map(|(_, name)| name.as_deref().unwrap_or_default()).collect();
        let mut entities = Self { types: options.values("entity-type"), names };
        for (flag, entity_type) in FLAGS.into_iter().filter(|(flag, _)| options.has(flag)) {
            entities.types.push(entity_type);
            entities.names.push(options.text(flag)?);
        }
        entities.check_types(options)?;
        if entities.is_named() {
            entities.check_name(options).await?;
        }
        entities.check_action(options)?;
        Ok(entities)
    }

    /// Returns the config resource type, or `None` for quota entities.
    pub(super) fn kind(&self) -> Option<Kind> {
        match self.types[0] {
            "topics" => Some(Kind::Topic),
            "brokers" => Some(Kind::Broker),
            "broker-loggers" => Some(Kind::BrokerLogger),
            "client-metrics" => Some(Kind::ClientMetrics),
            "groups" => Some(Kind::Group),
            _ => None,
        }
    }

    pub(super) fn singular(&self) -> &str {
        self.types[0].trim_end_matches('s')
    }

    fn is_named(&self) -> bool {
        self.names.iter().any(|name| !name.is_empty())
    }

    fn check_types(&self, options: &Options) -> Outcome {
        let (twice, addresses) =
            (jdk::duplicates(&self.types), options.count(&["bootstrap-server", "bootstrap-controller"]));
        let is_short = FLAGS.iter().any(|(flag, _)| options.has(flag));
        if !twice.is_empty() {
            reject(format!("Duplicate entity type(s) specified: {}", jdk::join(twice, ",")))
        } else if addresses == 0 {
            reject("Either --bootstrap-server or --bootstrap-controller must be specified.")
        } else if let Some(unknown) = self.types.iter().find(|it| !TYPES.contains(it)) {
            reject(format!(
                "Invalid entity type {unknown}, the entity type must be one of {} with a --bootstrap-server or \
                 --bootstrap-controller argument",
                TYPES.join(", ")
            ))
        } else if self.types.is_empty() {
            reject("At least one entity type must be specified")
        } else if !matches!(self.types[..], [_] | ["users", "clients"] | ["clients", "users"]) {
            reject("Only 'users' and 'clients' entity types may be specified together")
        } else if is_short && options.count(&["entity-type", "entity-name", "entity-default"]) > 0 {
            reject("--entity-{type,name,default} should not be used in conjunction with specific entity flags")
        } else if addresses > 1 {
            reject("Only one of --bootstrap-server or --bootstrap-controller can be specified")
        } else {
            Ok(())
        }
    }

    async fn check_name(&self, options: &Options) -> Outcome {
        let entity_type @ ("brokers" | "broker-loggers" | "ips") = self.types[0] else { return Ok(()) };
        let name = options.value("entity-name")?.unwrap_or(self.names[0]);
        let (is_valid, expected) = match entity_type {
            "ips" => {
                (tokio::net::lookup_host((name.trim_matches(['[', ']']), 0)).await.is_ok(), "IP or resolvable host")
            }
            _ => (name.parse::<i32>().is_ok(), "integer broker id"),
        };
        if !is_valid {
            return reject(format!("The entity name for {entity_type} must be a valid {expected}, but it is: {name}"));
        }
        Ok(())
    }

    fn check_action(&self, options: &Options) -> Outcome {
        let (entity_type, has_default) = (self.types[0], matches!(self.kind(), None | Some(Kind::Broker)));
        if options.has("describe") {
            if options.has("entity-default") && !has_default {
                return reject(format!("--entity-default must not be specified with --describe of {entity_type}"));
            }
            if self.kind() == Some(Kind::BrokerLogger) && !self.is_named() {
                return reject(format!("An entity name must be specified with --describe of {entity_type}"));
            }
        } else if has_default && self.names.is_empty() {
            return reject(
                "An entity-name or default entity must be specified with --alter of users, clients, brokers or ips",
            );
        } else if !has_default && !self.is_named() {
            return reject(format!("An entity name must be specified with --alter of {entity_type}"));
        }
        Ok(())
    }
}
