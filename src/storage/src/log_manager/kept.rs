//! The logs of deleted topics, while `ottla undelete` can bring them back.
//!
//! A kept log's directory is named like any that is to be removed, so Kafka and earlier releases remove it. The name
//! has the deleted topic's id. The checkpoints no longer list the log, so its offsets are in a file of its own.
//!
//! The states of a kept log:
//!
//! | state | entered by | on disk |
//! |---|---|---|
//! | kept | [`KeptLog::of_open`], [`KeptLog::of_closed`] | renamed, with its offsets in a [`Closed`]. Its records may be unsynced |
//! | sealed | [`KeptLog::seal`], or any other clean close | it needs no recovery ([`Closed::is_synced`]) |
//! | yielded | a shortage of disk space, if the topic is tiered | its segments are only in the store ([`KeptLog::has_yielded`]) |
//! | adopted | [`KeptLog::adopt`] | the log of a partition of the restored topic, under the usual name |
//! | given up | [`KeptLog::give_up`] | renamed as a log that is to be removed |
//!
//! The rename that keeps a log is durable after [`super::LogManager::settle_gone`], which syncs the log directory and
//! drops the log from the checkpoints. A [`KnownLog`] is what those checkpoints say about a log that is not kept.
//!
//! `outlook` says what retention would do after a restore, `trim` removes what a restore has given up, `shortage` says
//! how much the logs have to yield, and `tiered` rebuilds a log that has yielded from remote storage.
//!
//! Invariants
//! - A kept log is never partly removed: [`KeptLog::give_up`] renames it first.
//! - A log is reported as intact only if it was opened, and reaches the end that its last owner has recorded.
//! - A sealed log is closed cleanly, however small it is. A recovery would truncate a corrupt last batch.
//! - After a crash in [`KeptLog::adopt`], the log is either still kept or the new partition's.

mod outlook;
mod shortage;
#[cfg(test)]
mod tests;
mod tiered;
mod trim;

pub use outlook::Outlook;
pub use shortage::Shortage;
pub use tiered::RemoteEnd;
pub use trim::Trimmed;

use super::KnownLog;
use super::found::has_no_segment;
use crate::log::topic_id::write_topic_id;
use crate::log::{Log, LogConfig, LogError, OpenParams, StorageError};
use crate::log_dirs::names::{DirKind, kept_dir_name, log_dir_name, suffixed_dir_name};
use ottla_base::clock::Now;
use ottla_base::ids::{Uuid, uuid_to_text};
use ottla_base::rng::Rng;
use ottla_disk::{OpenMode, Storage};
use ottla_metadata::MetadataImage;
use ottla_metadata::notes::deletions::{Deletion, Fate};
use ottla_metadata::requests::undelete::{KeptLogReport, OpenTransaction};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The file with a kept log's [`Closed`].
pub const CLOSED: &str = ".ottla-closed";

/// A kept log. One owner at a time may call its methods.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeptLog {
    /// The id of the deleted topic.
    pub topic_id: Uuid,
    pub index: i32,
    /// The index of the log directory.
    pub directory: usize,
    /// The log's own directory.
    pub path: PathBuf,
}

/// What a kept log is opened with.
#[derive(Debug)]
pub struct Opening<'a> {
    pub storage: &'a Arc<dyn Storage>,
    pub config: LogConfig,
    /// It supplies the settings that are not offsets.
    pub params: OpenParams,
    pub now: Now,
}

/// Why a broker still needs a kept log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose<'a> {
    /// This topic can be undeleted. The log may yield to a shortage of disk space.
    Undelete(&'a Deletion),
    /// The log may be the broker's best copy of a restored partition, because a new one may be empty. It never yields.
    Adoption,
    /// The metadata may lag, or come from a backup. The log stays until its own expiry, and may yield.
    Unknown,
    /// The log is to be removed.
    None,
}

/// The state of a log when it left service.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Closed {
    pub log_start_offset: i64,
    pub recovery_point: i64,
    pub high_watermark: i64,
    pub cleaned_offset: i64,
    /// `None` if the log may have lost records before its deletion.
    pub end_offset: Option<i64>,
    /// Whether the log has been closed cleanly since, so that it needs no recovery.
    pub is_synced: bool,
    /// When the log is removed if the metadata does not know its topic.
    pub expires_ms: i64,
}

impl Closed {
    pub fn of_open(log: &Log, cleaned_offset: i64, expires_ms: i64) -> Closed {
        Closed {
            log_start_offset: log.log_start_offset(),
            recovery_point: log.recovery_point(),
            high_watermark: log.high_watermark(),
            cleaned_offset,
            end_offset: (!log.is_offline()).then(|| log.log_end_offset()),
            is_synced: false,
            expires_ms,
        }
    }

    /// Describes a log that is not open.
    pub fn of_known(known: &KnownLog, cleaned_offset: i64, expires_ms: i64) -> Closed {
        let KnownLog { log_start_offset, recovery_point, high_watermark, clean, was_missing, .. } = *known;
        let end_offset = (clean && !was_missing).then_some(recovery_point.max(high_watermark));
        Closed {
            log_start_offset,
            recovery_point,
            high_watermark,
            cleaned_offset,
            end_offset,
            is_synced: clean,
            expires_ms,
        }
    }

    /// Returns what the log is opened with in `directory`.
    pub fn known(&self, directory: usize) -> KnownLog {
        let Closed { log_start_offset, recovery_point, high_watermark, is_synced: clean, .. } = *self;
        KnownLog { directory, log_start_offset, recovery_point, high_watermark, clean, ..KnownLog::default() }
    }

    fn text(&self, topic_id: Uuid) -> String {
        let Closed { log_start_offset: start, recovery_point, high_watermark, cleaned_offset: cleaned, .. } = self;
        let (id, end, synced) = (uuid_to_text(topic_id), self.end_offset.unwrap_or(-1), i64::from(self.is_synced));
        let line =
            format!("{id} {start} {recovery_point} {high_watermark} {cleaned} {end} {synced} {}", self.expires_ms);
        format!("{line} {:08x}\n", crc32c::crc32c(line.as_bytes()))
    }

    fn parse(text: &str, topic_id: Uuid) -> Option<Closed> {
        let numbers = text.split(' ').skip(1).take(7).map(|word| word.parse().ok()).collect::<Option<Vec<i64>>>()?;
        let [log_start_offset, recovery_point, high_watermark, cleaned_offset, end, synced, expires_ms] = numbers[..]
        else {
            return None;
        };
        let (end_offset, is_synced) = ((end >= 0).then_some(end), synced == 1);
        let closed = Closed {
            log_start_offset,
            recovery_point,
            high_watermark,
            cleaned_offset,
            end_offset,
            is_synced,
            expires_ms,
        };
        // This checks the id and the checksum.
        (closed.text(topic_id) == text).then_some(closed)
    }
}

/// Whether the [`CLOSED`] file that is about to be replaced would survive a power cut.
#[derive(Clone, Copy)]
enum OldState {
    Unsynced,
    MaybeSynced,
}

impl KeptLog {
    /// Takes an open log out of service, without a sync. Call [`super::LogManager::settle_gone`] afterwards, and later
    /// [`Self::seal`].
    pub fn of_open(
        storage: &dyn Storage,
        log: &mut Log,
        (topic, index): (&str, i32),
        topic_id: Uuid,
        directory: usize,
        closed: Closed,
    ) -> Result<KeptLog, LogError> {
        let write = |path: PathBuf| {
            let file = storage.open(&path, OpenMode::Create)?;
            file.set_len(0)?;
            file.write_all_at(closed.text(topic_id).as_bytes(), 0)
        };
        // Without the file, the log merely does not count as intact.
        let _ = write(log.dir().join(CLOSED));
        log.remove_replica(topic_id, &kept_dir_name(topic, index, topic_id))?;
        Ok(KeptLog { topic_id, index, directory, path: log.dir() })
    }

    /// Renames a log of the log directory `dir` that is not open. Call [`super::LogManager::settle_gone`] afterwards.
    pub fn of_closed(
        storage: &dyn Storage,
        dir: &Path,
        (topic, index): (&str, i32),
        topic_id: Uuid,
        directory: usize,
        closed: Closed,
    ) -> Result<KeptLog, StorageError> {
        let from = dir.join(log_dir_name(topic, index));
        // Without the file, the log merely does not count as intact.
        let _ = storage.write_atomically(&from.join(CLOSED), closed.text(topic_id).as_bytes());
        let path = dir.join(kept_dir_name(topic, index, topic_id));
        storage.rename(&from, &path).map_err(|error| StorageError::new(from, error))?;
        Ok(KeptLog { topic_id, index, directory, path })
    }

    /// Closes `log`, which is from [`Self::of_open`], cleanly. Blocks for as long as the disk takes. The log must not
    /// be used again.
    pub fn seal(&self, storage: &dyn Storage, log: &mut Log, now: Now) -> Result<(), StorageError> {
        // Nothing relies on the old id in that file, and `adopt` replaces it.
        log.skip_topic_id_sync();
        self.close(storage, log, OldState::Unsynced, now)
    }

    /// Closes `log` cleanly, and records the outcome in its state.
    fn close(&self, storage: &dyn Storage, log: &mut Log, old: OldState, now: Now) -> Result<(), StorageError> {
        let synced = log.close_clean(now);
        log.detach_segments();
        let closed = self.closed(storage)?;
        let sealed = match &synced {
            Ok(()) => Closed { recovery_point: log.recovery_point(), is_synced: true, ..closed },
            Err(error) if error.passes() => closed,
            // After a failed sync, the page cache may show records that the disk does not have.
            Err(_) => Closed { end_offset: None, ..closed },
        };
        let (path, text) = (self.path.join(CLOSED), sealed.text(self.topic_id));
        let written = match (old, &synced) {
            // Only a successful close is sure to have synced the file's directory entry.
            (OldState::Unsynced, Ok(())) => overwrite_unsynced(storage, &path, text.as_bytes()),
            _ => storage.write_atomically(&path, text.as_bytes()),
        };
        synced.and(written.map_err(|error| StorageError::new(path, error)))
    }

    /// Reads the log's state. If that is missing or corrupt, all segments are recovered: the usual cause is a power cut
    /// before [`Self::seal`], so any of them may be unsynced.
    pub fn closed(&self, storage: &dyn Storage) -> Result<Closed, StorageError> {
        self.read_closed(storage, CLOSED)
    }

    fn read_closed(&self, storage: &dyn Storage, name: &str) -> Result<Closed, StorageError> {
        let path = self.path.join(name);
        let bytes = match storage.read(&path) {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            read => read.map_err(|error| StorageError::new(path, error))?,
        };
        let unknown = Closed { expires_ms: i64::MAX, ..Closed::default() };
        Ok(Closed::parse(&String::from_utf8_lossy(&bytes), self.topic_id).unwrap_or(unknown))
    }

    /// Returns what `broker` needs the log for. `is_open` says whether it has opened this partition of a topic id.
    pub fn purpose<'a>(&self, image: &'a MetadataImage, broker: i32, is_open: impl Fn(Uuid) -> bool) -> Purpose<'a> {
        match image.fate(self.topic_id) {
            Fate::Kept(deletion) => Purpose::Undelete(deletion),
            Fate::Restored(topic) => match topic.partition(self.index) {
                Some(it) if it.isr.contains(&broker) && is_open(topic.id) => Purpose::None,
                Some(it) if it.replicas.contains(&broker) => Purpose::Adoption,
                _ => Purpose::None,
            },
            Fate::Erased => Purpose::None,
            Fate::Unknown => Purpose::Unknown,
        }
    }

    /// Whether the log still has a segment. It may have yielded them, or an operator may have removed its files.
    pub fn exists(&self, storage: &dyn Storage) -> bool {
        let is_half_rebuilt = self.has_yielded(storage) && !storage.exists(&self.path.join(CLOSED));
        storage.exists(&self.path) && !has_no_segment(storage, &self.path, 0) && !is_half_rebuilt
    }

    /// Returns the size of the segments in bytes.
    pub fn size(&self, storage: &dyn Storage) -> u64 {
        let files = storage.read_dir(&self.path).unwrap_or_default();
        files.iter().filter(|file| file.name.ends_with(".log")).map(|file| file.len).sum()
    }

    /// Opens the log, and recovers it if necessary. Precondition: it [exists](Self::exists).
    fn open(&self, opening: &Opening<'_>, closed: Closed) -> Result<Log, LogError> {
        let params = OpenParams {
            clean_shutdown: closed.is_synced,
            recovery_point: closed.recovery_point,
            log_start_offset: closed.log_start_offset,
            high_watermark: closed.high_watermark,
            cleaned_offset: closed.cleaned_offset,
            ..opening.params.clone()
        };
        let mut log = Log::open(Arc::clone(opening.storage), &self.path, opening.config.clone(), params, opening.now)?;
        log.set_high_watermark(closed.high_watermark);
        Ok(log)
    }

    /// Closes a log that [`Self::open`] has opened with `closed`.
    fn close_again(&self, opening: &Opening<'_>, mut log: Log, closed: Closed) -> Result<(), StorageError> {
        if closed.is_synced {
            log.close_clean(opening.now)
        } else {
            self.close(&**opening.storage, &mut log, OldState::MaybeSynced, opening.now)
        }
    }

    fn write_closed(&self, storage: &dyn Storage, name: &str, closed: Closed) -> Result<(), StorageError> {
        let path = self.path.join(name);
        storage.write_atomically(&path, closed.text(self.topic_id).as_bytes()).map_err(|it| StorageError::new(path, it))
    }

    /// Opens the log, closes it again, and describes it as one of the deleted topic `topic_id`.
    /// Precondition: the log [exists](Self::exists), and is
    /// [trimmed](Self::trim).
    pub fn report(
        &self,
        topic_id: Uuid,
        opening: &Opening<'_>,
        outlook: &Outlook<'_>,
    ) -> Result<KeptLogReport, LogError> {
        let closed = self.closed(&**opening.storage)?;
        let log = self.open(opening, closed)?;
        let open_transactions = log.producers().filter_map(|entry| {
            let (producer_id, producer_epoch) = (entry.producer_id, entry.producer_epoch);
            Some(OpenTransaction { producer_id, producer_epoch, first_offset: entry.current_txn_first_offset? })
        });
        // A predecessor's log was never in service for this topic.
        let end_offset = closed.end_offset.filter(|_| self.topic_id == topic_id);
        let is_intact = end_offset.is_some_and(|end| end <= log.log_end_offset()) && log.lost().is_empty();
        let (expired, expiring) = outlook.of(&log, opening.now)?;
        let report = KeptLogReport {
            is_intact,
            lost: log.lost().count(),
            high_watermark: closed.high_watermark,
            end: log.reported_end(),
            open_transactions: open_transactions.collect(),
            deleted_prefix: log.deleted_prefix().map(|prefix| (prefix.end_offset, prefix.leader_epoch)),
            expired,
            expiring,
            is_from_store: !is_intact && self.has_yielded(&**opening.storage),
        };
        self.close_again(opening, log, closed)?;
        Ok(report)
    }

    /// Makes this the log of a partition of the restored topic. Precondition: the checkpoints have the offsets of
    /// [`Self::closed`] under the new name.
    pub fn adopt(&self, storage: &dyn Storage, topic: &str, topic_id: Uuid) -> Result<(), StorageError> {
        self.forget_yielding(storage)?;
        write_topic_id(storage, &self.path, topic_id)?;
        let live = self.path.with_file_name(log_dir_name(topic, self.index));
        storage.rename(&self.path, &live).map_err(|error| StorageError::new(&self.path, error))?;
        // Records must not be appended to a directory that a power cut could rename back.
        let dir = live.parent().unwrap_or(&live);
        storage.sync_dir(dir).map_err(|error| StorageError::of_sync(dir, error))?;
        // A file that stays is harmless, because it names the old topic id.
        let _ = storage.remove_file(&live.join(CLOSED));
        Ok(())
    }

    /// Renames the log as one that is to be removed, and returns its new path. Sync the log directory before removing
    /// it.
    pub fn give_up(&self, storage: &dyn Storage, rng: &mut Rng) -> Result<PathBuf, StorageError> {
        let path = self.path.with_file_name(suffixed_dir_name("deleted", self.index, DirKind::Delete, rng));
        match storage.rename(&self.path, &path) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(StorageError::new(&self.path, error)),
            _ => Ok(path),
        }
    }
}

/// Replaces and syncs a file whose content was never synced, but whose directory entry is. A power cut could tear the
/// old content too, so an atomic write would protect nothing.
fn overwrite_unsynced(storage: &dyn Storage, path: &Path, content: &[u8]) -> io::Result<()> {
    let file = match storage.open(path, OpenMode::ReadWrite) {
        Err(error) if error.kind() == ErrorKind::NotFound => return storage.write_atomically(path, content),
        opened => opened?,
    };
    // Write before truncating, so that a killed process does not leave an empty file.
    file.write_all_at(content, 0)?;
    if file.len()? > content.len() as u64 {
        file.set_len(content.len() as u64)?;
    }
    file.sync()
}

/// Returns the topic ids under which a broker may keep a log of the topic `id`, that with the latest records first.
pub fn lineage(image: &MetadataImage, id: Uuid) -> impl Iterator<Item = Uuid> {
    std::iter::once(id).chain(image.predecessors(id).map(|deletion| deletion.id))
}

/// Returns until when `broker` keeps its log of a deleted partition, or `None` if it does not keep it.
pub fn expiry_of(image: &MetadataImage, (topic_id, index): (Uuid, i32), broker: i32) -> Option<i64> {
    match image.fate(topic_id) {
        Fate::Kept(deletion) => Some(deletion.expires_ms),
        Fate::Restored(topic) => topic.partition(index)?.replicas.contains(&broker).then_some(i64::MAX),
        Fate::Erased | Fate::Unknown => None,
    }
}
