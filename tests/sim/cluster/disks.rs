//! Temporarily exhausts disk space or file descriptors, in one seed of ten. The broker retries the failed operations
//! later (`replica::directories`, `ReplicaManager::report`, `housekeeping::probes`).

use super::bugs::Bug;
use super::machine::{LOG_DIRS, Machine};
use super::network::Key;
use super::world::{Event, Task, World};
use super::{Run, Stop, ensure};
use ottla_disk::SimStorage;
use ottla_disk::sim::Bounds;
use ottla_replication::broker_lifecycle::Directories;
use ottla_storage::log::StorageError;
use ottla_storage::log_dirs::{Outcome, has_space};
use ottla_storage::log_manager::{ByDirectory, FailedLog, unopened};
use std::path::Path;

/// How often a broker checks whether disk space or file descriptors are available again.
const PROBE_MS: u64 = 100;
/// How long the disk stays full in the final phase.
const FULL_MS: u64 = 8_000;
/// The deadline for leadership to move, even if the controller was on the same machine.
const NOTICED_MS: u64 = 5_000;

/// A guard that suspends a machine's resource shortage until it is dropped.
pub(super) struct Unhindered {
    disk: SimStorage,
    bounds: Bounds,
}

impl Drop for Unhindered {
    fn drop(&mut self) {
        self.disk.replace_bounds(std::mem::take(&mut self.bounds));
    }
}

impl Machine {
    /// Suspends the machine's resource shortage, so that invariant checks can read its disk.
    pub(super) fn unhindered(&self) -> Unhindered {
        Unhindered { disk: self.disk.clone(), bounds: self.disk.replace_bounds(Bounds::default()) }
    }

    pub(super) fn has_shortage(&self, now: u64) -> bool {
        self.shortage_until > now
    }
}

impl World {
    /// Starts a shortage of disk space or file descriptors on a machine.
    pub(super) fn start_shortage(&mut self) {
        self.after(100, 600, Event::Shortage);
        let (id, ms) = (self.any(), 200 + self.rng.below(2_000));
        let (is_full, left) = (self.rng.one_in(2), self.rng.below(40));
        let until = self.now + ms;
        let machine = self.machine(id);
        if machine.has_shortage(until - ms) {
            return;
        }
        machine.shortage_until = until;
        if is_full {
            machine.disk.set_capacity(Some(machine.disk.used() + 100 * left));
            self.note(id, || format!("has a full disk for {ms} ms"));
        } else {
            machine.disk.set_descriptors(Some(left));
            self.note(id, || format!("has no descriptors for {ms} ms"));
            self.saw("descriptors gone");
        }
        self.at(until, Event::Relieve(id));
    }

    /// Fills a leader's disk, with no other faults. Other replicas take over, and the broker returns when it has space.
    pub(super) fn fill_disk(&mut self) -> Run {
        let leaders = self.truth.partitions.values().map(|known| known.registration.leader);
        let Some(id) = leaders.max() else { return Ok(()) };
        let until = self.now + FULL_MS;
        let machine = self.machine(id);
        machine.shortage_until = until;
        machine.disk.set_capacity(Some(machine.disk.used()));
        self.note(id, || "has a full disk, and nobody else has".into());
        self.at(until, Event::Relieve(id));
        self.producers.iter_mut().for_each(|producer| producer.acked_after_faults = 0);
        // The broker detects the full disk on a write, and again when it regains leadership, because deletions free a
        // little space.
        let written_until = until - 2_500;
        let mut leads_since = None;
        while self.now + 1 < until {
            self.step()?;
            if self.now >= written_until {
                continue;
            }
            self.producers
                .iter_mut()
                .filter(|producer| producer.is_finished_after_faults())
                .for_each(|producer| producer.acked_after_faults = 0);
            let led = self.truth.partitions.values().find(|known| known.registration.leader == id);
            leads_since = led.map(|_| leads_since.unwrap_or(self.now));
            if let (Some(since), Some(known)) = (leads_since, led) {
                ensure!(self.now - since < NOTICED_MS, "{id} still leads {}, and has no room", known.topic);
            }
        }
        let waiting = self.producers.iter().find(|producer| !producer.is_finished_after_faults());
        ensure!(waiting.is_none(), "the disk of {id} is full, and a producer has no answers: {waiting:?}");
        self.saw("others lead without a full disk");
        Ok(())
    }

    /// Runs a metadata write without resource limits. If it overfills the disk, the metadata thread then stalls until
    /// space is available, as in `quorum::disk_retry`. Waiting for file descriptors is not simulated, because the
    /// thread rarely opens files.
    pub(super) fn without_limits<T>(&mut self, id: i32, act: impl FnOnce(&mut World) -> T) -> T {
        let unhindered = self.machine(id).unhindered();
        let result = act(self);
        drop(unhindered);
        let machine = self.machine(id);
        if machine.disk.is_overfull() {
            machine.held_up_until = machine.held_up_until.max(machine.shortage_until);
            self.saw("metadata waits for room");
            self.metadata_waits(id, true);
        }
        result
    }

    /// Tells the broker whether metadata writes are waiting for disk space, as `housekeeping::metadata_room` does.
    pub(super) fn metadata_waits(&mut self, id: i32, waits: bool) {
        let machine = self.machine(id);
        let broker = machine.process.as_mut().filter(|_| machine.is_broker);
        if broker.is_some_and(|process| process.directories.set_metadata_waits(waits)) {
            // This call fails only if the machine has no process.
            let _ = self.report_full_directories(id);
        }
    }

    /// Handles a failed disk operation. Returns an error unless the cause is transient.
    pub(super) fn rejected(&mut self, id: i32, directory: usize, error: StorageError) -> Run {
        if !error.passes() || self.machine(id).disk.is_stopped() {
            return Err(Stop::Disk(error));
        }
        self.note(id, || format!("is refused: {error}"));
        let outcome = self.process(id)?.directories.on_error(Path::new(LOG_DIRS[directory]), &error);
        if outcome == Outcome::BecameFull {
            self.saw("disk full");
            self.report_full_directories(id)?;
        }
        self.probe_later(id)
    }

    /// Takes a log offline, and reopens it if possible.
    pub(super) fn give_up(&mut self, id: i32, key: Key) -> Run {
        let process = self.process(id)?;
        let Some(mut replica) = process.replicas.remove(&key) else { return Ok(()) };
        let topic = replica.name.0.clone().into();
        process.failed.insert(key, FailedLog::open(topic, replica.partition.log(), replica.directory, false));
        let done = replica.partition.fail();
        self.unload_coordinator(id, key)?;
        self.note(id, || format!("gives up its log of {}", replica.name.0));
        self.respond_to_producers(id, key, done)?;
        self.probe_later(id)
    }

    /// Returns the result of an operation on a replica's log, or `None` after a transient disk error.
    pub(super) fn unless_rejected<T>(&mut self, id: i32, key: Key, result: Run<T>) -> Run<Option<T>> {
        let directory = self.machine(id).replica(key).map_or(0, |replica| replica.directory);
        match result {
            Err(Stop::Disk(error)) => self.rejected(id, directory, error).map(|()| None),
            result => result.map(Some),
        }
    }

    pub(super) fn all_rejected(&mut self, id: i32, errors: ByDirectory<StorageError>) -> Run {
        errors.into_iter().try_for_each(|(directory, error)| self.rejected(id, directory, error))
    }

    pub(super) fn report_full_directories(&mut self, id: i32) -> Run {
        if self.bug == Some(Bug::FullUntold) {
            return Ok(());
        }
        let known = &self.process(id)?.directories;
        let directories =
            Directories { offline: known.offline_ids(), full: known.stalled_ids(), ..Directories::default() };
        self.process(id)?.life.directories_are(directories);
        self.due(id, 0, 1, Task::Live);
        Ok(())
    }

    fn probe_later(&mut self, id: i32) -> Run {
        if !std::mem::replace(&mut self.process(id)?.is_probing, true) {
            self.due(id, PROBE_MS, 20, Task::Probe);
        }
        Ok(())
    }

    /// Checks whether failed operations can be retried.
    pub(super) fn probe(&mut self, id: i32) -> Run {
        let (disk, bug) = (self.machine(id).disk.clone(), self.bug);
        let process = self.process(id)?;
        process.is_probing = false;
        let mut is_over = false;
        for (directory, dir) in LOG_DIRS.iter().map(Path::new).enumerate() {
            if process.is_full(directory) && bug != Some(Bug::FullForGood) && has_space(&disk, dir).is_ok() {
                is_over |= process.directories.on_space_available(dir);
            }
        }
        if is_over {
            self.note(id, || "has room again".into());
            self.saw("room again");
            self.report_full_directories(id)?;
        }
        let process = self.process(id)?;
        if is_over || process.failed.values().any(|failed| failed.is_shortage && bug != Some(Bug::OpenedOnce)) {
            let image = process.image.clone();
            let local = unopened(&process.failed, id, &image);
            self.take_roles(id, &local, &image)?;
        }
        let process = self.process(id)?;
        if !process.directories.full_ids().is_empty() || process.failed.values().any(|failed| failed.is_shortage) {
            self.probe_later(id)?;
        }
        Ok(())
    }
}
