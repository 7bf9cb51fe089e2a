//! A partition's log in Kafka's own files, byte for byte.
//!
//! Reading order
//! - Building blocks: [`config`], [`error`], `files` (names), [`epochs`], [`producers`], `txn_verification`, `index`,
//!   `txn_index`, `open_files`, `sync_failure`, `reader`, `segment`, `tail` (the newest batches in memory),
//!   `arrivals` (when offsets were appended), [`snapshot`] (what readers see).
//! - The owner's operations: this file, `topic_id`, [`append`], `roll`, `flush` and `unsynced`, `deletion` (the
//!   evidence that every deletion needs), `truncation`, `retention`, `deleted_prefix`, `close`.
//! - Three folders, each with its own reading order: `recovery` opens a log, `integrity` detects corruption and lost
//!   offsets, and [`repair`] restores them from another replica.
//! - [`cleaner`] (compaction), `compaction_report` and `compaction_history` (what it has removed), [`moving`] (to
//!   another log directory) and `tiering` (a log that begins in remote storage).
//!
//! A [`Log`] has one owner at a time, which calls it with `&mut` and passes `Now`. Readers use [`LogSnapshot`]s that
//! the owner publishes. Writes go to the page cache inline. Slow work is returned as a [`LogEffect`]: syncs (whose
//! success comes back through [`Log::on_flushed`]) and removal of files.
//!
//! Invariants (`invariants` checks those that need no file)
//! - The log file of the active segment holds exactly the batches below the log's end, except while a write fails.
//! - Producer state, epochs and indexes change only after the bytes that they describe have been written.
//! - Offsets of batches increase; leader epochs do not decrease.
//! - Derived files (indexes, producer snapshots, the epoch checkpoint) may be missing or corrupt at startup. Corruption
//!   in the log itself loses only the affected batch.
//! - Messages of formats 0 and 1 stay as they are until they are compacted; nothing writes any.
//! - The recovery point never passes what was synced. After a failed write or sync the log accepts no more changes
//!   ([`Log::is_offline`]). A full disk only fails the append.
//! - No log ends above [`MAX_OFFSET`]. That is checked where offsets enter: appends, full truncations and opening.
//!
//! Deliberately absent: splitting of segments whose offsets overflow (KAFKA-6264; such a log is reported as corrupt).

pub mod append;
mod arrivals;
pub mod cleaner;
mod close;
mod compaction_history;
mod compaction_report;
pub mod config;
mod deleted_prefix;
mod deletion;
pub(crate) mod epochs;
pub mod error;
pub(crate) mod files;
mod flush;
mod index;
mod integrity;
mod invariants;
pub mod moving;
mod open_files;
pub mod producers;
mod reader;
mod recovery;
pub mod repair;
mod retention;
mod roll;
mod segment;
pub mod snapshot;
mod sync_failure;
mod tail;
mod tiering;
pub mod topic_id;
mod truncation;
mod txn_index;
mod txn_verification;
mod unsynced;

#[cfg(test)]
mod tests;

pub use append::{AppendBatch, AppendInfo, AppendRequest, removed_offsets};
pub use compaction_report::CompactionReport;
pub use config::LogConfig;
pub use epochs::{EpochCache, EpochEntry, OffsetAndEpoch};
pub use error::{AppendError, Impact, LogError, ReadError, StorageError};
pub use files::{file_name, offset_of_name};
pub use flush::{FlushRequest, FlushToken};
pub use integrity::findings::CheckCounts;
pub use integrity::lost_offsets::LostOffsets;
pub use integrity::manifest::{DeletedPrefix, IsrMembership};
pub use integrity::scrub::{Scrub, ScrubScope};
pub use open_files::FileCache;
pub use producers::{AppendOrigin, BatchMetadata, ProducerStateEntry};
pub use recovery::load;
pub use recovery::load_context::OpenParams;
pub use snapshot::{AgeLookup, FetchPlan, LogSnapshot, PlanPart, TimestampAndOffset};
pub use tail::TailCache;
pub use tiering::{ClosedSegment, SegmentData};
pub use txn_index::AbortedTxn;
pub use txn_verification::{Producer, TxnCheck, VerificationGuard};
pub(crate) use {
    index::{OffsetEntry, TimeEntry},
    snapshot::first_record,
};

use cleaner::Compaction;
use files::LogFiles;
use flush::Durability;
use integrity::state::Integrity;
use ottla_base::clock::Now;
use ottla_base::ids::Uuid;
use ottla_base::invariant::Violation;
use ottla_base::rng::Rng;
use ottla_disk::{File, OpenMode};
use producers::ProducerStateManager;
use recovery::last_batches::LastBatches;
use segment::Segment;
use snapshot::UnreadState;
use std::io::{self, ErrorKind};
use std::path::PathBuf;
use std::sync::{Arc, Mutex};
use tail::Tail;

/// The highest log end offset. No log gets there by appending. The margin above it lets a batch's length, an index
/// entry or a share partition's limits be added to any offset of a log without overflow.
pub const MAX_OFFSET: i64 = i64::MAX - (1 << 40);

/// Work that may block, which a log leaves to its owner's other threads.
#[derive(Debug)]
pub enum LogEffect {
    /// Run the request, then report its success to the log ([`Log::on_flushed`]).
    Flush(FlushRequest),
    /// Remove these files once the monotonic clock has reached `due_mono_ms`. Missing files are ignored.
    DeleteFiles {
        /// Files in the partition's directory.
        paths: Vec<PathBuf>,
        due_mono_ms: u64,
    },
}

/// The owner's private state of the active segment.
#[derive(Debug, Default)]
struct Active {
    file: Option<Arc<dyn File>>,
    size: u64,
    bytes_since_last_index_entry: u64,
    /// Largest timestamp of the first batch; `None` until it is known, negative when it has none.
    rolling_based_timestamp: Option<i64>,
    created_mono_ms: u64,
    /// When this process first appended to the segment.
    first_written_ms: Option<i64>,
    roll_jitter_ms: i64,
}

/// Whether a log accepts changes, and if not, why.
#[derive(Debug, Default)]
struct Health {
    is_offline: bool,
    /// Whether the log went offline only because of transient errors.
    may_reopen: bool,
    /// The broken invariant that took the log offline.
    violation: Option<Violation>,
}

impl Health {
    /// Takes the log offline after a truncation, a compaction or a repair has failed halfway.
    fn on_partial_change(&mut self, is_transient: bool) {
        self.may_reopen = is_transient && (self.may_reopen || !self.is_offline);
        self.is_offline = true;
    }
}

/// The log of one partition, as its owner sees it.
#[derive(Debug)]
pub struct Log {
    files: Arc<LogFiles>,
    label: String,
    config: LogConfig,
    topic_id: Option<Uuid>,
    segments: Arc<Vec<Arc<Segment>>>,
    /// Segments that have left the log, but whose files could not be renamed yet, in the order of their deletion.
    undeleted: Vec<Arc<Segment>>,
    active: Active,
    log_start_offset: i64,
    /// The offset up to which the local records are also in remote storage.
    copied_end: i64,
    log_end_offset: i64,
    high_watermark: i64,
    durability: Durability,
    /// The log end offset at the last retention pass: a log that has not grown since is idle.
    end_at_last_retention: i64,
    epochs: Arc<EpochCache>,
    integrity: Integrity,
    producers: ProducerStateManager,
    tail: Arc<Tail>,
    cache: Arc<TailCache>,
    unread: Arc<Mutex<UnreadState>>,
    snapshot: Option<Arc<LogSnapshot>>,
    effects: Vec<LogEffect>,
    /// Incremented by each truncation, so that the results of flushes and checks that began earlier can be ignored.
    generation: u64,
    rng: Rng,
    health: Health,
    compaction: Compaction,
    /// See [`Log::serve_as_replica`].
    is_replica: bool,
}

impl Log {
    pub fn dir(&self) -> PathBuf {
        self.files.dir()
    }

    /// The id of the topic, if `partition.metadata` or the owner has supplied it.
    #[cfg(test)]
    pub(crate) fn topic_id(&self) -> Option<Uuid> {
        self.topic_id
    }

    pub fn config(&self) -> &LogConfig {
        &self.config
    }

    /// Replaces the configuration; the next append and the next retention pass obey it.
    pub fn set_config(&mut self, config: LogConfig) {
        if !config.compact {
            // No more records may be removed because of their key.
            self.abort_cleaning();
        }
        if config.tiering.is_some() != self.config.tiering.is_some() {
            self.give_up_remote();
        }
        self.config = config;
        self.store_history_if_compacted();
    }

    /// Returns the first offset that may be read.
    pub fn log_start_offset(&self) -> i64 {
        self.log_start_offset
    }

    /// Returns the offset after the last record.
    pub fn log_end_offset(&self) -> i64 {
        self.log_end_offset
    }

    /// Returns the offset below which all records are synced.
    pub fn flushed_end_offset(&self) -> i64 {
        self.durability.flushed_end_offset
    }

    /// Returns the offset below which the records and their leader epochs are synced.
    pub fn recovery_point(&self) -> i64 {
        self.durability.recovery_point.min(self.durability.unsynced_deletion.unwrap_or(i64::MAX))
    }

    /// Returns the high watermark that the partition last set; at first, the log start offset.
    pub fn high_watermark(&self) -> i64 {
        self.high_watermark
    }

    pub fn epochs(&self) -> &EpochCache {
        &self.epochs
    }

    /// Returns the epoch of the newest batch or leader.
    pub fn latest_epoch(&self) -> Option<i32> {
        self.epochs.latest_epoch()
    }

    /// Returns where `epoch` ends; see [`EpochCache::end_offset_for`].
    pub fn end_offset_for_epoch(&self, epoch: i32) -> Option<OffsetAndEpoch> {
        self.epochs.end_offset_for(epoch, self.log_end_offset)
    }

    /// Returns the state of each known producer, ordered by producer id.
    pub fn producers(&self) -> impl Iterator<Item = &ProducerStateEntry> {
        self.producers.producers()
    }

    pub fn producer(&self, producer_id: i64) -> Option<&ProducerStateEntry> {
        self.producers.get(producer_id)
    }

    /// Returns the total size of the segments in bytes.
    pub fn size(&self) -> u64 {
        self.segments.iter().map(|segment| segment.size()).sum()
    }

    /// Returns the base offset of the segment that is being written.
    pub fn active_segment_base_offset(&self) -> i64 {
        self.segments.last().map_or(0, |s| s.base_offset)
    }

    /// Returns the bound for read_committed readers: the first offset of an undecided transaction, or of a decided one
    /// whose marker is not replicated, else the high watermark.
    pub fn last_stable_offset(&self) -> i64 {
        match self.producers.first_unstable_offset() {
            Some(first) => first.max(self.log_start_offset).min(self.high_watermark),
            None => self.high_watermark,
        }
    }

    /// Sets the high watermark, clamped to the log's offsets, and returns the new value.
    pub fn set_high_watermark(&mut self, high_watermark: i64) -> i64 {
        let clamped = high_watermark.max(self.local_start_offset()).min(self.log_end_offset);
        if clamped != self.high_watermark {
            self.high_watermark = clamped;
            self.producers.on_high_watermark(clamped);
            self.snapshot = None;
            self.check_after_change();
        }
        clamped
    }

    /// Sets the high watermark without any check, for simulations that plant a bug.
    pub fn misplace_high_watermark(&mut self, high_watermark: i64) {
        self.high_watermark = high_watermark;
        self.snapshot = None;
    }

    /// Returns a view of the log for readers. It is cached until the log changes.
    pub fn snapshot(&mut self) -> Arc<LogSnapshot> {
        if let Some(snapshot) = &self.snapshot {
            return snapshot.clone();
        }
        let snapshot = Arc::new(self.new_snapshot());
        self.snapshot = Some(snapshot.clone());
        snapshot
    }

    fn new_snapshot(&self) -> LogSnapshot {
        LogSnapshot {
            segments: self.segments.clone(),
            active_size: self.active.size,
            tail: self.tail.clone(),
            unread: self.unread.clone(),
            log_start_offset: self.log_start_offset,
            local_start_offset: self.local_start_offset(),
            log_end_offset: self.log_end_offset,
            high_watermark: self.high_watermark,
            last_stable_offset: self.last_stable_offset(),
            epochs: self.epochs.clone(),
            lost: self.integrity.share_lost(),
            deleted_prefix: self.deleted_prefix(),
            compaction: self.compaction.history.report,
            generation: self.generation,
        }
    }

    /// Takes the syncs and removals that the log has asked for.
    pub fn take_effects(&mut self) -> Vec<LogEffect> {
        std::mem::take(&mut self.effects)
    }

    /// Returns the check for appending a transactional batch that begins with `sequence`. With [`TxnCheck::Guarded`]
    /// the coordinator has to agree first.
    pub fn start_verification(
        &mut self,
        producer: Producer,
        sequence: i32,
        bumps_epoch: bool,
        now: Now,
    ) -> Result<TxnCheck, AppendError> {
        self.producers.start_verification(producer, sequence, bumps_epoch, now.wall_ms)
    }

    /// Forgets producers that have been inactive for `producer.id.expiration.ms`.
    pub fn remove_expired_producers(&mut self, now: Now) {
        self.producers.remove_expired(now.wall_ms);
    }

    pub fn producer_count(&self) -> usize {
        self.producers.producers().len()
    }

    /// Forgets the producers that were inactive longest until `kept` are left, but none with an open transaction.
    pub fn forget_producers_beyond(&mut self, kept: usize) {
        self.producers.forget_beyond(kept);
    }

    /// Sets `producer.id.expiration.ms`.
    pub fn set_producer_id_expiration_ms(&mut self, ms: i64) {
        self.producers.set_expiration_ms(ms);
    }

    /// Closes files and frees memory of a log that is not in use. The next use opens what it needs. Flush the log
    /// first, because a write-back error of a closed file can be missed.
    pub fn release_idle(&mut self) {
        self.active.file = None;
        self.segments.iter().for_each(|segment| segment.end_hold(segment.hold()));
        self.release_synced();
    }

    /// As [`Self::release_idle`], but the files with unsynced records stay open.
    pub(crate) fn release_synced(&mut self) {
        if self.durability.flushed_end_offset >= self.log_end_offset {
            self.active.file = None;
        }
        self.tail.clear();
        for segment in self.segments.iter() {
            segment.close_files();
        }
    }

    /// Fails if another program has deleted or replaced the segment that is being written. Appends to it would still
    /// succeed, and their records would be gone after a restart.
    pub fn check_active_file(&self) -> Result<(), StorageError> {
        if !self.active.file.as_ref().is_some_and(|file| file.is_deleted()) {
            return Ok(());
        }
        let segment = self.active_segment()?;
        match self.files.storage.open(&self.files.path(&segment.log_name()), OpenMode::Read) {
            // Some network file systems make every file look deleted.
            Ok(file) if file.is_deleted() => Ok(()),
            Err(error) if error.kind() != ErrorKind::NotFound => Err(segment.error(error)),
            _ => {
                Err(segment
                    .error(io::Error::new(ErrorKind::NotFound, "another program has deleted or replaced the file")))
            }
        }
    }

    fn last_batches(&mut self) -> LastBatches<'_> {
        LastBatches { producers: &mut self.producers, segments: &self.segments, label: &self.label }
    }

    fn active_segment(&self) -> Result<Arc<Segment>, StorageError> {
        self.segments.last().cloned().ok_or_else(|| StorageError::Offline { path: self.files.dir() })
    }

    fn active_file(&mut self) -> Result<Arc<dyn File>, StorageError> {
        if let Some(file) = &self.active.file {
            return Ok(file.clone());
        }
        let segment = self.active_segment()?;
        let file = segment.log_file().map_err(|e| segment.error(e))?;
        self.active.file = Some(file.clone());
        Ok(file)
    }

    /// Rejects all further changes until another process opens the log, because the state in memory may be ahead of the
    /// disk.
    pub fn take_offline(&mut self) {
        self.abort_cleaning();
        self.health.is_offline = true;
        self.health.may_reopen = false;
    }

    /// Whether an earlier error has taken the log offline.
    pub fn is_offline(&self) -> bool {
        self.health.is_offline
    }

    /// Whether the log is offline only because a transient error interrupted a change. What was written is
    /// not in doubt then, and this process may open the log again.
    pub fn may_reopen(&self) -> bool {
        self.health.is_offline && self.health.may_reopen
    }

    /// Returns the offset after a batch at `base_offset`. Fails if that is above [`MAX_OFFSET`].
    fn end_after(&self, base_offset: i64, last_offset_delta: i32) -> Result<i64, AppendError> {
        match base_offset.checked_add(i64::from(last_offset_delta) + 1) {
            Some(end @ ..=MAX_OFFSET) => Ok(end),
            _ => Err(AppendError::OffsetOverflow { dir: self.label.clone(), offset: base_offset }),
        }
    }

    fn check_online(&self) -> Result<(), StorageError> {
        if self.health.is_offline { Err(StorageError::Offline { path: self.files.dir() }) } else { Ok(()) }
    }
}
