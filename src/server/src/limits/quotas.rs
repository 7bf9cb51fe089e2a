//! Tracks client quotas on this node, and computes throttle times. The arithmetic is `ottla_metadata::quota`.
//!
//! Owner: the node; handlers ask on the data workers, the metadata publisher applies the limits. Only a new client or a
//! new limit needs exclusive access. Without quotas, a check only reads a flag.
//!
//! A throttled client first gets its response, with the throttle time. Its connection is muted afterwards.

use ottla_base::clock::Clock;
use ottla_config::{Key, Values, keys};
use ottla_controller::client_quotas::{
    CLIENT_ID, CONSUMER_BYTE_RATE, CONTROLLER_MUTATION_RATE, IP, PRODUCER_BYTE_RATE, REQUEST_PERCENTAGE, USER,
};
use ottla_metadata::MetadataImage;
use ottla_metadata::quota::{ClientQuotas, Entity, Kind, Usage, Windows};
use parking_lot::RwLock;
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
    quotas: RwLock<ClientQuotas>,
}

impl Quota {
    fn new(key: &'static str, kind: Kind, windows: Windows, clock: &Arc<dyn Clock>) -> Quota {
        let clock = Arc::clone(clock);
        Quota { key, clock, is_enabled: AtomicBool::new(false), quotas: RwLock::new(ClientQuotas::new(kind, windows)) }
    }

    /// Whether any quota of this kind is set.
    pub fn is_enabled(&self) -> bool {
        self.is_enabled.load(Ordering::Relaxed)
    }

    /// Records usage, and returns the throttle time in milliseconds.
    pub(crate) fn record(&self, client: Client<'_>, value: f64) -> i32 {
        self.count(client, Usage::Record(value))
    }

    /// Like [`Quota::record`], but records the usage even if the quota is exhausted.
    pub(crate) fn record_permissively(&self, client: Client<'_>, value: f64) -> i32 {
        self.count(client, Usage::RecordPermissively(value))
    }

    /// Subtracts usage that was recorded earlier.
    pub(crate) fn unrecord(&self, client: Client<'_>, value: f64) {
        self.record_permissively(client, -value);
    }

    /// Returns the most that a client may use at once without exceeding its quota.
    pub(crate) fn max_in_window(&self, client: Client<'_>) -> f64 {
        if self.is_enabled() { self.quotas.read().max_in_window(client.user, client.id) } else { f64::MAX }
    }

    fn count(&self, client: Client<'_>, usage: Usage) -> i32 {
        if !self.is_enabled() {
            return 0;
        }
        let now_ms = self.clock.now().mono_ms;
        let known = self.quotas.read().count_if_known(client.user, client.id, usage, now_ms);
        known.unwrap_or_else(|| self.quotas.write().count(client.user, client.id, usage, now_ms))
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
        let mut quotas = self.quotas.write();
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
    /// Creates the quotas with the configured windows, and with no limits yet.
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

    /// Applies the quotas in `image`.
    pub fn reconfigure(&self, image: &MetadataImage) {
        for quota in [&self.produce, &self.fetch, &self.request, &self.controller_mutation] {
            quota.set(image);
        }
    }
}

/// The windows that two settings describe.
pub(crate) fn windows(values: &Values, number: Key<i32>, seconds: Key<i32>) -> Windows {
    Windows::new(usize::try_from(values.of(number)).unwrap_or(1), u64::try_from(values.of(seconds)).unwrap_or(1))
}
