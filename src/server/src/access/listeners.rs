//! TLS and SASL of each listener, and of the connections to other nodes, as one configuration has them.
//!
//! Invariant: if a component cannot be built from its dynamic settings, it never falls back to the properties file. A
//! running node keeps the previous component. At startup that would be the file's, so the listener rejects all
//! connections instead.

use super::settings::{Component, RawSettings, Reason, ResolvedSettings};
use ottla_config::{BrokerConfig, ConfigError, SecurityProtocol, keys};
use ottla_security::{Credentials, Keys, sasl, tls};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

/// The TLS and the login that a connection to a listener goes through.
#[derive(Debug)]
pub struct Guard {
    pub protocol: SecurityProtocol,
    pub tls: Option<Arc<tls::Server>>,
    pub sasl: Option<Arc<sasl::Server>>,
    /// `connection.failed.authentication.delay.ms`.
    pub failure_delay: Duration,
}

impl Guard {
    pub fn requires_certificates(&self) -> bool {
        self.tls.as_ref().is_some_and(|tls| tls.requires_certificates())
    }

    /// Whether an HTTP client can present the credentials that this listener requires. It cannot present a Kerberos
    /// ticket.
    pub fn takes_http_logins(&self) -> bool {
        self.sasl.as_ref().is_none_or(|sasl| sasl.mechanisms().any(|name| name != sasl::Mechanism::Gssapi.name()))
    }

    /// Whether the listener admits clients without authentication.
    pub fn is_open(&self) -> bool {
        self.sasl.is_none() && !self.requires_certificates()
    }
}

/// When a configuration is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// The node has not caught up with the metadata yet. Stored values are applied even if their certificates have
    /// different names.
    Startup,
    Running,
}

/// A component that could not be built as configured.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Fault {
    pub listener: String,
    pub component: Component,
    pub reason: Reason,
    pub outcome: Outcome,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    /// The configured values are in effect. The fault is in the files that they name.
    Applied,
    /// The previous values stay in effect.
    KeptPrevious,
    Closed,
}

/// The state of one component.
#[derive(Clone, Debug, Default)]
enum Slot<T> {
    /// The protocol has no such component.
    Unused,
    Made(T, RawSettings),
    #[default]
    Closed,
}

impl<T: Clone> Slot<T> {
    fn made(&self) -> Option<&T> {
        if let Slot::Made(made, _) = self { Some(made) } else { None }
    }

    /// Returns `None` if the component is closed, and otherwise its value, if the protocol uses the component.
    fn open(&self) -> Option<Option<T>> {
        (!matches!(self, Slot::Closed)).then(|| self.made().cloned())
    }

    fn raw_settings(&self) -> Option<&RawSettings> {
        if let Slot::Made(_, raw) = self { Some(raw) } else { None }
    }
}

/// A TLS client or server configuration, with a hash of its settings and files. It is reused, with its sessions, while
/// the hash is unchanged.
type Stores<T> = (Arc<T>, Vec<u8>);

#[derive(Clone, Debug, Default)]
struct Inbound {
    protocol: Option<SecurityProtocol>,
    tls: Slot<Stores<tls::Server>>,
    sasl: Slot<Arc<sasl::Server>>,
    failure_delay: Slot<Duration>,
}

/// The TLS and the login of connections to the listener of one name on other nodes.
#[derive(Clone, Debug, Default)]
pub(super) struct Outbound {
    tls: Slot<Stores<tls::Client>>,
    sasl: Slot<sasl::Client>,
}

/// The nodes that outbound connections go to.
#[derive(Clone, Copy, Debug)]
pub(super) enum Peers {
    Controllers,
    Brokers,
}

impl Peers {
    /// Returns their listener and the setting with the SASL mechanism, or `None` if the node connects to none of them.
    fn settings(self, config: &BrokerConfig) -> Option<(&str, &'static str)> {
        match self {
            Peers::Controllers => {
                Some((config.controller_listener_names.first()?, keys::SASL_MECHANISM_CONTROLLER_PROTOCOL.name))
            }
            Peers::Brokers if config.roles.broker => {
                Some((&config.inter_broker_listener, keys::SASL_MECHANISM_INTER_BROKER_PROTOCOL.name))
            }
            Peers::Brokers => None,
        }
    }

    /// Builds the login for these nodes, if its mechanism is SCRAM. This call blocks.
    pub(super) fn scram_login(self, resolved: &ResolvedSettings<'_>) -> Option<sasl::Client> {
        let (listener, mechanism_key) = self.settings(resolved.config)?;
        let made = resolved.make(listener, Component::Sasl, |keys| {
            let is_scram = keys.get(mechanism_key).is_some_and(|name| name.starts_with("SCRAM-"));
            is_scram.then(|| sasl::Client::new(keys, mechanism_key)).transpose()
        });
        made.inspect_err(|reason| tracing::debug!("cannot reload the login of {listener}: {}", reason.for_log)).ok()?
    }
}

/// The TLS and SASL state of all listeners and outbound connections (Kafka's `ChannelBuilder`s).
#[derive(Debug, Default)]
pub(super) struct ChannelBuilders {
    listeners: HashMap<String, Inbound>,
    /// The names of the listeners, in the order of the setting `listeners`.
    order: Vec<String>,
    pub to_brokers: Outbound,
    pub to_controllers: Outbound,
}

impl ChannelBuilders {
    /// Applies `resolved` as far as possible, and reuses the components that have not changed. Blocks.
    pub(super) fn next(&self, resolved: &ResolvedSettings<'_>, phase: Phase) -> (ChannelBuilders, Vec<Fault>) {
        let config = resolved.config;
        let mut change = Change { resolved, phase, faults: Vec::new() };
        let clear = Outbound { tls: Slot::Unused, sasl: Slot::Unused };
        let order = config.listeners.iter().map(|endpoint| endpoint.listener.clone()).collect();
        let mut next =
            ChannelBuilders { listeners: HashMap::new(), order, to_brokers: clear.clone(), to_controllers: clear };
        for endpoint in &config.listeners {
            let name = &endpoint.listener;
            let protocol = endpoint.protocol;
            let before = self.listeners.get(name).filter(|before| before.protocol == Some(protocol));
            next.listeners.insert(name.clone(), change.inbound(name, protocol, &before.cloned().unwrap_or_default()));
        }
        if let Some((name, mechanism)) = Peers::Controllers.settings(config) {
            next.to_controllers = change.outbound(name, mechanism, &self.to_controllers);
        }
        if let Some((name, mechanism)) = Peers::Brokers.settings(config) {
            next.to_brokers = change.outbound(name, mechanism, &self.to_brokers);
            for component in [Component::Sasl, Component::Tls] {
                change.between_brokers(name, component, self, &mut next);
            }
        }
        (next, change.faults)
    }

    pub(crate) fn has_listener(&self, name: &str) -> bool {
        self.listeners.contains_key(name)
    }

    /// The names of all listeners, also those that take no connections.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.order.iter().map(String::as_str)
    }

    /// The guards of the listeners that take connections.
    pub(super) fn open(&self) -> HashMap<String, Arc<Guard>> {
        let guard = |inbound: &Inbound| {
            Some(Arc::new(Guard {
                protocol: inbound.protocol?,
                tls: inbound.tls.open()?.map(|(server, _)| server),
                sasl: inbound.sasl.open()?,
                failure_delay: *inbound.failure_delay.made()?,
            }))
        };
        self.listeners.iter().filter_map(|(name, inbound)| Some((name.clone(), guard(inbound)?))).collect()
    }

    /// Whether controllers with these stores would trust each other on the listener `name`.
    pub(super) fn check_controllers_meet(&self, name: &str) -> Result<(), ConfigError> {
        let both = self.listeners.get(name).and_then(|own| own.tls.made()).zip(self.to_controllers.tls.made());
        both.map_or(Ok(()), |((server, _), (client, _))| server.check_meets(client))
    }

    /// Checks that a broker that uses `other` could connect to the listener `name` of a broker that uses `self`.
    fn check_meets(&self, name: &str, component: Component, other: &ChannelBuilders) -> Result<(), ConfigError> {
        let Some(own) = self.listeners.get(name) else { return Ok(()) };
        let theirs = &other.to_brokers;
        match (component, own.tls.made().zip(theirs.tls.made()), own.sasl.made().zip(theirs.sasl.made())) {
            (Component::Tls, Some(((server, _), (client, _))), _) => server.check_meets(client),
            (Component::Sasl, _, Some((server, client)))
                if !server.mechanisms().any(|one| one == client.mechanism()) =>
            {
                let text = "sasl.mechanism.inter.broker.protocol must be included in sasl.enabled.mechanisms when SASL is used for inter-broker communication";
                Err(ConfigError(text.into()))
            }
            _ => Ok(()),
        }
    }
}

impl Outbound {
    /// Returns the credentials for outbound connections, or `None` if no connection may be opened.
    pub(super) fn credentials(&self) -> Option<Credentials> {
        Some(Credentials { tls: self.tls.open()?.map(|(client, _)| client), sasl: self.sasl.open()? })
    }
}

/// A change from one configuration to the next.
struct Change<'a> {
    resolved: &'a ResolvedSettings<'a>,
    phase: Phase,
    faults: Vec<Fault>,
}

impl Change<'_> {
    fn inbound(&mut self, name: &str, protocol: SecurityProtocol, before: &Inbound) -> Inbound {
        let has_authorizer = !self.resolved.config.values.of(keys::AUTHORIZER_CLASS_NAME).is_empty();
        let failure_delay = self.slot(name, Component::Common, protocol, &before.failure_delay, |keys| {
            // Check the principal builder only where principals matter: with an authorizer, TLS or SASL.
            let is_strimzis = keys.get("principal.builder.class") == Some(sasl::STRIMZI_PRINCIPAL_BUILDER);
            if (has_authorizer || protocol != SecurityProtocol::Plaintext) && !is_strimzis {
                keys.class("principal.builder.class", &["DefaultKafkaPrincipalBuilder"])?;
            }
            Ok(Duration::from_millis(keys.number::<u32>(keys::CONNECTION_FAILED_AUTHENTICATION_DELAY_MS.name)?.into()))
        });
        let predecessor = before.tls.made().filter(|_| self.phase == Phase::Running);
        let tls = self.slot(name, Component::Tls, protocol, &before.tls, |keys| {
            stores(keys, before.tls.made(), || {
                let server = tls::Server::new(keys, protocol)?;
                predecessor.map_or(Ok(()), |(now, _)| now.check_successor(&server, keys)).map(|()| server)
            })
        });
        let sasl = self.slot(name, Component::Sasl, protocol, &before.sasl, |keys| {
            sasl::Server::after(before.sasl.made().map(|server| &**server), keys).map(Arc::new)
        });
        Inbound { protocol: Some(protocol), tls, sasl, failure_delay }
    }

    fn outbound(&mut self, name: &str, mechanism_key: &str, before: &Outbound) -> Outbound {
        let protocol = self.resolved.config.protocol_map.get(&name.to_uppercase()).copied();
        let protocol = protocol.unwrap_or(SecurityProtocol::Plaintext);
        Outbound {
            tls: self.slot(name, Component::Tls, protocol, &before.tls, |keys| {
                stores(keys, before.tls.made(), || tls::Client::new(keys))
            }),
            sasl: self.slot(name, Component::Sasl, protocol, &before.sasl, |keys| {
                sasl::Client::after(before.sasl.made(), keys, mechanism_key)
            }),
        }
    }

    fn slot<T: Clone>(
        &mut self,
        listener: &str,
        component: Component,
        protocol: SecurityProtocol,
        before: &Slot<T>,
        make: impl FnOnce(&Keys) -> Result<T, ConfigError>,
    ) -> Slot<T> {
        if component == Component::Tls && !protocol.has_tls() || component == Component::Sasl && !protocol.has_sasl() {
            return Slot::Unused;
        }
        match self.resolved.make(listener, component, make) {
            Ok(made) => Slot::Made(made, self.resolved.raw_settings(listener, component)),
            Err(reason) => match self.fault(listener, component, reason, before.raw_settings()) {
                Outcome::Closed => Slot::Closed,
                Outcome::Applied | Outcome::KeptPrevious => before.clone(),
            },
        }
    }

    /// Records that a component could not be built, and returns the consequence. `before` has the values of the
    /// component that is currently in use.
    fn fault(&mut self, listener: &str, component: Component, reason: Reason, before: Option<&RawSettings>) -> Outcome {
        let outcome = match before {
            Some(raw) if *raw == self.resolved.raw_settings(listener, component) => Outcome::Applied,
            Some(_) if self.phase == Phase::Running => Outcome::KeptPrevious,
            _ => Outcome::Closed,
        };
        let fault = Fault { listener: listener.to_owned(), component, reason, outcome };
        // Record the fault only once, although inbound and outbound connections use the same stores.
        if !self.faults.contains(&fault) {
            self.faults.push(fault);
        }
        outcome
    }

    /// Checks that brokers with `next` can connect to each other, and to brokers that still have `now`. If not, records
    /// a fault, and a running node keeps the previous component.
    fn between_brokers(&mut self, name: &str, component: Component, now: &ChannelBuilders, next: &mut ChannelBuilders) {
        let mut checked = next.check_meets(name, component, next);
        // A broker with an expired certificate can connect to no other, and must still be able to replace it.
        if self.phase == Phase::Running && now.check_meets(name, component, now).is_ok() {
            checked = checked.and(now.check_meets(name, component, next)).and(next.check_meets(name, component, now));
        }
        let Err(error) = checked else { return };
        let both = now.listeners.get(name).zip(next.listeners.get_mut(name));
        let Some((before, after)) = both.filter(|_| self.phase == Phase::Running) else {
            let listener = name.to_owned();
            let reason = error.into();
            return self.faults.push(Fault { listener, component, reason, outcome: Outcome::Applied });
        };
        let raw = if component == Component::Tls {
            after.tls = before.tls.clone();
            next.to_brokers.tls = now.to_brokers.tls.clone();
            before.tls.raw_settings()
        } else {
            after.sasl = before.sasl.clone();
            next.to_brokers.sasl = now.to_brokers.sasl.clone();
            before.sasl.raw_settings()
        };
        self.fault(name, component, error.into(), raw);
    }
}

fn stores<T>(
    keys: &Keys,
    before: Option<&Stores<T>>,
    make: impl FnOnce() -> Result<T, ConfigError>,
) -> Result<Stores<T>, ConfigError> {
    let fingerprint = keys.tls_fingerprint();
    match before.filter(|(_, before)| *before == fingerprint) {
        Some((same, _)) => Ok((Arc::clone(same), fingerprint)),
        None => Ok((Arc::new(make()?), fingerprint)),
    }
}
