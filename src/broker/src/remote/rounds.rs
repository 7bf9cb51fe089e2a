//! When the tasks of tiered replicas run: every `remote.log.manager.task.interval.ms`, and soon after the cluster's metadata has changed.
//!
//! A round begins with reading `__remote_log_metadata` to its end, so no task decides by what an earlier process or leader has outdated
//! (KAFKA-15260). A task that is still running is left alone.

use super::manager::{COPY, DELETE, READ, RemoteLogManager, key_of};
use super::metadata::RemoteLogMetadata;
use crate::replica::Replica;
use crate::time;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;

/// Between two rounds, however often the metadata changes.
const PAUSE_MIN: Duration = Duration::from_secs(1);

impl RemoteLogManager {
    /// Runs rounds until the runtime ends. Precondition: the node serves.
    pub fn start(self: &Arc<Self>) {
        tracing::info!("Tiered storage is on, with the remote storage {}", self.store);
        self.runtime.spawn(Arc::clone(self).run());
    }

    async fn run(self: Arc<Self>) {
        let mut applied = self.cluster.subscribe();
        let (mut rounds, mut sweeps) = (HashMap::new(), HashMap::new());
        loop {
            if self.metadata.topic().is_none()
                && let Err(error) = self.metadata.create_topic(&self.controller).await
            {
                self.warn("create", format_args!("Nothing is copied to remote storage yet: {error}"));
            }
            applied.mark_unchanged();
            self.round(&mut rounds, &mut sweeps);
            let interval = self.limits.load().task_interval;
            time::sleep(interval.min(PAUSE_MIN)).await;
            let _ = time::timeout(interval.saturating_sub(PAUSE_MIN), applied.changed()).await;
        }
    }

    /// `rounds` and `sweeps` have what runs for each partition of the metadata topic.
    fn round(self: &Arc<Self>, rounds: &mut HashMap<i32, JoinHandle<()>>, sweeps: &mut HashMap<i32, JoinHandle<()>>) {
        self.windows.lock().expire();
        self.metadata.forget_deleted();
        let is_tiered = |replica: &Arc<Replica>| replica.settings().tiering.is_some();
        self.tasks.lock().retain(|key, _| self.replicas.get(key.0, key.1).as_ref().is_some_and(is_tiered));
        let Some(topic) = self.metadata.topic() else { return };
        let mut by_partition: BTreeMap<i32, Vec<Arc<Replica>>> = BTreeMap::new();
        for replica in self.replicas.all().into_iter().filter(is_tiered) {
            by_partition.entry(RemoteLogMetadata::partition_of(&topic, key_of(&replica))).or_default().push(replica);
        }
        for (index, replicas) in by_partition {
            if rounds.get(&index).is_none_or(JoinHandle::is_finished) {
                rounds.insert(index, tokio::spawn(Arc::clone(self).start_tasks(index, replicas)));
            }
        }
        for (index, _) in topic.partitions.iter().filter(|(_, partition)| partition.leader == self.node_id) {
            if sweeps.get(index).is_none_or(JoinHandle::is_finished) {
                sweeps.insert(*index, tokio::spawn(Arc::clone(self).sweep(Arc::clone(&topic), *index)));
            }
        }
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
}
