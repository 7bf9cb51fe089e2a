//! Limits on connections (`ConnectionQuotas`): `max.connections` of the node and of each listener, `max.connections.per.ip` with
//! its overrides, `max.connection.creation.rate` of the node and of each listener, and the quotas of addresses
//! (`connection_creation_rate`). All of them change while the node runs.
//!
//! Owner: the node. Acceptors take slots, connections return them, and the metadata publisher changes the limits, all
//! under one short lock. The node can exceed its limit if that is lowered, or through the exempt inter-broker listener.
//! The longest idle connections are closed then.

use ottla_base::sync::Mutex;
use ottla_config::{BrokerConfig, keys};
use ottla_controller::client_quotas::{CONNECTION_CREATION_RATE, IP};
use ottla_metadata::{MetadataImage, quota};
use ottla_net::time::{Instant, ReusableTimer};
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::net::{IpAddr, ToSocketAddrs};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

/// The maximum number of addresses whose rates are remembered at once.
const IP_RATES_MAX: usize = 20_000;
/// The maximum number of connections above their address' quota that are held at once.
const HELD_MAX: usize = 1_000;
/// The minimum for a drop in the number of connections to be reported.
const REPORTED_DROP_MIN: usize = 200;
/// A rate that limits nothing.
const UNLIMITED: i32 = i32::MAX;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConnectionLimits {
    pub max: usize,
    pub max_per_ip: usize,
    /// The limits of the addresses that have a limit of their own.
    pub max_of_ip: HashMap<IpAddr, usize>,
    /// New connections per second, of the whole node.
    pub rate_max: i32,
    pub listeners: HashMap<String, ListenerLimits>,
    /// The inter-broker listener. It is exempt from the node's limits if there are other listeners.
    pub protected: Option<String>,
    /// `quota.window.num` and `quota.window.size.seconds`, in milliseconds.
    pub windows: (usize, u64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListenerLimits {
    pub max: usize,
    /// New connections per second.
    pub rate_max: i32,
}

impl ConnectionLimits {
    /// Reads the limits from a configuration. Host names of overrides are resolved as Kafka does, once; the names that
    /// do not resolve are returned as well.
    pub fn of(config: &BrokerConfig) -> (ConnectionLimits, Vec<String>) {
        let count = |n: i32| usize::try_from(n).unwrap_or(0);
        let mut unknown = Vec::new();
        let mut max_of_ip = HashMap::new();
        for (host, limit) in &config.sockets.connections_per_ip_overrides {
            match (host.as_str(), 0).to_socket_addrs().ok().and_then(|mut found| found.next()) {
                Some(address) => {
                    max_of_ip.insert(address.ip().to_canonical(), count(*limit));
                }
                None => unknown.push(host.clone()),
            }
        }
        let listeners: HashMap<String, ListenerLimits> = config
            .listeners
            .iter()
            .map(|endpoint| {
                let own = |key| config.listener_int(&endpoint.listener, key);
                let limits = ListenerLimits {
                    max: count(own(keys::MAX_CONNECTIONS)),
                    rate_max: own(keys::MAX_CONNECTION_CREATION_RATE),
                };
                (endpoint.listener.clone(), limits)
            })
            .collect();
        let limits = ConnectionLimits {
            max: count(config.sockets.connections_max),
            max_per_ip: count(config.sockets.connections_per_ip_max),
            max_of_ip,
            rate_max: config.values.of(keys::MAX_CONNECTION_CREATION_RATE),
            protected: (config.broker_listeners().count() > 1).then(|| config.inter_broker_listener.clone()),
            listeners,
            windows: (
                count(config.values.of(keys::QUOTA_WINDOW_NUM)).max(1),
                1_000 * u64::try_from(config.values.of(keys::QUOTA_WINDOW_SIZE_SECONDS)).unwrap_or(1).max(1),
            ),
        };
        (limits, unknown)
    }

    fn of_ip(&self, ip: IpAddr) -> usize {
        self.max_of_ip.get(&ip).copied().unwrap_or(self.max_per_ip)
    }

    fn is_protected(&self, listener: &str) -> bool {
        self.protected.as_deref() == Some(listener)
    }
}

/// The counts of open connections, and their creation rates.
#[derive(Debug)]
pub struct ConnectionCounts {
    state: Mutex<State>,
    freed: Notify,
    ebbed: Notify,
}

#[derive(Debug)]
struct State {
    limits: ConnectionLimits,
    by_ip: HashMap<IpAddr, usize>,
    by_listener: HashMap<Arc<str>, usize>,
    /// The connections in order of arrival.
    open: BTreeMap<u64, Open>,
    next: u64,
    /// The most connections that were open since the last reported drop.
    peak: usize,
    rate: Rate,
    rate_by_listener: HashMap<Arc<str>, Rate>,
    /// The default connection rate quota of an address. The next two fields have the quotas of specific hosts.
    ip_quota: Option<f64>,
    quota_of_host: BTreeMap<String, HostQuota>,
    quota_of_ip: HashMap<IpAddr, f64>,
    rate_by_ip: HashMap<IpAddr, (quota::Rate, u64)>,
    /// Connections that are held, unread, until they are closed.
    held: usize,
}

#[derive(Debug)]
struct Open {
    listener: Arc<str>,
    activity: Arc<Activity>,
    evicted: Arc<Notify>,
    /// Whether the connection has been evicted.
    is_leaving: bool,
}

/// A quota as it was set, and the address that its host had then. The address is `None` if the host did not resolve.
#[derive(Clone, Copy, Debug)]
struct HostQuota {
    rate: f64,
    ip: Option<IpAddr>,
}

impl State {
    /// Closes the longest idle connections until the node is within its limit (`closeExcessConnections`).
    fn close_excess_connections(&mut self) {
        if self.open.len() <= self.limits.max {
            return;
        }
        let leaving = self.open.values().filter(|open| open.is_leaving).count();
        let excess = self.open.len().saturating_sub(leaving).saturating_sub(self.limits.max);
        let limits = &self.limits;
        let mut evictable: Vec<&mut Open> =
            self.open.values_mut().filter(|open| !open.is_leaving && !limits.is_protected(&open.listener)).collect();
        evictable.sort_by_key(|open| open.activity.last());
        for open in evictable.into_iter().take(excess) {
            open.is_leaving = true;
            open.evicted.notify_one();
        }
    }
}

/// The time of a connection's last read or write.
#[derive(Debug)]
pub struct Activity {
    opened: Instant,
    /// The time of the last read or write, in nanoseconds since `opened`.
    last: AtomicU64,
    /// Ends the waits of the connection's Fetches.
    pub(crate) fetch_timer: ReusableTimer,
}

impl Activity {
    pub fn new() -> Arc<Activity> {
        Arc::new(Activity { opened: Instant::now(), last: AtomicU64::new(0), fetch_timer: ReusableTimer::default() })
    }

    /// Records a read or write.
    pub(crate) fn touch(&self, now: Instant) {
        let since = now.duration_since(self.opened).as_nanos();
        self.last.store(u64::try_from(since).unwrap_or(u64::MAX), Ordering::Relaxed);
    }

    fn last(&self) -> Instant {
        self.opened + Duration::from_nanos(self.last.load(Ordering::Relaxed))
    }
}

/// Counts one connection as open until this value is dropped.
#[derive(Debug)]
pub struct Slot {
    /// The connection reports here that it is used.
    pub activity: Arc<Activity>,
    counts: Arc<ConnectionCounts>,
    ip: IpAddr,
    listener: Arc<str>,
    number: u64,
    evicted: Arc<Notify>,
}

impl Slot {
    /// Waits until the connection is evicted.
    pub(crate) async fn evicted(&self) {
        self.evicted.notified().await;
    }
}

/// Resolves the hosts of `rates` to addresses. Host names are resolved as Kafka does, when their quota is set, so a
/// change of another quota does not wait for DNS. A host that no longer resolves keeps its address.
fn host_quotas(
    known: &BTreeMap<String, HostQuota>,
    rates: Vec<(String, f64)>,
    address_of: impl Fn(&str) -> Option<IpAddr>,
) -> BTreeMap<String, HostQuota> {
    let resolve = |(host, rate): (String, f64)| {
        let quota = match known.get(&host) {
            Some(known) if known.rate == rate => *known,
            known => HostQuota { rate, ip: address_of(&host).or(known.and_then(|known| known.ip)) },
        };
        (host, quota)
    };
    rates.into_iter().map(resolve).collect()
}

fn address_of(host: &str) -> Option<IpAddr> {
    let found = (host, 0).to_socket_addrs().ok().and_then(|mut found| found.next());
    if found.is_none() {
        tracing::warn!(
            "Cannot resolve the host {host} of a connection_creation_rate quota. The quota applies to the host's last \
             known address, if any. Set it for an IP address instead."
        );
    }
    found.map(|address| address.ip().to_canonical())
}

impl ConnectionCounts {
    /// Creates the counts with no open connections.
    pub fn new(limits: ConnectionLimits) -> Arc<ConnectionCounts> {
        let state = State {
            limits,
            by_ip: HashMap::new(),
            by_listener: HashMap::new(),
            open: BTreeMap::new(),
            next: 0,
            peak: 0,
            rate: Rate::default(),
            rate_by_listener: HashMap::new(),
            ip_quota: None,
            quota_of_host: BTreeMap::new(),
            quota_of_ip: HashMap::new(),
            rate_by_ip: HashMap::new(),
            held: 0,
        };
        Arc::new(ConnectionCounts { state: Mutex::new(state), freed: Notify::new(), ebbed: Notify::new() })
    }

    /// Applies new limits, wakes the waiting acceptors, and closes excess connections.
    pub fn reconfigure(&self, limits: ConnectionLimits) {
        let mut state = self.state.lock();
        state.limits = limits;
        state.close_excess_connections();
        drop(state);
        self.freed.notify_waiters();
    }

    /// Applies the quotas of addresses (`connection_creation_rate`).
    pub fn set_ip_quotas(&self, image: &MetadataImage) {
        let mut ip_quota = None;
        let mut rates = Vec::new();
        for (entity, quotas) in image.client_quotas() {
            let [(kind, name)] = &entity[..] else { continue };
            let Some(rate) = quotas.get(CONNECTION_CREATION_RATE) else { continue };
            // Truncate the rate, because Kafka stores it as an integer.
            let rate = f64::from(*rate as i32);
            match name {
                _ if kind != IP => {}
                None => ip_quota = Some(rate),
                Some(host) => rates.push((host.to_string(), rate)),
            }
        }
        // Resolve the names outside the lock, because DNS may be slow.
        let known = self.state.lock().quota_of_host.clone();
        let quota_of_host = host_quotas(&known, rates, address_of);
        let quota_of_ip = quota_of_host.values().filter_map(|quota| Some((quota.ip?, quota.rate))).collect();
        let mut state = self.state.lock();
        state.ip_quota = ip_quota;
        state.quota_of_host = quota_of_host;
        state.quota_of_ip = quota_of_ip;
    }

    /// Checks a new connection against the rate quota of `ip`. If that is exceeded, returns how long to hold the
    /// connection unread before closing it (`recordIpConnectionMaybeThrottle`).
    pub(crate) fn throttled_by_quota(self: &Arc<Self>, ip: IpAddr, now_ms: u64) -> Option<Held> {
        let mut state = self.state.lock();
        let State { limits, ip_quota, quota_of_ip, rate_by_ip, held, .. } = &mut *state;
        let limit = quota_of_ip.get(&ip).copied().or(*ip_quota).filter(|limit| *limit != f64::from(UNLIMITED))?;
        let windows = quota::Windows { samples: limits.windows.0, window_ms: limits.windows.1 };
        if rate_by_ip.len() >= IP_RATES_MAX && !rate_by_ip.contains_key(&ip) {
            rate_by_ip.retain(|_, (_, used_ms)| now_ms.saturating_sub(*used_ms) < windows.span_ms());
            if rate_by_ip.len() >= IP_RATES_MAX {
                rate_by_ip.clear();
            }
        }
        let (rate, used_ms) = rate_by_ip.entry(ip).or_default();
        *used_ms = now_ms;
        rate.record(1.0, now_ms, windows);
        let throttle_ms =
            rate.throttle_ms(limit, now_ms, windows).min(i64::try_from(windows.window_ms).unwrap_or(i64::MAX));
        if throttle_ms <= 0 {
            return None;
        }
        // A rejected connection does not count towards the rate.
        rate.record(-1.0, now_ms, windows);
        // If too many connections are already held, close this one immediately.
        let ms = if *held < HELD_MAX { u64::try_from(throttle_ms).unwrap_or(0) } else { 0 };
        *held += 1;
        Some(Held { counts: Arc::clone(self), time: Duration::from_millis(ms) })
    }

    /// Returns the maximum number of connections from `ip`.
    pub(crate) fn limit_of(&self, ip: IpAddr) -> usize {
        self.state.lock().limits.of_ip(ip)
    }

    pub(crate) fn open(&self) -> usize {
        self.state.lock().open.len()
    }

    /// Waits until the number of connections has fallen from its peak by half, and by at least `REPORTED_DROP_MIN`.
    pub async fn ebbed(&self) {
        self.ebbed.notified().await;
    }

    pub fn open_at(&self, listener: &str) -> usize {
        self.state.lock().by_listener.get(listener).copied().unwrap_or(0)
    }

    /// Records an accepted connection, and returns how long the acceptor must pause to stay within the rate limits.
    pub(crate) fn accepted(&self, listener: &Arc<str>, now_ms: u64) -> Duration {
        let mut state = self.state.lock();
        let State { limits, rate, rate_by_listener, .. } = &mut *state;
        let of_node =
            if limits.is_protected(listener) { 0 } else { rate.record(limits.rate_max, limits.windows, now_ms) };
        let of_listener = limits.listeners.get(&**listener).map_or(0, |own| {
            let rate = rate_by_listener.entry(Arc::clone(listener)).or_default();
            rate.record(own.rate_max, limits.windows, now_ms)
        });
        Duration::from_millis(of_node.max(of_listener))
    }

    /// Returns a slot for an accepted connection. Blocks the listener while it or the node is at its limit
    /// (`ConnectionQuotas.waitForConnectionSlot`). Returns `None` if the client's address is at its limit.
    pub(crate) async fn open_slot(self: &Arc<Self>, listener: &Arc<str>, ip: IpAddr) -> Option<Slot> {
        loop {
            let freed = self.freed.notified();
            {
                let mut state = self.state.lock();
                let of_ip = state.by_ip.get(&ip).copied().unwrap_or(0);
                if of_ip >= state.limits.of_ip(ip) {
                    return None;
                }
                let of_listener = state.by_listener.get(listener).copied().unwrap_or(0);
                let listener_has_room =
                    state.limits.listeners.get(&**listener).is_none_or(|limits| of_listener < limits.max);
                let node_has_room = state.limits.is_protected(listener) || state.open.len() < state.limits.max;
                if listener_has_room && node_has_room {
                    state.by_ip.insert(ip, of_ip + 1);
                    state.by_listener.insert(Arc::clone(listener), of_listener + 1);
                    let number = state.next;
                    state.next += 1;
                    let evicted = Arc::new(Notify::new());
                    let activity = Activity::new();
                    let open = Open {
                        listener: Arc::clone(listener),
                        activity: Arc::clone(&activity),
                        evicted: Arc::clone(&evicted),
                        is_leaving: false,
                    };
                    state.open.insert(number, open);
                    state.peak = state.peak.max(state.open.len());
                    state.close_excess_connections();
                    let listener = Arc::clone(listener);
                    return Some(Slot { activity, counts: Arc::clone(self), ip, listener, number, evicted });
                }
            }
            freed.await;
        }
    }
}

/// A connection that its address' quota does not allow.
#[derive(Debug)]
pub struct Held {
    counts: Arc<ConnectionCounts>,
    /// How long to hold the connection before closing it.
    pub time: Duration,
}

impl Drop for Held {
    fn drop(&mut self) {
        self.counts.state.lock().held -= 1;
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        let mut state = self.counts.state.lock();
        state.open.remove(&self.number);
        let left = state.open.len();
        if state.peak - left >= left.max(REPORTED_DROP_MIN) {
            state.peak = left;
            self.counts.ebbed.notify_one();
        }
        if let Some(n) = state.by_listener.get_mut(&self.listener) {
            *n -= 1;
        }
        if let Some(n) = state.by_ip.get_mut(&self.ip) {
            *n -= 1;
            if *n == 0 {
                state.by_ip.remove(&self.ip);
            }
        }
        drop(state);
        // Wake all listeners, because a single one might have no connection to accept.
        self.counts.freed.notify_waiters();
    }
}

/// Events per second over a sliding row of windows (`Rate` over `SampledStat`).
#[derive(Debug, Default)]
struct Rate {
    /// (start, latest event, events) of each window.
    windows: VecDeque<(u64, u64, u64)>,
}

impl Rate {
    /// Counts one event, and returns the throttle time in milliseconds, which is at most one window
    /// (`QuotaUtils.boundedThrottleTime`).
    fn record(&mut self, limit: i32, (windows, window_ms): (usize, u64), now_ms: u64) -> u64 {
        if limit == UNLIMITED {
            self.windows.clear();
            return 0;
        }
        let age_max = windows as u64 * window_ms;
        self.windows.retain(|(_, latest, _)| now_ms.saturating_sub(*latest) < age_max);
        match self.windows.back_mut() {
            Some((start, latest, events)) if now_ms.saturating_sub(*start) < window_ms => {
                *latest = now_ms;
                *events += 1;
            }
            _ => {
                if self.windows.len() == windows {
                    self.windows.pop_front();
                }
                self.windows.push_back((now_ms, now_ms, 1));
            }
        }
        let events: u64 = self.windows.iter().map(|(_, _, events)| events).sum();
        let oldest = self.windows.front().map_or(now_ms, |(start, _, _)| *start);
        let mut elapsed_ms = now_ms.saturating_sub(oldest);
        // Windows that have not passed yet count as if nothing had come in them.
        let full = elapsed_ms / window_ms;
        let full_min = windows as u64 - 1;
        elapsed_ms += full_min.saturating_sub(full) * window_ms;
        let elapsed_ms = elapsed_ms.max(1);
        let rate = events as f64 * 1_000.0 / elapsed_ms as f64;
        let limit = f64::from(limit.max(0));
        if rate <= limit {
            return 0;
        }
        // A limit of zero gives infinity, which ends up as one window.
        (((rate - limit) / limit * elapsed_ms as f64).round() as u64).min(window_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ANY: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, 2));

    fn limits(max: usize, max_per_ip: usize) -> ConnectionLimits {
        ConnectionLimits {
            max,
            max_per_ip,
            max_of_ip: HashMap::new(),
            rate_max: UNLIMITED,
            listeners: HashMap::new(),
            protected: None,
            windows: (11, 1_000),
        }
    }

    fn name(text: &str) -> Arc<str> {
        Arc::from(text)
    }

    async fn is_held_up(counts: &Arc<ConnectionCounts>, listener: &Arc<str>) -> bool {
        tokio::select! {
            biased;
            _ = counts.open_slot(listener, ANY) => false,
            () = std::future::ready(()) => true,
        }
    }

    #[tokio::test]
    async fn a_drop_is_reported_when_half_of_many_connections_have_closed() {
        let (counts, mut slots) = (ConnectionCounts::new(limits(1000, 1000)), Vec::new());
        for _ in 0..1000 {
            slots.push(counts.open_slot(&name("PLAINTEXT"), ANY).await);
        }
        let mut ebbs = Vec::new();
        while slots.pop().is_some() {
            tokio::select! {
                biased;
                () = counts.ebbed() => ebbs.push(slots.len()),
                () = std::future::ready(()) => {}
            }
        }
        assert_eq!(ebbs, [500, 250, 50]);
    }

    #[tokio::test]
    async fn an_address_with_a_limit_of_its_own_has_that_one() {
        let (own, other) = (IpAddr::from([10, 0, 0, 1]), ANY);
        let barred = IpAddr::from([10, 0, 0, 3]);
        let max_of_ip = HashMap::from([(own, 2), (barred, 0)]);
        let counts = ConnectionCounts::new(ConnectionLimits { max_of_ip, ..limits(10, 1) });
        let l = name("PLAINTEXT");
        let slots =
            [counts.open_slot(&l, own).await, counts.open_slot(&l, own).await, counts.open_slot(&l, other).await];
        assert!(slots.iter().all(Option::is_some));
        for ip in [own, other, barred] {
            assert!(counts.open_slot(&l, ip).await.is_none(), "{ip}");
        }
        assert_eq!(counts.open(), 3);
        drop(slots);
        assert!(counts.open_slot(&l, own).await.is_some());
        assert_eq!(counts.open(), 0);
    }

    #[tokio::test]
    async fn the_inter_broker_listener_is_subject_only_to_its_own_limit() {
        let (inner, outer) = (name("INNER"), name("OUTER"));
        let own = ListenerLimits { max: 2, rate_max: UNLIMITED };
        let listeners = HashMap::from([("INNER".to_owned(), own), ("OUTER".to_owned(), own)]);
        let all = ConnectionLimits { listeners, protected: Some("INNER".to_owned()), ..limits(1, 100) };
        let counts = ConnectionCounts::new(all);
        let first = counts.open_slot(&outer, ANY).await;
        assert!(is_held_up(&counts, &outer).await);
        let others = [counts.open_slot(&inner, ANY).await, counts.open_slot(&inner, ANY).await];
        assert!(is_held_up(&counts, &inner).await);
        drop((first, others));
        assert!(!is_held_up(&counts, &outer).await);
    }

    #[tokio::test]
    async fn inter_broker_connections_evict_the_longest_idle_others() {
        let (inner, outer) = (name("INNER"), name("OUTER"));
        let counts = ConnectionCounts::new(ConnectionLimits { protected: Some("INNER".to_owned()), ..limits(2, 100) });
        let (first, second) =
            (counts.open_slot(&outer, ANY).await.unwrap(), counts.open_slot(&outer, ANY).await.unwrap());
        first.activity.touch(Instant::now() + Duration::from_secs(1));
        let own = counts.open_slot(&inner, ANY).await.unwrap();
        second.evicted().await;
        // `second` is still open but already evicted, so the next connection evicts `first`.
        let another = counts.open_slot(&inner, ANY).await.unwrap();
        first.evicted().await;
        drop((first, second));
        assert_eq!(counts.open(), 2);
        drop((own, another));
    }

    #[test]
    fn a_host_is_looked_up_when_its_quota_is_set_and_keeps_its_address() {
        let rates = |rates: &[(&str, f64)]| rates.iter().map(|(host, rate)| ((*host).to_owned(), *rate)).collect();
        let first = host_quotas(&BTreeMap::new(), rates(&[("a", 1.0), ("b", 1.0)]), |_| Some(ANY));
        let asked = std::cell::RefCell::new(Vec::new());
        let nobody_knows = |host: &str| {
            asked.borrow_mut().push(host.to_owned());
            None
        };
        let then = host_quotas(&first, rates(&[("a", 1.0), ("b", 2.0), ("c", 3.0)]), nobody_knows);
        assert_eq!(*asked.borrow(), ["b", "c"]);
        let found: Vec<_> = then.values().map(|quota| (quota.rate, quota.ip)).collect();
        assert_eq!(found, [(1.0, Some(ANY)), (2.0, Some(ANY)), (3.0, None)]);
    }

    #[tokio::test]
    async fn a_lower_limit_closes_the_longest_idle_and_a_higher_one_admits_waiters() {
        let counts = ConnectionCounts::new(limits(3, 100));
        let l = name("PLAINTEXT");
        let open = async || counts.open_slot(&l, ANY).await.unwrap();
        let (first, second, third) = (open().await, open().await, open().await);
        first.activity.touch(Instant::now() + Duration::from_secs(1));
        counts.reconfigure(limits(2, 100));
        second.evicted().await;
        for other in [&first, &third] {
            tokio::select! {
                biased;
                () = other.evicted() => panic!("only one connection should be evicted"),
                () = std::future::ready(()) => {}
            }
        }
        drop(second);
        let waiting = tokio::spawn({
            let (counts, l) = (Arc::clone(&counts), Arc::clone(&l));
            async move { counts.open_slot(&l, ANY).await.is_some() }
        });
        tokio::task::yield_now().await;
        assert!(!waiting.is_finished());
        counts.reconfigure(limits(3, 100));
        assert!(waiting.await.unwrap());
    }

    /// Values of Kafka's own `Rate` with eleven windows of a second.
    #[test]
    fn a_rate_is_kept_over_ten_seconds() {
        let mut rate = Rate::default();
        let windows = (11, 1_000);
        // Ten seconds are taken to have passed already, so a burst of ten times the limit is let in at first.
        assert!((0..20).all(|_| rate.record(2, windows, 5_000) == 0));
        assert_eq!(rate.record(2, windows, 5_000), 500);
        assert_eq!(rate.record(2, windows, 5_000), 1_000);
        assert_eq!(rate.record(2, windows, 5_000), 1_000, "never more than a window");
        // Once the burst has left the windows, nothing is throttled.
        assert_eq!(rate.record(2, windows, 17_000), 0);
        assert_eq!(rate.record(UNLIMITED, windows, 17_000), 0);
    }
}
