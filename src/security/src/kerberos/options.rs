//! The JAAS options of `Krb5LoginModule`, for listeners and clients.
//!
//! Combinations that Java rejects are rejected here too. Nothing ever asks for a password, as in Kafka. `debug` and
//! `refreshKrb5Config` have no effect: the log always says why a login has failed, and `krb5.conf` is read whenever the
//! options are.

use super::config::Config;
use super::name::Principal;
use crate::jaas::{self, Module};
use crate::{Keys, Result};
use ottla_config::ConfigError;
use ottla_os::path::from_url_path;
use std::path::Path;

const SERVICE_KEY: &str = "sasl.kerberos.service.name";
/// Java's system property that overrides the JAAS option `principal`.
const PRINCIPAL_OPTION: &str = "sun.security.krb5.principal";

/// The settings of a GSSAPI login. There is a keytab, a ticket cache, or both.
#[derive(Clone, Debug)]
pub(crate) struct Options {
    /// `None` for `principal="*"`, and where the ticket cache names the principal.
    pub principal: Option<Principal>,
    /// Whether `principal="*"` is set, so that the listener is not bound to one principal of its keytab.
    pub is_unbound: bool,
    /// With `useKeyTab`: the path of `keyTab`, or of the default keytab.
    pub keytab: Option<String>,
    /// `storeKey`.
    pub stores_key: bool,
    /// `useTicketCache`.
    pub uses_ticket_cache: bool,
    /// `ticketCache`, or else `KRB5CCNAME`, or else `default_ccache_name`, as it is written.
    pub ticket_cache: Option<String>,
    /// `renewTGT`.
    pub renews_tgt: bool,
    /// `isInitiator`.
    pub is_initiator: bool,
    /// `serviceName` or `sasl.kerberos.service.name`.
    pub service_name: Option<String>,
    pub config: Config,
}

impl Options {
    /// Reads the options of the first `Krb5LoginModule` in `modules`, and loads `krb5.conf`.
    pub(crate) fn new(keys: &Keys, modules: &[Module]) -> Result<Options> {
        let module = match modules.iter().find(|module| module.class.ends_with(".Krb5LoginModule")) {
            Some(module) if module.class == jaas::IBM_KERBEROS => &translated(module),
            Some(module) => module,
            None => return Err(ConfigError(format!("a login with GSSAPI needs the login module {}", jaas::KERBEROS))),
        };
        let name = keys.java.get(PRINCIPAL_OPTION).or(module.get("principal"));
        check_combination(module, name).map_err(|why| ConfigError(format!("Krb5LoginModule: {why}")))?;
        let config = Config::find(&keys.java)?;
        let parsed = |name: &str| {
            Principal::parse(name, config.default_realm())
                .map_err(|why| ConfigError(format!("Krb5LoginModule: principal=\"{name}\" is not valid: {why}")))
        };
        let cache = module.get("ticketCache").or(keys.java.variable("KRB5CCNAME")).or(config.default_ccache_name());
        Ok(Options {
            principal: name.filter(|name| *name != "*").map(parsed).transpose()?,
            is_unbound: name == Some("*"),
            keytab: is_set(module, "useKeyTab").then(|| keytab(module, &config, keys)),
            stores_key: is_set(module, "storeKey"),
            uses_ticket_cache: is_set(module, "useTicketCache"),
            ticket_cache: cache.map(str::to_owned),
            renews_tgt: is_set(module, "renewTGT"),
            is_initiator: is_initiator(module),
            service_name: service_name(modules, keys)?,
            config,
        })
    }

    /// Returns the first component of the service principal for which a client requests tickets.
    pub(crate) fn required_service_name(&self) -> Result<&str> {
        let missing = format!("No serviceName defined in either JAAS or Kafka config: set {SERVICE_KEY}");
        self.service_name.as_deref().ok_or(ConfigError(missing))
    }
}

/// Whether a boolean option is enabled. As in Java, any value other than `true` means false.
fn is_set(module: &Module, option: &str) -> bool {
    module.get(option).is_some_and(|flag| flag.eq_ignore_ascii_case("true"))
}

fn is_initiator(module: &Module) -> bool {
    module.get("isInitiator").is_none() || is_set(module, "isInitiator")
}

fn check_combination(module: &Module, name: Option<&str>) -> std::result::Result<(), &'static str> {
    let (has_keytab, has_cache) = (is_set(module, "useKeyTab"), is_set(module, "useTicketCache"));
    Err(match name {
        _ if module.get("ticketCache").is_some() && !has_cache => {
            "useTicketCache should be set to true to use the ticket cache"
        }
        _ if module.get("keyTab").is_some() && !has_keytab => "useKeyTab should be set to true to use the keytab",
        _ if !has_keytab && !has_cache => "useKeyTab or useTicketCache should be true: nothing asks for a password",
        _ if is_set(module, "storeKey") && !has_keytab => "useKeyTab must be set to true for the storeKey option",
        _ if is_set(module, "renewTGT") && !has_cache => {
            "either useTicketCache should be true or renewTGT should be false"
        }
        Some("*") if is_initiator(module) => "principal cannot be * when isInitiator is true",
        None if !has_cache => "a keytab needs the option principal",
        _ => return Ok(()),
    })
}

fn keytab(module: &Module, config: &Config, keys: &Keys) -> String {
    let defaults = || config.default_keytab_name().into_iter().flat_map(str::split_whitespace).map(without_type);
    let named = module.get("keyTab").map(without_type);
    match named.or_else(|| defaults().find(|path| Path::new(path).exists())).or_else(|| defaults().next_back()) {
        Some(path) => from_url_path(path).to_owned(),
        None => format!("{}/krb5.keytab", keys.java.property("user.home").as_deref().unwrap_or(".")),
    }
}

fn without_type(name: &str) -> &str {
    let has = |start: &&str| name.get(..start.len()).is_some_and(|own| own.eq_ignore_ascii_case(start));
    &name[["FILE:", "WRFILE:", "ANY:FILE:", "SRVTAB:"].into_iter().find(has).map_or(0, str::len)..]
}

/// `KerberosLogin.getServiceName`.
fn service_name(modules: &[Module], keys: &Keys) -> Result<Option<String>> {
    match (modules.iter().find_map(|module| module.get("serviceName")), keys.get(SERVICE_KEY)) {
        (Some(of_jaas), Some(of_key)) if of_jaas != of_key => Err(ConfigError(format!(
            "Conflicting serviceName values found in JAAS and Kafka configs value in JAAS file {of_jaas}, \
             value in Kafka config {of_key}"
        ))),
        (of_jaas, of_key) => Ok(of_jaas.or(of_key).map(str::to_owned)),
    }
}

/// Translates the options of IBM's login module to their OpenJDK equivalents.
fn translated(ibm: &Module) -> Module {
    let mut module = ibm.clone();
    let mut set = |option: &str, value: &str| module.options.insert(option.to_owned(), value.to_owned());
    for (own, default, flag, path) in [
        ("useKeytab", "useDefaultKeytab", "useKeyTab", "keyTab"),
        ("useCcache", "useDefaultCcache", "useTicketCache", "ticketCache"),
    ] {
        if let Some(url) = ibm.get(own) {
            set(path, url.strip_prefix("file://").map_or(url, from_url_path));
        }
        if ibm.get(own).is_some() || is_set(ibm, default) {
            set(flag, "true");
        }
    }
    if let Some(role) = ibm.get("credsType").map(str::to_lowercase) {
        set("storeKey", &(role != "initiator").to_string());
        set("isInitiator", &(role != "acceptor").to_string());
    }
    module
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::JavaOptions;
    use crate::keys::keys;

    fn options(class: &str, text: &str) -> Result<Options> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, "[libdefaults]\ndefault_realm = R\ndefault_keytab_name = FILE:/default").unwrap();
        let mut keys = keys(&[("sasl.jaas.config", &format!("{class} required {text};")), (SERVICE_KEY, "kafka")]);
        keys.java = JavaOptions::of(|name| (name == "KRB5_CONFIG").then(|| file.path().display().to_string()));
        Options::new(&keys, &jaas::modules(&keys)?)
    }

    #[test]
    fn options_have_javas_defaults() {
        let own = options(jaas::KERBEROS, "useKeyTab=TRUE principal=\"kafka/a\"").unwrap();
        assert_eq!(own.principal, Some(Principal::new(&["kafka", "a"], "R")));
        assert_eq!((own.keytab.as_deref(), own.is_initiator, own.stores_key), (Some("/default"), true, false));
        assert_eq!(own.required_service_name().unwrap(), "kafka");

        let ibm = options(jaas::IBM_KERBEROS, "useKeytab=\"file:///k\" credsType=acceptor principal=\"*\"").unwrap();
        assert_eq!((ibm.keytab.as_deref(), ibm.is_initiator, ibm.stores_key), (Some("/k"), false, true));
        assert!(ibm.is_unbound && ibm.principal.is_none());
    }

    #[test]
    fn combinations_that_java_rejects_are_rejected() {
        for (text, why) in [
            ("", "nothing asks for a password"),
            ("keyTab=k principal=a", "useKeyTab should be set to true"),
            ("useKeyTab=true ticketCache=c principal=a", "useTicketCache should be set to true"),
            ("useKeyTab=true renewTGT=true principal=a", "renewTGT should be false"),
            ("useTicketCache=true storeKey=true", "for the storeKey option"),
            ("useKeyTab=true principal=\"*\"", "cannot be * when isInitiator is true"),
            ("useKeyTab=true", "needs the option principal"),
            ("useKeyTab=true principal=\"a@\"", "its realm is empty"),
            ("useTicketCache=true serviceName=other", "Conflicting serviceName"),
        ] {
            let error = options(jaas::KERBEROS, text).unwrap_err().0;
            assert!(error.contains(why), "{text}: {error}");
        }
    }
}
