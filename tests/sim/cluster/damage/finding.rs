//! How a running broker detects corruption (`replica::scrub`): by the background scan, and by investigating failed
//! reads.

use super::super::network::Key;
use super::super::world::{Task, World};
use super::super::{Load, Run};
use crate::model::read_error;
use ottla_storage::log::{ReadError, ScrubScope};

/// The bytes that one step of the background scan reads: half a segment.
const STEP_BYTES: u64 = 300;

impl World {
    /// Runs some steps of the background scan on each log. The scan is slow while faults are injected, so that readers
    /// reach the corruption first. Only a log with bit rot gets further full scans: the first scan must find all
    /// corruption that existed at startup.
    pub(crate) fn scrub(&mut self, id: i32) -> Run {
        if !matches!(self.load, Load::Damage | Load::Healthy) {
            return Ok(());
        }
        for key in self.process(id)?.replicas.keys().copied().collect::<Vec<Key>>() {
            let steps = if self.is_calm { 100 } else { self.rng.below(2) };
            let is_due_again = self.is_calm && self.damage.is_rotten(id, key);
            let Some(replica) = self.process(id)?.replicas.get_mut(&key) else { continue };
            let again = is_due_again.then(|| replica.partition.log().begin_scrub(ScrubScope::All));
            let mut pass = replica.scrub.take().or(again);
            let pass = self.with(id, key, |partition, _| {
                partition.log_mut().note_findings()?;
                for _ in 0..steps {
                    let Some(scrub) = &mut pass else { break };
                    if !partition.log_mut().scrub_step(scrub, STEP_BYTES)? {
                        pass = None;
                    }
                }
                Ok((Vec::new(), pass))
            })?;
            self.process(id)?.replicas.entry(key).and_modify(|replica| replica.scrub = pass);
        }
        Ok(())
    }

    /// Returns the result of a read, or `None` if it failed on a corrupted replica.
    pub(crate) fn unless_corrupt<T>(&mut self, id: i32, key: Key, result: Result<T, ReadError>) -> Run<Option<T>> {
        match result {
            Ok(read) => Ok(Some(read)),
            Err(error) if self.damage.is_harmed(id, key) && !self.machine(id).disk.is_stopped() => {
                self.note(id, || format!("cannot read: {error}"));
                self.saw("read refused");
                self.due(id, 0, 3, Task::Examine(key, error));
                Ok(None)
            }
            Err(error) => Err(read_error(error)),
        }
    }

    pub(crate) fn examine(&mut self, id: i32, key: Key, error: &ReadError) -> Run {
        if !self.process(id)?.replicas.contains_key(&key) {
            return Ok(());
        }
        self.with(id, key, |partition, _| Ok((Vec::new(), partition.log_mut().note_read_error(error)?)))
    }
}
