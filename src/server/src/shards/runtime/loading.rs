//! Loads a shard by replaying its partition (`CoordinatorLoaderImpl`), and publishes it once its records are replicated
//! and the partition's earlier leaders have stepped down.
//!
//! Invariant: a load has no effect if leadership was lost or regained meanwhile, because its number is no longer in the
//! slot. Events for all shards are queued in the slot of a loading shard, and delivered after the load.

use super::{Job, Kind, Place, Rejections, ShardHandle, ShardState, Shards, Slot};
use crate::replica::Replica;
use crate::replica::blocking::DiskMutex;
use ottla_base::work_memory;
use ottla_coordinator::loading::{LoadError, Loading};
use ottla_coordinator::runtime::Shard;
use ottla_net::task::boxed;
use ottla_net::time;
use ottla_record::batch::BatchError;
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Partitions above this size are loaded in the background, one at a time.
const LOAD_INLINE_BYTES: u64 = 256 << 10;
/// The most that a load reads at a time, whatever its buffer size is set to, unless one batch is larger.
const LOAD_BYTES_MAX: u32 = 1 << 20;

/// The backoff after a load has failed with a disk error. Either file descriptors or memory become available, or the
/// log goes offline and another node leads it.
const LOAD_RETRY: Duration = Duration::from_secs(1);
/// How often to check whether followers have replicated the records that a new coordinator has loaded.
const REPLICATION_CHECK: Duration = Duration::from_millis(2);

impl<K: Kind> Shards<K> {
    pub(super) fn load_all(self: Arc<Self>, replicas: Vec<Arc<Replica>>) {
        let mut large = Vec::new();
        for replica in replicas.into_iter().filter(|replica| self.kind.is_wanted(replica.index)) {
            let number = self.next_load.fetch_add(1, Ordering::Relaxed);
            {
                let mut shards = self.shards.write();
                if matches!(shards.get(&replica.index), Some(Slot::Active(_) | Slot::Loading { .. })) {
                    continue;
                }
                shards.insert(replica.index, Slot::Loading { number, events: Vec::new() });
            }
            // The epoch is taken here: in the background it may be another leader's already.
            let view = replica.view();
            let replay = || self.replay_log(&replica, view.leader_epoch, || self.is_loading(replica.index, number));
            // A small log can hold a large compressed batch, for whose memory this thread must not wait.
            if view.log.size() <= LOAD_INLINE_BYTES
                && let Some(loaded) = work_memory::inline(replay)
            {
                self.finish_load(&replica, view.leader_epoch, number, loaded);
            } else {
                large.push((replica, view.leader_epoch, number));
            }
        }
        if !large.is_empty() {
            self.host.runtime.clone().spawn_blocking(move || {
                for (replica, epoch, number) in large {
                    self.load_one(&replica, epoch, number);
                }
            });
        }
    }

    /// Whether load `number` is still current, which means that the partition has not been unloaded since it began.
    fn is_loading(&self, index: i32, number: u64) -> bool {
        matches!(self.shards.read().get(&index), Some(Slot::Loading { number: n, .. }) if *n == number)
    }

    fn load_one(self: &Arc<Self>, replica: &Arc<Replica>, epoch: i32, number: u64) {
        let loaded = self.replay_log(replica, epoch, || self.is_loading(replica.index, number));
        self.finish_load(replica, epoch, number, loaded);
    }

    fn finish_load(
        self: &Arc<Self>,
        replica: &Arc<Replica>,
        epoch: i32,
        number: u64,
        loaded: Result<Option<Loading<K::Machine>>, LoadError>,
    ) {
        let index = replica.index;
        if let Err(error) = &loaded {
            let consequence = match error.passes() {
                true => "Its clients have to wait. The load is retried every second.",
                false if matches!(error, LoadError::Batch(_, BatchError::TooLarge { .. })) => {
                    "Its clients get NOT_COORDINATOR. Restart the node with a higher memory limit."
                }
                false => {
                    "Its clients get NOT_COORDINATOR until a replica with an intact log leads the partition. Check \
                     this broker's disk."
                }
            };
            tracing::error!(
                "Cannot load the {} coordinator from {}-{index}: {error}. {consequence}",
                K::NAME,
                K::TOPIC
            );
        }
        match loaded {
            Ok(None) => return,
            Ok(Some(loading))
                if !self.handovers.is_pending(index) && loading.is_replicated(replica.view().log.high_watermark) =>
            {
                self.serve(replica, number, Some(loading));
            }
            Ok(Some(loading)) => {
                let this = Arc::clone(self);
                let replica = Arc::clone(replica);
                self.host.runtime.spawn(boxed(async move {
                    this.handovers.completed(index).await;
                    while !loading.is_ready(replica.view().log.high_watermark, this.host.clock.now()) {
                        if !this.is_loading(index, number) {
                            return;
                        }
                        time::sleep(REPLICATION_CHECK).await;
                    }
                    this.serve(&replica, number, Some(loading));
                }));
            }
            Err(error) => {
                let passes = error.passes();
                let unread = match error {
                    LoadError::Read(_, error) => Some(error),
                    LoadError::Batch(offset, _) => replica.view().log.verify(offset).err(),
                    LoadError::Record(..) => None,
                };
                if let Some(error) = unread {
                    replica.report_read(error);
                }
                if !passes {
                    return self.serve(replica, number, None);
                }
                let this = Arc::clone(self);
                let replica = Arc::clone(replica);
                self.host.runtime.spawn(boxed(async move {
                    time::sleep(LOAD_RETRY).await;
                    if this.is_loading(index, number) {
                        let again = move || this.load_one(&replica, epoch, number);
                        // The task is cancelled only at shutdown, when the shard is no longer needed.
                        let _ = tokio::task::spawn_blocking(again).await;
                    }
                }));
            }
        }
        tracing::debug!(partition = index, "{} is read", K::TOPIC);
    }

    /// Replays the whole partition into a new shard. Returns `None` if `continues` cancels the load by returning false.
    pub(in crate::shards) fn replay_log(
        &self,
        replica: &Replica,
        epoch: i32,
        continues: impl Fn() -> bool,
    ) -> Result<Option<Loading<K::Machine>>, LoadError> {
        // A load cannot resume in a newer view, where compaction may have removed the tombstone of a replayed record.
        replica.read_log(&replica.view().log, |log| {
            let machine = self.kind.machine(epoch, &self.host.metadata.latest());
            let shard = Shard::new(machine, self.rng.lock().fork(), self.log.write_timeout_ms);
            let mut loading = Loading::new(shard, log, self.host.clock.now());
            while let Some(offset) = loading.next_offset() {
                if !continues() {
                    return Ok(None);
                }
                let plan = log.read(offset, self.log.load_buffer_bytes.min(LOAD_BYTES_MAX), log.log_end_offset, true);
                let (portion, _memory) =
                    plan.and_then(|plan| Ok(plan.read_reserved()?)).map_err(|error| LoadError::Read(offset, error))?;
                loading.replay(&portion, self.host.clock.now())?;
            }
            Ok(Some(loading))
        })
    }

    /// Publishes the result of a load, and wakes the requests that wait for it.
    fn serve(&self, replica: &Arc<Replica>, number: u64, loaded: Option<Loading<K::Machine>>) {
        let handle = loaded.map(|loading| {
            let state =
                ShardState { shard: loading.into_shard(), waiting: HashMap::new(), rejections: Rejections::default() };
            let end_offset = state.shard.end_offset().into();
            let place = DiskMutex::new(Place { state: Some(Box::new(state)), backlog: VecDeque::new() });
            Arc::new(ShardHandle {
                replica: Arc::clone(replica),
                place,
                is_unloaded: DiskMutex::new(false),
                end_offset,
            })
        });
        // Lock the shard before publishing it, so that its own initial work runs before any request.
        let place = handle.as_ref().map(|handle| handle.place.lock());
        let events = {
            let mut shards = self.shards.write();
            match shards.get_mut(&replica.index) {
                Some(Slot::Loading { number: n, events }) if *n == number => {
                    let events = std::mem::take(events);
                    shards.insert(replica.index, handle.clone().map_or(Slot::Failed, Slot::Active));
                    events
                }
                _ => return,
            }
        };
        if let (Some(handle), Some(mut place)) = (&handle, place) {
            self.enter(handle, &mut place, Job::Loaded);
            events.into_iter().for_each(|request| self.enter(handle, &mut place, Job::Request(request, None)));
        }
        self.loaded.notify_waiters();
    }
}
