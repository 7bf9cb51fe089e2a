//! Starts the tasks of tiered replicas in *rounds*: every `remote.log.manager.task.interval.ms`, and soon after the
//! cluster's metadata has changed. A task that is still running is not started again.
//!
//! A round first reads `__remote_log_metadata` to its end, so that no task acts on stale segments (KAFKA-15260).

use super::manager::{CONFIRM, COPY, DELETE, READ, RemoteLogManager, key_of};
use super::metadata::RemoteLogMetadata;
use crate::replica::{Key, Replica};
use ottla_net::task::boxed;
use ottla_net::time::{self, Instant};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;

/// The least time between two rounds, however often the metadata changes.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// The least time between two sweeps. It is short because a stop before a deletion is recorded could leak objects.
const SWEEP_PAUSE: Duration = Duration::from_millis(100);
/// The delay after which the last leader of a deleted or untiered partition sweeps it too.
const LAST_LEADER_DELAY: Duration = Duration::from_secs(3);

/// The state that passes from one round to the next.
#[derive(Default)]
struct Running {
    /// The running rounds and sweeps, by partition of the metadata topic.
    rounds: HashMap<i32, JoinHandle<()>>,
    sweeps: HashMap<i32, JoinHandle<()>>,
    /// The tiered partitions that this node leads.
    led: Vec<Key>,
    /// The partitions that this node led when they were removed or untiered.
    left: Vec<(Instant, Key)>,
}

impl RemoteLogManager {
    /// Runs rounds until the runtime ends. The node must be serving.
    pub fn start(self: &Arc<Self>) {
        tracing::info!("Tiered storage is on, with the remote storage {}", self.store);
        self.runtime.spawn(boxed(Arc::clone(self).run()));
        self.runtime.spawn(boxed(Arc::clone(self).probe()));
    }

    /// Reports an unusable store at startup, because the first upload may be a week away.
    async fn probe(self: Arc<Self>) {
        if let Err(fault) = self.store.probe().await {
            tracing::warn!(
                "The remote storage {} {fault}. If uploads fail, segments stay on the local disks. Check the store's \
                 URL, credentials and permissions; `ottla check` tests them again.",
                self.store
            );
        }
    }

    /// Aborts the uploads that are open. A store that does not respond delays the stop by 5 s at most.
    pub async fn abort_uploads(&self) {
        let _ = time::timeout(Duration::from_secs(5), self.store.abort_uploads()).await;
    }

    async fn run(self: Arc<Self>) {
        let mut applied = self.cluster.subscribe();
        let mut running = Running::default();
        loop {
            if self.metadata.topic().is_none()
                && let Err(error) = self.metadata.create_topic(&self.controller).await
            {
                self.warn(
                    "create",
                    format_args!(
                        "Cannot start copying to remote storage: {error}. Segments stay on the local disks, and this \
                         is retried. Check that enough brokers are running for that topic's replication factor."
                    ),
                );
            }
            applied.mark_unchanged();
            self.round(&mut running);
            let interval = self.limits.load().task_interval;
            let pause = async {
                time::sleep(interval.min(PAUSE_MIN)).await;
                let _ = time::timeout(interval.saturating_sub(PAUSE_MIN), applied.changed()).await;
            };
            tokio::pin!(pause);
            loop {
                tokio::select! {
                    () = &mut pause => break,
                    () = self.sweep_requested.notified() => self.start_sweeps(&mut running),
                }
                time::sleep(SWEEP_PAUSE).await;
            }
        }
    }

    fn start_sweeps(self: &Arc<Self>, running: &mut Running) {
        let Some(topic) = self.metadata.topic() else { return };
        for (index, _) in topic.partitions.iter().filter(|(_, partition)| partition.leader == self.node_id) {
            if running.sweeps.get(index).is_none_or(JoinHandle::is_finished) {
                running.sweeps.insert(*index, tokio::spawn(boxed(Arc::clone(self).sweep(*index, None))));
            }
        }
    }

    fn round(self: &Arc<Self>, running: &mut Running) {
        self.windows.lock().expire(self.clock.now().mono_ms);
        self.metadata.forget_deleted();
        let is_tiered = |replica: &Arc<Replica>| replica.settings().tiering.is_some();
        let stays = |key: &Key| self.replicas.get(key.0, key.1).as_ref().is_some_and(is_tiered);
        self.tasks.lock().retain(|key, _| stays(key));
        let Some(topic) = self.metadata.topic() else { return };
        let index_of = |key: Key| RemoteLogMetadata::partition_of(&topic, key);
        running.left.extend(running.led.drain(..).filter(|key| !stays(key)).map(|key| (Instant::now(), key)));
        let mut replicas: BTreeMap<i32, Vec<Arc<Replica>>> = BTreeMap::new();
        for replica in self.replicas.all().into_iter().filter(is_tiered) {
            running.led.extend(replica.is_leader().then(|| key_of(&replica)));
            replicas.entry(index_of(key_of(&replica))).or_default().push(replica);
        }
        for (index, replicas) in replicas {
            if running.rounds.get(&index).is_none_or(JoinHandle::is_finished) {
                running.rounds.insert(index, tokio::spawn(boxed(Arc::clone(self).start_tasks(index, replicas))));
            }
        }
        self.start_sweeps(running);
        let mut left: BTreeMap<i32, Vec<Key>> = BTreeMap::new();
        for (_, key) in running.left.extract_if(.., |(since, _)| since.elapsed() >= LAST_LEADER_DELAY) {
            left.entry(index_of(key)).or_default().push(key);
        }
        for (index, keys) in left {
            tokio::spawn(boxed(Arc::clone(self).sweep(index, Some(keys))));
        }
    }

    async fn start_tasks(self: Arc<Self>, index: i32, replicas: Vec<Arc<Replica>>) {
        if let Err(error) = self.metadata.catch_up_with(index).await {
            replicas.iter().filter(|it| it.is_leader()).for_each(|it| self.failed_for(COPY, it, &error));
            return;
        }
        for replica in replicas {
            if let Err(error) = self.reconcile(&replica) {
                self.failed_for(READ, &replica, &error);
            }
            tokio::spawn(boxed(Arc::clone(&self).confirm_and_replace(Arc::clone(&replica))));
            if !replica.is_leader() {
                continue;
            }
            self.update_stats(&replica);
            let this = Arc::clone(&self);
            let led = Arc::clone(&replica);
            tokio::spawn(boxed(async move {
                this.copy(&led).await.inspect_err(|error| this.failed_for(COPY, &led, error))
            }));
            let this = Arc::clone(&self);
            tokio::spawn(boxed(async move {
                this.expire(&replica).await.inspect_err(|it| this.failed_for(DELETE, &replica, it))
            }));
        }
    }

    async fn confirm_and_replace(self: Arc<Self>, replica: Arc<Replica>) {
        if let Err(error) = self.confirm(&replica, None).await {
            return self.failed_for(CONFIRM, &replica, &error);
        }
        let is_missing = self.tasks_of(&replica).missing.lock().is_some();
        if is_missing && let Err(error) = self.copy(&replica).await {
            self.failed_for(COPY, &replica, &error);
        }
    }
}
