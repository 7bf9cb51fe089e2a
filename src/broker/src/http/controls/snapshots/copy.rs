//! One node's part of a snapshot: how its logs are read, and written back.

use super::groups::GroupCopy;
use crate::http::controls::nodes::Generation;
use crate::http::controls::support::{TIMEOUT, wait_until};
use crate::http::{HttpResult, Rejection};
use bytes::Bytes;
use ottla_base::ids::is_internal_topic;
use ottla_metadata::MetadataImage;
use ottla_net::time::Instant;
use ottla_record::batch::stored_batches;
use ottla_server::errors;
use ottla_server::node::Node;
use ottla_server::replica::Replica;
use ottla_storage::log::{LogSnapshot, ReadError};
use std::ops::Range;
use std::sync::Arc;

const CHUNK_BYTES: u32 = 1 << 20;

#[derive(Debug)]
pub(crate) struct NodeCopy {
    pub generation: Generation,
    pub image: Arc<MetadataImage>,
    pub logs: Vec<LogCopy>,
    pub groups: Vec<GroupCopy>,
    pub bytes: u64,
}

#[derive(Debug)]
pub(crate) struct LogCopy {
    pub topic: Arc<str>,
    pub index: i32,
    pub offsets: Range<i64>,
    /// Each chunk holds complete batches. The first batch may begin below the log start offset.
    pub chunks: Vec<Bytes>,
}

impl NodeCopy {
    pub(crate) fn partitions(&self) -> impl Iterator<Item = (&str, i32)> {
        self.logs.iter().map(|log| (&*log.topic, log.index))
    }

    /// Copies the logs that this node leads and the groups that it coordinates, once their writes have settled.
    pub(crate) async fn read(node: &Arc<Node>, generation: Generation, bytes_max: u64) -> HttpResult<NodeCopy> {
        let image = node.metadata.image_full();
        let mut led = node.replicas.all();
        led.retain(|replica| replica.is_leader() && !is_internal_topic(&replica.topic));
        let deadline = Instant::now() + node.config.waits.snapshot_settling;
        let mut views = Vec::new();
        for replica in led {
            let mut view = replica.view();
            let is_stable = || {
                view = replica.view();
                view.log.last_stable_offset >= view.log.log_end_offset
            };
            if !wait_until(deadline, is_stable).await {
                let is_open = view.log.last_stable_offset < view.log.high_watermark;
                let why = if is_open { "a transaction is open" } else { "records are not replicated" };
                let why = format!("cannot take a snapshot while {why}, as in {}-{}", replica.topic, replica.index);
                return Err(Rejection::conflict(why));
            }
            views.push((replica, view));
        }
        let groups = GroupCopy::read_all(node).await?;
        let bytes = groups.iter().map(GroupCopy::bytes).chain(views.iter().map(|(_, view)| view.log.size())).sum();
        if bytes > bytes_max {
            let why =
                format!("the snapshot would take {bytes} bytes of memory, and {bytes_max} are left for snapshots");
            return Err(Rejection::conflict(why));
        }
        let reading = move || {
            views
                .iter()
                .map(|(replica, view)| replica.read_log(&view.log, |log| LogCopy::read(replica, log)))
                .collect::<HttpResult<_>>()
        };
        let logs = tokio::task::spawn_blocking(reading).await.map_err(|_| Rejection::stopping())??;
        Ok(NodeCopy { generation, image, logs, groups, bytes })
    }

    /// Writes the copy back. The topics must exist and be empty.
    pub(crate) async fn restore(self: Arc<Self>, node: &Arc<Node>) -> HttpResult<()> {
        let copy = Arc::clone(&self);
        let writer = Arc::clone(node);
        let writing = move || copy.logs.iter().map(|log| log.write(&writer)).collect::<HttpResult<Vec<_>>>();
        let replicas = tokio::task::spawn_blocking(writing).await.map_err(|_| Rejection::stopping())??;
        let deadline = Instant::now() + 3 * TIMEOUT;
        for (log, replica) in self.logs.iter().zip(&replicas) {
            if !wait_until(deadline, || replica.view().log.high_watermark >= log.offsets.end).await {
                return Err(Rejection::unavailable(format!(
                    "followers are not replicating {}-{}",
                    log.topic, log.index
                )));
            }
            let started = replica.with_partition(|it, _| it.log_mut().increment_log_start_offset(log.offsets.start));
            started.map_err(|error| log.failed(&error))?;
        }
        // Followers must move their log start too, or the next leader would serve deleted records.
        for (log, replica) in self.logs.iter().zip(&replicas).filter(|(log, _)| log.offsets.start > 0) {
            if replica.wait_for_low_watermark(log.offsets.start, node.metadata.subscribe(), deadline).await.is_err() {
                return Err(Rejection::unavailable(format!(
                    "followers are not replicating {}-{}",
                    log.topic, log.index
                )));
            }
        }
        for group in &self.groups {
            group.restore(node).await?;
        }
        Ok(())
    }
}

impl LogCopy {
    fn read(replica: &Replica, log: &LogSnapshot) -> HttpResult<LogCopy> {
        let offsets = log.log_start_offset..log.log_end_offset;
        let mut copy = LogCopy { topic: Arc::clone(&replica.topic), index: replica.index, offsets, chunks: Vec::new() };
        let mut next = log.log_start_offset;
        while next < copy.offsets.end {
            let plan = log.read(next, CHUNK_BYTES, copy.offsets.end, true).map_err(|error| copy.failed(&error))?;
            let read = plan.read_all().map_err(|error| copy.failed(&ReadError::from(error)))?;
            let Some((last, range)) = stored_batches(&read).map_while(Result::ok).last() else {
                return Err(copy.failed(&format_args!("the batch at offset {next} is corrupt")));
            };
            // Copy the bytes, because a slice could keep an entire request's buffer in memory.
            copy.chunks.push(Bytes::copy_from_slice(&read[..range.end]));
            next = last.next_offset();
        }
        Ok(copy)
    }

    fn failed(&self, why: &dyn std::fmt::Display) -> Rejection {
        Rejection::unavailable(format!("{}-{} cannot be copied: {why}", self.topic, self.index))
    }

    /// Appends the copy to the empty partition. This blocks on the disk.
    fn write(&self, node: &Node) -> HttpResult<Arc<Replica>> {
        let replica = node.find_replica(&self.topic, self.index).map_err(|error| self.failed(&error.name()))?;
        let first = self.chunks.first().and_then(|chunk| stored_batches(chunk).next()?.ok());
        let offset = first.map_or(self.offsets.start, |(header, _)| header.base_offset.min(self.offsets.start));
        if !replica.with_partition(|it, now| it.begin_restore(offset, now)).map_err(|error| self.failed(&error))? {
            return Err(self.failed(&"it has records already, or another leader"));
        }
        for chunk in &self.chunks {
            let written = replica.with_partition(|it, now| it.restore(chunk, now));
            written.map_err(|failure| self.failed(&errors::append(&failure).name()))?;
        }
        Ok(replica)
    }
}
