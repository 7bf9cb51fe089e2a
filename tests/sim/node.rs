//! Stands in for the broker's startup, clean shutdown and checkpoint code. The product's state machines make all
//! decisions.

use super::bugs::Bug;
use super::disk::Disk;
use super::model::{ModelLog, read_batches};
use super::world::{Topic, Tp};
use super::{Run, ensure};
use ottla_base::clock::Now;
use ottla_base::ids::Uuid;
use ottla_base::rng::Rng;
use ottla_controller::ControllerCore;
use ottla_coordinator::group::{GroupCoordinator, GroupShard};
use ottla_coordinator::loading::Loading;
use ottla_disk::{OpenMode, Storage};
use ottla_record::batch::{BatchHeader, legacy};
use ottla_record::compression::{Compression, CompressionType, compress};
use ottla_replication::partition::{FetchWait, Leadership, Partition};
use ottla_storage::log::{Log, LogConfig, LogError, OpenParams, StorageError, TailCache, file_name};
use ottla_storage::log_dirs::checkpoints::{CleanShutdown, Offsets};
use ottla_storage::log_dirs::names::{DirKind, log_dir_name};
use ottla_storage::log_dirs::scan_log_dir;
use ottla_storage::log_manager::{
    ByDirectory, Checkpoint, Found, KnownLog, LogManager, Logs, RecreatedLogs, Truncation, open_or_replace, put_away,
};
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

/// The only log directory.
pub(crate) const LOG_DIR: &str = "/data";
/// This broker.
pub(crate) const NODE_ID: i32 = 1;
/// The broker that has the second replica.
pub(crate) const OTHER_ID: i32 = 2;

/// Identifies the caller that waits for an append.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Token {
    /// A producer: its number, and the payload.
    Producer(usize, u64),
    /// The coordinator, which looks at the high watermark itself.
    Coordinator,
}

/// A consumer that waits for bytes.
#[derive(Clone, Debug, Default)]
pub(crate) struct Wait(pub Rc<Cell<bool>>);

impl FetchWait for Wait {
    fn on_readable(&self, bytes: u64) -> bool {
        if bytes > 0 {
            self.0.set(true);
        }
        self.is_done()
    }

    fn is_done(&self) -> bool {
        self.0.get()
    }
}

/// A running node.
#[derive(Debug)]
pub(crate) struct Node {
    pub partitions: BTreeMap<Tp, Partition<Token, Wait>>,
    pub shard: Option<GroupShard>,
    /// A coordinator that waits for the high watermark before it may be asked.
    pub loading: Option<Loading<GroupCoordinator>>,
    pub controller: Option<ControllerCore>,
    pub cache: Arc<TailCache>,
    pub logs: LogManager,
    /// Whether the directory was closed cleanly before this start.
    pub was_clean: bool,
}

pub(crate) fn dir_of(tp: &Tp) -> PathBuf {
    Path::new(LOG_DIR).join(log_dir_name(&tp.0, tp.1))
}

/// Makes the log directory.
pub(crate) fn make_log_dir(disk: &Disk) -> Run {
    disk.create_dir_all(Path::new(LOG_DIR))?;
    disk.sync_dir(Path::new("/"))?;
    Ok(())
}

/// Scans the log directory and starts the log manager. The logs are opened by [`open_partition`].
pub(crate) fn start(disk: &Disk, cache_bytes: usize, controller: Option<ControllerCore>) -> Run<(Node, Found)> {
    let scan = scan_log_dir(disk, Path::new(LOG_DIR)).map_err(super::Stop::disk)?;
    let (mut logs, found) = LogManager::start(disk, [(Path::new(LOG_DIR), Some(&scan))])?;
    first_error(logs.enter(disk))?;
    let node = Node {
        partitions: BTreeMap::new(),
        shard: None,
        loading: None,
        controller,
        cache: Arc::new(TailCache::new(cache_bytes)),
        logs,
        was_clean: scan.clean_shutdown != CleanShutdown::No,
    };
    Ok((node, found))
}

/// Returns the first error of any log directory. Such an error ends the process.
pub(crate) fn first_error(failed: ByDirectory<StorageError>) -> Run {
    failed.into_values().next().map_or(Ok(()), |error| Err(error.into()))
}

/// Opens or creates a log, checks it against the model, and makes this node the partition's leader.
pub(crate) fn open_partition(
    node: &mut Node,
    disk: &Disk,
    topic: &mut Topic,
    known: Option<KnownLog>,
    bug: Option<Bug>,
    now: Now,
    rng: &mut Rng,
) -> Run {
    if bug == Some(Bug::OldFormatsCut) {
        truncate_old_formats(disk, &topic.tp)?;
    }
    let params = |rng| OpenParams {
        producer_id_expiration_ms: topic.producer_id_expiration_ms,
        cache: node.cache.clone(),
        rng,
        ..OpenParams::default()
    };
    let keeps_names = bug == Some(Bug::CheckpointsKept);
    let known = known.unwrap_or(KnownLog { is_new: true, ..KnownLog::default() });
    let (name, topic_id, config) = (&topic.tp, topic.id, topic.config.clone());
    let dir = Path::new(LOG_DIR);
    let mut place = Place { name, topic_id, config, dir, known, recreated: None, keeps_names };
    let mut log = place.open(&mut node.logs, disk, params, now, rng)?;
    let (start, end) = (log.log_start_offset(), log.log_end_offset());
    let found = read_batches(&log.snapshot(), start, end, 4096)?;
    topic.model.adopt(found, start, end, topic.config.compact)?;
    topic.other_end = topic.other_end.min(end);
    let mut partition = Partition::new(topic.id, NODE_ID, log, topic.min_isr, Arc::default());
    topic.epoch += 1;
    lead(&mut partition, topic, now)?;
    if bug == Some(Bug::HighWatermarkTooHigh) {
        partition.log_mut().set_high_watermark(end);
    }
    topic.model.high_watermark = partition.log().high_watermark();
    topic.model.leader_epoch = topic.epoch;
    node.partitions.insert(topic.tp.clone(), partition);
    Ok(())
}

/// The parameters for opening the log of a local partition.
pub(crate) struct Place<'a> {
    pub name: &'a Tp,
    pub topic_id: Uuid,
    pub config: LogConfig,
    /// The log directory.
    pub dir: &'a Path,
    /// What is known of its log.
    pub known: KnownLog,
    /// Records the logs that were created to replace lost ones.
    pub recreated: Option<&'a mut RecreatedLogs>,
    /// Whether deleted partitions stay in the checkpoint files, which is a planted bug.
    pub keeps_names: bool,
}

impl Place<'_> {
    /// Opens or creates the partition's log.
    pub(crate) fn open<D: Storage + Clone + 'static>(
        &mut self,
        logs: &mut LogManager,
        disk: &D,
        params: impl Fn(Rng) -> OpenParams,
        now: Now,
        rng: &mut Rng,
    ) -> Result<Log, LogError> {
        let (mut of_log, mut of_name) = (rng.fork(), rng.fork());
        let (name, keeps_names, logs) = (self.name, self.keeps_names, RefCell::new(logs));
        let open = |known: &KnownLog| {
            if !keeps_names {
                logs.borrow_mut().prepare(disk, known, name)?;
            }
            if let Some(recreated) = self.recreated.as_mut().filter(|_| known.is_new && known.was_missing) {
                recreated.add(disk, [name.clone()])?;
            }
            let (storage, params) = (Arc::new(disk.clone()), params(of_log.fork()));
            known.open(
                storage,
                &self.dir.join(log_dir_name(&name.0, name.1)),
                self.topic_id,
                self.config.clone(),
                params,
                now,
            )
        };
        let set_aside = |known: &KnownLog| {
            put_away(disk, self.dir, (&name.0, name.1), DirKind::Stray, &mut of_name)?;
            match settle_gone(&mut logs.borrow_mut(), disk, known.directory, name, keeps_names).into_values().next() {
                Some(error) if !error.passes() => Err(error),
                // This is retried before a topic with the same name is created.
                _ => Ok(KnownLog { directory: known.directory, is_new: true, ..KnownLog::default() }),
            }
        };
        open_or_replace(&mut self.known, open, set_aside)
    }
}

/// Removes a partition from the checkpoint files after its directory has been renamed.
pub(crate) fn settle_gone(
    logs: &mut LogManager,
    disk: &dyn Storage,
    directory: usize,
    name: &Tp,
    keeps_names: bool,
) -> ByDirectory<StorageError> {
    let gone = if keeps_names { BTreeSet::new() } else { BTreeSet::from([name.clone()]) };
    logs.settle_gone(disk, &ByDirectory::from([(directory, gone)]))
}

/// Simulates a startup that understands only the newest message format.
fn truncate_old_formats(disk: &Disk, tp: &Tp) -> Run {
    let log = dir_of(tp).join(file_name(0, ".log"));
    let is_old = disk.exists(&log) && BatchHeader::parse_stored(&disk.read(&log)?).is_ok_and(|h| h.is_legacy());
    if is_old {
        disk.open(&log, OpenMode::ReadWrite)?.set_len(0)?;
    }
    Ok(())
}

/// Builds messages from offset 0 on, as Kafka wrote them before 0.11: of format 0, then of format 1, each alone or
/// several in a compressed set.
pub(crate) fn old_messages(rng: &mut Rng, time: i64) -> Vec<Vec<u8>> {
    let (mut out, mut offset) = (Vec::new(), 0);
    for n in 0..8 + rng.below(16) as usize {
        let magic = u8::from(n >= 6);
        let value = |offset: i64| format!("old {offset}").into_bytes();
        if rng.one_in(2) {
            let (at, value) = ((magic, offset), value(offset));
            out.push(legacy::message(at, time, Some(b"key"), Some(&value), CompressionType::None));
            offset += 1;
            continue;
        }
        let count = 1 + rng.below(4) as i64;
        let first = if magic == 1 { 0 } else { offset };
        let set: Vec<u8> = (0..count)
            .flat_map(|i| {
                let at = (magic, first + i);
                legacy::message(at, time, Some(b"key"), Some(&value(offset + i)), CompressionType::None)
            })
            .collect();
        let codec = [CompressionType::Gzip, CompressionType::Snappy, CompressionType::Lz4][rng.below(3) as usize];
        let mut compressed = Vec::new();
        compress(Compression::of(codec), &set, &mut compressed).expect("a codec with its default level");
        offset += count;
        out.push(legacy::message((magic, offset - 1), time, None, Some(&compressed), codec));
    }
    out
}

/// Tells a partition that it leads, or continues to lead with a changed ISR.
pub(crate) fn lead(partition: &mut Partition<Token, Wait>, topic: &mut Topic, now: Now) -> Run<super::world::Done> {
    topic.partition_epoch += 1;
    let leadership = Leadership {
        epoch: topic.epoch,
        partition_epoch: topic.partition_epoch,
        isr: topic.isr.clone(),
        replicas: topic.replicas.clone(),
    };
    Ok(partition.lead(&leadership, now)?)
}

impl Node {
    /// Writes the given checkpoint files, as a broker does periodically.
    pub(crate) fn checkpoint(&mut self, disk: &Disk, which: &[Checkpoint], bug: Option<Bug>) -> Run {
        let logs = || self.partitions.iter().map(|(tp, partition)| (tp, 0, partition.log()));
        let too_high = bug == Some(Bug::RecoveryPointTooHigh);
        first_error(self.logs.checkpoint(disk, which, |checkpoint| match checkpoint {
            Checkpoint::RecoveryPoint if too_high => {
                [(0, logs().map(|(tp, _, log)| (tp.clone(), log.log_end_offset())).collect())].into()
            }
            _ => Rest::default().with(logs(), checkpoint),
        }))
    }
}

/// Called before a log is truncated to `offset`.
pub(crate) fn begin_truncation(
    logs: &mut LogManager,
    disk: &dyn Storage,
    directory: usize,
    name: &Tp,
    offset: i64,
) -> Run<Truncation> {
    let truncations = ByDirectory::from([(directory, Offsets::from([(name.clone(), offset)]))]);
    logs.begin_truncation(disk, truncations).map_err(|(_, error)| error.into())
}

/// Called after the truncation has been synced to disk.
pub(crate) fn end_truncation(logs: &mut LogManager, disk: &dyn Storage, truncation: Truncation) -> Run {
    first_error(logs.end_truncation(disk, truncation, &BTreeSet::new()))
}

/// The logs that are not in service.
pub(crate) struct Rest {
    /// The indexes of the offline log directories.
    pub offline: BTreeSet<usize>,
    /// Logs that are not open.
    pub unserved: Vec<(Tp, KnownLog)>,
    /// How many directories there are.
    pub directories: usize,
}

impl Default for Rest {
    fn default() -> Self {
        Rest { offline: BTreeSet::new(), unserved: Vec::new(), directories: 1 }
    }
}

impl Rest {
    /// Returns the offsets to checkpoint, for both the unopened logs and the open `logs` (name, directory index, log).
    pub(crate) fn with<'a>(
        &self,
        logs: impl Iterator<Item = (&'a Tp, usize, &'a Log)>,
        checkpoint: Checkpoint,
    ) -> ByDirectory<Offsets> {
        let in_service = (0..self.directories).filter(|directory| !self.offline.contains(directory));
        let mut said: ByDirectory<Offsets> = in_service.map(|directory| (directory, Offsets::new())).collect();
        let unserved = self.unserved.iter().map(|(name, known)| (name, known.directory, known.says(checkpoint)));
        for (name, directory, offset) in logs.map(|(name, at, log)| (name, at, checkpoint.of(log))).chain(unserved) {
            if let Some(offsets) = said.get_mut(&directory) {
                offsets.insert(name.clone(), offset);
            }
        }
        said
    }
}

/// Logs that are closed one after another.
struct Closing<'a> {
    logs: Vec<(&'a Tp, usize, &'a mut Log)>,
    rest: &'a Rest,
    now: Now,
    error: Option<StorageError>,
}

impl Logs for Closing<'_> {
    fn count(&self) -> usize {
        self.logs.len()
    }

    fn offsets(&mut self, checkpoint: Checkpoint) -> ByDirectory<Offsets> {
        self.rest.with(self.logs.iter().map(|(name, at, log)| (*name, *at, &**log)), checkpoint)
    }

    fn each(&mut self, act: &(dyn Fn(&mut Log, Now) -> Result<(), StorageError> + Sync)) -> BTreeSet<usize> {
        let mut directories = BTreeSet::new();
        for (_, directory, log) in &mut self.logs {
            if let Err(error) = act(log, self.now) {
                directories.insert(*directory);
                self.error.get_or_insert(error);
            }
        }
        directories
    }
}

/// Closes all logs; an error if they are not closed cleanly.
pub(crate) fn close_logs(
    manager: &mut LogManager,
    disk: &dyn Storage,
    logs: Vec<(&Tp, usize, &mut Log)>,
    rest: &Rest,
    broker_epoch: i64,
    now: Now,
) -> Run {
    let mut closing = Closing { logs, rest, now, error: None };
    let unserved: Vec<KnownLog> = rest.unserved.iter().map(|(_, known)| *known).collect();
    let failed = manager.stop(disk, &mut closing, rest.offline.clone(), &unserved, broker_epoch);
    closing.error.map_or(Ok(()), |error| Err(error.into())).and(first_error(failed))
}

/// Stops cleanly.
pub(crate) fn close(node: &mut Node, disk: &Disk, topics: &mut BTreeMap<Tp, Topic>, now: Now) -> Run {
    if let Some(controller) = &mut node.controller {
        controller.close(now)?;
    }
    let logs = node.partitions.iter_mut().map(|(tp, partition)| (tp, 0, partition.log_mut())).collect();
    close_logs(&mut node.logs, disk, logs, &Rest::default(), 1, now)?;
    for (tp, partition) in &node.partitions {
        let (point, end) = (partition.log().recovery_point(), partition.log().log_end_offset());
        ensure!(point == end, "{tp:?} is closed at {point} of {end}");
        if let Some(topic) = topics.get_mut(tp) {
            flushed_to(&mut topic.model, point);
        }
    }
    Ok(())
}

/// Records in the model that all records below `point` are synced to disk.
pub(crate) fn flushed_to(model: &mut ModelLog, point: i64) {
    model.flushed = model.flushed.max(point);
}
