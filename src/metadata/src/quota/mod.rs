//! Client quotas: which limit applies to a client, and how long it is throttled for exceeding it (`ClientQuotaManager`,
//! `ClientRequestQuotaManager`, `ControllerMutationQuotaManager`).
//!
//! Pure: times are milliseconds of one clock that does not go back. Owned by the broker's shell, one value for each
//! kind of quota. Each sensor has its own lock, so counting for a known client needs only shared access.
//!
//! Invariants
//! - Which quota holds is decided as in Kafka: the most specific of user and client id, and clients that share a quota
//!   share its sensor. A quota of a user alone is shared by all its clients; any other is each client's own.
//! - The number of sensors is bounded. A sensor that was idle for all windows is dropped. Above `SENSORS_MAX` or
//!   `NAME_BYTES_MAX`, the least recently used sensors are dropped too.

mod replication;
mod stats;

pub use replication::{ReplicationQuota, ThrottledReplicas};
pub(crate) use stats::TokenBucket;
pub use stats::{Rate, Windows};

use ottla_base::sync::lock;
use std::collections::BTreeMap;
use std::sync::Mutex;

/// The maximum number of clients tracked per quota type. Kafka expires them after an hour, and has no limit.
const SENSORS_MAX: usize = 20_000;
/// The limit on the total size of the sensors' names.
const NAME_BYTES_MAX: usize = 16 << 20;
/// Below this many sensors, no sweep runs.
const SWEEP_FROM: usize = 1_000;

/// The user or the client id of a quota entity.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Entity {
    /// The quota does not name this part of the entity.
    Any,
    /// The default, for users or clients without a quota of their own.
    Default,
    Name(String),
}

impl Entity {
    fn name(name: &str) -> Entity {
        Entity::Name(name.to_owned())
    }
}

/// How a kind of quota measures, and how long it throttles.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Bytes per second.
    Bandwidth,
    /// Percent of a thread's time. A throttle lasts at most one window.
    Request,
    /// Mutations per second, with a bucket of tokens.
    ControllerMutation,
}

#[derive(Clone, Debug)]
enum Stat {
    Rate(Rate),
    Bucket(TokenBucket),
}

#[derive(Clone, Debug)]
struct Sensor {
    limit: f64,
    stat: Stat,
    used_ms: u64,
}

/// What a request does to its client's sensor.
#[derive(Clone, Copy, Debug)]
pub enum Usage {
    /// Kafka's `recordAndGetThrottleTimeMs`. Mutations are only counted while there are tokens.
    Record(f64),
    /// Counts even if no tokens are left (`PermissiveControllerMutationQuota`).
    RecordPermissively(f64),
}

/// The key of a sensor: (user, client id), each empty if the quota ignores it. No quota covers an absent client id.
type Tags = (String, Option<String>);

/// Quotas of one kind.
#[derive(Debug)]
pub struct ClientQuotas {
    kind: Kind,
    windows: Windows,
    limits: BTreeMap<(Entity, Entity), f64>,
    /// Whether there are any user quotas, any client id quotas, and any (user, client id) quotas, in this order.
    levels: (bool, bool, bool),
    sensors: BTreeMap<Tags, Mutex<Sensor>>,
    name_bytes: usize,
    sweep_at: usize,
}

impl Clone for ClientQuotas {
    fn clone(&self) -> ClientQuotas {
        let sensors = self.sensors.iter().map(|(tags, sensor)| (tags.clone(), Mutex::new(lock(sensor).clone())));
        ClientQuotas { limits: self.limits.clone(), sensors: sensors.collect(), ..*self }
    }
}

impl ClientQuotas {
    /// Creates an instance with no quotas set.
    pub fn new(kind: Kind, windows: Windows) -> ClientQuotas {
        let limits = BTreeMap::new();
        let sensors = BTreeMap::new();
        ClientQuotas {
            kind,
            windows,
            limits,
            levels: (false, false, false),
            sensors,
            name_bytes: 0,
            sweep_at: SWEEP_FROM,
        }
    }

    pub fn is_enabled(&self) -> bool {
        !self.limits.is_empty()
    }

    /// Sets the limits, by (user, client id). Recorded usage is kept.
    pub fn set_limits(&mut self, limits: BTreeMap<(Entity, Entity), f64>) {
        let mut users = false;
        let mut clients = false;
        let mut both = false;
        for entity in limits.keys() {
            match entity {
                (Entity::Any, _) => clients = true,
                (_, Entity::Any) => users = true,
                _ => both = true,
            }
        }
        self.levels = (users, clients, both);
        self.limits = limits;
        let limits = &self.limits;
        for (tags, sensor) in &self.sensors {
            lock(sensor).limit = limit_of(limits, tags);
        }
    }

    /// The limit of a client; `None` when it has none.
    #[cfg(test)]
    pub(crate) fn limit(&self, user: &str, client_id: Option<&str>) -> Option<f64> {
        if !self.is_enabled() {
            return None;
        }
        Some(limit_of(&self.limits, &self.tags(user, client_id))).filter(|limit| *limit < NO_LIMIT)
    }

    /// The most that a client may take at once so that it stays within its limit (`maxValueInQuotaWindow`).
    pub fn max_in_window(&self, user: &str, client_id: Option<&str>) -> f64 {
        if !self.is_enabled() {
            return f64::MAX;
        }
        let limit = limit_of(&self.limits, &self.tags(user, client_id));
        if limit >= NO_LIMIT { f64::MAX } else { limit * self.windows.span_of_full_ms() as f64 / 1_000.0 }
    }

    /// Records `value` and returns the throttle time in milliseconds (`recordAndGetThrottleTimeMs`). Mutations are only
    /// counted while there are tokens.
    #[cfg(test)]
    pub(crate) fn record(&mut self, user: &str, client_id: Option<&str>, value: f64, now_ms: u64) -> i32 {
        self.count(user, client_id, Usage::Record(value), now_ms)
    }

    /// Records `value` even if no tokens are left, and returns the throttle time in milliseconds
    /// (`PermissiveControllerMutationQuota`).
    #[cfg(test)]
    pub(crate) fn record_permissively(&mut self, user: &str, client_id: Option<&str>, value: f64, now_ms: u64) -> i32 {
        self.count(user, client_id, Usage::RecordPermissively(value), now_ms)
    }

    /// Takes back what was counted (`unrecordQuotaSensor`).
    #[cfg(test)]
    pub(crate) fn unrecord(&mut self, user: &str, client_id: Option<&str>, value: f64, now_ms: u64) {
        self.record_permissively(user, client_id, -value, now_ms);
    }

    /// Returns the throttle time in milliseconds. Creates the client's sensor if it has none.
    pub fn count(&mut self, user: &str, client_id: Option<&str>, usage: Usage, now_ms: u64) -> i32 {
        self.count_if_known(user, client_id, usage, now_ms).unwrap_or_else(|| {
            self.add_sensor(self.tags(user, client_id), now_ms);
            self.count_if_known(user, client_id, usage, now_ms).unwrap_or(0)
        })
    }

    /// As [`ClientQuotas::count`], but returns `None` if the client has no sensor.
    pub fn count_if_known(&self, user: &str, client_id: Option<&str>, usage: Usage, now_ms: u64) -> Option<i32> {
        if !self.is_enabled() {
            return Some(0);
        }
        let windows = self.windows;
        let Sensor { limit, stat, used_ms } = &mut *lock(self.sensors.get(&self.tags(user, client_id))?);
        *used_ms = now_ms;
        let throttle_ms = match (stat, usage) {
            (Stat::Rate(rate), Usage::Record(value) | Usage::RecordPermissively(value)) => {
                rate.record(value, now_ms, windows);
                rate.throttle_ms(*limit, now_ms, windows)
            }
            (Stat::Bucket(bucket), Usage::Record(value)) => {
                let throttle_ms = bucket.throttle_ms(*limit, now_ms, windows);
                if throttle_ms.is_none() {
                    bucket.record(value, *limit, now_ms, windows);
                }
                throttle_ms.unwrap_or(0)
            }
            (Stat::Bucket(bucket), Usage::RecordPermissively(value)) => {
                bucket.record(value, *limit, now_ms, windows);
                bucket.throttle_ms(*limit, now_ms, windows).unwrap_or(0)
            }
        };
        Some(match self.kind {
            Kind::Request => throttle_ms.min(i64::try_from(windows.window_ms).unwrap_or(i64::MAX)) as i32,
            // As in Kafka, a value that does not fit in an int is truncated, not clamped.
            _ => throttle_ms as i32,
        })
    }

    /// Returns the key of the sensor that counts this client (`DefaultQuotaCallback.quotaMetricTags`).
    fn tags(&self, user: &str, client_id: Option<&str>) -> Tags {
        let of_client = || (String::new(), client_id.map(str::to_owned));
        let of_user = || (user.to_owned(), Some(String::new()));
        let of_both = || (user.to_owned(), client_id.map(str::to_owned));
        match self.levels {
            (false, _, false) => return of_client(),
            (true, false, false) => return of_user(),
            (false, false, true) => return of_both(),
            _ => {}
        }
        let has = |user: Entity, client: Entity| self.limits.contains_key(&(user, client));
        let user_name = Entity::name(user);
        let client_name = client_id.map(Entity::name);
        let own = |user: Entity| client_name.clone().is_some_and(|client| has(user, client));
        if own(user_name.clone()) || has(user_name.clone(), Entity::Default) {
            of_both()
        } else if has(user_name, Entity::Any) {
            of_user()
        } else if own(Entity::Default) || has(Entity::Default, Entity::Default) {
            of_both()
        } else if has(Entity::Default, Entity::Any) {
            of_user()
        } else {
            of_client()
        }
    }

    fn add_sensor(&mut self, tags: Tags, now_ms: u64) {
        self.evict_sensors(now_ms);
        self.name_bytes += size_of_names(&tags);
        let stat = match self.kind {
            Kind::Bandwidth | Kind::Request => Stat::Rate(Rate::default()),
            Kind::ControllerMutation => Stat::Bucket(TokenBucket::default()),
        };
        let sensor = Sensor { limit: limit_of(&self.limits, &tags), stat, used_ms: now_ms };
        self.sensors.insert(tags, Mutex::new(sensor));
    }

    /// Drops expired sensors, and then the least recently used ones if a limit is still exceeded.
    fn evict_sensors(&mut self, now_ms: u64) {
        if self.sensors.len() < self.sweep_at && self.name_bytes < NAME_BYTES_MAX {
            return;
        }
        let quiet_ms = self.windows.span_ms();
        self.sensors.retain(|_, sensor| now_ms.saturating_sub(lock(sensor).used_ms) < quiet_ms);
        self.name_bytes = self.sensors.keys().map(size_of_names).sum();
        if self.sensors.len() >= SENSORS_MAX || self.name_bytes >= NAME_BYTES_MAX {
            let mut used: Vec<u64> = self.sensors.values().map(|sensor| lock(sensor).used_ms).collect();
            let middle = used.len() / 2;
            let (_, median, _) = used.select_nth_unstable(middle);
            let median = *median;
            // Among sensors last used at the same time any may stay; half of all are dropped in any case.
            let mut left = middle;
            self.sensors.retain(|_, sensor| {
                let stays = lock(sensor).used_ms >= median && left > 0;
                left -= usize::from(stays);
                stays
            });
            self.name_bytes = self.sensors.keys().map(size_of_names).sum();
        }
        self.sweep_at = (2 * self.sensors.len()).clamp(SWEEP_FROM, SENSORS_MAX);
    }
}

/// `Long.MAX_VALUE` as a double, which Kafka uses for an unlimited quota.
const NO_LIMIT: f64 = i64::MAX as f64;

fn size_of_names((user, client): &Tags) -> usize {
    user.len() + client.as_ref().map_or(0, String::len)
}

/// Returns the quota that applies to a sensor, or `NO_LIMIT` (`DefaultQuotaCallback.quotaLimit`).
fn limit_of(limits: &BTreeMap<(Entity, Entity), f64>, (user, client): &Tags) -> f64 {
    let Some(client) = client else { return NO_LIMIT };
    let user_name = || Entity::name(user);
    let client_name = || Entity::name(client);
    let first_of = |candidates: &[(Entity, Entity)]| candidates.iter().find_map(|c| limits.get(c)).copied();
    let found = match (user.is_empty(), client.is_empty()) {
        (false, false) => first_of(&[
            (user_name(), client_name()),
            (user_name(), Entity::Default),
            (Entity::Default, client_name()),
            (Entity::Default, Entity::Default),
        ]),
        (false, true) => first_of(&[(user_name(), Entity::Any), (Entity::Default, Entity::Any)]),
        (true, false) => first_of(&[(Entity::Any, client_name()), (Entity::Any, Entity::Default)]),
        (true, true) => None,
    };
    found.unwrap_or(NO_LIMIT)
}

#[cfg(test)]
mod tests;
