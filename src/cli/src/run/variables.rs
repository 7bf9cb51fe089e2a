//! The variables by which a command, and the frameworks in it, find the broker and the schema registry.
//!
//! If the port is picked automatically, an inherited value must refer to another broker, possibly a shared one. It is
//! replaced, so that tests do not write there. If the user chose the port, the value is kept: it may reach this broker
//! through a proxy, a second listener, or the host's name inside a container.

use std::ffi::OsString;

/// The variables that hold one address.
pub struct Names {
    /// Ottla's own variable, which is replaced without a warning. Quarkus also reads the one for the broker.
    own: &'static str,
    frameworks: &'static [&'static str],
    /// Alternative spellings that would take precedence. They are replaced only if they are set.
    aliases: &'static [&'static str],
    /// Overrides for one kind of client. They are kept, because they may refer to a second cluster.
    per_client: &'static [&'static str],
}

pub const BROKER: Names = Names {
    own: crate::environment::BOOTSTRAP_SERVERS_VARIABLE,
    frameworks: &["SPRING_KAFKA_BOOTSTRAP_SERVERS"],
    aliases: &["SPRING_KAFKA_BOOTSTRAPSERVERS"],
    per_client: &[
        "SPRING_KAFKA_ADMIN_PROPERTIES_BOOTSTRAP_SERVERS",
        "SPRING_KAFKA_CONSUMER_BOOTSTRAP_SERVERS",
        "SPRING_KAFKA_PRODUCER_BOOTSTRAP_SERVERS",
        "SPRING_KAFKA_STREAMS_BOOTSTRAP_SERVERS",
        "MP_MESSAGING_CONNECTOR_SMALLRYE_KAFKA_BOOTSTRAP_SERVERS",
        "QUARKUS_KAFKA_STREAMS_BOOTSTRAP_SERVERS",
    ],
};

/// Both frameworks hand `schema.registry.url` to Confluent's serializers.
pub const REGISTRY: Names = Names {
    own: "SCHEMA_REGISTRY_URL",
    frameworks: &[
        "SPRING_KAFKA_PROPERTIES_SCHEMA_REGISTRY_URL",
        "MP_MESSAGING_CONNECTOR_SMALLRYE_KAFKA_SCHEMA_REGISTRY_URL",
    ],
    aliases: &[],
    per_client: &[
        "SPRING_KAFKA_CONSUMER_PROPERTIES_SCHEMA_REGISTRY_URL",
        "SPRING_KAFKA_PRODUCER_PROPERTIES_SCHEMA_REGISTRY_URL",
        "SPRING_KAFKA_STREAMS_PROPERTIES_SCHEMA_REGISTRY_URL",
    ],
};

impl Names {
    /// Returns the variables to set, and warns about inherited ones that are replaced or kept. Values are not printed,
    /// because a URL may contain a password.
    pub fn set_to<'a>(&self, address: &'a str, is_port_chosen: bool) -> Vec<(&'static str, &'a str)> {
        let set_aliases = self.aliases.iter().filter(|name| inherited(name).is_some());
        let mut names: Vec<_> = self.frameworks.iter().chain(set_aliases).copied().collect();
        // An enclosing `ottla run` sets all these variables to the same value. That value is not the user's choice.
        let outer = inherited(self.own);
        let is_users = |name: &str| inherited(name).is_some_and(|value| value != address && Some(value) != outer);
        for name in names.iter().filter(|name| is_users(name)) {
            if is_port_chosen {
                eprintln!("ottla: {name} keeps your value; unset it to use {address}");
            } else {
                eprintln!("ottla: {name} is replaced with {address} for the command");
            }
        }
        names.retain(|name| !(is_port_chosen && is_users(name)));
        for name in self.per_client.iter().filter(|name| inherited(name).is_some()) {
            eprintln!("ottla: {name} keeps your value, so those clients do not use {address}");
        }
        names.into_iter().chain([self.own]).map(|name| (name, address)).collect()
    }
}

fn inherited(name: &str) -> Option<OsString> {
    std::env::var_os(name).filter(|value| !value.is_empty())
}
