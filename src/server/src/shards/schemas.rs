//! The schema registry's coordinator on this node: one shard, while the node leads `_schemas`.
//!
//! This coordinator differs from the others in two ways. It is loaded only on first use, and clients may write to its
//! topic: a backup that is restored, or another registry.
//!
//! Invariant: the shard appends only if it has read the log to its end. Otherwise it is reloaded.

use super::runtime::{Host, Kind, LogUse, Shards};
use crate::replica::Replica;
use crate::telemetry::audit;
use ottla_base::errors::KafkaError;
use ottla_base::rng::Rng;
use ottla_base::sync::Mutex;
use ottla_coordinator::runtime::Shard;
use ottla_metadata::MetadataImage;
use ottla_metadata::notes::Note;
use ottla_record::compression::Compression;
use ottla_registry::call::Reply;
use ottla_registry::conflicts;
use ottla_registry::machine::{Registry, RegistryConfig, Report};
use ottla_registry::request::Request;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

const LOAD_BUFFER_BYTES: u32 = 1 << 20;

pub type Schemas = Shards<SchemaKind>;

#[derive(Debug)]
pub struct SchemaKind {
    config: RegistryConfig,
    /// Whether the registry is needed: this node listens on the registry's port, or another node has forwarded a call.
    is_wanted: AtomicBool,
    /// Held while the shard is compared with its log, so that two calls do not both load it.
    following: Mutex<()>,
    logged_conflicts: Mutex<conflicts::Logged>,
    local_copy: Arc<tokio::sync::Mutex<Option<LocalCopy>>>,
}

/// The registry as this node's replica holds it, kept only while no leader answers.
#[derive(Debug)]
struct LocalCopy {
    replica: Weak<Replica>,
    /// The high watermark and the log's end when it was read.
    offsets: (i64, i64),
    shard: Shard<Registry>,
}

impl Kind for SchemaKind {
    type Machine = Registry;
    const NAME: &'static str = "schema";
    const TOPIC: &'static str = ottla_registry::TOPIC;
    const HAS_OTHER_WRITERS: bool = true;

    fn is_wanted(&self, index: i32) -> bool {
        index == 0 && self.is_wanted.load(Ordering::Relaxed)
    }

    fn machine(&self, _: i32, image: &Arc<MetadataImage>) -> Registry {
        Registry::new(self.config.clone()).with_metadata(Arc::clone(image))
    }

    fn call(&self, _: i32, report: Report) {
        match report {
            Report::Change(entry) => audit::log(&entry),
            Report::Conflicts(all) => {
                let warning = self.logged_conflicts.lock().warning(&all);
                if let Some(warning) = warning {
                    tracing::warn!("{warning}");
                }
            }
        }
    }
}

impl Schemas {
    pub fn for_schemas(config: RegistryConfig, is_wanted: bool, host: Host, rng: Rng) -> Arc<Schemas> {
        let log = LogUse {
            compression: Compression::None,
            write_timeout_ms: host.waits.schema_write.as_millis() as u64,
            load_buffer_bytes: LOAD_BUFFER_BYTES,
        };
        let kind = SchemaKind {
            config,
            is_wanted: is_wanted.into(),
            following: Mutex::default(),
            logged_conflicts: Mutex::default(),
            local_copy: Arc::default(),
        };
        Shards::of(kind, host, log, rng)
    }

    pub fn is_in_use(&self) -> bool {
        self.kind.is_wanted(0) || self.host.metadata.image().topic(SchemaKind::TOPIC).is_some()
    }

    /// Returns an empty registry, for use while `_schemas` does not exist.
    pub(crate) fn empty(&self) -> Registry {
        self.kind.machine(0, &self.host.metadata.latest())
    }

    /// Returns the metadata entries that keep the ids in `replica` readable after a reset, or `None` if it is
    /// unreadable.
    pub async fn notes(self: &Arc<Self>, replica: Arc<Replica>) -> Option<Vec<Note>> {
        self.with_copy(replica, |registry| registry.notes()).await
    }

    /// Runs `work` on a private registry that is loaded from `replica`. Returns `None` if the log cannot be read.
    pub async fn with_copy<T: Send + 'static>(
        self: &Arc<Self>,
        replica: Arc<Replica>,
        work: impl FnOnce(Registry) -> T + Send + 'static,
    ) -> Option<T> {
        let this = Arc::clone(self);
        let reading = tokio::task::spawn_blocking(move || {
            let loaded = this.replay_log(&replica, replica.view().leader_epoch, || true).ok()??;
            Some(work(loaded.into_shard().into_state()))
        });
        reading.await.ok()?
    }

    /// Answers from this node's replica, leader or not, if the request is for a schema whose id is committed there.
    pub(crate) async fn read_locally(self: &Arc<Self>, replica: Arc<Replica>, request: Request) -> Option<Reply> {
        let mut copy = Arc::clone(&self.kind.local_copy).lock_owned().await;
        let this = Arc::clone(self);
        let reading = tokio::task::spawn_blocking(move || {
            let view = replica.view();
            let offsets = (view.log.high_watermark, view.log.log_end_offset);
            let own = Arc::downgrade(&replica);
            copy.take_if(|copy| copy.offsets != offsets || !copy.replica.ptr_eq(&own));
            if copy.is_none() {
                let shard = this.replay_log(&replica, view.leader_epoch, || true).ok()??.into_shard();
                *copy = Some(LocalCopy { replica: own, offsets, shard });
            }
            let registry = copy.as_ref()?.shard.state();
            registry.is_settled_on_follower(&request).then(|| registry.decide(&request).reply)
        });
        reading.await.ok()?
    }

    /// Frees the memory of [`Schemas::read_locally`], once a leader answers again.
    pub(crate) fn drop_local_copy(&self) {
        if let Some(copy) = self.kind.local_copy.try_lock().ok().and_then(|mut copy| copy.take()) {
            self.host.runtime.spawn_blocking(move || drop(copy));
        }
    }

    /// Runs a request on the leader. The outer error means that it was not started, and the inner error that writing
    /// its records failed, or that this node may have been replaced meanwhile.
    pub(crate) async fn decide(
        self: &Arc<Self>,
        replica: &Arc<Replica>,
        request: Request,
    ) -> Result<Result<Reply, KafkaError>, KafkaError> {
        self.kind.is_wanted.store(true, Ordering::Relaxed);
        // Load twice, because a load that was already running may miss the latest records.
        for _ in 0..2 {
            {
                let _alone = self.kind.following.lock();
                self.follow(replica);
            }
            self.loaded(replica.index).await?;
        }
        Ok(self.submit(Some(replica.index), request).await.outcome().await?.and_then(|written| written))
    }
}
