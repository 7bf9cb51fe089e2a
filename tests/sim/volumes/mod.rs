//! A node with two log directories, one of which is lost at any call to the disk. Partitions are created, written,
//! rolled, checkpointed and deleted meanwhile. Then the node is killed, the volume returns, and the node restarts.
//!
//! Invariants
//! - Every acknowledged record is read after the restart, and no partition is in two directories.
//! - Nothing is written to what has taken the volume's place.
//! - The lost directory is offline after its next check, and the healthy one never is.
//! - A partition that is created after the loss works, whether or not the loss has been noticed.

mod disk;

use super::model::read_batches;
use super::{Run, Stop, ensure};
use disk::{Disk, ELSEWHERE, Fault, Loss};
use ottla_base::clock::Now;
use ottla_base::ids::Uuid;
use ottla_base::rng::Rng;
use ottla_disk::Storage;
use ottla_record::batch::BatchBuilder;
use ottla_seed_runner::{Seeds, find_bugs};
use ottla_storage::log::{AppendBatch, AppendError, AppendOrigin, Log, LogConfig, LogError, OpenParams, StorageError};
use ottla_storage::log_dirs::names::{DirKind, log_dir_name};
use ottla_storage::log_dirs::scan::check_duplicate_logs;
use ottla_storage::log_dirs::state::probe_writable;
use ottla_storage::log_dirs::verified::VerifiedStorage;
use ottla_storage::log_dirs::{LogDirs, MetaProperties, Offsets, Outcome, scan_log_dir};
use ottla_storage::log_manager::{ByDirectory, Checkpoint, KnownLog, LogManager, put_away};
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

const DIRS: [&str; 2] = ["/a", "/b"];
const TOPIC: &str = "t";
const TOPIC_ID: Uuid = Uuid::from_u128(7 << 64);
const NOW: Now = Now { mono_ms: 1_000, wall_ms: 1_700_000_000_000, ahead_ms: 0 };
/// The number of times that a volume is lost in one run.
const ROUNDS: u32 = 4;
const EVENTS_PER_ROUND: u32 = 25;
const SEEDS: u64 = 30;
const SEEDS_PER_BUG: u64 = 300;

/// Bugs that have to be found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Bug {
    /// Files are opened by their path, and the directory is checked only periodically.
    WritesByPath,
    /// The directory is checked before each change, but the change then goes by the path.
    DirectoryNotHeld,
    /// A denied access is blamed on one log, without a probe of its directory.
    DirectoryNotProbed,
}

/// One process of the node.
#[derive(Debug)]
struct Node {
    verified: Arc<VerifiedStorage>,
    storage: Arc<dyn Storage>,
    dirs: LogDirs,
    manager: LogManager,
    /// The logs in service by partition, each with its directory.
    logs: BTreeMap<i32, (usize, Log)>,
}

#[derive(Debug)]
struct World {
    rng: Rng,
    bug: Option<Bug>,
    disk: Disk,
    /// The acknowledged values of each partition that exists.
    acknowledged: BTreeMap<i32, Vec<Vec<u8>>>,
    next_partition: i32,
    seen: BTreeSet<&'static str>,
}

fn path(directory: usize) -> &'static Path {
    Path::new(DIRS[directory])
}

fn id(directory: usize) -> Uuid {
    Uuid::from_u128(200 + directory as u128)
}

fn partition_dir(directory: usize, partition: i32) -> PathBuf {
    path(directory).join(log_dir_name(TOPIC, partition))
}

impl Node {
    fn is_offline(&self, directory: usize) -> bool {
        self.dirs.at(directory).is_some_and(|dir| dir.is_offline())
    }

    fn choose(&self) -> Option<usize> {
        self.dirs.choose(|directory| self.logs.values().filter(|(of_log, _)| *of_log == directory).count())
    }

    fn open(&mut self, partition: i32, known: &KnownLog) -> Result<(), LogError> {
        self.manager.prepare(&*self.storage, known, &(TOPIC.to_owned(), partition))?;
        let config = LogConfig { segment_bytes: 300, ..LogConfig::default() };
        let dir = partition_dir(known.directory, partition);
        let log = known.open(Arc::clone(&self.storage), &dir, TOPIC_ID, config, OpenParams::default(), NOW)?;
        self.logs.insert(partition, (known.directory, log));
        Ok(())
    }
}

impl World {
    fn format(&self, dir: &Path, id: Uuid) -> Run {
        self.disk.sim.create_dir_all(dir)?;
        Ok(MetaProperties::new("cluster", 1, id).write(&self.disk.sim, dir, NOW)?)
    }

    /// Starts the node, and checks that it has every acknowledged record.
    fn start(&mut self) -> Run<Node> {
        let mut verified = VerifiedStorage::new(Arc::new(self.disk.clone()));
        (0..DIRS.len()).try_for_each(|directory| verified.add(path(directory), id(directory)))?;
        let verified = Arc::new(verified);
        let storage: Arc<dyn Storage> =
            if self.bug == Some(Bug::WritesByPath) { Arc::new(self.disk.clone()) } else { verified.clone() };
        let scans: Result<Vec<_>, _> = DIRS.iter().map(|dir| scan_log_dir(&*storage, Path::new(dir))).collect();
        let scans = scans.map_err(Stop::disk)?;
        check_duplicate_logs(&scans).map_err(|error| error.to_string())?;
        let (manager, found) = LogManager::start(&*storage, scans.iter().map(|scan| (&*scan.path, Some(scan))))?;
        let dirs = LogDirs::new((0..DIRS.len()).map(|directory| (path(directory).to_owned(), Some(id(directory)))));
        let mut node = Node { verified, storage, dirs, manager, logs: BTreeMap::new() };
        for (partition, acknowledged) in &self.acknowledged {
            let known = found.logs.get(&(TOPIC.to_owned(), *partition));
            node.open(*partition, known.ok_or_else(|| format!("acknowledged partition {partition} is gone"))?)?;
            let Some((_, log)) = node.logs.get_mut(partition) else { continue };
            let end = log.log_end_offset();
            let mut values = Vec::new();
            for batch in read_batches(&log.snapshot(), 0, end, 1500)? {
                values.extend(batch.key_values()?.into_iter().filter_map(|(_, _, value)| value));
            }
            let missing = acknowledged.iter().filter(|value| !values.contains(value)).count();
            ensure!(missing == 0, "{missing} acknowledged records of partition {partition} are gone");
        }
        Ok(node)
    }

    /// Whether a volume has been lost in this round.
    fn has_lost(&self) -> bool {
        self.disk.loss().as_ref().is_some_and(|loss| loss.calls_left.is_none())
    }

    /// Handles a disk error as the replica manager does.
    fn report(&mut self, node: &mut Node, directory: usize, error: &StorageError) -> Run {
        let is_lost = self.has_lost() && self.disk.loss().as_ref().is_some_and(|loss| loss.dir == path(directory));
        ensure!(is_lost, "an error in a healthy directory: {error}");
        if node.dirs.on_error(path(directory), error) == Outcome::ReplicaFailed
            && self.bug != Some(Bug::DirectoryNotProbed)
            && let Err(error) = probe_writable(&*node.storage, path(directory))
        {
            self.seen.insert("found by a probe");
            node.dirs.on_error(path(directory), &error);
        }
        if node.is_offline(directory) {
            node.logs.retain(|_, (of_log, _)| *of_log != directory);
        }
        Ok(())
    }

    fn create(&mut self, node: &mut Node) -> Run {
        let (partition, was_lost) = (self.next_partition, self.has_lost());
        self.next_partition += 1;
        while let Some(directory) = node.choose() {
            let known = KnownLog { directory, is_new: true, ..KnownLog::default() };
            let Err(error) = node.open(partition, &known) else {
                self.acknowledged.insert(partition, Vec::new());
                return self.append(node, partition);
            };
            self.report(node, directory, error.storage().ok_or_else(|| error.to_string())?)?;
            if !node.is_offline(directory)
                || !known.has_left_nothing(&*node.storage, &partition_dir(directory, partition), &error)
            {
                break;
            }
            self.seen.insert("created in the other directory");
        }
        ensure!(!was_lost, "new partition {partition} does not work, although a directory is healthy");
        self.seen.insert("lost during a creation");
        Ok(())
    }

    fn append(&mut self, node: &mut Node, partition: i32) -> Run {
        let Some((directory, log)) = node.logs.get_mut(&partition) else { return Ok(()) };
        let value = format!("{:064}", self.rng.next_u64()).into_bytes();
        let mut builder = BatchBuilder::new(0);
        builder.append_kv(NOW.wall_ms, Some(b"key"), Some(&value));
        let batch = AppendBatch::new(&builder.build()?).map_err(|error| error.to_string())?;
        match log.append_as_leader(&[batch], AppendOrigin::Client, 1, NOW) {
            Ok(info) => {
                log.set_high_watermark(info.last_offset + 1);
                self.acknowledged.entry(partition).or_default().push(value);
                Ok(())
            }
            Err(AppendError::Storage(error)) => {
                let directory = *directory;
                self.seen.insert("an append failed");
                node.logs.remove(&partition);
                self.report(node, directory, &error)
            }
            Err(error) => Err(error.to_string().into()),
        }
    }

    fn delete(&mut self, node: &mut Node, partition: i32) -> Run {
        let Some((directory, _)) = node.logs.remove(&partition) else { return Ok(()) };
        self.acknowledged.remove(&partition);
        let storage = &*node.storage;
        let removed = put_away(storage, path(directory), (TOPIC, partition), DirKind::Delete, &mut self.rng)
            .and_then(|dir| storage.remove_dir_all(&dir).map_err(|error| StorageError::new(dir, error)));
        removed.or_else(|error| self.report(node, directory, &error))
    }

    fn checkpoint(&mut self, node: &mut Node) -> Run {
        let online: Vec<usize> = (0..DIRS.len()).filter(|directory| !node.is_offline(*directory)).collect();
        let offsets = |checkpoint: Checkpoint| {
            let mut all: ByDirectory<Offsets> = online.iter().map(|directory| (*directory, Offsets::new())).collect();
            for (partition, (directory, log)) in &node.logs {
                all.entry(*directory).or_default().insert((TOPIC.to_owned(), *partition), checkpoint.of(log));
            }
            all
        };
        let failed = node.manager.checkpoint(&*node.storage, &Checkpoint::ALL, offsets);
        failed.iter().try_for_each(|(directory, error)| self.report(node, *directory, error))
    }

    /// Runs the periodic check of the directories.
    fn check(&mut self, node: &mut Node) -> Run {
        let was_lost = self.has_lost();
        for directory in 0..DIRS.len() {
            if let Err(error) = node.verified.check(path(directory)) {
                self.seen.extend((!node.is_offline(directory)).then_some("found by the periodic check"));
                self.report(node, directory, &error)?;
            }
        }
        ensure!(!was_lost || node.dirs.offline_ids().len() == 1, "the lost directory is still online");
        Ok(())
    }

    fn event(&mut self, node: &mut Node) -> Run {
        let partition = node.logs.keys().nth(self.rng.below(node.logs.len() as u64 + 1) as usize).copied();
        match (self.rng.below(20), partition) {
            (0, _) => self.check(node),
            (1..=2, _) => self.checkpoint(node),
            (3..=4, Some(partition)) => self.delete(node, partition),
            (5..=16, Some(partition)) => self.append(node, partition),
            _ => self.create(node),
        }
    }

    /// Prepares what takes the place of a volume.
    fn prepare_elsewhere(&self, fault: Fault) -> Run {
        let (sim, elsewhere) = (&self.disk.sim, Path::new(ELSEWHERE));
        if fault != Fault::Renamed {
            sim.create_dir_all(elsewhere)?;
        }
        if matches!(fault, Fault::Swapped | Fault::Overwritten) {
            self.format(elsewhere, Uuid::from_u128(900))?;
            for partition in self.acknowledged.keys() {
                let dir = elsewhere.join(log_dir_name(TOPIC, *partition));
                sim.create_dir_all(&dir)?;
                sim.write_atomically(&dir.join("00000000000000000000.log"), b"another node's records")?;
            }
        }
        Ok(())
    }

    /// Runs one process of the node, which loses a volume. Returns whether the wrong place was left untouched.
    fn round(&mut self, mut node: Node) -> Run<bool> {
        let (fault, name) = Fault::ALL[self.rng.below(Fault::ALL.len() as u64) as usize];
        let (dir, elsewhere) = (path(self.rng.below(2) as usize), Path::new(ELSEWHERE));
        self.prepare_elsewhere(fault)?;
        let before = self.disk.tree(elsewhere)?;
        let begin = self.rng.below(u64::from(EVENTS_PER_ROUND) / 2) as u32;
        for event in 0..EVENTS_PER_ROUND {
            if event == begin {
                // No check can protect files that are exchanged in the right directory just after it.
                let calls = if fault == Fault::Overwritten { 0 } else { self.rng.below(40) };
                *self.disk.loss() = Some(Loss::new(fault, dir, calls));
                self.disk.next();
            }
            self.event(&mut node)?;
        }
        self.check(&mut node)?;
        self.seen.extend(self.has_lost().then_some(name));
        drop(node);
        self.disk.sim.kill();
        let is_replaced = self.has_lost() && (fault == Fault::Overwritten || !fault.keeps_directory());
        let is_untouched = !is_replaced || self.disk.tree(dir)? == before;
        self.disk.loss().take().map_or(Ok(()), |loss| loss.end(&self.disk.sim))?;
        if self.disk.sim.exists(elsewhere) {
            self.disk.sim.remove_dir_all(elsewhere)?;
        }
        Ok(is_untouched)
    }

    fn run(&mut self) -> Run {
        (0..DIRS.len()).try_for_each(|directory| self.format(path(directory), id(directory)))?;
        let mut node = self.start()?;
        for _ in 0..ROUNDS {
            let is_untouched = self.round(node)?;
            // Lost records are the worse finding, so they are looked for first.
            node = self.start()?;
            ensure!(is_untouched, "the node wrote to what had taken the place of its volume");
        }
        Ok(())
    }
}

fn run(seed: u64, bug: Option<Bug>) -> Result<BTreeSet<&'static str>, String> {
    let mut world = World {
        rng: Rng::from_seed(seed ^ 0xd15c),
        bug,
        disk: Disk::new(bug),
        acknowledged: BTreeMap::new(),
        next_partition: 0,
        seen: BTreeSet::new(),
    };
    world.run().map_err(|stop| format!("{stop:?}"))?;
    Ok(world.seen)
}

const BUGS: [(Bug, &str); 3] = [
    (Bug::WritesByPath, "acknowledged"),
    (Bug::DirectoryNotHeld, "the place of its volume"),
    (Bug::DirectoryNotProbed, "although a directory is healthy"),
];

#[test]
fn a_lost_volume_loses_no_acknowledged_record() {
    let mut expected = Fault::ALL.map(|(_, name)| name).to_vec();
    expected.extend(["found by a probe", "found by the periodic check", "an append failed"]);
    expected.extend(["created in the other directory", "lost during a creation"]);
    let seeds = Seeds::of_simulator(SEEDS);
    let bug = seeds.planted(BUGS.map(|(bug, _)| bug));
    seeds.cover(&expected, |seed| run(seed, bug));
}

#[test]
fn planted_bugs_of_volumes_are_found() {
    find_bugs(BUGS, SEEDS_PER_BUG, run);
}
