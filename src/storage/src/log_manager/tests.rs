//! Tests the order in which checkpoints and markers are written, on a disk that crashes and loses unsynced data.

use super::*;
use crate::log::{AppendBatch, AppendOrigin, Log, LogConfig, OpenParams};
use crate::log_dirs::checkpoints::{self, CleanShutdown, TRUNCATING};
use crate::log_dirs::scan_log_dir;
use ottla_base::clock::Now;
use ottla_base::ids::Uuid;
use ottla_disk::SimStorage;
use ottla_record::batch::{BatchBuilder, BatchHeader};
use std::sync::Arc;

const DIR: &str = "/d";
const NOW: Now = Now { mono_ms: 1, wall_ms: 1_700_000_000_000, ahead_ms: 0 };

/// One run of a process with two logs, from startup to shutdown.
struct Life {
    disk: SimStorage,
    manager: LogManager,
    logs: BTreeMap<(String, i32), Log>,
    was_clean: bool,
}

fn disk() -> SimStorage {
    let disk = SimStorage::new();
    disk.create_dir_all(Path::new(DIR)).unwrap();
    disk.sync_dir(Path::new("/")).unwrap();
    disk
}

fn names() -> [(String, i32); 2] {
    [("a".to_owned(), 0), ("b".to_owned(), 0)]
}

impl Life {
    fn start(disk: &SimStorage) -> Life {
        let scan = scan_log_dir(disk, Path::new(DIR)).unwrap();
        let (mut manager, found) = LogManager::start(disk, [(Path::new(DIR), Some(&scan))]).unwrap();
        let recreated = KnownLog { is_new: true, ..KnownLog::default() };
        let open = |name: (String, i32)| {
            let known = found.logs.get(&name).copied().unwrap_or(recreated);
            manager.prepare(disk, &known, &name).unwrap();
            let (dir, id) = (Path::new(DIR).join(log_dir_name(&name.0, name.1)), Uuid::from_u128(7));
            let opened = known.open(Arc::new(disk.clone()), &dir, id, LogConfig::default(), OpenParams::default(), NOW);
            (name, opened.unwrap())
        };
        let logs = names().map(open).into();
        Life { disk: disk.clone(), manager, logs, was_clean: scan.clean_shutdown != CleanShutdown::No }
    }

    fn append(&mut self, count: usize) {
        for log in self.logs.values_mut() {
            for _ in 0..count {
                let batch = BatchBuilder::new(0).append_kv(1, None, Some(b"v")).build().unwrap();
                log.append_as_leader(&[AppendBatch::new(&batch).unwrap()], AppendOrigin::Client, 1, NOW).unwrap();
            }
        }
    }

    fn ends(&self) -> Vec<i64> {
        self.logs.values().map(Log::log_end_offset).collect()
    }

    fn stop(&mut self) -> ByDirectory<StorageError> {
        let Life { disk, manager, logs, .. } = self;
        manager.stop(disk, &mut Closing(logs), BTreeSet::new(), &[], 5)
    }

    /// Truncates a log to 1, and reports to the manager whether that is synced.
    fn truncate(&mut self, name: &(String, i32), is_synced: bool) {
        let Life { disk, manager, logs, .. } = self;
        let truncations = ByDirectory::from([(0, Offsets::from([(name.clone(), 1)]))]);
        let truncation = manager.begin_truncation(disk, truncations).unwrap();
        let log = logs.get_mut(name).unwrap();
        log.truncate_to(1, NOW).unwrap();
        if is_synced {
            log.sync_truncation().unwrap();
        }
        let unsynced = (!is_synced).then(|| name.clone()).into_iter().collect();
        assert!(manager.end_truncation(disk, truncation, &unsynced).is_empty());
    }
}

fn said(logs: &BTreeMap<(String, i32), Log>, checkpoint: Checkpoint) -> ByDirectory<Offsets> {
    [(0, logs.iter().map(|(name, log)| (name.clone(), checkpoint.of(log))).collect())].into()
}

struct Closing<'a>(&'a mut BTreeMap<(String, i32), Log>);

impl Logs for Closing<'_> {
    fn count(&self) -> usize {
        self.0.len()
    }

    fn offsets(&mut self, checkpoint: Checkpoint) -> ByDirectory<Offsets> {
        said(self.0, checkpoint)
    }

    fn each(&mut self, act: &(dyn Fn(&mut Log, Now) -> Result<(), StorageError> + Sync)) -> BTreeSet<usize> {
        // Collect first, because `any` would skip the logs after the first error.
        let failed: Vec<bool> = self.0.values_mut().map(|log| act(log, NOW).is_err()).collect();
        failed.contains(&true).then_some(0).into_iter().collect()
    }
}

#[test]
fn the_clean_shutdown_marker_is_written_only_when_everything_is_synced() {
    let (mut clean, mut unclean) = (0, 0);
    for (at, power) in (0..120).flat_map(|at| [(at, false), (at, true)]) {
        let disk = disk();
        let mut life = Life::start(&disk);
        life.append(3);
        disk.stop_at(disk.ops() + at);
        let failed = life.stop();
        let is_stopped = disk.is_stopped();
        assert!(is_stopped || failed.is_empty(), "{failed:?}");
        drop(life);
        if power {
            disk.crash(&mut Rng::from_seed(at))
        } else {
            disk.kill()
        }
        let is_clean = scan_log_dir(&disk, Path::new(DIR)).unwrap().clean_shutdown != CleanShutdown::No;
        assert!(is_clean || is_stopped, "{at} {power}");
        if is_clean {
            clean += 1;
            assert_eq!(Life::start(&disk).ends(), [3, 3], "{at} {power}");
        } else {
            unclean += 1;
        }
    }
    assert!(clean > 10 && unclean > 10, "{clean} {unclean}");
}

#[test]
fn the_clean_shutdown_marker_stays_until_a_log_is_opened() {
    let disk = disk();
    let mut life = Life::start(&disk);
    life.append(1);
    assert!(life.stop().is_empty());
    for _ in 0..2 {
        // This node never reaches its controller.
        let scan = scan_log_dir(&disk, Path::new(DIR)).unwrap();
        assert_eq!(previous_broker_epoch([&scan]), 5);
        let started = LogManager::start(&disk, [(Path::new(DIR), Some(&scan))]).unwrap();
        assert!(started.1.logs.values().all(|log| log.clean));
        disk.crash(&mut Rng::from_seed(1));
    }
    assert!(Life::start(&disk).was_clean);
    assert!(!Life::start(&disk).was_clean);
}

#[test]
fn the_next_startup_syncs_a_directory_while_any_truncation_may_be_unsynced() {
    let disk = disk();
    let mut life = Life::start(&disk);
    life.append(3);
    let note = Path::new(DIR).join(TRUNCATING);
    let [a, b] = names();
    life.truncate(&a, false);
    assert!(disk.exists(&note));
    life.truncate(&b, true);
    assert!(disk.exists(&note), "the other one is not synced yet");
    life.append(2);
    life.truncate(&a, true);
    assert!(!disk.exists(&note));
}

#[test]
fn a_truncation_does_not_change_the_checkpoints_of_other_logs() {
    let disk = disk();
    let mut life = Life::start(&disk);
    life.append(3);
    assert!(life.stop().is_empty());
    life.append(2);
    let [a, b] = names();
    life.logs.get_mut(&b).unwrap().close_clean(NOW).unwrap();
    life.truncate(&a, true);
    let points = checkpoints::read(&disk, Path::new(DIR), Checkpoint::RecoveryPoint.name()).unwrap();
    assert_eq!(points, Offsets::from([(a, 1), (b, 3)]));
}

#[test]
fn a_recovery_point_is_never_checkpointed_before_the_start_offset_that_raised_it() {
    let disk = disk();
    let mut life = Life::start(&disk);
    let [name, _] = names();
    // Retention deletes everything below 9 between the reads of the two values, flushed or not.
    let mut start = 0;
    let failed = life.manager.checkpoint(&disk, &[Checkpoint::LogStart, Checkpoint::RecoveryPoint], |_| {
        let now = ByDirectory::from([(0, Offsets::from([(name.clone(), start)]))]);
        start = 9;
        now
    });
    assert!(failed.is_empty());
    let of = |checkpoint: Checkpoint| checkpoints::read(&disk, Path::new(DIR), checkpoint.name()).unwrap()[&name];
    assert!(of(Checkpoint::RecoveryPoint) <= of(Checkpoint::LogStart));
}

/// Returns the leader epochs of the log's batches from offset 1 on.
fn epochs(log: &mut Log) -> Vec<i32> {
    let end = log.log_end_offset();
    let bytes = log.snapshot().read(1.min(end), 1 << 20, end, true).unwrap().read_all().unwrap();
    let (mut at, mut epochs) = (0, Vec::new());
    while at < bytes.len() {
        let header = BatchHeader::parse_stored(&bytes[at..]).unwrap();
        epochs.push(header.partition_leader_epoch);
        at += header.size_in_bytes();
    }
    epochs
}

#[test]
fn a_log_whose_truncation_ran_out_of_descriptors_or_space_is_reopened_without_a_restart() {
    let (mut reopened, [name, _]) = (0, names());
    for (at, power) in (0..16).flat_map(|at| [(at, false), (at, true)]) {
        for (truncate_to, is_full) in [(1, false), (0, false), (0, true)] {
            let disk = disk();
            let mut life = Life::start(&disk);
            for _ in 0..3 {
                life.append(1);
                life.logs.get_mut(&name).unwrap().roll(None, NOW).unwrap();
            }
            // All records are synced, so they may reappear after a truncation.
            assert!(life.stop().is_empty());
            drop(life);
            let mut life = Life::start(&disk);
            let truncations = ByDirectory::from([(0, Offsets::from([(name.clone(), truncate_to)]))]);
            let truncation = life.manager.begin_truncation(&disk, truncations).unwrap();
            let log = life.logs.get_mut(&name).unwrap();
            log.release_idle();
            if is_full {
                disk.set_capacity(Some(disk.used()));
            } else {
                disk.set_descriptors(Some(at));
            }
            let cut = log.truncate_to(truncate_to, NOW);
            disk.calm();
            if cut.is_err() {
                reopened += 1;
                assert!(log.may_reopen());
                let known = KnownLog::of(log, 0, false);
                let (dir, id) = (log.dir(), Uuid::from_u128(7));
                let (storage, config) = (Arc::new(disk.clone()), LogConfig::default());
                *log = known.open(storage, &dir, id, config, OpenParams::default(), NOW).unwrap();
                log.truncate_to(truncate_to, NOW).unwrap();
            }
            assert_eq!(log.log_end_offset(), truncate_to);
            assert!(life.manager.end_truncation(&disk, truncation, &BTreeSet::from([name.clone()])).is_empty());
            for _ in 0..3 {
                let batch = BatchBuilder::new(0).append_kv(1, None, Some(b"later")).build().unwrap();
                log.append_as_leader(&[AppendBatch::new(&batch).unwrap()], AppendOrigin::Client, 2, NOW).unwrap();
            }
            drop(life);
            if power {
                disk.crash(&mut Rng::from_seed(at));
            } else {
                disk.kill();
            }
            let mut life = Life::start(&disk);
            let epochs = epochs(life.logs.get_mut(&name).unwrap());
            assert!(epochs.iter().all(|epoch| *epoch == 2), "{at} {power} {truncate_to}: {epochs:?}");
        }
    }
    assert!(reopened > 10, "{reopened}");
}

#[test]
fn a_log_start_offset_with_a_wrong_checksum_deletes_nothing() {
    let (disk, file) = (disk(), Path::new(DIR).join(checkpoints::LOG_START_OFFSET));
    let mut life = Life::start(&disk);
    life.append(9);
    for log in life.logs.values_mut() {
        log.set_high_watermark(9);
        log.increment_log_start_offset(1).unwrap();
    }
    assert!(life.stop().is_empty());
    let starts = |disk: &SimStorage| Vec::from_iter(Life::start(disk).logs.values().map(Log::log_start_offset));
    assert_eq!(starts(&disk.fork()), [1, 1]);
    let text = String::from_utf8(disk.read(&file).unwrap()).unwrap();
    disk.write_atomically(&file, text.replace("a 0 1", "a 0 9").as_bytes()).unwrap();
    assert_eq!(starts(&disk), [0, 0]);
}

#[test]
fn a_stray_log_is_taken_back_only_for_its_own_topic_id() {
    let (disk, id) = (disk(), Uuid::from_u128(7));
    let mut life = Life::start(&disk);
    life.append(3);
    assert!(life.stop().is_empty());
    disk.rename(Path::new("/d/a-0"), Path::new("/d/a-0.0123456789abcdef0123456789abcdef-stray")).unwrap();
    let scan = scan_log_dir(&disk, Path::new(DIR)).unwrap();
    let mut strays = LogManager::start(&disk, [(Path::new(DIR), Some(&scan))]).unwrap().1.strays;
    assert_eq!([(Uuid::from_u128(8), 0), (id, 1)].map(|partition| strays.take(&disk, partition)), [None, None]);
    let (_, path) = strays.take(&disk, (id, 0)).unwrap();
    strays::take_back(&disk, &path, "a", 0).unwrap();
    assert_eq!(Life::start(&disk).ends(), [3, 3]);
}
