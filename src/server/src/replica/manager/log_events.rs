//! Handles the events that logs report from other threads: due and finished syncs, disk errors, and too many producers.

use super::{Key, Replica, ReplicaManager};
use crate::replica::effects::{EffectRunner, LogOwner, Synced};
use ottla_base::ids::Uuid;
use ottla_storage::log::{FlushToken, Impact, ReadError, StorageError};
use std::any::Any;
use std::sync::Arc;

impl LogOwner for ReplicaManager {
    fn sync_target(&self, key: Key) -> Option<(Uuid, bool)> {
        self.get(key.0, key.1).map(|replica| (replica.directory(), replica.settings().flush_messages != i64::MAX))
    }

    fn flush_delay_ms(&self, key: Key) -> Option<u64> {
        // Kafka's default (never) would leave a topic's `flush.ms` without effect, and is not taken literally.
        let interval_ms = Some(self.config.logs.flush_scheduler_interval_ms).filter(|ms| *ms != i64::MAX)?;
        interval_ms.saturating_sub(self.get(key.0, key.1)?.settings().flush_ms).try_into().ok()
    }

    fn on_flush_due(self: Arc<Self>, key: Key) {
        if let Some(replica) = self.get(key.0, key.1)
            && let Err(error) = replica.with_partition(|partition, now| partition.log_mut().maybe_flush(now))
        {
            self.report(&replica, &error);
        }
    }

    fn on_idle_flush_due(self: Arc<Self>, key: Key) {
        if let Some(replica) = self.get(key.0, key.1)
            && let Err(error) = replica.with_partition(|partition, _| partition.log_mut().flush_if_idle())
        {
            self.report(&replica, &error);
        }
    }

    fn on_join_check_due(&self, key: Key) {
        if let Some(replica) = self.get(key.0, key.1) {
            replica.on_join_check();
        }
    }

    fn on_synced(self: Arc<Self>, key: Key, token: FlushToken, result: std::io::Result<()>) -> Synced {
        let Some(replica) = self.get(key.0, key.1) else { return Synced::Done };
        match result {
            Ok(()) => replica.on_flushed(token),
            // The log has been replaced by one in another directory.
            Err(error) if !replica.is_current(token) => {
                tracing::warn!(
                    "Cannot flush the former log of {}-{}: {error}. Another log has replaced it, so no records are \
                     affected. Check the disk that the replica was on.",
                    replica.topic,
                    replica.index
                );
            }
            Err(source) => {
                let path = self.path_of(&replica);
                let error = StorageError::Io { path, source };
                if error.impact() == Impact::None {
                    // A file could not be opened, so no sync has failed.
                    tracing::warn!(
                        "Cannot flush {}-{}: {error}. The flush will be retried. If too many files are open, raise the \
                         limit with `ulimit -n`; otherwise check the node's memory.",
                        replica.topic,
                        replica.index
                    );
                    return Synced::Retry;
                }
                // A failed sync is never retried on the same file, because the kernel may have dropped the unwritten
                // pages. That includes a full disk, which is reported here if the file system delays allocation.
                self.effects.forget_syncs(key);
                self.fail(&replica, &error);
                self.report(&replica, &error);
                return Synced::Failed;
            }
        }
        Synced::Done
    }

    fn on_error(self: Arc<Self>, key: Key, error: &StorageError) {
        if let Some(replica) = self.get(key.0, key.1) {
            self.report(&replica, error);
        }
    }

    fn on_offline(&self, key: Key) {
        if let Some(replica) = self.get(key.0, key.1) {
            self.fail(&replica, &"its log is offline after an error");
        }
    }

    fn on_too_many_producers(&self) {
        self.effects.producer_bound.enforce(&self.all());
    }
}

impl EffectRunner {
    /// Makes `manager` the owner of the logs. Only the first call counts.
    pub(crate) fn bind(&self, manager: &Arc<ReplicaManager>) {
        let _ = self.owner.set(Arc::<ReplicaManager>::downgrade(manager));
    }

    /// Runs `f` on the blocking pool, unless the manager is gone by then.
    pub(crate) fn later(&self, f: impl FnOnce(&Arc<ReplicaManager>) + Send + 'static) {
        self.notify_owner(move |owner| {
            let owner: Arc<dyn Any + Send + Sync> = owner;
            if let Ok(manager) = owner.downcast::<ReplicaManager>() {
                f(&manager);
            }
        });
    }
}

impl Replica {
    /// Reports that a coordinator could not read its log.
    pub(crate) fn report_read(self: &Arc<Self>, error: ReadError) {
        let replica = Arc::clone(self);
        self.effects().later(move |manager| _ = manager.report_read(&replica, &error));
    }
}
