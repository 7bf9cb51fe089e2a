//! The logs of deleted topics, while `ottla undelete` can bring them back.
//!
//! A kept log's directory is named like any that is to be removed, so Kafka and earlier releases remove it. The name
//! has the deleted topic's id. The checkpoints no longer list the log, so its offsets are in a file of its own.
//!
//! Invariants
//! - A kept log is never partly removed: [`KeptLog::give_up`] renames it first.
//! - A log is reported as intact only if it was opened, and reaches the end that its last owner has recorded.
//! - A sealed log is closed cleanly, however small it is. A recovery would truncate a corrupt last batch.
//! - After a crash in [`KeptLog::adopt`], the log is either still kept or the new partition's.

use super::KnownLog;
use super::found::has_no_segment;
use crate::log::topic_id::write_topic_id;
use crate::log::{Log, LogConfig, LogError, OpenParams, StorageError};
use crate::log_dirs::names::{DirKind, kept_dir_name, log_dir_name, suffixed_dir_name};
use crate::log_dirs::space::Volume;
use ottla_base::clock::Now;
use ottla_base::ids::{Uuid, uuid_to_text};
use ottla_base::rng::Rng;
use ottla_disk::{OpenMode, Space, Storage};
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
        let path = self.path.join(CLOSED);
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

    /// Whether the log still has a segment. An operator may have removed its files.
    pub fn exists(&self, storage: &dyn Storage) -> bool {
        storage.exists(&self.path) && !has_no_segment(storage, &self.path, 0)
    }

    /// Returns the size of the segments in bytes.
    pub fn size(&self, storage: &dyn Storage) -> u64 {
        let files = storage.read_dir(&self.path).unwrap_or_default();
        files.iter().filter(|file| file.name.ends_with(".log")).map(|file| file.len).sum()
    }

    /// Whether the log has records although its partition was restored as empty, into the topic `topic_id`. It must
    /// not be adopted then, because nobody would end its open transactions.
    pub fn is_given_up(&self, storage: &dyn Storage, image: &MetadataImage, topic_id: Uuid) -> bool {
        image.inheritance(topic_id, self.index).is_none() && self.size(storage) > 0
    }

    /// Opens the log, recovers it if necessary, closes it again, and describes it as one of the deleted topic
    /// `topic_id`. `params` supplies the settings that are not offsets. Precondition: it [exists](Self::exists).
    pub fn report(
        &self,
        topic_id: Uuid,
        storage: &Arc<dyn Storage>,
        config: LogConfig,
        params: OpenParams,
        now: Now,
    ) -> Result<KeptLogReport, LogError> {
        let closed = self.closed(&**storage)?;
        let params = OpenParams {
            clean_shutdown: closed.is_synced,
            recovery_point: closed.recovery_point,
            log_start_offset: closed.log_start_offset,
            high_watermark: closed.high_watermark,
            cleaned_offset: closed.cleaned_offset,
            ..params
        };
        let mut log = Log::open(Arc::clone(storage), &self.path, config, params, now)?;
        log.set_high_watermark(closed.high_watermark);
        let open_transactions = log.producers().filter_map(|entry| {
            let (producer_id, producer_epoch) = (entry.producer_id, entry.producer_epoch);
            Some(OpenTransaction { producer_id, producer_epoch, first_offset: entry.current_txn_first_offset? })
        });
        // A predecessor's log was never in service for this topic.
        let end_offset = closed.end_offset.filter(|_| self.topic_id == topic_id);
        let report = KeptLogReport {
            is_intact: end_offset.is_some_and(|end| end <= log.log_end_offset()) && log.lost().is_empty(),
            lost: log.lost().count(),
            high_watermark: closed.high_watermark,
            end: log.reported_end(),
            open_transactions: open_transactions.collect(),
            deleted_prefix: log.deleted_prefix().map(|prefix| (prefix.end_offset, prefix.leader_epoch)),
            expired: log.expired(now)?,
        };
        if closed.is_synced {
            log.close_clean(now)?;
        } else {
            self.close(&**storage, &mut log, OldState::MaybeSynced, now)?;
        }
        Ok(report)
    }

    /// Makes this the log of a partition of the restored topic. Precondition: the checkpoints have the offsets of
    /// [`Self::closed`] under the new name.
    pub fn adopt(&self, storage: &dyn Storage, topic: &str, topic_id: Uuid) -> Result<(), StorageError> {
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

/// Returns how many bytes the kept logs on a volume have to give up. They leave `free_percent` of it free, and twice
/// its margin.
pub fn bytes_to_yield(space: Space, margin_bytes: Option<u64>, free_percent: u8) -> u64 {
    let share = (space.total_bytes / 100).saturating_mul(free_percent.into());
    share.max(Volume::of(space, margin_bytes).margin_bytes.saturating_mul(2)).saturating_sub(space.usable_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::{AppendBatch, AppendOrigin, AppendRequest, TxnCheck};
    use crate::log_dirs::names::kept_topic_id;
    use ottla_disk::SimStorage;
    use ottla_record::batch::BatchBuilder;

    const OLD: Uuid = Uuid::from_u128(0x0123_4567_89ab_cdef_0123_4567_89ab_cdef);
    const NEW: Uuid = Uuid::from_u128(0xfedc_ba98_7654_3210_fedc_ba98_7654_3210);
    const NOW: Now = Now { mono_ms: 0, wall_ms: 1_700_000_000_000, ahead_ms: 0 };
    const RECORDS: i64 = 20;

    /// With the first of these, a log has several segments. With the second, it has one.
    const SEGMENT_BYTES: [u32; 2] = [2_000, 1 << 20];

    /// Returns a log with unsynced records that has just been kept.
    fn kept(disk: &SimStorage, segment_bytes: u32) -> (KeptLog, Log) {
        disk.create_dir_all(Path::new("/d")).unwrap();
        disk.sync_dir(Path::new("/")).unwrap();
        let params = OpenParams { topic_id: Some(OLD), ..OpenParams::default() };
        let config = LogConfig { segment_bytes, ..LogConfig::default() };
        let mut log = Log::open(Arc::new(disk.clone()), Path::new("/d/t-0"), config, params, NOW).unwrap();
        for _ in 0..RECORDS {
            let bytes = BatchBuilder::new(0).append_kv(NOW.wall_ms, None, Some(&[7; 500][..])).build().unwrap();
            let batches = &[AppendBatch::new(&bytes).unwrap()];
            let request = AppendRequest { batches, origin: AppendOrigin::Client, txn: TxnCheck::None };
            assert!(log.append_group(&[request], 0, NOW)[0].is_ok());
        }
        log.set_high_watermark(RECORDS);
        let closed = Closed::of_open(&log, 0, 0);
        let kept = KeptLog::of_open(disk, &mut log, ("t", 0), OLD, 0, closed).unwrap();
        disk.sync_dir(Path::new("/d")).unwrap();
        (kept, log)
    }

    fn report(disk: &SimStorage, kept: &KeptLog) -> Option<KeptLogReport> {
        let storage: Arc<dyn Storage> = Arc::new(disk.clone());
        kept.exists(disk).then(|| kept.report(OLD, &storage, LogConfig::default(), OpenParams::default(), NOW).unwrap())
    }

    #[test]
    fn a_log_that_a_power_cut_has_shortened_is_never_intact() {
        let mut shortened = 0;
        for seed in 0..100 {
            let disk = SimStorage::new();
            let (kept, log) = kept(&disk, SEGMENT_BYTES[seed as usize % 2]);
            drop(log);
            disk.crash(&mut Rng::from_seed(seed));
            // The first report seals the log, which must not make it look complete.
            for _ in 0..2 {
                let report = report(&disk, &kept).unwrap_or_default();
                assert!(!report.is_intact || report.end.offset == RECORDS, "seed {seed}: {report:?}");
                assert_eq!(report.lost, 0, "seed {seed}: unsynced segments are truncated, and raise no alarm");
                shortened += usize::from(report.end.offset < RECORDS);
            }
        }
        assert!(shortened > 0);
    }

    #[test]
    fn a_sealed_log_survives_a_power_cut_at_each_step_of_its_adoption() {
        for (step, segment_bytes) in (0..20).flat_map(|step| SEGMENT_BYTES.map(|bytes| (step, bytes))) {
            let disk = SimStorage::new();
            let (kept, mut log) = kept(&disk, segment_bytes);
            kept.seal(&disk, &mut log, NOW).unwrap();
            drop(log);
            let known = kept.closed(&disk).unwrap().known(0);
            disk.fail_at(disk.ops() + step, ErrorKind::Other);
            let _ = kept.adopt(&disk, "u", NEW);
            disk.calm();
            disk.crash(&mut Rng::from_seed(step));
            if let Some(report) = report(&disk, &kept) {
                assert!(report.is_intact, "step {step}");
                kept.adopt(&disk, "u", NEW).unwrap();
            }
            let (config, params) = (LogConfig::default(), OpenParams::default());
            let log = known.open(Arc::new(disk.clone()), Path::new("/d/u-0"), NEW, config, params, NOW).unwrap();
            assert_eq!((log.log_end_offset(), log.high_watermark()), (RECORDS, RECORDS), "step {step}");
        }
    }

    #[test]
    fn a_sealed_log_stays_intact_through_power_cuts_and_reports() {
        for seed in 0..100 {
            let disk = SimStorage::new();
            let (kept, mut log) = kept(&disk, SEGMENT_BYTES[seed as usize % 2]);
            let end = log.reported_end();
            kept.seal(&disk, &mut log, NOW).unwrap();
            drop(log);
            let mut rng = Rng::from_seed(seed);
            for _ in 0..3 {
                disk.crash(&mut rng);
                let report = report(&disk, &kept).unwrap();
                assert!(report.is_intact && report.end == end, "seed {seed}: {report:?}");
            }
        }
    }

    #[test]
    fn a_power_cut_at_each_step_of_sealing_leaves_no_short_log_intact() {
        for segment_bytes in SEGMENT_BYTES {
            for step in 0..10_000 {
                let disk = SimStorage::new();
                let (kept, mut log) = kept(&disk, segment_bytes);
                disk.stop_at(disk.ops() + step);
                let is_sealed = kept.seal(&disk, &mut log, NOW).is_ok();
                drop(log);
                disk.crash(&mut Rng::from_seed(step));
                disk.calm();
                let report = report(&disk, &kept).unwrap_or_default();
                assert!(!report.is_intact || report.end.offset == RECORDS, "step {step}: {report:?}");
                if is_sealed {
                    assert!(report.is_intact, "step {step}: {report:?}");
                    break;
                }
            }
        }
    }

    #[test]
    fn a_report_keeps_the_bytes_and_the_offset_of_a_corrupt_last_batch() {
        let disk = SimStorage::new();
        let (kept, mut log) = kept(&disk, SEGMENT_BYTES[1]);
        kept.seal(&disk, &mut log, NOW).unwrap();
        drop(log);
        let size = kept.size(&disk);
        disk.flip_bit(&kept.path.join("00000000000000000000.log"), size - 10, 0).unwrap();
        assert_eq!((report(&disk, &kept).unwrap().end.offset, kept.size(&disk)), (RECORDS, size));
    }

    #[test]
    fn a_log_is_adopted_although_a_power_cut_has_emptied_its_topic_id() {
        let disk = SimStorage::new();
        let (kept, mut log) = kept(&disk, SEGMENT_BYTES[1]);
        kept.seal(&disk, &mut log, NOW).unwrap();
        drop(log);
        disk.write_atomically(&kept.path.join("partition.metadata"), b"").unwrap();
        assert!(report(&disk, &kept).unwrap().is_intact);
        let known = kept.closed(&disk).unwrap().known(0);
        kept.adopt(&disk, "u", NEW).unwrap();
        let (config, params) = (LogConfig::default(), OpenParams::default());
        let log = known.open(Arc::new(disk), Path::new("/d/u-0"), NEW, config, params, NOW).unwrap();
        assert_eq!(log.log_end_offset(), RECORDS);
    }

    #[test]
    fn only_a_kept_logs_name_has_its_topic_id() {
        let disk = SimStorage::new();
        let (kept, _) = kept(&disk, SEGMENT_BYTES[0]);
        assert_eq!(kept_topic_id(&kept.path), Some(OLD));
        assert_eq!(kept_topic_id(&kept.give_up(&disk, &mut Rng::from_seed(1)).unwrap()), None);
    }

    #[test]
    fn a_state_that_is_corrupt_or_of_another_topic_is_ignored() {
        let closed = Closed { log_start_offset: 5, end_offset: Some(9), is_synced: true, ..Closed::default() };
        let text = closed.text(OLD);
        assert_eq!(Closed::parse(&text, OLD), Some(closed));
        assert_eq!([Closed::parse(&text, NEW), Closed::parse(&text.replace(" 5 ", " 6 "), OLD)], [None; 2]);
    }

    #[test]
    fn kept_logs_leave_their_share_of_the_volume_and_twice_its_margin_free() {
        let over = |usable_bytes, percent| bytes_to_yield(Space { total_bytes: 1000, usable_bytes }, Some(10), percent);
        assert_eq!([over(150, 15), over(100, 15), over(20, 0), over(5, 0)], [0, 50, 0, 15]);
    }
}
