//! GSSAPI on a listener: combines `kerberos::acceptor` with the listener's principal, keytab and mapping rules.
//!
//! Unlike Kafka's, a listener does not log in at the KDC, whatever `isInitiator` says. So it starts while the KDC is
//! down.

use super::server::{Identity, LoginFailure, Step};
use crate::jaas::Module;
use crate::kerberos::acceptor::{self, Acceptor, Service};
use crate::kerberos::config::Config;
use crate::kerberos::crypto::EncryptionType;
use crate::kerberos::gss::{self, TokenId};
use crate::kerberos::keytab::{Entry, Keytab, KeytabError};
use crate::kerberos::messages::ApReq;
use crate::kerberos::name::Principal;
use crate::kerberos::options::Options;
use crate::kerberos::replay::ReplayCache;
use crate::kerberos::rules::Rules;
use crate::kerberos::watch::WatchedKeytab;
use crate::{Keys, Result};
use ottla_config::ConfigError;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

const RULES_SETTING: &str = "sasl.kerberos.principal.to.local.rules";
const LOGGER: &str = "org.apache.kafka.common.security.authenticator.SaslServerCallbackHandler";
/// The maximum number of a keytab's principals that an error lists.
const NAMES_MAX: usize = 10;

/// In an error message, the text after this marker lists a keytab's entries. It must not be sent to a client.
pub const BEFORE_CONTENTS: &str = "; the file has ";

/// The replay cache of recently accepted tokens. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Replays(Arc<ReplayCache>);

pub(super) struct Listener {
    own: ServicePrincipal,
    keytab: WatchedKeytab,
    rules: Rules,
    skew: Duration,
    permitted: Vec<i32>,
    replays: Replays,
}

/// The principals that a listener accepts tickets for.
#[derive(Clone)]
enum ServicePrincipal {
    Principal(Principal),
    /// `principal="*"`: any principal with this service name. The keys of other services in the keytab are not used.
    Service(String),
}

/// The state of one authentication exchange.
#[derive(Default)]
pub(super) struct Login {
    acceptor: Acceptor,
    /// The service principal, which is known after the first token.
    service: Option<Principal>,
}

impl Listener {
    pub(super) fn new(keys: &Keys, modules: &[Module]) -> Result<Listener> {
        keys.handler("sasl.server.callback.handler.class", &["SaslServerCallbackHandler"])?;
        keys.handler("sasl.login.callback.handler.class", &["AbstractLogin$DefaultLoginCallbackHandler"])?;
        let options = Options::new(keys, modules)?;
        let incomplete =
            || ConfigError("Krb5LoginModule: a listener needs useKeyTab=true, storeKey=true and a principal".into());
        let path = options.keytab.as_deref().filter(|_| options.stores_key).ok_or_else(incomplete)?;
        let own = match &options.principal {
            Some(principal) => ServicePrincipal::Principal(principal.clone()),
            None if options.is_unbound => ServicePrincipal::Service(options.required_service_name()?.to_owned()),
            None => return Err(incomplete()),
        };
        let config = &options.config;
        let rules = rules(keys, config)?;
        let checked = own.clone();
        Ok(Listener {
            own,
            rules,
            skew: config.clock_skew()?,
            permitted: config.permitted_types()?,
            replays: keys.replays.clone(),
            keytab: WatchedKeytab::new(path, Box::new(move |keytab| checked.check(keytab)))?,
        })
    }

    pub(super) fn refresh_keys(&self) -> impl Future<Output = ()> + Send + use<> {
        self.keytab.refresh()
    }

    pub(super) fn step(
        &self,
        login: &mut Login,
        token: &[u8],
        wall_ms: i64,
    ) -> std::result::Result<Step, LoginFailure> {
        let keytab = self.keytab.current();
        let service = Service {
            name: login.service.get_or_insert_with(|| self.own.principal_for(token, &keytab)),
            keytab: &keytab,
            skew: self.skew,
            permitted: &self.permitted,
            replays: &self.replays.0,
        };
        match login.acceptor.step(token, &service, wall_ms, crate::random()) {
            Ok(acceptor::Step::Challenge(challenge)) => Ok(Step::Challenge(challenge)),
            // As in Kafka, a session does not end with its ticket.
            Ok(acceptor::Step::Done(principal)) => {
                let user = self.rules.user_of(&principal).map_err(|error| LoginFailure::NoUser(error.to_string()))?;
                tracing::info!(target: LOGGER, "Successfully authenticated client: authenticationID={principal}; user={user:?}.");
                Ok(Step::Done(Vec::new(), Identity::of(&user)))
            }
            Err(rejection) if rejection.is_retriable => Err(LoginFailure::Retriable(rejection.why)),
            Err(rejection) => Err(LoginFailure::Logged(rejection.why)),
        }
    }
}

/// Parses the listener's mapping rules. As in Kafka, rules with a mechanism prefix are ignored, since applying them
/// would change the user names of a migrated cluster.
fn rules(of_mechanism: &Keys, config: &Config) -> Result<Rules> {
    let keys = of_mechanism.without_mechanism();
    let (ignored, read) = (of_mechanism.name(RULES_SETTING), keys.own_name(RULES_SETTING));
    if of_mechanism.get(RULES_SETTING) != keys.get(RULES_SETTING) {
        tracing::warn!(
            target: "kafka.server.KafkaConfig",
            "{ignored} has no effect, as in Kafka: the rules are not read under a mechanism's prefix. Set {read} \
             instead."
        );
    }
    let rules = Rules::parse(&keys.list(RULES_SETTING), config.default_realm());
    let rules = rules.map_err(|why| keys.invalid(RULES_SETTING, why))?;
    if rules.is_default_realm_missing() {
        let why = format!("it accepts the users of the default realm, and {} has no default_realm", config.source());
        return Err(keys.invalid(RULES_SETTING, why));
    }
    Ok(rules)
}

fn is_of_service(principal: &Principal, service: &str) -> bool {
    principal.components.first().is_some_and(|first| first.eq_ignore_ascii_case(service))
}

impl ServicePrincipal {
    /// Returns the service principal whose keys must decrypt the client's first token.
    fn principal_for(&self, token: &[u8], keytab: &Keytab) -> Principal {
        match self {
            ServicePrincipal::Principal(principal) => principal.clone(),
            ServicePrincipal::Service(service) => gss::unframe::<ApReq>(TokenId::ApReq, token)
                .map(|request| request.ticket.sname.in_realm(&request.ticket.realm))
                .filter(|addressee| is_of_service(addressee, service) && !keytab.entries_of(addressee).is_empty())
                .unwrap_or_else(|| Principal::new(&[service, "*"], "*")),
        }
    }

    /// Checks that the keytab has a supported key for the listener.
    fn check(&self, keytab: &Keytab) -> std::result::Result<(), KeytabError> {
        let (name, entries): (String, Vec<&Entry>) = match self {
            ServicePrincipal::Principal(principal) => (principal.to_string(), keytab.entries_of(principal)),
            ServicePrincipal::Service(service) => {
                let is_own = |entry: &&Entry| is_of_service(&entry.principal, service);
                (format!("the service {service}"), keytab.entries.iter().filter(is_own).collect())
            }
        };
        if entries.iter().any(|entry| entry.key.is_some()) {
            return Ok(());
        }
        let listed = |all: BTreeSet<String>| Vec::from_iter(all.into_iter().take(NAMES_MAX)).join(", ");
        let contents = if entries.is_empty() {
            format!("keys for [{}]", listed(keytab.entries.iter().map(|entry| entry.principal.to_string()).collect()))
        } else {
            format!(
                "only {} for it",
                listed(entries.iter().map(|entry| EncryptionType::name_of(entry.etype)).collect())
            )
        };
        Err(KeytabError::NoListenerKey { name, contents: format!("{BEFORE_CONTENTS}{contents}") })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::JavaOptions;
    use crate::kerberos::keytab;
    use crate::kerberos::mint::Mint;
    use crate::keys::keys;
    use crate::sasl::Server;
    use crate::sasl::tests::{Known, NOW_MS};

    const OWN: &str = "storeKey=true principal=\"kafka/host\"";

    /// A directory with `krb5.conf` and `keytab`.
    struct Files(tempfile::TempDir);

    impl Files {
        fn new(keytab: &[u8]) -> Files {
            let files = Files(tempfile::tempdir().unwrap());
            files.write("krb5.conf", b"[libdefaults]\ndefault_realm = R");
            files.write("keytab", keytab);
            files
        }

        fn write(&self, name: &str, bytes: &[u8]) {
            std::fs::write(self.0.path().join(name), bytes).unwrap();
        }

        /// Returns settings whose `KafkaServer` section has the keytab, `options`, and the modules of all other
        /// mechanisms.
        fn keys(&self, options: &str, more: &[(&str, &str)]) -> Keys {
            let jaas = format!(
                "KafkaServer {{ org.apache.kafka.common.security.plain.PlainLoginModule required; \
                 {} required useKeyTab=true keyTab=\"${{user.home}}${{/}}keytab\" {options}; }};",
                crate::jaas::KERBEROS
            );
            self.write("jaas.conf", jaas.as_bytes());
            let dir = self.0.path().display();
            let mut keys = keys(more).of_listener("X");
            keys.java = JavaOptions::of(|name| match name {
                "HOME" => Some(dir.to_string()),
                "KRB5_CONFIG" => Some(format!("{dir}/krb5.conf")),
                "KAFKA_OPTS" => Some(format!("-Djava.security.auth.login.config={dir}/jaas.conf")),
                _ => None,
            });
            keys
        }
    }

    fn mint(client: &str, service: &str) -> Mint {
        Mint::new(client, service, EncryptionType::Aes128Sha1, NOW_MS)
    }

    fn log_in(server: &Server, mint: &Mint) -> std::result::Result<Identity, LoginFailure> {
        let mut exchange = server.begin("GSSAPI").unwrap();
        assert!(matches!(exchange.step(&mint.first_token(), &Known, NOW_MS)?, Step::Challenge(_)));
        let Step::Done(_, identity) = exchange.step(&mint.last_token(), &Known, NOW_MS)? else { panic!() };
        assert!(exchange.step(&mint.last_token(), &Known, NOW_MS).is_err());
        Ok(identity)
    }

    #[test]
    fn a_ticket_is_mapped_to_a_user_and_enables_no_password_login() {
        let alice = mint("alice/laptop@R", "kafka/host@R");
        let server = Server::new(&Files::new(&alice.keytab()).keys(OWN, &[])).unwrap();
        assert_eq!(log_in(&server, &alice), Ok(Identity::of("alice")));
        let stranger = log_in(&server, &mint("alice@OTHER", "kafka/host@R"));
        assert!(matches!(stranger, Err(LoginFailure::NoUser(why)) if why.starts_with("No rules apply to alice@OTHER")));
        assert!(!server.has_passwords() && !server.has_password("alice", "", &Known));
    }

    #[test]
    fn rules_apply_with_a_listener_prefix_but_not_with_a_mechanism_prefix() {
        let stranger = mint("alice@OTHER", "kafka/host@R");
        let files = Files::new(&stranger.keytab());
        let is_accepted = ["listener.name.x", "listener.name.x.gssapi"].map(|prefix| {
            let keys = files.keys(OWN, &[(&format!("{prefix}.{RULES_SETTING}"), "RULE:[1:$1]")]);
            log_in(&Server::new(&keys).unwrap(), &stranger).is_ok()
        });
        assert_eq!(is_accepted, [true, false]);
    }

    #[test]
    fn listeners_of_a_node_share_the_replay_cache() {
        let alice = mint("alice@R", "kafka/host@R");
        let (files, replays) = (Files::new(&alice.keytab()), Replays::default());
        let logins =
            [(); 2].map(|()| log_in(&Server::new(&files.keys(OWN, &[]).with_replays(&replays)).unwrap(), &alice));
        assert!(matches!(&logins, [Ok(_), Err(LoginFailure::Logged(why))] if why.contains("replay")), "{logins:?}");
    }

    #[test]
    fn a_wildcard_principal_accepts_all_hosts_of_one_service() {
        let mints = ["kafka/a@R", "kafka/b@R", "HTTP/a@R"].map(|service| mint(&service.replace('/', "-"), service));
        let entries = mints.each_ref().map(|mint| (&mint.service, 1, 17, mint.service_key.bytes()));
        let options = "storeKey=true principal=\"*\" isInitiator=false serviceName=kafka";
        let server = Server::new(&Files::new(&keytab::file(&entries)).keys(options, &[])).unwrap();
        assert_eq!(mints.each_ref().map(|mint| log_in(&server, mint).is_ok()), [true, true, false]);
        assert!(log_in(&server, &mint("alice@R", "KAFKA/A@R")).is_ok());
    }

    #[test]
    fn mechanisms_are_listed_in_kafkas_order() {
        let all = [("sasl.enabled.mechanisms", "OAUTHBEARER,SCRAM-SHA-256,GSSAPI,SCRAM-SHA-512,PLAIN,SCRAM-SHA-512")];
        let server = Server::new(&Files::new(&mint("a@R", "kafka/host@R").keytab()).keys(OWN, &all)).unwrap();
        let listed = Vec::from_iter(server.mechanisms());
        assert_eq!(listed, ["SCRAM-SHA-512", "PLAIN", "GSSAPI", "SCRAM-SHA-256", "OAUTHBEARER"]);
    }

    #[test]
    fn a_configuration_that_could_authenticate_no_client_is_rejected() {
        let kafka = Principal::new(&["kafka", "host"], "R");
        let files = Files::new(&keytab::file(&[(&kafka, 1, 23, &[1; 16])]));
        let assert_rejected = |options: &str, more: &[(&str, &str)], why: &str| {
            let error = Server::new(&files.keys(options, more)).unwrap_err().0;
            assert!(error.contains(why), "{error}");
        };
        assert_rejected(OWN, &[], "has no AES key for kafka/host@R; the file has only arcfour-hmac");
        assert_rejected(
            "storeKey=true principal=kafka",
            &[],
            "no AES key for kafka@R; the file has keys for [kafka/host@R]",
        );
        assert_rejected("principal=kafka", &[], "storeKey=true");
        assert_rejected(OWN, &[(RULES_SETTING, "RULE:[1:$1]((a))")], "Invalid rule");
        assert_rejected(OWN, &[("sasl.server.callback.handler.class", "com.example.Own")], "cannot load");
        files.write("krb5.conf", b"");
        assert_rejected("storeKey=true principal=\"kafka/host@R\"", &[], "has no default_realm");
    }
}
