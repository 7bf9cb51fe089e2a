//! When the tasks of tiered replicas run: every `remote.log.manager.task.interval.ms`, and soon after the cluster's metadata has changed.
//!
//! A round begins with reading `__remote_log_metadata` to its end, so no task decides by what an earlier process or leader has outdated
//! (KAFKA-15260). A task that is still running is left alone.

use super::manager::{CONFIRM, COPY, DELETE, READ, RemoteLogManager, key_of};
use super::metadata::RemoteLogMetadata;
use crate::replica::Replica;
use crate::replica::manager::Key;
use crate::time::{self, Instant};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;

/// Between two rounds, however often the metadata changes.
const PAUSE_MIN: Duration = Duration::from_secs(1);
/// Between the sweeps that follow deletions of topics at once: until one is marked, a stop of this node could leave its objects for ever.
const HURRIED_PAUSE: Duration = Duration::from_millis(100);
/// Until a partition's last leader looks whether its segments have been swept.
const LAST_LOOK_AFTER: Duration = Duration::from_secs(3);

/// What one round leaves to the next.
#[derive(Default)]
struct Running {
    /// By the partition of the metadata topic.
    rounds: HashMap<i32, JoinHandle<()>>,
    sweeps: HashMap<i32, JoinHandle<()>>,
    /// The tiered partitions that this node leads.
    led: Vec<Key>,
    /// Those that it led when they went away, or ceased to be tiered.
    left: Vec<(Instant, Key)>,
}

impl RemoteLogManager {
    /// Runs rounds until the runtime ends. Precondition: the node serves.
    pub fn start(self: &Arc<Self>) {
        tracing::info!("Tiered storage is on, with the remote storage {}", self.store);
        self.runtime.spawn(Arc::clone(self).run());
        self.runtime.spawn(Arc::clone(self).probe());
    }

    /// Without this, a store that cannot work would show only when the first segment closes, perhaps after a week.
    async fn probe(self: Arc<Self>) {
        if let Err(fault) = self.store.probe().await {
            tracing::warn!("The remote storage {} {fault}", self.store);
        }
    }

    /// Aborts the uploads that are open. A store that does not answer delays the stop by 5 s at most.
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
                self.warn("create", format_args!("Nothing is copied to remote storage yet: {error}"));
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
                    () = self.hurry.notified() => self.start_sweeps(&mut running),
                }
                time::sleep(HURRIED_PAUSE).await;
            }
        }
    }

    fn start_sweeps(self: &Arc<Self>, running: &mut Running) {
        let Some(topic) = self.metadata.topic() else { return };
        for (index, _) in topic.partitions.iter().filter(|(_, partition)| partition.leader == self.node_id) {
            if running.sweeps.get(index).is_none_or(JoinHandle::is_finished) {
                running.sweeps.insert(*index, tokio::spawn(Arc::clone(self).sweep(*index, None)));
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
                running.rounds.insert(index, tokio::spawn(Arc::clone(self).start_tasks(index, replicas)));
            }
        }
        self.start_sweeps(running);
        let mut left: BTreeMap<i32, Vec<Key>> = BTreeMap::new();
        for (_, key) in running.left.extract_if(.., |(since, _)| since.elapsed() >= LAST_LOOK_AFTER) {
            left.entry(index_of(key)).or_default().push(key);
        }
        left.into_iter().for_each(|(index, keys)| drop(tokio::spawn(Arc::clone(self).sweep(index, Some(keys)))));
    }

    async fn start_tasks(self: Arc<Self>, index: i32, replicas: Vec<Arc<Replica>>) {
        if let Err(error) = self.metadata.catch_up_with(index).await {
            return replicas
                .iter()
                .filter(|it| it.is_leader())
                .for_each(|replica| self.failed_for(COPY, replica, &error));
        }
        for replica in replicas {
            if let Err(error) = self.align(&replica) {
                self.failed_for(READ, &replica, &error);
            }
            tokio::spawn(Arc::clone(&self).confirm_and_replace(Arc::clone(&replica)));
            if !replica.is_leader() {
                continue;
            }
            self.take_census(&replica);
            let (this, led) = (Arc::clone(&self), Arc::clone(&replica));
            tokio::spawn(async move { this.copy(&led).await.inspect_err(|error| this.failed_for(COPY, &led, error)) });
            let this = Arc::clone(&self);
            tokio::spawn(
                async move { this.expire(&replica).await.inspect_err(|it| this.failed_for(DELETE, &replica, it)) },
            );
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
