//! Remembers logs that were recreated empty in place of lost ones, or have lost their ends, until the controller has
//! been notified. The list is on disk, so a later process can still report them. Under Kafka's controllers a log stays
//! on it for as long as it must not lead.
//!
//! A starting broker stays fenced until the controller knows of these logs, and of those that cannot be opened.

use super::{FailedLog, KnownLog};
use crate::log::StorageError;
use crate::log_dirs::checkpoints::{self, CheckpointError, Offsets};
use ottla_base::ids::Uuid;
use ottla_disk::Storage;
use ottla_metadata::partition::PartitionRegistration;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// The file with the list, in the metadata directory. Kafka ignores it.
pub const FILE_NAME: &str = "ottla-made-anew";

/// Logs that were created although their partitions were not new. Until the controller is notified, it mistakes such a
/// log for the old one. It might elect it, and the other replicas would truncate everything.
#[derive(Debug)]
pub struct RecreatedLogs {
    dir: PathBuf,
    names: BTreeSet<(String, i32)>,
    /// The logs that have lost their ends, and have not been added to `names` yet.
    truncated: Vec<(String, i32)>,
    unreported: BTreeSet<(Uuid, i32)>,
    unopened: BTreeSet<(Uuid, i32)>,
    /// The entries of `unreported` that an Apache Kafka controller does not elect for now, with their topic names.
    passed_over: BTreeMap<(Uuid, i32), String>,
}

/// Whether Kafka's controllers may elect `replica` before it has caught up after its restart, although other replicas
/// may have more records.
pub fn would_lead_unchecked(replica: i32, partition: &PartitionRegistration) -> bool {
    // A restarted broker is in another leader's ISR only after it has caught up.
    let is_last_in_sync = partition.isr.contains(&replica) && !partition.has_leader();
    partition.replicas.len() > 1
        && (is_last_in_sync || partition.elr.contains(&replica) || partition.last_known_elr.contains(&replica))
}

impl RecreatedLogs {
    /// Reads what earlier processes have left to report. `dir` is the metadata directory.
    pub fn open(storage: &dyn Storage, dir: impl Into<PathBuf>) -> Result<RecreatedLogs, StorageError> {
        let dir = dir.into();
        let names = match checkpoints::read(storage, &dir, FILE_NAME) {
            Ok(names) => names.into_keys().collect(),
            Err(CheckpointError::Io { path, source }) => return Err(StorageError::new(path, source)),
            Err(corrupt) => {
                tracing::error!(
                    "Cannot read the list of logs that this broker had lost: {corrupt}. The controller may treat such \
                     a log as complete, and electing it would lose records. Check the disk, and keep the other brokers \
                     running until this one is in sync."
                );
                let path = dir.join(FILE_NAME);
                readable_names(&storage.read(&path).map_err(|error| StorageError::new(path, error))?)
            }
        };
        Ok(RecreatedLogs {
            dir,
            names,
            truncated: Vec::new(),
            unreported: BTreeSet::new(),
            unopened: BTreeSet::new(),
            passed_over: BTreeMap::new(),
        })
    }

    /// Whether the log of `partition` was recreated.
    pub fn contains(&self, partition: &(String, i32)) -> bool {
        self.names.contains(partition)
    }

    /// Adds partitions before their logs are created. The list is on disk when this returns.
    pub fn add(
        &mut self,
        storage: &dyn Storage,
        partitions: impl IntoIterator<Item = (String, i32)>,
    ) -> Result<(), StorageError> {
        let new: Vec<_> = partitions.into_iter().filter(|partition| !self.names.contains(partition)).collect();
        if new.is_empty() {
            return Ok(());
        }
        let written = checkpoints::write(storage, &self.dir, FILE_NAME, &offsets(self.names.iter().chain(&new)));
        written.map_err(|error| StorageError::new(self.dir.join(FILE_NAME), error))?;
        self.names.extend(new);
        Ok(())
    }

    /// Notes a log that has lost its end. Its checkpoints show that until they are rewritten.
    pub fn found_truncated(&mut self, partition: (String, i32)) {
        self.truncated.push(partition);
    }

    /// Adds the logs from `found_truncated` to the list on disk, all at once: after a power cut there may be thousands.
    pub fn write_truncated(&mut self, storage: &dyn Storage) -> Result<(), StorageError> {
        let partitions = std::mem::take(&mut self.truncated);
        self.add(storage, partitions)
    }

    /// Notes that a recreated log is in service: the controller must know of it before it lets this node lead.
    pub fn must_report(&mut self, partition: (Uuid, i32)) {
        self.unreported.insert(partition);
    }

    /// Notes a log that cannot be opened, and may turn out to be lost. The controller must know that it is out of
    /// service before it lets this node lead.
    pub fn not_opened(&mut self, partition: (Uuid, i32), known: &KnownLog) {
        if known.was_missing {
            self.must_report(partition);
        }
        self.unopened.insert(partition);
    }

    /// Notes that the controller knows where these logs are, or that they are out of service.
    pub fn assignments_reported<'a>(&mut self, reported: impl IntoIterator<Item = &'a (Uuid, i32)>) {
        for partition in reported {
            self.unopened.remove(partition);
        }
    }

    /// Notes that the controller does not elect these recreated logs. They stay on the list until they are reported.
    pub fn passed_over(&mut self, logs: BTreeMap<(Uuid, i32), String>) {
        self.passed_over.extend(logs);
    }

    /// Whether the controller knows of every log that is lost, or may be.
    pub fn is_all_reported(&self) -> bool {
        self.unreported.iter().all(|key| self.passed_over.contains_key(key)) && self.unopened.is_empty()
    }

    /// Returns the recreated logs that have not been reported to the controller yet.
    pub fn unreported(&self) -> &BTreeSet<(Uuid, i32)> {
        &self.unreported
    }

    /// Notes that the controller knows of `reported`. Logs in `failed` are not served now, and stay on the list.
    ///
    /// After an error the call must be repeated before this node serves: otherwise the next process would report the
    /// logs as empty again, when they may have records.
    pub fn reported<'a>(
        &mut self,
        storage: &dyn Storage,
        reported: &BTreeSet<(Uuid, i32)>,
        failed: impl IntoIterator<Item = (&'a (Uuid, i32), &'a FailedLog)>,
    ) -> Result<(), StorageError> {
        self.passed_over.retain(|key, _| !reported.contains(key));
        if self.unreported.iter().all(|key| reported.contains(key) || self.passed_over.contains_key(key)) {
            let out_of_reach = failed.into_iter().filter(|(key, _)| !reported.contains(key));
            let mut unreported: BTreeSet<_> =
                out_of_reach.map(|((_, index), failed)| (failed.topic.to_string(), *index)).collect();
            unreported.extend(self.passed_over.iter().map(|((_, index), topic)| (topic.clone(), *index)));
            self.retain(storage, |partition| unreported.contains(partition))?;
        }
        self.unreported.retain(|key| !reported.contains(key));
        Ok(())
    }

    /// Keeps only the `unreported` logs on the list. The others are ordinary logs from now on, also for the next
    /// process.
    fn retain(
        &mut self,
        storage: &dyn Storage,
        unreported: impl Fn(&(String, i32)) -> bool,
    ) -> Result<(), StorageError> {
        let left: BTreeSet<_> = self.names.iter().filter(|partition| unreported(partition)).cloned().collect();
        if left.len() == self.names.len() {
            return Ok(());
        }
        let path = self.dir.join(FILE_NAME);
        let written = if left.is_empty() {
            match storage.remove_file(&path) {
                Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error),
                _ => storage.sync_dir(&self.dir),
            }
        } else {
            checkpoints::write(storage, &self.dir, FILE_NAME, &offsets(&left))
        };
        written.map_err(|error| StorageError::new(path, error))?;
        self.names = left;
        Ok(())
    }
}

/// Returns the entries that are left in a corrupt list, because a missing one can lose records. A garbled one is the
/// smaller risk: it matters only if it names another log here, and that log is its partition's last complete one.
fn readable_names(list: &[u8]) -> BTreeSet<(String, i32)> {
    let name = |line: &str| match line.split_whitespace().collect::<Vec<_>>()[..] {
        [topic, partition, _, ..] => Some((topic.to_owned(), partition.parse().ok()?)),
        _ => None,
    };
    String::from_utf8_lossy(list).lines().filter_map(name).collect()
}

fn offsets<'a>(partitions: impl IntoIterator<Item = &'a (String, i32)>) -> Offsets {
    partitions.into_iter().map(|partition| (partition.clone(), 0)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::rng::Rng;
    use ottla_disk::SimStorage;
    use std::path::Path;

    const DIR: &str = "/d";

    #[test]
    fn an_unreported_recreated_log_is_remembered_after_a_crash() {
        let (a, b) = (("a".to_owned(), 0), ("b".to_owned(), 1));
        for seed in 0..20 {
            let disk = SimStorage::new();
            disk.create_dir_all(Path::new(DIR)).unwrap();
            disk.sync_dir(Path::new("/")).unwrap();
            let mut known = RecreatedLogs::open(&disk, DIR).unwrap();
            known.add(&disk, [a.clone()]).unwrap();
            known.add(&disk, [a.clone(), b.clone()]).unwrap();
            disk.crash(&mut Rng::from_seed(seed));
            let mut known = RecreatedLogs::open(&disk, DIR).unwrap();
            assert!(known.contains(&a) && known.contains(&b));
            known.retain(&disk, |partition| *partition == b).unwrap();
            disk.crash(&mut Rng::from_seed(seed));
            let mut known = RecreatedLogs::open(&disk, DIR).unwrap();
            assert!(!known.contains(&a) && known.contains(&b));
            known.retain(&disk, |_| false).unwrap();
            disk.crash(&mut Rng::from_seed(seed));
            let known = RecreatedLogs::open(&disk, DIR).unwrap();
            assert!(!known.contains(&a) && !known.contains(&b));
        }
    }

    #[test]
    fn a_corrupt_list_keeps_its_readable_entries() {
        let disk = SimStorage::new();
        disk.create_dir_all(Path::new(DIR)).unwrap();
        let names = [("a".to_owned(), 0), ("b".to_owned(), 12)];
        RecreatedLogs::open(&disk, DIR).unwrap().add(&disk, names.clone()).unwrap();
        let path = Path::new(DIR).join(FILE_NAME);
        let list = disk.read(&path).unwrap().to_vec();
        let read = |bytes: &[u8]| {
            disk.write_atomically(&path, bytes).unwrap();
            Vec::from_iter(RecreatedLogs::open(&disk, DIR).unwrap().names)
        };
        for length in 0..list.len() {
            let entries = ["0\n2\na 0 0", "0\n2\na 0 0\nb 12 0"].iter().filter(|text| text.len() <= length).count();
            assert_eq!(read(&list[..length]), names[..entries], "{length} bytes");
        }
        assert_eq!(read(&[b"7", &list[1..]].concat()), names);
    }

    #[test]
    fn a_log_that_is_passed_over_lets_the_broker_serve_and_stays_on_the_list_alone() {
        let disk = SimStorage::new();
        disk.create_dir_all(Path::new(DIR)).unwrap();
        let mut known = RecreatedLogs::open(&disk, DIR).unwrap();
        let (names, keys) = ([("a".to_owned(), 0), ("b".to_owned(), 0)], [1, 2].map(|id| (Uuid::from_u128(id), 0)));
        known.add(&disk, names.clone()).unwrap();
        keys.into_iter().for_each(|key| known.must_report(key));
        known.passed_over(BTreeMap::from([(keys[0], "a".to_owned())]));
        assert!(!known.is_all_reported());
        let on_disk = || names.clone().map(|name| RecreatedLogs::open(&disk, DIR).unwrap().contains(&name));
        known.reported(&disk, &BTreeSet::from([keys[1]]), []).unwrap();
        assert!(known.is_all_reported());
        assert_eq!(on_disk(), [true, false]);
        known.reported(&disk, &BTreeSet::from([keys[0]]), []).unwrap();
        assert_eq!(on_disk(), [false, false]);
    }

    #[test]
    fn a_failed_read_or_write_of_the_list_is_reported_and_can_be_retried() {
        let disk = SimStorage::new();
        disk.create_dir_all(Path::new(DIR)).unwrap();
        let mut known = RecreatedLogs::open(&disk, DIR).unwrap();
        let log = ("a".to_owned(), 0);
        disk.set_descriptors(Some(0));
        for _ in 0..2 {
            assert!(known.add(&disk, [log.clone()]).is_err_and(|error| error.passes()));
        }
        disk.calm();
        known.add(&disk, [log.clone()]).unwrap();
        disk.set_descriptors(Some(0));
        assert!(RecreatedLogs::open(&disk, DIR).is_err_and(|error| error.passes()));
        disk.calm();
        assert!(RecreatedLogs::open(&disk, DIR).unwrap().contains(&log));
        disk.fail_at(disk.ops(), std::io::ErrorKind::Other);
        assert!(known.retain(&disk, |_| false).is_err());
        disk.calm();
        known.retain(&disk, |_| false).unwrap();
        assert!(!RecreatedLogs::open(&disk, DIR).unwrap().contains(&log));
    }
}
