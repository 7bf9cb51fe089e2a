//! Pure reads of a shard's state. A small one runs at once under the shard's lock, and a large one on the blocking pool.

use super::leadership::Leadership;
use super::{Job, Kind, ShardHandle, Shards, Slot};
use ottla_base::errors::KafkaError;
use ottla_coordinator::runtime::{STEPS_LARGE, StateMachine};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::sync::Arc;
use tokio::sync::oneshot;

/// Runs the reads of one request. That may name thousands of keys, so each shard is looked up only once.
#[derive(Debug)]
pub struct Reader<'a, K: Kind> {
    shards: &'a Shards<K>,
    visited: BTreeMap<i32, (Arc<ShardHandle<K::Machine>>, Leadership)>,
}

impl<K: Kind> Reader<'_, K> {
    /// Runs a read at the coordinator of `key`. `steps` says how much work `read` is.
    pub(in crate::shards) async fn read<Q: Send + 'static, R: Send + 'static>(
        &mut self,
        key: &str,
        query: Q,
        steps: fn(&K::Machine, &Q) -> usize,
        read: fn(&K::Machine, &Q) -> R,
    ) -> Result<R, KafkaError> {
        let index = self.shards.partition_for(key).ok_or(KafkaError::NotCoordinator)?;
        let (handle, leadership) = match self.visited.entry(index) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => unknown.insert(self.shards.serving(Some(index)).await?),
        };
        let response = self.shards.start_read(handle, query, steps, read)?.response().await?;
        leadership.confirm().await.map(|()| response)
    }
}

/// A read that has either run under the lock, or been queued for the blocking pool.
enum StartedRead<R> {
    Done(R),
    Deferred(oneshot::Receiver<R>),
}

impl<R> StartedRead<R> {
    async fn response(self) -> Result<R, KafkaError> {
        match self {
            StartedRead::Done(response) => Ok(response),
            // The sender is dropped only with the shard.
            StartedRead::Deferred(receiver) => receiver.await.map_err(|_| KafkaError::NotCoordinator),
        }
    }
}

impl<K: Kind> Shards<K> {
    pub fn reader(&self) -> Reader<'_, K> {
        Reader { shards: self, visited: BTreeMap::new() }
    }

    /// Runs a read at all shards, in the order of their partitions. If one may have been replaced, the error is
    /// COORDINATOR_LOAD_IN_PROGRESS, the only one that Java retries for both ListGroups and ListTransactions.
    pub(in crate::shards) async fn read_all<Q: Clone + Send + 'static, R: Send + 'static>(
        &self,
        query: Q,
        steps: fn(&K::Machine, &Q) -> usize,
        read: fn(&K::Machine, &Q) -> R,
    ) -> Result<Vec<R>, KafkaError> {
        let served = |slot: &&Slot<K::Machine>| !matches!(slot, Slot::Failed);
        let handles: Result<Vec<_>, _> = self.shards.read().values().filter(served).map(Slot::handle).collect();
        let mut all = Vec::new();
        let mut since_pause = 0;
        for handle in handles? {
            // Yield regularly, because many small reads add up.
            if since_pause >= STEPS_LARGE {
                since_pause = 0;
                tokio::task::yield_now().await;
            }
            let counted = |machine: &K::Machine, query: &Q| {
                let steps = steps(machine, query);
                since_pause += steps;
                steps
            };
            let leadership = self.confirmed(&handle).await.map_err(|_| KafkaError::CoordinatorLoadInProgress)?;
            let query = query.clone();
            match async { self.start_read(&handle, query, counted, read)?.response().await }.await {
                // The shard has moved meanwhile.
                Err(KafkaError::NotCoordinator) => continue,
                response => all.push(response?),
            }
            leadership.confirm().await.map_err(|_| KafkaError::CoordinatorLoadInProgress)?;
        }
        Ok(all)
    }

    /// Runs the read at once if it is small, and no thread of the blocking pool has the shard. Otherwise queues it.
    fn start_read<Q: Send + 'static, R: Send + 'static>(
        &self,
        handle: &Arc<ShardHandle<K::Machine>>,
        query: Q,
        steps: impl FnOnce(&K::Machine, &Q) -> usize,
        read: fn(&K::Machine, &Q) -> R,
    ) -> Result<StartedRead<R>, KafkaError> {
        let mut locked = handle.lock_unless_full()?;
        let idle_machine = locked.state.as_mut().map(|state| {
            // A read must know a topic that the client has just undeleted.
            state.shard.state_mut().on_metadata(&self.host.metadata.latest());
            state.shard.state()
        });
        match idle_machine.filter(|machine| steps(machine, &query) < STEPS_LARGE) {
            Some(_) if *handle.is_unloaded.lock() => Err(KafkaError::NotCoordinator),
            Some(machine) => Ok(StartedRead::Done(read(machine, &query))),
            None => {
                let (sender, receiver) = oneshot::channel();
                // Sending fails only if the client has disconnected, which is harmless.
                let job = Job::Read(Box::new(move |machine| _ = sender.send(read(machine, &query))));
                self.defer(handle, &mut locked, job);
                Ok(StartedRead::Deferred(receiver))
            }
        }
    }
}
