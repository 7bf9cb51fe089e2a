//! Settings that Kafka accepts but that prevent startup here, because ignoring them would be unsafe.

use super::broker_config::{BrokerConfig, RACK_AWARE_SELECTOR};
use super::def::Scope;
use super::effect::Effect;
use super::layers::locate;
use super::table;
use super::value::ConfigError;

const STANDARD_AUTHORIZER: &str = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
const AUTHORIZER: &str = "authorizer.class.name";
const SELECTOR: &str = "replica.selector.class";

impl BrokerConfig {
    /// Rejects unsupported settings that are unsafe to ignore: Java classes that protect the cluster or select
    /// replicas, and security settings under a wrong name.
    pub fn check_supported(&self) -> Result<(), ConfigError> {
        let authorizer = self.values.string(AUTHORIZER);
        if !["", STANDARD_AUTHORIZER].contains(&authorizer) {
            let text = format!(
                "{AUTHORIZER} is set to enforce a policy on the cluster, but this broker cannot load its Java class; \
                 {STANDARD_AUTHORIZER} is built in"
            );
            return Err(self.rejected(&text, &[AUTHORIZER]));
        }
        if let Some(other) = self.values.opt_string(SELECTOR).filter(|name| !["", RACK_AWARE_SELECTOR].contains(name)) {
            let text = format!(
                "{SELECTOR} is {other}, a Java class that this broker cannot load; {RACK_AWARE_SELECTOR} is built in"
            );
            return Err(self.rejected(&text, &[SELECTOR]));
        }
        let is_set = |key: &str| self.values.get(key).is_some_and(|value| !value.to_text().is_empty());
        let (keys, purposes): (Vec<&str>, Vec<&str>) = self
            .settings
            .iter()
            .filter_map(|(key, _)| table::find(Scope::Broker, key))
            .filter_map(|def| match def.effect() {
                Effect::Rejected(purpose) if is_set(def.name) => Some((def.name, purpose)),
                _ => None,
            })
            .unzip();
        match (&keys[..], &purposes[..]) {
            ([key, ..], [purpose, ..]) => {
                Err(self.rejected(&format!("{key} is set to {purpose}, but {}", super::effect::REJECTION), &keys))
            }
            _ => self.check_protections(),
        }
    }

    /// An error for `keys`, which says how to start without them.
    fn rejected(&self, reason: &str, keys: &[&str]) -> ConfigError {
        let without: Vec<String> = keys.iter().map(|key| format!("--override {key}=")).collect();
        let text = format!("{reason}. To start without it: {}", without.join(" "));
        locate(ConfigError(text), &self.settings, keys.iter().copied())
    }
}
