//! Rejects a security setting that was given but would not be applied, so that the node would run less protected than
//! its operator believes. Kafka only warns about these mistakes, or says nothing.
//!
//! Invariant: a setting that is also given under its right name is applied, so its leftovers prevent no startup.

use super::{BITNAMI_PREFIX, place, suggested_key};
use crate::config::broker::BrokerConfig;
use crate::config::layers::{self, Origin, Setting};
use crate::config::providers;
use crate::config::value::ConfigError;

/// The settings without which a node starts, and lets in more than it should.
const PROTECTIONS: [&str; 10] = [
    "alter.config.policy.class.name",
    "authorizer.class.name",
    "connections.max.reauth.ms",
    "create.topic.policy.class.name",
    "sasl.server.callback.handler.class",
    "ssl.cipher.suites",
    "ssl.client.auth",
    "ssl.enabled.protocols",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
];
/// The settings that are protections if their value names a secured protocol.
const PROTOCOLS: [&str; 3] = ["listener.security.protocol.map", "listeners", "security.inter.broker.protocol"];

impl BrokerConfig {
    pub(in crate::config) fn check_protections(&self) -> Result<(), ConfigError> {
        let is_missing = |key: &String| matches!(self.settings.origin(key), Origin::Default | Origin::Sample);
        let unapplied = |what: String, key: String| {
            ConfigError(format!(
                "{what} is not applied, so the node would run without that protection. Set {key} instead, or remove it"
            ))
        };
        // Dynamic values are checked when they are set.
        for (name, setting) in self.settings.iter().filter(|(_, setting)| setting.origin != Origin::Dynamic) {
            if let Some(key) = self.intended_protection(name, setting).filter(is_missing) {
                let error = unapplied(place(&visible(name), &setting.origin), key);
                let hint = self.settings.file_hint.as_ref().map(|hint| format!(" ({hint})")).unwrap_or_default();
                return Err(ConfigError(format!("{error}{hint}")));
            }
            if self.has_placeholder_as_secret(name, &setting.value) {
                return Err(ConfigError(format!(
                    "{} has a variable that no config provider resolves, so anyone who guesses its text could log in. \
                     Check the variable's spelling and config.providers",
                    place(name, &setting.origin)
                )));
            }
        }
        for name in self.settings.unread_variables() {
            if let Some(key) = self.protection_of_variable(name).filter(is_missing) {
                return Err(unapplied(format!("The variable {name}"), key));
            }
        }
        Ok(())
    }

    /// Returns the protection that `name` was meant to set, if a typo or the file's encoding has changed the name.
    fn intended_protection(&self, name: &str, setting: &Setting) -> Option<String> {
        let value = visible(&setting.value).to_uppercase();
        if value.is_empty() {
            return None;
        }
        if let Some(rest) = name.strip_prefix("listener.name.") {
            return self.of_misspelled_listener(rest);
        }
        let key = self.intended_key(&visible(name)).filter(|_| !layers::is_known(name))?;
        let is_secured = PROTOCOLS.contains(&key) && (value.contains("SSL") || value.contains("SASL"));
        (is_secured || PROTECTIONS.contains(&key)).then(|| key.to_owned())
    }

    /// Returns the security setting that a variable of Bitnami's image, or a misspelled one, was meant to set.
    fn protection_of_variable(&self, name: &str) -> Option<String> {
        if let Some(rest) = name.strip_prefix(BITNAMI_PREFIX) {
            let is_of_security =
                |key: &String| PROTECTIONS.contains(&&**key) || key.contains("ssl.") || key.contains("sasl.");
            return layers::environment_key(&format!("KAFKA_{rest}")).filter(is_of_security);
        }
        let key = self.intended_key(&layers::dotted(name.strip_prefix("KAFKA_")?))?;
        PROTECTIONS.contains(&key).then(|| key.to_owned())
    }

    /// Like [`suggested_key`], but wary of TLS, for which clients have similar variables such as `KAFKA_SSL_ENABLED`.
    fn intended_key(&self, name: &str) -> Option<&'static str> {
        let has_tls = self.listeners.iter().any(|endpoint| endpoint.protocol.has_tls());
        let is_abbreviated = |key: &str| key.strip_prefix(name).is_some_and(|rest| rest.starts_with('.'));
        suggested_key(name).filter(|key| !key.starts_with("ssl.") || has_tls && !is_abbreviated(key))
    }

    /// Recognises a listener's name in upper case, or with the dots that a variable makes of its underscores.
    fn of_misspelled_listener(&self, rest: &str) -> Option<String> {
        let prefix = |listener: &str| format!("{}.", listener.to_lowercase());
        if self.protocol_map.keys().any(|listener| rest.starts_with(&prefix(listener))) {
            return None;
        }
        let dotted = |text: &str| text.to_ascii_lowercase().replace(['_', '-'], ".");
        let prefixes = self.listeners.iter().map(|endpoint| prefix(&endpoint.listener));
        let own = prefixes.filter(|own| dotted(rest).starts_with(&dotted(own))).max_by_key(String::len)?;
        let key = rest.get(own.len()..).filter(|key| PROTECTIONS.iter().any(|known| key.ends_with(known)))?;
        Some(format!("listener.name.{own}{key}"))
    }

    /// Whether a secret that this node would accept from clients is nothing but an unresolved `${provider:key}`.
    fn has_placeholder_as_secret(&self, name: &str, value: &str) -> bool {
        let is_placeholder =
            |text: &str| text.starts_with("${") && text.ends_with('}') && providers::has_variable(text);
        let has_users =
            |listener: &str| name == format!("listener.name.{}.plain.sasl.jaas.config", listener.to_lowercase());
        if self.listeners.iter().any(|endpoint| has_users(&endpoint.listener)) {
            let users = value.split_whitespace().filter(|option| option.starts_with("user_"));
            return users
                .filter_map(|option| option.split_once('='))
                .any(|(_, password)| is_placeholder(password.trim_matches(['"', '\'', ';'])));
        }
        name == "delegation.token.secret.key" && is_placeholder(value.trim())
    }
}

/// Removes what an editor does not show, such as a byte order mark and the zeros of UTF-16.
fn visible(text: &str) -> String {
    text.chars().filter(char::is_ascii_graphic).collect()
}

#[cfg(test)]
mod tests {
    use crate::config::{BrokerConfig, Settings, Sources};

    const NODE: [&str; 7] = [
        "process.roles=broker",
        "node.id=1",
        "controller.quorum.voters=2@localhost:9093",
        "controller.listener.names=CONTROLLER",
        "listeners=INSIDE://:9092,MY_TLS://:9094",
        "inter.broker.listener.name=INSIDE",
        "listener.security.protocol.map=INSIDE:PLAINTEXT,MY_TLS:SSL,CONTROLLER:PLAINTEXT,OTHER:SSL",
    ];
    const AUTHORIZER: &str = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    const USERS: &str = "listener.name.inside.plain.sasl.jaas.config=PlainLoginModule required";

    /// Returns the rejection, or an empty text.
    fn rejection(file: &[u8], variable: &str) -> String {
        let sources = Sources {
            file: Some(("server.properties".into(), file)),
            environment: vec![(variable.to_owned(), "required".to_owned())],
            overrides: NODE.map(str::to_owned).into(),
            ..Sources::default()
        };
        let config = BrokerConfig::new(Settings::load(sources).unwrap()).unwrap();
        config.check_supported().err().map(|error| error.to_string()).unwrap_or_default()
    }

    #[test]
    fn a_protection_under_a_wrong_name_prevents_startup() {
        for (file, variable, key) in [
            ("authorizer.class=a.B", "", "authorizer.class.name"),
            ("ssl.client.auht=required", "", "ssl.client.auth"),
            ("security.inter.broker.protocl=SASL_SSL", "", "security.inter.broker.protocol"),
            ("listener.name.MY_TLS.ssl.client.auth=required", "", "listener.name.my_tls.ssl.client.auth"),
            ("", "KAFKA_LISTENER_NAME_MY_TLS_SSL_CLIENT_AUTH", "listener.name.my_tls.ssl.client.auth"),
            ("", "KAFKA_AUTHORISER_CLASS_NAME", "authorizer.class.name"),
            ("", "KAFKA_CFG_SASL_ENABLED_MECHANISMS", "sasl.enabled.mechanisms"),
        ] {
            let text = rejection(file.as_bytes(), variable);
            assert!(
                text.contains(&format!("Set {key} instead")) && text.contains(variable),
                "{file}{variable}: {text}"
            );
        }
    }

    #[test]
    fn a_protection_that_the_encoding_hides_prevents_startup() {
        let marked = format!("\u{feff}{AUTHORIZER}\n");
        let utf16 = Vec::from_iter(marked.encode_utf16().flat_map(u16::to_le_bytes));
        for (file, cause) in [(marked.as_bytes(), "byte-order mark"), (&utf16[..], "UTF-16")] {
            let text = rejection(file, "");
            assert!(text.starts_with("authorizer.class.name (set in") && text.contains(cause), "{text}");
        }
    }

    #[test]
    fn an_unresolved_variable_never_becomes_a_password() {
        for file in [&*format!("{USERS} user_a=\"${{env:A}}\";"), "delegation.token.secret.key=${file:/a:b}"] {
            assert!(rejection(file.as_bytes(), "").contains("no config provider resolves"), "{file}");
        }
    }

    #[test]
    fn a_mistake_that_weakens_nothing_is_accepted() {
        for (file, variable) in [
            (&*format!("{AUTHORIZER}\nauthorizer.class=a.B"), "KAFKA_CFG_AUTHORIZER_CLASS_NAME"),
            ("authorizer.class=", "KAFKA_CFG_NUM_PARTITIONS"),
            ("", "KAFKA_SSL_ENABLED"),
            ("\u{feff}# A comment\nnum.partitons=3", "KAFKA_SSL_TRUSTSTORE_FILENAME"),
            ("security.inter.broker.protocl=PLAINTEXT", "KAFKA_SECURITY_PROTOCOL"),
            ("listener.name.other.ssl.client.auth=required", "KAFKA_LISTENER_NAME_MY__TLS_SSL_CLIENT_AUTH"),
            (&*format!("{USERS} user_a=\"x7${{env:A}}\";"), "KAFKA_SASL_MECHANISM"),
        ] {
            assert_eq!(rejection(file.as_bytes(), variable), "", "{file} {variable}");
        }
    }
}
