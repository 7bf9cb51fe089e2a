//! Divides a node's memory limit among its budgets.
//!
//! Pure: the container's limit or the machine's memory is handed in through [`Settings::with_container_memory`].
//!
//! Invariants:
//! - An explicit setting wins over the limit.
//! - A limit only lowers a budget. Without a limit, each budget has its default.
//! - A budget that follows the limit delays work, evicts what can be rebuilt, or at worst makes a client retry.

use super::broker_config::BrokerConfig;
use super::keys;
use super::layers::{MEMORY_LIMIT, Settings};
use super::value::ConfigError;

/// The number of nodes that divide the container's limit among them. `ottla cluster` sets it for its nodes.
pub const NODES_VARIABLE: &str = "OTTLA_NODES_IN_CONTAINER";

const MIB: usize = 1 << 20;
/// The smallest limit that can be set. A smaller number is probably meant in another unit.
const LIMIT_BYTES_MIN: u64 = 16 << 20;
/// With this much physical memory, the default budgets fit.
const LARGE_MACHINE_BYTES: u64 = 2 << 30;

/// The size of each of a node's memory budgets, in bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryPlan {
    limit: Option<u64>,
    /// Whether `limit` is only the size of the machine.
    is_physical: bool,
    requests: Configured,
    replica_fetch_response: Configured,
    compaction: Configured,
}

/// The value of a setting that sizes a budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Configured {
    bytes: usize,
    is_explicit: bool,
}

impl BrokerConfig {
    /// Returns the sizes of the memory budgets. This looks up settings, so do not call it for each request.
    pub fn memory_plan(&self) -> MemoryPlan {
        let configured = |name: &str| Configured {
            bytes: usize::try_from(self.values.long(name).max(0)).unwrap_or(usize::MAX),
            is_explicit: self.settings.get(name).is_some(),
        };
        MemoryPlan {
            // An invalid value was rejected when the configuration was parsed.
            limit: limit_bytes(&self.settings).unwrap_or_default(),
            is_physical: self.settings.get(MEMORY_LIMIT).is_none()
                && self.settings.container_memory().is_some_and(|it| it.is_physical),
            requests: Configured {
                bytes: usize::try_from(self.sockets.memory_budget_bytes).unwrap_or(usize::MAX),
                is_explicit: self.values.of(keys::QUEUED_MAX_REQUEST_BYTES) > 0,
            },
            replica_fetch_response: configured(keys::REPLICA_FETCH_RESPONSE_MAX_BYTES.name),
            compaction: configured(keys::LOG_CLEANER_DEDUPE_BUFFER_SIZE.name),
        }
    }
}

/// Returns `memory.limit.bytes`, or the detected default if it is not set.
pub(super) fn limit_bytes(settings: &Settings) -> Result<Option<u64>, ConfigError> {
    match settings.get(MEMORY_LIMIT).map(|setting| setting.value.trim()) {
        None => Ok(settings.container_memory().map(|container| container.bytes)),
        Some("-1") => Ok(None),
        Some(value) => match value.parse() {
            Ok(bytes) if bytes >= LIMIT_BYTES_MIN => Ok(Some(bytes)),
            _ => Err(ConfigError::invalid(
                MEMORY_LIMIT,
                value,
                format!("it must be a number of bytes, at least {LIMIT_BYTES_MIN} (16 MiB), or -1 for no limit"),
            )),
        },
    }
}

impl MemoryPlan {
    /// The memory that sizes the budgets, wherever it comes from.
    pub fn available_bytes(self) -> Option<u64> {
        self.limit
    }

    /// The limit that the node must make an effort to stay within. The memory of a large machine is none, so that the
    /// node there spends no time on saving memory.
    pub fn limit_bytes(self) -> Option<u64> {
        self.limit.filter(|bytes| !self.is_physical || *bytes < LARGE_MACHINE_BYTES)
    }

    /// Whether the limit is the machine's memory, and not a container's limit or a setting.
    pub fn is_physical(self) -> bool {
        self.is_physical
    }

    /// Requests of clients. Unsent responses may take as much again.
    pub fn request_bytes(self) -> usize {
        self.unless_explicit(self.requests, 8, 2 * MIB)
    }

    /// The request budget that the node would have without a limit. Anything that rejects a request derives from this.
    pub fn request_ceiling_bytes(self) -> usize {
        self.requests.bytes
    }

    /// Fetch requests, and requests between nodes. Replication depends on these, so they are the last to be lowered.
    pub fn peer_request_bytes(self) -> usize {
        self.request_bytes().min(self.request_ceiling_bytes() / 4)
    }

    /// The cache of recent batches.
    pub fn tail_cache_bytes(self, cores: usize) -> usize {
        self.share(16, MIB).min(8 * MIB * cores.clamp(2, 16))
    }

    /// One response to a replica fetcher, while the node runs `fetchers` of them.
    pub fn replica_fetch_response_bytes(self, fetchers: usize) -> usize {
        self.unless_explicit(self.replica_fetch_response, fetchers.max(1).saturating_mul(16), MIB)
    }

    /// All fetch sessions.
    pub fn fetch_session_bytes(self) -> usize {
        self.share(16, MIB).min(self.share_session_bytes())
    }

    /// All share sessions. This does not follow the limit, because a share consumer cannot work without a session.
    pub fn share_session_bytes(self) -> usize {
        self.request_ceiling_bytes().min(384 * MIB)
    }

    /// The offset maps of all cleaner threads.
    pub fn compaction_bytes(self) -> usize {
        self.unless_explicit(self.compaction, 8, 2 * MIB)
    }

    /// What batches and queries share for decoding and the like. A job that does not fit waits for its turn.
    pub fn shared_work_bytes(self) -> usize {
        self.share(16, 2 * MIB).min(256 * MIB)
    }

    /// The most that one such job may have. The upper bound is above what any batch of a legal size needs.
    pub fn job_bytes(self) -> usize {
        self.share(4, 16 * MIB).min(4096 * MIB)
    }

    /// The records that are read from tiered storage. The minimum has space to load a compressed chunk of 4 MiB.
    pub fn remote_read_bytes(self, default_bytes: usize) -> usize {
        self.share(4, 24 * MIB).min(default_bytes)
    }

    /// The manifests and indexes of tiered storage. The minimum holds those of one full segment.
    pub fn remote_index_bytes_max(self) -> usize {
        self.share(32, 6 * MIB)
    }

    /// The most concurrent uploads to tiered storage, each of which holds up to four parts of 8 MiB.
    pub fn remote_uploads_max(self) -> usize {
        (self.share(4, 0) / (32 * MIB)).max(1)
    }

    /// The most cores to use. Each worker keeps up to 4 MiB for reading and decompression.
    pub fn cores_max(self) -> usize {
        (self.share(8, 0) / (4 * MIB)).max(2)
    }

    /// The most threads that wait for disks on behalf of requests. Each has a stack, and reads up to 256 KiB at a time.
    /// The upper bound is Tokio's default.
    pub fn blocking_threads_max(self) -> usize {
        (self.share(8, 0) / (MIB / 4)).clamp(32, 512)
    }

    /// The free memory that the allocator may keep. From a limit of 2 GiB on, the allocator's defaults apply.
    pub fn allocator_bytes(self) -> Option<usize> {
        Some(self.share(16, 0)).filter(|bytes| *bytes < 128 * MIB)
    }

    fn unless_explicit(self, configured: Configured, divisor: usize, bytes_min: usize) -> usize {
        if configured.is_explicit { configured.bytes } else { self.share(divisor, bytes_min).min(configured.bytes) }
    }

    /// Returns the limit divided by `divisor`, but at least `bytes_min`. Without a limit, the share is unbounded.
    fn share(self, divisor: usize, bytes_min: usize) -> usize {
        let limit = self.limit.and_then(|limit| usize::try_from(limit).ok());
        limit.map_or(usize::MAX, |limit| (limit / divisor).max(bytes_min))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Sources;
    use crate::layers::ContainerMemory;

    fn plan(container_mib: Option<u64>, overrides: &[&str]) -> Result<MemoryPlan, ConfigError> {
        let overrides = overrides.iter().map(ToString::to_string).collect();
        let settings = Settings::load(Sources { overrides, default_log_dir: "/d".into(), ..Sources::default() })?;
        let container =
            container_mib.map(|mib| ContainerMemory { bytes: mib << 20, source: String::new(), is_physical: false });
        Ok(BrokerConfig::new(settings.with_container_memory(container))?.memory_plan())
    }

    fn sizes_mib(container_mib: Option<u64>, overrides: &[&str]) -> [usize; 8] {
        let plan = plan(container_mib, overrides).unwrap();
        [
            plan.request_bytes(),
            plan.peer_request_bytes(),
            plan.tail_cache_bytes(64),
            plan.replica_fetch_response_bytes(2),
            plan.fetch_session_bytes(),
            plan.compaction_bytes(),
            plan.remote_read_bytes(96 * MIB),
            plan.request_ceiling_bytes(),
        ]
        .map(|bytes| bytes / MIB)
    }

    #[test]
    fn a_limit_lowers_the_budgets_and_never_raises_them() {
        let defaults = [256, 64, 128, 10, 256, 128, 96, 256];
        assert_eq!(sizes_mib(None, &[]), defaults);
        assert_eq!(sizes_mib(Some(1 << 20), &[]), defaults);
        assert_eq!(sizes_mib(Some(128), &["memory.limit.bytes=-1"]), defaults);
        assert_eq!(sizes_mib(Some(128), &[]), [16, 16, 8, 4, 8, 16, 32, 256]);
        assert_eq!(sizes_mib(Some(1), &[]), [2, 2, 1, 1, 1, 2, 24, 256]);
        let threads = |mib| plan(mib, &[]).map(|it| (it.cores_max().min(64), it.blocking_threads_max())).unwrap();
        assert_eq!([None, Some(128), Some(1)].map(threads), [(64, 512), (4, 64), (2, 32)]);
    }

    #[test]
    fn a_small_machine_is_a_limit_and_a_large_one_only_sizes_the_budgets() {
        let on_machine = |mib: u64, overrides: &[&str]| {
            let overrides = overrides.iter().map(ToString::to_string).collect();
            let settings = Settings::load(Sources { overrides, default_log_dir: "/d".into(), ..Sources::default() });
            let machine = ContainerMemory { bytes: mib << 20, source: String::new(), is_physical: true };
            let plan = BrokerConfig::new(settings.unwrap().with_container_memory(Some(machine))).unwrap().memory_plan();
            let mib = |bytes: Option<u64>| bytes.map(|bytes| bytes >> 20);
            (mib(plan.available_bytes()), mib(plan.limit_bytes()), plan.request_bytes() / MIB)
        };
        assert_eq!(on_machine(512, &[]), (Some(512), Some(512), 64));
        assert_eq!(on_machine(2048, &[]), (Some(2048), None, 256));
        assert_eq!(on_machine(512, &["memory.limit.bytes=-1"]), (None, None, 256));
        assert_eq!(on_machine(512, &["memory.limit.bytes=4294967296"]), (Some(4096), Some(4096), 256));
        assert_eq!(plan(Some(4096), &[]).unwrap().limit_bytes(), Some(4 << 30));
    }

    #[test]
    fn explicit_settings_win() {
        assert_eq!(sizes_mib(Some(64), &["memory.limit.bytes=134217728"]), sizes_mib(Some(128), &[]));
        let explicit = [
            "queued.max.request.bytes=268435456",
            "replica.fetch.response.max.bytes=10485760",
            "log.cleaner.dedupe.buffer.size=134217728",
        ];
        assert_eq!(sizes_mib(Some(128), &explicit), [256, 64, 8, 10, 8, 128, 32, 256]);
    }

    #[test]
    fn an_invalid_limit_is_rejected_with_the_allowed_values_and_its_source() {
        for value in ["128Mi", "128", "0", "-2", "", "99999999999999999999"] {
            let ConfigError(text) = plan(None, &[&format!("memory.limit.bytes={value}")]).unwrap_err();
            assert!(text.starts_with(&format!("Invalid value {value} for configuration memory.limit.bytes")), "{text}");
            assert!(text.contains("-1 for no limit") && text.contains("on the command line"), "{text}");
        }
    }
}
