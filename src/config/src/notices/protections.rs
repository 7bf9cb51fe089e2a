//! Rejects a security setting that was given but would not be applied, so that the node would run less protected than
//! its operator believes. Kafka only warns about these mistakes, or says nothing.
//!
//! This file finds the setting that was meant, and `unapplied` decides whether it would change anything.
//!
//! Invariant: a setting that is also given under its right name is applied, so its leftovers prevent no startup.

use super::{BITNAMI_PREFIX, place, suggested_setting};
use crate::broker_config::BrokerConfig;
use crate::layers::{self, Origin};
use crate::listeners::Endpoint;
use crate::providers;
use crate::unapplied::Risk;
use crate::value::ConfigError;
use strsim::osa_distance;

/// The settings without which a node starts, and lets in more than it should.
const PROTECTIONS: [&str; 12] = [
    "alter.config.policy.class.name",
    "authorizer.class.name",
    "connections.max.reauth.ms",
    "create.topic.policy.class.name",
    "sasl.oauthbearer.expected.audience",
    "sasl.oauthbearer.expected.issuer",
    CALLBACK_HANDLER,
    "ssl.cipher.suites",
    "ssl.client.auth",
    "ssl.enabled.protocols",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
];
/// The settings that select the protocols of listeners.
const PROTOCOLS: [&str; 3] = ["listener.security.protocol.map", "listeners", "security.inter.broker.protocol"];
/// This setting is read only with a listener and a mechanism.
const CALLBACK_HANDLER: &str = "sasl.server.callback.handler.class";
const MECHANISMS: [&str; 5] = ["gssapi", "oauthbearer", "plain", "scram-sha-256", "scram-sha-512"];

impl BrokerConfig {
    pub(crate) fn check_protections(&self) -> Result<(), ConfigError> {
        let is_missing = |key: &String| matches!(self.settings.origin(key), Origin::Default | Origin::Sample);
        let (mut places, mut ignored) = (Vec::new(), Vec::new());
        // Dynamic values are checked when they are set.
        for (name, setting) in self.settings.iter().filter(|(_, setting)| setting.origin != Origin::Dynamic) {
            if let Some(key) = self.intended_protection(name).filter(is_missing) {
                places.push(place(&visible(name), &setting.origin));
                ignored.push((key, setting.clone()));
            }
            if self.has_placeholder_as_secret(name, &setting.value) {
                return Err(ConfigError(format!(
                    "{} has a variable that no config provider resolves, so anyone who guesses its text could log in. \
                     Check the variable's spelling and config.providers",
                    place(name, &setting.origin)
                )));
            }
        }
        for (name, setting) in self.settings.unread_variables() {
            if let Some(key) = self.setting_of_variable(name).filter(is_missing) {
                places.push(format!("The variable {name}"));
                ignored.push((key, setting.clone()));
            }
        }
        match self.settings.unapplied(&ignored).into_iter().find(|(_, risk)| *risk == Risk::Security) {
            Some((index, _)) => Err(ConfigError(format!(
                "{} is not applied, so the node would run without that protection. Set {} instead, or remove it",
                places[index], ignored[index].0
            ))),
            None => Ok(()),
        }
    }

    /// Returns the protection that `name` was meant to set, if a typo or an invisible character has changed the name.
    fn intended_protection(&self, name: &str) -> Option<String> {
        if let Some(key) = self.protection_of_listener(&visible(name)) {
            return Some(key);
        }
        // The search compares the name with every key, which would add a millisecond to startup for each setting.
        if layers::is_known(name) {
            return None;
        }
        let key = self.intended_setting(&visible(name))?;
        (PROTOCOLS.contains(&key) || PROTECTIONS.contains(&key)).then(|| key.to_owned())
    }

    /// Returns what a variable of Bitnami's image, or a misspelled one for a protection, was meant to set.
    fn setting_of_variable(&self, name: &str) -> Option<String> {
        if name.starts_with(BITNAMI_PREFIX) {
            return self.settings.bitnami_setting(name);
        }
        let name = layers::dotted(name.strip_prefix("KAFKA_")?);
        let of_node = || self.intended_setting(&name).filter(|key| PROTECTIONS.contains(key)).map(str::to_owned);
        self.protection_of_listener(&name).or_else(of_node)
    }

    /// Like [`suggested_setting`], but wary of TLS, for which clients have similar variables such as
    /// `KAFKA_SSL_ENABLED`.
    fn intended_setting(&self, name: &str) -> Option<&'static str> {
        let has_tls = self.listeners.iter().any(|endpoint| endpoint.protocol.has_tls());
        let is_abbreviated = |key: &str| key.strip_prefix(name).is_some_and(|rest| rest.starts_with('.'));
        let extended = || PROTECTIONS.into_iter().find(|key| dotted(name).starts_with(key));
        suggested_setting(name)
            .or_else(extended)
            .filter(|key| !key.starts_with("ssl.") || has_tls && !is_abbreviated(key))
    }

    /// Returns the working name of the protection that `name` sets for one of this node's listeners. Any part may be
    /// misspelled: the prefix, the listener, the mechanism or the key. A correct name is returned unchanged.
    fn protection_of_listener(&self, name: &str) -> Option<String> {
        let lower = name.to_ascii_lowercase();
        let (prefix, rest) = lower.split_once(SEPARATORS)?;
        if osa_distance(prefix, "listener") > 1 {
            return None;
        }
        let without_word = rest.split_once(SEPARATORS).filter(|(word, _)| osa_distance(word, "name") <= 1);
        let rest = without_word.map_or(rest, |(_, rest)| rest);
        let readings = splits(rest).filter_map(|(head, tail)| Some((head, tail, self.intended_setting(tail)?)));
        let protections = readings.filter(|(.., key)| PROTECTIONS.contains(key));
        let (head, _, key) = protections.min_by_key(|(_, tail, key)| osa_distance(tail, key))?;
        // These apply to the whole node only.
        if key.ends_with(".class.name") {
            return Some(key.to_owned());
        }
        let is_of_tls = key.starts_with("ssl.");
        let is_listener = self.protocol_map.keys().any(|listener| listener.eq_ignore_ascii_case(head));
        let with_mechanism = split_mechanism(head).filter(|_| !is_of_tls && !is_listener);
        if key == CALLBACK_HANDLER && with_mechanism.is_none() {
            return None;
        }
        let (head, mechanism) = with_mechanism.map_or((head, String::new()), |(head, it)| (head, format!("{it}.")));
        let can_use = |it: &Endpoint| if is_of_tls { it.protocol.has_tls() } else { it.protocol.has_sasl() };
        let listener = self.intended_listener(head, layers::is_known(name), can_use)?;
        Some(format!("listener.name.{listener}.{mechanism}{key}"))
    }

    /// Returns the listener of this node that `given` means, in lower case. Nodes may share their settings, so a
    /// well-formed key with an unrelated name is taken to be for another node.
    fn intended_listener(
        &self,
        given: &str,
        is_well_formed: bool,
        can_use: impl Fn(&Endpoint) -> bool,
    ) -> Option<String> {
        let plain = dotted(given);
        let is_defined = self.protocol_map.keys().any(|listener| dotted(listener) == plain);
        let is_similar = |own: &str| {
            let has_word = |text: &str, word: &str| format!(".{text}.").contains(&format!(".{word}."));
            has_word(own, &plain) || has_word(&plain, own) || osa_distance(own, &plain) <= (own.len() / 4).min(2)
        };
        let is_meant = |own: &str| if is_defined { own == plain } else { !is_well_formed || is_similar(own) };
        let own = self.listeners.iter().filter(|it| can_use(it)).map(|it| it.listener.to_lowercase());
        own.filter(|own| is_meant(&dotted(own)))
            .min_by_key(|own| (osa_distance(&dotted(own), &plain), osa_distance(own, given)))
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

/// A variable turns underscores into dots, and users mix up all three.
const SEPARATORS: [char; 3] = ['.', '_', '-'];

fn dotted(name: &str) -> String {
    name.to_ascii_lowercase().replace(SEPARATORS, ".")
}

/// Returns every way to divide `name` at a separator, and also `name` with nothing before it.
fn splits(name: &str) -> impl Iterator<Item = (&str, &str)> {
    let divided = name.match_indices(SEPARATORS).map(|(at, _)| (&name[..at], &name[at + 1..]));
    std::iter::once(("", name)).chain(divided)
}

/// Separates a listener's name from the SASL mechanism that follows it.
fn split_mechanism(name: &str) -> Option<(&str, &'static str)> {
    splits(name).find_map(|(listener, tail)| {
        let mechanism = MECHANISMS.into_iter().find(|known| osa_distance(&dotted(tail), &dotted(known)) <= 1)?;
        Some((listener, mechanism))
    })
}

/// Removes what an editor does not show, such as a no-break space, or the byte-order mark of an appended file.
fn visible(text: &str) -> String {
    text.chars().filter(char::is_ascii_graphic).collect()
}

#[cfg(test)]
mod tests {
    use crate::{BrokerConfig, Settings, Sources};

    const NODE: [&str; 7] = [
        "process.roles=broker",
        "node.id=1",
        "controller.quorum.voters=2@localhost:9093",
        "controller.listener.names=CONTROLLER",
        "listeners=INSIDE://:9092,MY://:9095,MY_TLS://:9094,LOGIN-9096://:9096",
        "inter.broker.listener.name=INSIDE",
        "listener.security.protocol.map=INSIDE:PLAINTEXT,MY:PLAINTEXT,MY_TLS:SSL,LOGIN-9096:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT,OTHER:SSL",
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
    fn the_advice_names_a_key_that_is_applied() {
        let tls = "listener.name.my_tls.ssl.client.auth";
        let issuer = "listener.name.login-9096.oauthbearer.sasl.oauthbearer.expected.issuer";
        for (name, key) in [
            ("listener.name.my.tls.ssl.client.auth", tls),
            ("listener.name.my_tls.ssl.client.auht", tls),
            ("listener.name.my_tls.ssl.client.authentication", tls),
            ("listener.name.my_tls.plain.ssl.client.auth", tls),
            ("listener.name.my_tl.ssl.client.auth", tls),
            ("listener.name.ssl.client.auth", tls),
            ("listener.my_tls.ssl.client.auth", tls),
            ("listeners.name.my_tls.ssl.client.auth", tls),
            ("ssl.client.authentication", "ssl.client.auth"),
            ("listener.name.inside.authorizer.class.name", "authorizer.class.name"),
            ("sasl.oauthbearer.expected.audiences", "sasl.oauthbearer.expected.audience"),
            ("listener.name.login.9096.oauthbearer.sasl.oauthbearer.expected.issuer", issuer),
            ("listener.name.login-9096.oauthbaerer.sasl.oauthbearer.expected.issuer", issuer),
        ] {
            let variable = format!("KAFKA_{}", name.replace('_', "__").replace('-', "___").replace('.', "_"));
            for (file, variable) in
                [(format!("{name}=required"), String::new()), (String::new(), variable.to_uppercase())]
            {
                let text = rejection(file.as_bytes(), &variable);
                assert!(text.contains(&format!("Set {key} instead")), "{file}{variable}: {text}");
            }
            let text = rejection(format!("{name}=required\n{key}=required").as_bytes(), "");
            assert!(!text.contains("is not applied"), "{name}: {text}");
        }
    }

    #[test]
    fn a_protection_that_an_invisible_character_hides_prevents_startup() {
        for invisible in ['\u{feff}', '\u{a0}'] {
            let text = rejection(format!("num.partitions=3\n{invisible}{AUTHORIZER}\n").as_bytes(), "");
            assert!(text.starts_with("authorizer.class.name (set in"), "{text}");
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
            ("listener.name.MY_TLS.ssl.client.auth=none\nssl.client.auht=none", "KAFKA_CFG_SUPER_USERS"),
            ("listener.name.my.ssl.client.auth=required", "KAFKA_LISTENER_NAME_ELSEWHERE_SSL_CLIENT_AUTH"),
            (
                "confluent.metadata.server.ssl.client.authentication=REQUIRED",
                "KAFKA_LISTENER_NAME_MY_TLS_SSL_KEY_CREDENTIALS",
            ),
            ("listener.name.login-9096.scram-sha-512.connections.max.reauth.ms=1", ""),
            ("\u{feff}# A comment\nnum.partitons=3", "KAFKA_SSL_TRUSTSTORE_FILENAME"),
            ("security.inter.broker.protocl=PLAINTEXT", "KAFKA_SECURITY_PROTOCOL"),
            ("listener.name.other.ssl.client.auth=required", "KAFKA_LISTENER_NAME_MY__TLS_SSL_CLIENT_AUTH"),
            (&*format!("{USERS} user_a=\"x7${{env:A}}\";"), "KAFKA_SASL_MECHANISM"),
        ] {
            assert_eq!(rejection(file.as_bytes(), variable), "", "{file} {variable}");
        }
    }
}
