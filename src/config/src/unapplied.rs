//! Decides whether a node may start although it does not apply a setting that it was given, for example in a file that
//! it does not read, or under a misspelled name.
//!
//! Pure. The node's effective values are compared with those that it would have with the setting. Neither configuration
//! has to be valid: an unread file may have been written for another release.
//!
//! Invariant: a setting that would change nothing is never reported.

use super::def::Scope;
use super::layers::{self, Origin, Setting, Settings};
use super::listeners::{SecurityProtocol, listener_suffix, parse_csv_map};
use super::table;
use super::topic::retention_ms;
use super::value::{Value, list_entries, parse_type};
use super::values::Values;

const AUTHORIZER: &str = "authorizer.class.name";
const CLIENT_AUTH: &str = "ssl.client.auth";
const ALLOW_EVERYONE: &str = "allow.everyone.if.no.acl.found";
const PROTOCOL_MAP: &str = "listener.security.protocol.map";
const INTER_BROKER_LISTENER: &str = "inter.broker.listener.name";
const INTER_BROKER_PROTOCOL: &str = "security.inter.broker.protocol";
const CONTROLLER_LISTENERS: &str = "controller.listener.names";

/// What an unapplied setting puts at risk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Risk {
    /// Who may connect, and what they may do.
    Security,
    /// Where records are, and how long they are kept.
    Data,
}

/// The part of a node's behaviour that a setting belongs to. Other settings never prevent startup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Subject {
    Protocols,
    Tls,
    Sasl,
    Acls,
    /// A class that checks requests on every listener.
    Plugin,
    Directories,
    Retention,
}

impl Subject {
    fn of(key: &str) -> Option<Subject> {
        Some(match layers::listener_base_setting(key).map_or(key, |def| def.name) {
            _ if !layers::is_known(key) => return None,
            "listeners" | PROTOCOL_MAP | INTER_BROKER_LISTENER | INTER_BROKER_PROTOCOL => Self::Protocols,
            "super.users" | "principal.builder.class" | ALLOW_EVERYONE => Self::Acls,
            AUTHORIZER | "alter.config.policy.class.name" | "create.topic.policy.class.name" => Self::Plugin,
            "log.dir" | "log.dirs" | "metadata.log.dir" => Self::Directories,
            "log.retention.hours" | "log.retention.minutes" | "log.retention.ms" => Self::Retention,
            "log.retention.bytes" | "log.cleanup.policy" => Self::Retention,
            name if name.starts_with("ssl.") => Self::Tls,
            name if name.starts_with("sasl.") || name == "connections.max.reauth.ms" => Self::Sasl,
            _ => return None,
        })
    }

    fn risk(self) -> Risk {
        if matches!(self, Self::Directories | Self::Retention) { Risk::Data } else { Risk::Security }
    }
}

impl Settings {
    /// Returns the index of each of the `ignored` settings that would change the node's security or the keeping of its
    /// data. They are judged together, because a listener and its protocol are two settings.
    pub fn unapplied(&self, ignored: &[(String, Setting)]) -> Vec<(usize, Risk)> {
        let candidates = Vec::from_iter(ignored.iter().enumerate().filter_map(|(index, (key, setting))| {
            let subject = Subject::of(key).filter(|subject| !self.overrules(key, setting, *subject))?;
            Some((index, key, setting, subject))
        }));
        if candidates.is_empty() {
            return Vec::new();
        }
        let mut meant = self.clone();
        for (_, key, setting, _) in &candidates {
            meant.supersede(key, &setting.value, setting.origin.clone());
        }
        let changes = candidates.into_iter().filter(|(_, key, _, subject)| self.differs(&meant, key, *subject));
        changes.map(|(index, .., subject)| (index, subject.risk())).collect()
    }

    /// Whether no listener of this broker has authentication or TLS. A node that is only a controller never counts,
    /// because it often shares the settings of its brokers.
    pub fn is_open_broker(&self) -> bool {
        self.text("process.roles") != "controller" && !self.has_secure_listener()
    }

    pub fn has_secure_listener(&self) -> bool {
        self.protocols().into_iter().any(|(_, protocol)| protocol != SecurityProtocol::Plaintext)
    }

    /// Returns the name of a listener for clients or brokers that has neither authentication nor TLS.
    pub fn plaintext_listener(&self) -> Option<String> {
        let controllers = list_entries(self.text(CONTROLLER_LISTENERS));
        let is_of_broker = |name: &str| !name.is_empty() && !controllers.iter().any(|it| it.eq_ignore_ascii_case(name));
        let mut all = self.protocols().into_iter();
        all.find(|(name, protocol)| *protocol == SecurityProtocol::Plaintext && is_of_broker(name)).map(|it| it.0)
    }

    /// Returns the setting that a `KAFKA_CFG_*` variable is meant to set.
    pub fn bitnami_setting(&self, variable: &str) -> Option<String> {
        let plain = format!("KAFKA_{}", variable.strip_prefix("KAFKA_CFG_")?);
        // Bitnami has no escape for an underscore in the name of a listener.
        let own = self.protocols().into_iter().map(|(name, _)| name);
        let names = own.chain(["SASL_SSL", "SASL_PLAINTEXT"].map(str::to_owned));
        let escaped = names.filter(|name| name.contains('_')).find_map(|name| {
            let rest = plain.strip_prefix(&format!("KAFKA_LISTENER_NAME_{name}_"))?;
            layers::environment_setting(&format!("KAFKA_LISTENER_NAME_{}_{rest}", name.replace('_', "__")))
        });
        escaped.or_else(|| layers::environment_setting(&plain))
    }

    /// Whether the user did not choose `ignored`, or has replaced it.
    fn overrules(&self, key: &str, ignored: &Setting, subject: Subject) -> bool {
        let is_in_file = matches!(ignored.origin, Origin::File { .. });
        let is_set = self.get(key).is_some_and(|own| own.origin != Origin::Sample && !own.value.trim().is_empty());
        ignored.value.trim().is_empty()
            || match subject {
                // Listeners that replace secured ones have to be secured too.
                Subject::Protocols => false,
                // Kafka's sample files keep their data in /tmp.
                Subject::Directories => is_set || (is_in_file && ignored.value.contains("/tmp/")),
                Subject::Retention => is_set,
                // A variable takes precedence over a file, whereas two variables contradict each other.
                Subject::Tls | Subject::Sasl | Subject::Acls | Subject::Plugin => is_set && is_in_file,
            }
    }

    /// Whether `key` makes a node with the settings `meant` behave differently from this one.
    fn differs(&self, meant: &Settings, key: &str, subject: Subject) -> bool {
        let is_used = |has: fn(SecurityProtocol) -> bool| {
            let is_own = |name: &str| listener_of(key).is_none_or(|own| own.eq_ignore_ascii_case(name));
            let mut listeners = self.protocols().into_iter().chain(meant.protocols());
            listeners.any(|(name, protocol)| has(protocol) && is_own(&name))
                || (self.is_open_broker() && demands_security(key, meant.text(key)))
        };
        self.effective(key) != meant.effective(key)
            && match subject {
                Subject::Protocols => !self.is_as_secure_as(meant),
                Subject::Tls => is_used(SecurityProtocol::has_tls),
                Subject::Sasl => is_used(SecurityProtocol::has_sasl),
                Subject::Acls => !meant.text(AUTHORIZER).is_empty(),
                Subject::Plugin => true,
                Subject::Directories => self.directories() != meant.directories(),
                Subject::Retention if key == "log.retention.bytes" || key == "log.cleanup.policy" => true,
                Subject::Retention => self.retention_ms() != meant.retention_ms(),
            }
    }

    /// Returns the trimmed value of `key`, or else its default. Kafka rejects quotes, but they do not hide the intent.
    fn text(&self, key: &str) -> &str {
        let default = || table::find(Scope::Broker, key)?.default_text();
        self.get(key).map(|setting| setting.value.trim().trim_matches(['"', '\''])).or_else(default).unwrap_or_default()
    }

    /// Returns the value in force, in a form that is the same for all of its spellings.
    fn effective(&self, key: &str) -> Value {
        if key == ALLOW_EVERYONE {
            return Value::Boolean(self.text(key).eq_ignore_ascii_case("true"));
        }
        let of_listener = layers::listener_base_setting(key);
        // A setting for one mechanism may not be inherited, and a listener with SASL does not inherit CLIENT_AUTH.
        let has_sasl = || listener_of(key).is_some_and(|listener| self.protocol(listener).has_sasl());
        let inherits = |name| listener_suffix(key) == Some(name) && !(name == CLIENT_AUTH && has_sasl());
        let text = match of_listener.filter(|_| self.get(key).is_none()) {
            Some(def) if inherits(def.name) => self.text(def.name),
            Some(def) => def.default_text().unwrap_or_default(),
            None => self.text(key),
        };
        let def = of_listener.or_else(|| table::find(Scope::Broker, key));
        match def.and_then(|def| Some((def.name, parse_type(key, Some(text), def.ty).ok()??))) {
            Some((CLIENT_AUTH, _)) => Value::String(text.to_lowercase()),
            Some((_, Value::List(mut entries))) if key == "log.cleanup.policy" => {
                entries.sort();
                Value::List(entries)
            }
            Some((_, value)) => value,
            None => Value::String(text.to_owned()),
        }
    }

    /// Returns the name and protocol of each listener that the node binds or connects to. Connections between brokers
    /// have an empty name.
    fn protocols(&self) -> Vec<(String, SecurityProtocol)> {
        let listeners = ["listeners", CONTROLLER_LISTENERS].into_iter().flat_map(|key| list_entries(self.text(key)));
        let mut protocols = Vec::from_iter(listeners.map(|listener| {
            let name = listener.split_once("://").map_or(&*listener, |(name, _)| name);
            (name.to_uppercase(), self.protocol(name))
        }));
        let by_name = self.get(INTER_BROKER_LISTENER).map(|name| self.protocol(name.value.trim()));
        let by_protocol = SecurityProtocol::for_name(&self.text(INTER_BROKER_PROTOCOL).to_uppercase());
        protocols.extend(by_name.into_iter().chain(by_protocol).map(|protocol| (String::new(), protocol)));
        protocols
    }

    fn protocol(&self, listener: &str) -> SecurityProtocol {
        let map = self.text(PROTOCOL_MAP);
        // Only the node can resolve a reference to a configuration provider, which may select any protocol.
        if map.contains("${") || listener.contains("${") {
            return SecurityProtocol::SaslSsl;
        }
        let map = parse_csv_map(PROTOCOL_MAP, map).unwrap_or_default();
        let mapped = map.iter().find(|(name, _)| name.eq_ignore_ascii_case(listener));
        let name = mapped.map_or(listener, |(_, protocol)| protocol);
        SecurityProtocol::for_name(&name.to_uppercase()).unwrap_or(SecurityProtocol::Plaintext)
    }

    /// Whether this node has the TLS and SASL of every listener in `meant`. A listener may have been renamed.
    fn is_as_secure_as(&self, meant: &Settings) -> bool {
        let own = self.protocols();
        meant.protocols().into_iter().all(|(name, wanted)| {
            let has_name = own.iter().any(|(listener, _)| *listener == name);
            let mut candidates = own.iter().filter(|(listener, _)| !has_name || *listener == name);
            candidates.any(|(_, it)| (it.has_tls() || !wanted.has_tls()) && (it.has_sasl() || !wanted.has_sasl()))
        })
    }

    /// Returns the log directories, and that of the metadata log.
    fn directories(&self) -> (Vec<String>, String) {
        let key = if self.get("log.dirs").is_some() { "log.dirs" } else { "log.dir" };
        let plain = |dir: &str| dir.trim_end_matches('/').to_owned();
        let dirs = Vec::from_iter(list_entries(self.text(key)).iter().map(|dir| plain(dir)));
        let metadata = self.get("metadata.log.dir").map(|dir| plain(dir.value.trim()));
        let metadata = metadata.or_else(|| dirs.first().cloned()).unwrap_or_default();
        (dirs, metadata)
    }

    /// Returns `None` if one of the three settings for it is invalid.
    fn retention_ms(&self) -> Option<i64> {
        let parsed = |key| {
            let text = Some(self.text(key)).filter(|text| !text.is_empty());
            Some((key, parse_type(key, text, table::find(Scope::Broker, key)?.ty).ok()?))
        };
        let keys = ["log.retention.hours", "log.retention.minutes", "log.retention.ms"];
        let values = Values::from_map(keys.into_iter().map(parsed).collect::<Option<_>>()?);
        values.get("log.retention.hours").map(|_| retention_ms(&values))
    }
}

/// Whether somebody who gives this setting expects authentication or TLS. Kafka ignores it unless a listener has the
/// protocol.
pub fn demands_security(key: &str, value: &str) -> bool {
    let of_listener = key.starts_with("listener.name.");
    let is = |name: &str| key == name || (of_listener && key.ends_with(name));
    !value.trim().is_empty()
        && (["ssl.keystore.location", "ssl.keystore.key", "sasl.enabled.mechanisms"].into_iter().any(is)
            || (is(CLIENT_AUTH) && value.trim().eq_ignore_ascii_case("required"))
            || (of_listener && is("sasl.jaas.config")))
}

fn listener_of(key: &str) -> Option<&str> {
    key.strip_prefix("listener.name.")?.split_once('.').map(|(listener, _)| listener)
}

#[cfg(test)]
mod tests {
    use super::*;

    const TLS: &str = "listeners=A://:1,B://:2 listener.security.protocol.map=A:SSL,B:PLAINTEXT";
    const LOGIN: &str = "listeners=SASL_SSL://:1 security.inter.broker.protocol=SASL_SSL";
    const ACLS: &str = "authorizer.class.name=a.B";

    fn pairs(text: &str) -> impl Iterator<Item = (&str, &str)> {
        text.split_whitespace().map(|pair| pair.split_once('=').unwrap())
    }

    /// Returns the reported keys. Both texts are settings between spaces.
    fn reported_from(origin: &Origin, node: &str, ignored: &str) -> String {
        let setting = |value: &str| Setting { value: value.to_owned(), origin: origin.clone() };
        let ignored = Vec::from_iter(pairs(ignored).map(|(key, value)| (key.to_owned(), setting(value))));
        let found = Settings::from_pairs(pairs(node)).unapplied(&ignored);
        Vec::from_iter(found.into_iter().map(|(index, _)| &*ignored[index].0)).join(" ")
    }

    fn reported(node: &str, ignored: &str) -> String {
        reported_from(&Origin::Environment("KAFKA_CFG_X".to_owned()), node, ignored)
    }

    #[test]
    fn a_setting_that_would_change_nothing_is_not_reported() {
        for (node, ignored) in [
            ("", "log.retention.hours=168 log.retention.bytes=-1 log.cleanup.policy=delete num.partitions=3"),
            ("", "log.retention.minutes=10080"),
            ("log.retention.ms=5", "log.retention.hours=1 log.retention.ms=6"),
            ("log.dirs=/data", "log.dir=/other metadata.log.dir=/data/"),
            ("", "authorizer.class.name= allow.everyone.if.no.acl.found=true super.users=User:a"),
            (ACLS, "authorizer.class.name=a.B allow.everyone.if.no.acl.found=FALSE"),
            ("", "listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,OTHER:SASL_SSL"),
            ("", "ssl.client.auth=none ssl.keystore.type=PEM sasl.mechanism.inter.broker.protocol=PLAIN"),
            ("", "zookeeper.ssl.keystore.location=/store"),
            (TLS, "ssl.client.auth=NONE listener.name.a.ssl.client.auth=none listener.name.b.ssl.client.auth=required"),
            (&format!("{TLS} ssl.client.auth=required"), "listener.name.a.ssl.client.auth=required"),
            (TLS, "listeners=SSL://:1"),
            (LOGIN, "listeners=PLAINTEXT://:1"),
            ("process.roles=controller", "sasl.enabled.mechanisms=PLAIN"),
        ] {
            assert_eq!(reported(node, ignored), "", "{node} with {ignored}");
        }
    }

    #[test]
    fn a_setting_that_would_change_security_or_data_is_reported() {
        for (node, ignored) in [
            ("", "log.retention.hours=-1"),
            ("", "log.retention.ms=forever"),
            ("log.retention.hours=1", "log.retention.minutes=10080"),
            ("", "log.retention.bytes=1"),
            ("", "log.cleanup.policy=compact"),
            ("", "log.dirs=/data"),
            ("log.dirs=/data", "metadata.log.dir=/metadata"),
            ("", ACLS),
            (&format!("{ACLS} allow.everyone.if.no.acl.found=true"), "allow.everyone.if.no.acl.found=false"),
            (&format!("{ACLS} super.users=User:a"), "super.users=User:b"),
            (ACLS, "principal.builder.class=a.C"),
            ("", "listeners=PLAINTEXT://:1,SSL://:2"),
            ("", r#"listeners="SASL_SSL://:1""#),
            ("", "listener.security.protocol.map='PLAINTEXT:SSL'"),
            ("", "listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT"),
            (TLS, "listener.security.protocol.map=A:SASL_SSL,B:PLAINTEXT"),
            (TLS, "inter.broker.listener.name=A"),
            (TLS, "ssl.client.auth=required"),
            (TLS, "listener.name.a.ssl.truststore.location=/store"),
            (&format!("{LOGIN} ssl.client.auth=required"), "listener.name.sasl_ssl.ssl.client.auth=required"),
            (LOGIN, "sasl.oauthbearer.expected.issuer=a"),
            ("", "sasl.enabled.mechanisms=PLAIN"),
            ("", "listener.name.a.plain.sasl.jaas.config=a"),
        ] {
            assert_eq!(reported(node, ignored), ignored.split_once('=').unwrap().0, "{node} with {ignored}");
        }
    }

    #[test]
    fn a_variable_of_bitnamis_finds_a_listener_with_an_underscore() {
        let node = Settings::from_pairs(pairs("listeners=MY_TLS://:1"));
        for listener in ["MY_TLS", "SASL_SSL", "OTHER"] {
            assert_eq!(
                node.bitnami_setting(&format!("KAFKA_CFG_LISTENER_NAME_{listener}_SSL_CLIENT_AUTH")),
                Some(format!("listener.name.{}.ssl.client.auth", listener.to_lowercase()))
            );
        }
    }

    #[test]
    fn a_controllers_listener_may_be_plaintext() {
        let found = |node: &str| Settings::from_pairs(pairs(node)).plaintext_listener();
        assert_eq!(found(TLS).as_deref(), Some("B"));
        assert_eq!(found(&format!("{TLS} controller.listener.names=b")), None);
    }

    #[test]
    fn settings_are_judged_together() {
        let (listeners, map) = ("listeners=A://:1", "listener.security.protocol.map=A:SSL");
        assert_eq!([reported("", listeners), reported("", map)], ["", ""]);
        assert_eq!(reported("", &format!("{listeners} {map}")), "listeners listener.security.protocol.map");
    }

    #[test]
    fn a_value_of_the_node_replaces_that_of_a_file_unless_it_opens_a_listener() {
        let file = Origin::File { path: "unread".into(), line: 1 };
        let node = format!("{TLS} ssl.key.password=new");
        assert_eq!(reported_from(&file, &node, "ssl.key.password=old log.dirs=/tmp/kafka-logs"), "");
        assert_eq!(reported(&node, "ssl.key.password=old"), "ssl.key.password");
        assert_eq!(reported_from(&file, "listeners=PLAINTEXT://:1", "listeners=SSL://:1"), "listeners");
    }

    #[test]
    fn a_default_directory_replaces_no_chosen_one() {
        let mut node = Settings::default();
        node.set("log.dirs", "/volume", Origin::Sample);
        for key in ["log.dir", "log.dirs"] {
            let ignored = |value: &str| [(key.to_owned(), Setting { value: value.into(), origin: Origin::Dynamic })];
            assert_eq!(node.unapplied(&ignored("/data")), [(0, Risk::Data)]);
            assert_eq!(node.unapplied(&ignored("/volume")), []);
        }
    }
}
