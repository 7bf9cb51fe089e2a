//! Detects a leader that makes no progress, and decides how it gives up leadership.
//!
//! - If a log directory is full or hangs, the controller elects other leaders for its partitions
//!   ([`ottla_storage::log_dirs::LogDirs::stalled_ids`]), and clients get KAFKA_STORAGE_ERROR.
//! - If the node cannot store or apply metadata, the same happens for all directories, and the node closes its
//!   connections.
//! - If the node has lost contact with both controllers and followers, it assumes that it is fenced. It rejects writes
//!   ([`ReplicaHealth::rejection`]) and closes its connections.
//! - If no in-sync follower can reach a leader, the leader proposes an ISR without itself ([`Followers::take_over`]).
//!
//! Owner: one broker task holds the [`Watchdog`], and samples the node every [`SAMPLE_INTERVAL_MS`] while it is busy.
//!
//! Invariants
//! - The watchdog counts samples, not time. A paused or starved process takes none, so it does not mistake the pause
//!   for a hung disk.
//! - A node without other brokers rejects no request and closes no connection, however slow it is.
//! - A leader that hands over leaves the ISR, and the last member stays. So leadership cannot rotate endlessly among
//!   unhealthy replicas.
//!
//! A hung log directory can still delay compaction, background checks and producer expiration in all directories. It
//! also delays checkpoints and truncation in a directory that takes part in the same truncation or replica move.

#[cfg(test)]
mod tests;

use crate::partition::Acks;
use ottla_base::errors::KafkaError;

pub(crate) use ottla_metadata::partition::WITNESSES_MIN;

pub const SAMPLE_INTERVAL_MS: u64 = 500;
/// The minimum stall timeout. A busy but healthy disk can delay a write for a second or two.
const STALL_TIMEOUT_MS_MIN: u64 = 5_000;
/// A thread that makes no progress for this many samples while a disk hangs counts as blocked on that disk.
const BLOCKED_SAMPLES: u64 = 4;
/// The number of samples until open connections are closed. The controller has elected new leaders by then, so clients
/// find them.
const HANDOVER_SAMPLES: u64 = 4;

/// Returns how long a disk or a follower may be unresponsive. A sync gets twice as long.
pub fn stall_timeout_ms(session_ms: u64) -> u64 {
    (session_ms / 2).max(STALL_TIMEOUT_MS_MIN)
}

/// The operations that a disk has had pending since the previous sample.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PendingIo {
    /// Whether a read, a write, or another call that is fast on a healthy disk has been pending.
    pub call: bool,
    /// Whether a sync that a request waits for has been pending. Background syncs do not count, because they may take
    /// any time.
    pub sync: bool,
}

/// One observation of the node.
#[derive(Clone, Debug, Default)]
pub struct Sample {
    /// The pending operations of each log directory, followed by those of the metadata log.
    pub disks: Vec<PendingIo>,
    /// The offset of the applied metadata, if newer metadata waits to be applied.
    pub applying_after: Option<i64>,
    /// Whether the network workers have yet to run the probe task of the previous sample.
    pub workers_are_silent: bool,
    pub is_metadata_disk_full: bool,
    /// Whether the node leads a partition for which [`ReplicaHealth::is_abandoned`] holds.
    pub leads_abandoned: bool,
    /// Whether no other broker is registered.
    pub is_alone: bool,
}

/// How quickly a disk responds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pace {
    #[default]
    Prompt,
    /// A call has lasted from one sample to the next. No more workers may block on this disk.
    Slow,
    Hung,
}

/// Why this broker may have lost leaderships without knowing it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stale {
    MetadataDiskFull,
    MetadataDiskHangs,
    /// The thread that applies metadata, or all workers, wait for a log directory that hangs.
    Caught,
    /// No controller responds, and followers have stopped fetching.
    CutOff,
}

impl std::fmt::Display for Stale {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Stale::MetadataDiskFull => "the disk of the metadata log is full",
            Stale::MetadataDiskHangs => "the disk of the metadata log does not respond",
            Stale::Caught => "the broker waits for a log directory that does not respond",
            Stale::CutOff => "no controller responds to the broker, and followers have stopped fetching",
        })
    }
}

/// The watchdog's conclusion from a sample.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    /// How quickly each disk responds, in the order of [`Sample::disks`].
    pub disks: Vec<Pace>,
    /// The log directories whose replicas give up leadership and serve no requests.
    pub out_of_service: Vec<usize>,
    /// Why the node may have lost leaderships without knowing it. While this is set, the node redirects its clients to
    /// other brokers.
    pub stale: Option<Stale>,
    /// Whether the network workers are blocked on a disk, so that the spare worker is needed.
    pub needs_spare_worker: bool,
    /// Close connections older than this now: their requests may never get a response.
    pub closes_older_than_ms: Option<u64>,
}

impl Verdict {
    /// Whether a hung disk keeps the node from learning of new metadata. Then no replica of it may count as in sync.
    pub fn blocks_metadata(&self) -> bool {
        matches!(self.stale, Some(Stale::MetadataDiskHangs | Stale::Caught))
    }

    /// Whether nothing is wrong or suspected, so that sampling can pause.
    pub fn is_calm(&self) -> bool {
        self.stale.is_none() && self.disks.iter().all(|pace| *pace == Pace::Prompt)
    }
}

/// The number of consecutive samples in which a condition held.
#[derive(Clone, Copy, Debug, Default)]
struct Streak(u64);

impl Streak {
    fn count(&mut self, holds: bool) -> u64 {
        self.0 = if holds { self.0 + 1 } else { 0 };
        self.0
    }
}

/// Judges a node's health from periodic samples.
#[derive(Debug)]
pub struct Watchdog {
    stall_timeout_samples: u64,
    /// The streaks of pending calls and of pending syncs, per disk.
    disks: Vec<(Streak, Streak)>,
    applying_after: Option<i64>,
    applying: Streak,
    workers: Streak,
    /// The number of consecutive samples with a fault. It restarts whenever a new fault appears.
    fault_streak: Streak,
    last: Verdict,
}

impl Watchdog {
    /// `stall_timeout_ms` comes from [`stall_timeout_ms`].
    pub fn new(stall_timeout_ms: u64) -> Watchdog {
        Watchdog {
            stall_timeout_samples: stall_timeout_ms.div_ceil(SAMPLE_INTERVAL_MS),
            disks: Vec::new(),
            applying_after: None,
            applying: Streak::default(),
            workers: Streak::default(),
            fault_streak: Streak::default(),
            last: Verdict::default(),
        }
    }

    /// Judges a sample. Calls must be at least [`SAMPLE_INTERVAL_MS`] apart.
    pub fn look(&mut self, sample: &Sample) -> Verdict {
        let disks = self.paces(&sample.disks);
        let is_same_image = std::mem::replace(&mut self.applying_after, sample.applying_after) == sample.applying_after;
        let hangs = disks.contains(&Pace::Hung);
        let applying = self.applying.count(hangs && is_same_image && sample.applying_after.is_some());
        let workers = self.workers.count(hangs && sample.workers_are_silent);
        let needs_spare_worker = sample.workers_are_silent && disks.iter().any(|pace| *pace != Pace::Prompt);
        let mut verdict = Verdict { disks, needs_spare_worker, ..Verdict::default() };
        if let Some((metadata_disk, log_dirs)) = verdict.disks.split_last().filter(|_| !sample.is_alone) {
            verdict.out_of_service = (0..log_dirs.len()).filter(|at| log_dirs[*at] == Pace::Hung).collect();
            let causes = [
                (*metadata_disk == Pace::Hung, Stale::MetadataDiskHangs),
                (applying.max(workers) >= BLOCKED_SAMPLES, Stale::Caught),
                (sample.is_metadata_disk_full, Stale::MetadataDiskFull),
                (sample.leads_abandoned, Stale::CutOff),
            ];
            verdict.stale = causes.into_iter().find_map(|(holds, cause)| holds.then_some(cause));
        }
        if verdict.stale.is_some() && self.last.stale.is_none()
            || verdict.out_of_service.iter().any(|directory| !self.last.out_of_service.contains(directory))
        {
            self.fault_streak = Streak::default();
        }
        let fault_streak = self.fault_streak.count(verdict.stale.is_some() || !verdict.out_of_service.is_empty());
        verdict.closes_older_than_ms = match fault_streak {
            // While all workers are blocked, close new connections too, because nothing would read their requests.
            1.. if workers >= BLOCKED_SAMPLES => Some(0),
            _ => (fault_streak == HANDOVER_SAMPLES + 1).then_some(HANDOVER_SAMPLES * SAMPLE_INTERVAL_MS),
        };
        self.last.clone_from(&verdict);
        verdict
    }

    fn paces(&mut self, disks: &[PendingIo]) -> Vec<Pace> {
        self.disks.resize_with(disks.len(), Default::default);
        let pace = |((calls, syncs), pending): (&mut (Streak, Streak), &PendingIo)| match (
            calls.count(pending.call),
            syncs.count(pending.sync),
        ) {
            (0, 0) => Pace::Prompt,
            (calls, syncs) if calls.max(syncs / 2) >= self.stall_timeout_samples => Pace::Hung,
            _ => Pace::Slow,
        };
        self.disks.iter_mut().zip(disks).map(pace).collect()
    }
}

/// The health of one replica at the time of a client's request.
#[derive(Clone, Copy, Debug, Default)]
pub struct ReplicaHealth {
    /// Whether the replica's directory is in [`Verdict::out_of_service`].
    pub is_out_of_service: bool,
    /// Whether the node cannot store or apply metadata, and has asked the controller to move its leaderships.
    pub metadata_waits: bool,
    /// Whether the session timeout has passed without a response to a heartbeat.
    pub is_cut_off: bool,
    /// The time since any follower fetched; `None` unless the replica leads followers.
    pub unfollowed_ms: Option<u64>,
    /// The limit for `unfollowed_ms`.
    pub stall_timeout_ms: u64,
}

impl ReplicaHealth {
    /// Whether another replica has probably become the leader. This is false while followers still fetch: they know of
    /// no other leader, which suggests that no broker can reach the controllers.
    pub fn is_abandoned(&self) -> bool {
        (self.is_cut_off || self.metadata_waits) && self.unfollowed_ms.is_some_and(|ms| ms > self.stall_timeout_ms)
    }

    /// Returns the error for a producer if its records must not be appended. Both errors make a client refresh its
    /// metadata.
    pub fn rejection(&self, acks: Acks) -> Option<KafkaError> {
        // The next leader would be missing the records acknowledged here. With acks=all, replication prevents that.
        let may_be_lost = self.metadata_waits && self.unfollowed_ms.is_some() && acks == Acks::Leader;
        if self.is_out_of_service || may_be_lost {
            return Some(KafkaError::KafkaStorageError);
        }
        self.is_abandoned().then_some(KafkaError::NotLeaderOrFollower)
    }
}

/// The in-sync followers of a leader that is about to take some of them out of the ISR.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Followers {
    pub count: usize,
    /// The number of followers that have stopped fetching although the controller still gets their heartbeats.
    pub silent_and_alive: usize,
    /// Whether each follower has all records that the leader has acknowledged, including those with acks=1.
    pub have_all_acknowledged: bool,
    /// The effective `min.insync.replicas`.
    pub min_isr: usize,
}

impl Followers {
    /// Whether the leader should leave the ISR instead of its followers.
    pub(crate) fn take_over(&self) -> bool {
        self.silent_and_alive == self.count
            && self.count >= self.min_isr.max(WITNESSES_MIN)
            && self.have_all_acknowledged
    }
}
