//! A leader leads only while it makes progress. This module says when it does not, and what follows.
//!
//! - A log directory is full or hangs: the controller elects others there
//!   ([`ottla_storage::log_dirs::LogDirs::stalled_ids`]), and clients get KAFKA_STORAGE_ERROR.
//! - The node cannot store or apply metadata: the same in all directories, and it closes connections.
//! - It hears neither controllers nor followers: it has been fenced, so it refuses writes ([`Standing::refusal`]) and
//!   closes connections.
//! - No in-sync follower reaches a leader: it proposes an ISR without itself ([`Followers::take_over`]).
//!
//! Owner: one task of the broker has the [`Watchdog`], and lets it look every [`LOOK_MS`] while anything is under way.
//!
//! Invariants
//! - The watchdog counts looks, not time. A process that was paused or starved did not look, so it blames no disk.
//! - A node without other brokers refuses nothing and closes no connection, however slow it is.
//! - Whoever hands over leaves the ISR, and the last member stays. So leadership cannot circle among sick replicas.

#[cfg(test)]
mod tests;

use crate::partition::Acks;
use ottla_base::errors::KafkaError;

pub use ottla_metadata::partition::WITNESSES_MIN;

/// The time between two looks.
pub const LOOK_MS: u64 = 500;
/// A busy disk holds a write for a second or two.
const PATIENCE_MS_MIN: u64 = 5_000;
/// For so many looks, a thread of the node may stand still while a disk hangs, before it counts as caught by that disk.
const CAUGHT_LOOKS: u64 = 4;
/// Looks until open connections are closed. The controller has elected by then, so clients find the new leaders.
const HANDOVER_LOOKS: u64 = 4;

/// How long a disk or a follower may be silent. A sync gets twice as long.
pub fn patience_ms(session_ms: u64) -> u64 {
    (session_ms / 2).max(PATIENCE_MS_MIN)
}

/// What a disk has not finished since the look before.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Lasting {
    /// A read, a write, or another call that takes no time on a healthy disk.
    pub call: bool,
    /// A sync that somebody waits for. Those in the background may take any time.
    pub sync: bool,
}

/// What one look finds.
#[derive(Clone, Debug, Default)]
pub struct Look {
    /// The log directories, then the metadata log.
    pub disks: Vec<Lasting>,
    /// The offset of the applied metadata, if newer metadata waits to be applied.
    pub applying_after: Option<i64>,
    /// The workers that serve connections have not run the task that the look before gave them.
    pub workers_are_silent: bool,
    pub is_metadata_disk_full: bool,
    /// The node leads a partition that is [`Standing::is_abandoned`].
    pub leads_abandoned: bool,
    /// No other broker is registered.
    pub is_alone: bool,
}

/// How a disk answers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pace {
    #[default]
    Prompt,
    /// A call has lasted from one look to the next. No more workers are to wait for this disk.
    Slow,
    Hung,
}

/// Why other brokers may lead in this one's place without its knowing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Stale {
    MetadataDiskFull,
    MetadataDiskHangs,
    /// The thread that applies metadata, or all workers, wait for a log directory that hangs.
    Caught,
    CutOff,
}

impl std::fmt::Display for Stale {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Stale::MetadataDiskFull => "the disk of the metadata log is full",
            Stale::MetadataDiskHangs => "the disk of the metadata log does not answer",
            Stale::Caught => "the broker waits for a log directory that does not answer",
            Stale::CutOff => "no controller answers the broker, and followers have stopped fetching",
        })
    }
}

/// What follows from a look.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Verdict {
    /// In the order of [`Look::disks`].
    pub disks: Vec<Pace>,
    /// The log directories whose replicas leave their partitions to others, and serve nobody.
    pub out_of_service: Vec<usize>,
    /// While there is a cause, the node sends its clients on.
    pub stale: Option<Stale>,
    /// The workers wait for a disk, and the spare one is needed.
    pub needs_spare_worker: bool,
    /// Connections that are older than so many milliseconds are closed now. Their requests may never be answered.
    pub closes_older_than_ms: Option<u64>,
}

impl Verdict {
    /// Whether a hung disk keeps the node from learning of new metadata. Then no replica of it may count as in sync.
    pub fn blocks_metadata(&self) -> bool {
        matches!(self.stale, Some(Stale::MetadataDiskHangs | Stale::Caught))
    }

    /// Whether nothing is wrong or suspected, so that no look is needed until something happens.
    pub fn is_calm(&self) -> bool {
        self.stale.is_none() && self.disks.iter().all(|pace| *pace == Pace::Prompt)
    }
}

/// For how many looks in a row something has held.
#[derive(Clone, Copy, Debug, Default)]
struct Streak(u64);

impl Streak {
    fn count(&mut self, holds: bool) -> u64 {
        self.0 = if holds { self.0 + 1 } else { 0 };
        self.0
    }
}

/// Judges a node by what its looks find.
#[derive(Debug)]
pub struct Watchdog {
    patience_looks: u64,
    /// Of calls and of syncs.
    disks: Vec<(Streak, Streak)>,
    applying_after: Option<i64>,
    applying: Streak,
    workers: Streak,
    /// Since the trouble last grew.
    trouble: Streak,
    last: Verdict,
}

impl Watchdog {
    /// `patience_ms` comes from [`patience_ms`].
    pub fn new(patience_ms: u64) -> Watchdog {
        Watchdog {
            patience_looks: patience_ms.div_ceil(LOOK_MS),
            disks: Vec::new(),
            applying_after: None,
            applying: Streak::default(),
            workers: Streak::default(),
            trouble: Streak::default(),
            last: Verdict::default(),
        }
    }

    /// To be called no sooner than [`LOOK_MS`] after the call before.
    pub fn look(&mut self, look: &Look) -> Verdict {
        let disks = self.paces(&look.disks);
        let is_same_image = std::mem::replace(&mut self.applying_after, look.applying_after) == look.applying_after;
        let hangs = disks.contains(&Pace::Hung);
        let applying = self.applying.count(hangs && is_same_image && look.applying_after.is_some());
        let workers = self.workers.count(hangs && look.workers_are_silent);
        let needs_spare_worker = look.workers_are_silent && disks.iter().any(|pace| *pace != Pace::Prompt);
        let mut verdict = Verdict { disks, needs_spare_worker, ..Verdict::default() };
        if let Some((metadata_disk, log_dirs)) = verdict.disks.split_last().filter(|_| !look.is_alone) {
            verdict.out_of_service = (0..log_dirs.len()).filter(|at| log_dirs[*at] == Pace::Hung).collect();
            let causes = [
                (*metadata_disk == Pace::Hung, Stale::MetadataDiskHangs),
                (applying.max(workers) >= CAUGHT_LOOKS, Stale::Caught),
                (look.is_metadata_disk_full, Stale::MetadataDiskFull),
                (look.leads_abandoned, Stale::CutOff),
            ];
            verdict.stale = causes.into_iter().find_map(|(holds, cause)| holds.then_some(cause));
        }
        if verdict.stale.is_some() && self.last.stale.is_none()
            || verdict.out_of_service.iter().any(|directory| !self.last.out_of_service.contains(directory))
        {
            self.trouble = Streak::default();
        }
        let trouble = self.trouble.count(verdict.stale.is_some() || !verdict.out_of_service.is_empty());
        verdict.closes_older_than_ms = match trouble {
            // Nobody would even read the requests of a client that comes back.
            1.. if workers >= CAUGHT_LOOKS => Some(0),
            _ => (trouble == HANDOVER_LOOKS + 1).then_some(HANDOVER_LOOKS * LOOK_MS),
        };
        self.last.clone_from(&verdict);
        verdict
    }

    fn paces(&mut self, disks: &[Lasting]) -> Vec<Pace> {
        self.disks.resize_with(disks.len(), Default::default);
        let pace = |((calls, syncs), lasting): (&mut (Streak, Streak), &Lasting)| match (
            calls.count(lasting.call),
            syncs.count(lasting.sync),
        ) {
            (0, 0) => Pace::Prompt,
            (calls, syncs) if calls.max(syncs / 2) >= self.patience_looks => Pace::Hung,
            _ => Pace::Slow,
        };
        self.disks.iter_mut().zip(disks).map(pace).collect()
    }
}

/// Where one replica stands when a client asks for it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Standing {
    /// Its directory is in [`Verdict::out_of_service`].
    pub is_out_of_service: bool,
    /// The node cannot store or apply metadata, and has told the controller to go on without it.
    pub metadata_waits: bool,
    /// No heartbeat was answered for a session.
    pub is_cut_off: bool,
    /// If it leads others: for how long none of them has fetched.
    pub unfollowed_ms: Option<u64>,
    /// How long that may take.
    pub patience_ms: u64,
}

impl Standing {
    /// Whether another replica leads by now, as far as this one can tell. Followers that still fetch know of no other
    /// leader, so then the controllers are away for all.
    pub fn is_abandoned(&self) -> bool {
        (self.is_cut_off || self.metadata_waits) && self.unfollowed_ms.is_some_and(|ms| ms > self.patience_ms)
    }

    /// The error for a producer, if its records must not be appended. Both make a client look for the leader again.
    pub fn refusal(&self, acks: Acks) -> Option<KafkaError> {
        // The successor would not have what is acknowledged here. With acks=all the followers prevent that.
        let may_be_lost = self.metadata_waits && self.unfollowed_ms.is_some() && acks == Acks::Leader;
        if self.is_out_of_service || may_be_lost {
            return Some(KafkaError::KafkaStorageError);
        }
        self.is_abandoned().then_some(KafkaError::NotLeaderOrFollower)
    }
}

/// The in-sync followers of a leader that is about to take some of them out of the ISR.
#[derive(Clone, Copy, Debug)]
pub struct Followers {
    pub count: usize,
    /// How many of them have stopped fetching, although the controller hears them.
    pub silent_and_alive: usize,
    /// Whether each has all that the leader has acknowledged, also with acks=1.
    pub have_all_acknowledged: bool,
    /// The effective `min.insync.replicas`.
    pub min_isr: usize,
}

impl Followers {
    /// Whether they do better without their leader than it would without them.
    pub fn take_over(&self) -> bool {
        self.silent_and_alive == self.count
            && self.count >= self.min_isr.max(WITNESSES_MIN)
            && self.have_all_acknowledged
    }
}
