//! A node's security: TLS and logins of its listeners ([`listeners`], built from `settings`), the users that may
//! log in ([`accounts`]), and what they may do ([`authorization`]). [`scrapers`] may read only the metrics.
//! A controller that is behind gets users and ACLs by [`borrowing`], and `known` decides which ones apply.
//!
//! Owner: the metadata publisher changes it; connections read it. One thread retries the dynamic settings that could
//! not be applied. Another reloads the Kubernetes Secrets that applied settings refer to.

pub(crate) mod accounts;
pub mod authorization;
pub mod borrowing;
mod known;
pub mod listeners;
pub(crate) mod scrapers;
mod settings;

use crate::peers::Dialer;
use accounts::Accounts;
use arc_swap::ArcSwap;
use authorization::Authorization;
use known::Known;
use listeners::{ChannelBuilders, Fault, Guard, Outcome, Peers, Phase};
use ottla_base::sync::Mutex;
use ottla_config::{BrokerConfig, ConfigError, Origin, dynamic, providers};
use ottla_metadata::MetadataImage;
use ottla_metadata::access::Position;
use ottla_security::JavaOptions;
use ottla_security::sasl::Replays;
use scrapers::Scrapers;
use settings::{Component, RawSettings, ResolvedSettings, Surroundings, is_security_setting};
use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;
use tracing::{error, info, warn};

const LOGGER: &str = "kafka.server.DynamicBrokerConfig";
/// The retry interval for stored values that could not be applied.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// The environment variable that lists dynamic settings to ignore. It is the only way to recover a controller whose
/// listener is closed by a bad value.
const IGNORED_VARIABLE: &str = "OTTLA_IGNORE_DYNAMIC";

#[derive(Debug)]
pub struct Security {
    around: Surroundings,
    builders: ArcSwap<ChannelBuilders>,
    /// The guards of the listeners that take connections.
    open: ArcSwap<HashMap<String, Arc<Guard>>>,
    /// Held while the channel builders are replaced.
    backlog: Mutex<Backlog>,
    /// The values that the retry thread is trying to apply. They have their own lock, because that thread holds
    /// `backlog` while it waits for an identity provider.
    retried: Mutex<Option<RawSettings>>,
    /// The values in force, if they name objects of Kubernetes.
    of_kubernetes: Mutex<Option<RawSettings>>,
    /// Whether a thread is about to reload the Kubernetes objects.
    is_refresh_due: AtomicBool,
    has_caught_up: AtomicBool,
    /// Held while `accounts` and `authorization` change.
    known: Mutex<Known>,
    /// Opens connections to other brokers.
    pub brokers: Arc<Dialer>,
    /// Opens connections to controllers.
    pub controllers: Arc<Dialer>,
    pub accounts: Accounts,
    /// `None` without `authorizer.class.name`: everybody may do everything.
    pub authorization: Option<Authorization>,
    pub scrapers: Scrapers,
}

#[derive(Debug, Default)]
struct Backlog {
    /// The last configuration, while some of its values are not in force.
    config: Option<Box<BrokerConfig>>,
    /// The configuration of [`Security::of_kubernetes`].
    of_kubernetes: Option<Box<BrokerConfig>>,
    /// The faults that have been logged.
    faults: Vec<Fault>,
    has_thread: bool,
}

impl Security {
    /// Returns the authorizer's settings, or `None` without an authorizer. Two nodes with equal settings authorize
    /// clients identically.
    pub fn authorizer_settings(&self) -> Option<String> {
        self.authorization.as_ref().map(|all| all.with(ottla_metadata::acl::Authorizer::settings))
    }

    /// Sets up security from the configuration, and reads all files that it names. This call blocks.
    pub fn new(config: &BrokerConfig, environment: &[(String, String)]) -> Result<Security, ConfigError> {
        let variable = |name: &str| environment.iter().find(|(own, _)| own == name).map(|(_, value)| value.clone());
        let java = JavaOptions::of(variable);
        let providers = providers::declarations(&config.settings);
        let around = Surroundings { java, environment: environment.to_vec(), providers, replays: Replays::default() };
        for option in around.java.passed_over() {
            warn!(target: "kafka.server.KafkaConfig", "Java's option {option} has no effect: Ottla has no JVM");
        }
        for (key, setting) in config.settings.iter() {
            if providers::has_variable(&setting.value) && is_security_setting(config, key) {
                warn!(
                    target: "kafka.server.KafkaConfig",
                    "{key} has a variable that no config provider resolves, so its text is used literally. If it is \
                     meant as a variable, check its spelling and config.providers."
                );
            }
        }
        let (builders, faults) =
            ChannelBuilders::default().next(&ResolvedSettings::new(config, &around), Phase::Startup);
        if let Some(Fault { listener, reason, .. }) = faults.first() {
            return Err(ConfigError(format!("Listener {listener}: {}", reason.for_log)));
        }
        let security = Security {
            around,
            builders: ArcSwap::default(),
            open: ArcSwap::default(),
            backlog: Mutex::default(),
            retried: Mutex::default(),
            of_kubernetes: Mutex::default(),
            is_refresh_due: AtomicBool::new(false),
            has_caught_up: AtomicBool::new(false),
            known: Mutex::default(),
            brokers: Arc::default(),
            controllers: Arc::default(),
            accounts: Accounts::new(config),
            authorization: Authorization::new(config)?,
            scrapers: Scrapers::new(environment)?,
        };
        security.put_in_force(builders);
        Ok(security)
    }

    /// Returns a listener's TLS and SASL setup, or `None` if the listener's security could not be set up as configured.
    /// Such a listener rejects all connections.
    pub fn of_listener(&self, name: &str) -> Option<Arc<Guard>> {
        self.open.load().get(name).cloned()
    }

    /// Returns [`Security::of_listener`] for each listener of the broker.
    pub fn of_broker(&self, config: &BrokerConfig) -> BTreeMap<String, Option<Arc<Guard>>> {
        self.of_broker_in_order(config).into_iter().collect()
    }

    /// As [`Security::of_broker`], in the order of the setting `listeners`.
    pub fn of_broker_in_order(&self, config: &BrokerConfig) -> Vec<(String, Option<Arc<Guard>>)> {
        let builders = self.builders.load();
        builders
            .names()
            .filter(|name| !config.is_controller_listener(name))
            .map(|name| (name.to_owned(), self.of_listener(name)))
            .collect()
    }

    /// Validates `config`, which results from a request that sets or removes the settings `named`. Errors in other
    /// components are ignored, because a key store may have been replaced or removed. This call blocks.
    pub(crate) fn check(&self, config: &BrokerConfig, named: &[String]) -> Result<(), ConfigError> {
        let names_listeners = named.iter().any(|key| key == "listeners" || key == "listener.security.protocol.map");
        let names_providers = named.iter().any(|key| key.starts_with("config.providers"));
        if !names_listeners && !names_providers && !named.iter().any(|key| is_security_setting(config, key)) {
            return Ok(());
        }
        let now = self.builders.load_full();
        let resolved = ResolvedSettings::new(config, &self.around);
        let is_named = |Fault { listener, component, .. }: &&Fault| {
            named.iter().any(|key| Component::of(listener, key) == Some(*component))
                || names_listeners && !now.has_listener(listener)
                || names_providers && resolved.has_variables(listener, *component)
        };
        let Some(Fault { listener, reason, .. }) = now.next(&resolved, Phase::Running).1.iter().find(is_named).cloned()
        else {
            return Ok(());
        };
        if reason.for_log != reason.for_client {
            warn!(
                target: LOGGER,
                "Rejected a configuration change of listener {listener}: {}. The listener keeps its current settings. \
                 Correct the values or the files that they name, and try again.",
                reason.for_log
            );
        }
        Err(ConfigError(format!("Listener {listener}: {}", reason.for_client)))
    }

    /// Whether this controller would trust another one with a certificate like its own. As in Kafka, this is not
    /// checked at startup.
    pub fn check_controllers_meet(&self, config: &BrokerConfig) -> Result<(), ConfigError> {
        let Some(name) = config.controller_listener_names.first() else { return Ok(()) };
        self.builders.load().check_controllers_meet(name).map_err(|why| {
            ConfigError(format!("Listener {name}: {why} (harmless only if the other controllers trust more)"))
        })
    }

    /// Applies the dynamic settings `stored` on top of `started_with`, and reloads changed key stores for new
    /// connections. Call this before [`Security::follow`] with the same image. This call blocks.
    pub fn reconfigure(self: &Arc<Self>, started_with: &BrokerConfig, stored: dynamic::DynamicConfigs<'_>) {
        let mut own = stored.broker.clone();
        let lists = self.around.environment.iter().filter(|(name, _)| name == IGNORED_VARIABLE);
        for key in lists.flat_map(|(_, keys)| keys.split(',')).map(str::trim) {
            if is_security_setting(started_with, key) && own.remove(key).is_some() {
                warn!(
                    target: LOGGER,
                    "The dynamic value of {key} is ignored, because {IGNORED_VARIABLE} names it. Correct or delete the \
                     value with kafka-configs, and then unset the variable."
                );
            }
        }
        let stored = dynamic::DynamicConfigs { broker: &own, cluster: stored.cluster };
        let (mut config, left_out) = dynamic::effective_config(started_with, stored);
        // Keep invalid security settings, so that they fail. Falling back to the properties file, as other settings do,
        // could weaken security.
        for left in left_out.iter().filter(|left| dynamic::is_settable(&left.key, left.resource)) {
            if let Some(value) = stored.broker.get(&left.key).filter(|_| is_security_setting(&config, &left.key)) {
                config.settings.set(&left.key, value, Origin::Dynamic);
            }
        }
        // A change of unrelated settings must not block metadata updates on a provider that hangs.
        let is_same = |raw: &Option<RawSettings>| raw.as_ref().is_some_and(|raw| *raw == RawSettings::of_all(&config));
        if is_same(&self.retried.lock()) {
            return;
        }
        if is_same(&self.of_kubernetes.lock()) {
            return self.refresh();
        }
        let phase = if self.has_caught_up.load(Ordering::Acquire) { Phase::Running } else { Phase::Startup };
        let mut backlog = self.backlog.lock();
        self.take_over(Box::new(config), phase, &mut backlog);
        if backlog.config.is_some() && !backlog.has_thread {
            let security = Arc::downgrade(self);
            let thread = std::thread::Builder::new().name("guards".into()).spawn(move || retry(&security));
            backlog.has_thread = thread.is_ok();
        }
    }

    /// Starts a thread that resolves the variables in the current values again. At most one such thread runs, and at
    /// most one more waits.
    fn refresh(self: &Arc<Self>) {
        if self.is_refresh_due.swap(true, Ordering::AcqRel) {
            return;
        }
        let security = Arc::clone(self);
        let refresh = move || {
            let mut backlog = security.backlog.lock();
            security.is_refresh_due.store(false, Ordering::Release);
            if let Some(config) = backlog.of_kubernetes.take() {
                security.take_over(config, Phase::Running, &mut backlog);
            }
        };
        if let Err(why) = std::thread::Builder::new().name("secrets".into()).spawn(refresh) {
            warn!(
                target: LOGGER,
                "Cannot start the thread that reloads the Kubernetes Secrets in dynamic settings: {why}. The listeners \
                 keep their current values. This is retried at the next change of the dynamic configuration."
            );
            self.is_refresh_due.store(false, Ordering::Release);
        }
    }

    /// Returns why stored values of the last [`Security::reconfigure`] are not in force.
    pub fn faults(&self) -> Vec<String> {
        let reported = |fault: &Fault| format!("Listener {}: {}", fault.listener, fault.reason.for_log);
        self.backlog.lock().faults.iter().map(reported).collect()
    }

    fn take_over(&self, config: Box<BrokerConfig>, phase: Phase, backlog: &mut Backlog) {
        let resolved = ResolvedSettings::new(&config, &self.around);
        let (builders, faults) = self.builders.load_full().next(&resolved, phase);
        self.put_in_force(builders);
        for Fault { listener, reason, outcome, .. } in faults.iter().filter(|fault| !backlog.faults.contains(fault)) {
            let why = &reason.for_log;
            match outcome {
                Outcome::Applied => warn!(
                    target: LOGGER,
                    "Listener {listener} cannot reload its TLS or SASL files: {why}. It continues with what it loaded \
                     before. Fix the files before the next restart."
                ),
                Outcome::KeptPrevious => error!(
                    target: LOGGER,
                    "Listener {listener} cannot apply its new TLS or SASL settings: {why}. It keeps the previous ones, \
                     and retries. Correct the settings with kafka-configs, or fix the files that they name."
                ),
                Outcome::Closed => error!(
                    target: LOGGER,
                    "Listener {listener} rejects all connections, because its dynamic TLS or SASL settings cannot be \
                     applied: {why}. This is retried. Fix the files that they name, correct the settings through \
                     another listener, or restart with their names in {IGNORED_VARIABLE}."
                ),
            }
        }
        let is_behind = faults.iter().any(|fault| fault.outcome != Outcome::Applied);
        if !is_behind && backlog.config.is_some() {
            info!(target: LOGGER, "All dynamic TLS and SASL settings are in effect");
        }
        *self.retried.lock() = is_behind.then(|| RawSettings::of_all(&config));
        backlog.of_kubernetes = (!is_behind && resolved.needs_kubernetes).then(|| config.clone());
        *self.of_kubernetes.lock() = backlog.of_kubernetes.as_deref().map(RawSettings::of_all);
        drop(resolved);
        backlog.config = is_behind.then_some(config);
        backlog.faults = faults;
    }

    fn put_in_force(&self, builders: ChannelBuilders) {
        self.brokers.set(builders.to_brokers.credentials());
        self.controllers.set(builders.to_controllers.credentials());
        self.open.store(Arc::new(builders.open()));
        self.builders.store(Arc::new(builders));
    }

    /// Applies the users and ACLs of committed metadata. `is_recent` says whether the image has everything that was
    /// committed before this process began.
    pub fn follow(&self, image: &Arc<MetadataImage>, is_recent: bool) {
        self.has_caught_up.fetch_or(is_recent, Ordering::Release);
        let mut known = self.known.lock();
        known.follow(image, is_recent);
        self.apply_access(&known, is_recent);
    }

    fn apply_access(&self, known: &Known, is_recent: bool) {
        if let Some(authorization) = &self.authorization {
            authorization.follow(known.latest(), is_recent);
        }
        self.accounts.follow(known.latest());
    }

    /// Returns the position of the metadata whose users and ACLs apply.
    fn position(&self) -> Position {
        self.known.lock().latest().position()
    }

    /// Applies the users and ACLs of another controller, if they are later. Returns whether they are.
    fn borrow_access(&self, image: MetadataImage) -> bool {
        let mut known = self.known.lock();
        let is_later = known.borrow(image);
        if is_later {
            self.apply_access(&known, false);
            self.authorization.iter().for_each(Authorization::note_borrowed_acls);
        }
        is_later
    }

    /// Returns to the node's own users and ACLs, if it has caught up. Returns whether it has.
    fn forget_borrowed(&self) -> bool {
        let mut known = self.known.lock();
        let is_forgotten = known.forget_borrowed();
        self.apply_access(&known, false);
        is_forgotten
    }

    /// Returns this node's metadata, if a controller at `position` can borrow its users and ACLs.
    pub(crate) fn lend_access(&self, position: Position) -> Option<Arc<MetadataImage>> {
        self.known.lock().lend(position)
    }

    /// Lets the node take a new SCRAM password from the configuration that `read` returns, when the one in use is
    /// revoked or rejected. No other setting is taken from it. `read` may block.
    pub fn reload_logins_with(self: &Arc<Self>, read: impl Fn() -> Option<BrokerConfig> + Send + Sync + 'static) {
        let read = Arc::new(read);
        for (dialer, peers) in [(&self.controllers, Peers::Controllers), (&self.brokers, Peers::Brokers)] {
            let (security, read) = (Arc::downgrade(self), Arc::clone(&read));
            let of_check = security.clone();
            let read_login = move || {
                let (config, security) = (read()?, security.upgrade()?);
                peers.scram_login(&ResolvedSettings::new(&config, &security.around))
            };
            dialer
                .reload_login_with(read_login, move |login| of_check.upgrade().is_some_and(|it| it.is_revoked(login)));
        }
    }

    /// A node that has not caught up may have a newer password in its files than in its metadata.
    fn is_revoked(&self, login: &ottla_security::sasl::Client) -> bool {
        // The time matters only for delegation tokens, which are not judged.
        self.has_caught_up.load(Ordering::Acquire) && login.is_rejected_by(&self.accounts.at(0))
    }
}

/// Retries until all values are applied or the node stops. A volume may be mounted later, or an identity provider may
/// recover.
fn retry(security: &Weak<Security>) {
    loop {
        std::thread::sleep(RETRY_INTERVAL);
        let Some(security) = security.upgrade() else { return };
        let mut backlog = security.backlog.lock();
        let Some(config) = backlog.config.clone() else {
            backlog.has_thread = false;
            return;
        };
        security.take_over(config, Phase::Running, &mut backlog);
    }
}
