//! Client quotas on this node: what is counted where, and who waits. The arithmetic is `ottla_metadata::quota`.
//!
//! Owner: the node; handlers ask on the data workers, the metadata publisher takes over what is set. One short lock for each kind;
//! while nobody is limited it is one read of a flag.
//!
//! Who waits is answered first, with the time that it is told; the connection sees to both.

use ottla_base::clock::Clock;
use ottla_base::config::{Key, Values, keys};
use ottla_controller::client_quotas::{
    CLIENT_ID, CONSUMER_BYTE_RATE, CONTROLLER_MUTATION_RATE, IP, PRODUCER_BYTE_RATE, REQUEST_PERCENTAGE, USER,
};
use ottla_metadata::MetadataImage;
use ottla_metadata::quota::{ClientQuotas, Entity, Kind, Windows};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The client whose use is counted.
#[derive(Clone, Copy, Debug)]
pub struct Client<'a> {
    /// The name of its principal.
    pub user: &'a str,
    /// The client id, if one was sent.
    pub id: Option<&'a str>,
}

/// One kind of quota.
#[derive(Debug)]
pub struct Quota {
    key: &'static str,
    clock: Arc<dyn Clock>,
    is_enabled: AtomicBool,
    quotas: Mutex<ClientQuotas>,
}

impl Quota {
    fn new(key: &'static str, kind: Kind, windows: Windows, clock: &Arc<dyn Clock>) -> Quota {
        let clock = Arc::clone(clock);
        Quota { key, clock, is_enabled: AtomicBool::new(false), quotas: Mutex::new(ClientQuotas::new(kind, windows)) }
    }

    /// Whether anybody is limited.
    pub fn is_enabled(&self) -> bool {
        self.is_enabled.load(Ordering::Relaxed)
    }

    /// Counts, and says for how many milliseconds the client is to wait.
    pub fn record(&self, client: Client<'_>, value: f64) -> i32 {
        self.ask(client, 0, |quotas, user, id, now_ms| quotas.record(user, id, value, now_ms))
    }

    /// As [`Quota::record`], but counts whatever is left.
    pub fn record_permissively(&self, client: Client<'_>, value: f64) -> i32 {
        self.ask(client, 0, |quotas, user, id, now_ms| quotas.record_permissively(user, id, value, now_ms))
    }

    /// Takes back what was counted.
    pub fn unrecord(&self, client: Client<'_>, value: f64) {
        self.ask(client, (), |quotas, user, id, now_ms| quotas.unrecord(user, id, value, now_ms));
    }

    /// The most that a client may take at once.
    pub fn max_in_window(&self, client: Client<'_>) -> f64 {
        self.ask(client, f64::MAX, |quotas, user, id, _| quotas.max_in_window(user, id))
    }

    fn ask<R>(
        &self,
        client: Client<'_>,
        unlimited: R,
        f: impl FnOnce(&mut ClientQuotas, &str, Option<&str>, u64) -> R,
    ) -> R {
        if !self.is_enabled() {
            return unlimited;
        }
        let now_ms = self.clock.now().mono_ms;
        f(&mut self.quotas.lock(), client.user, client.id, now_ms)
    }

    fn set(&self, image: &MetadataImage) {
        let limits: BTreeMap<(Entity, Entity), f64> = image
            .client_quotas()
            .filter(|(entity, _)| entity.iter().all(|(kind, _)| kind != IP))
            .filter_map(|(entity, quotas)| {
                let part = |wanted: &str| match entity.iter().find(|(kind, _)| kind == wanted) {
                    None => Entity::Any,
                    Some((_, None)) => Entity::Default,
                    Some((_, Some(name))) => Entity::Name(name.clone()),
                };
                Some(((part(USER), part(CLIENT_ID)), *quotas.get(self.key)?))
            })
            .collect();
        let mut quotas = self.quotas.lock();
        quotas.set_limits(limits);
        self.is_enabled.store(quotas.is_enabled(), Ordering::Relaxed);
    }
}

#[derive(Debug)]
pub struct Quotas {
    /// Bytes of Produce requests.
    pub produce: Quota,
    /// Bytes of Fetch responses.
    pub fetch: Quota,
    /// Time that requests take.
    pub request: Quota,
    /// Partitions that are created and deleted.
    pub controller_mutation: Quota,
}

impl Quotas {
    /// Without limits; the windows are those of the configuration.
    pub fn new(values: &Values, clock: &Arc<dyn Clock>) -> Quotas {
        let clients = windows(values, keys::QUOTA_WINDOW_NUM, keys::QUOTA_WINDOW_SIZE_SECONDS);
        let controller = windows(values, keys::CONTROLLER_QUOTA_WINDOW_NUM, keys::CONTROLLER_QUOTA_WINDOW_SIZE_SECONDS);
        Quotas {
            produce: Quota::new(PRODUCER_BYTE_RATE, Kind::Bandwidth, clients, clock),
            fetch: Quota::new(CONSUMER_BYTE_RATE, Kind::Bandwidth, clients, clock),
            request: Quota::new(REQUEST_PERCENTAGE, Kind::Request, clients, clock),
            controller_mutation: Quota::new(CONTROLLER_MUTATION_RATE, Kind::ControllerMutation, controller, clock),
        }
    }

    /// Takes over what is set.
    pub fn reconfigure(&self, image: &MetadataImage) {
        for quota in [&self.produce, &self.fetch, &self.request, &self.controller_mutation] {
            quota.set(image);
        }
    }
}

/// The windows that two keys describe.
pub fn windows(values: &Values, number: Key<i32>, seconds: Key<i32>) -> Windows {
    Windows::new(usize::try_from(values.of(number)).unwrap_or(1), u64::try_from(values.of(seconds)).unwrap_or(1))
}
