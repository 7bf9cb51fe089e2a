//! One node's part of a snapshot: how its logs are read, and written back.

use super::groups::GroupCopy;
use crate::errors;
use crate::http::controls::{PATIENCE, wait_until};
use crate::http::{Answer, Refusal};
use crate::node::Node;
use crate::replica::Replica;
use crate::time::Instant;
use bytes::Bytes;
use ottla_base::ids::is_internal_topic;
use ottla_metadata::MetadataImage;
use ottla_record::batch::stored_batches;
use ottla_storage::log::{LogSnapshot, ReadError};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

const CHUNK_BYTES: u32 = 1 << 20;
/// A commit returns before its markers are written, and acks=1 before followers have the records.
const SETTLING_TIME_MAX: Duration = Duration::from_secs(2);

#[derive(Debug)]
pub struct Copy {
    pub image: Arc<MetadataImage>,
    logs: Vec<LogCopy>,
    groups: Vec<GroupCopy>,
    pub bytes: u64,
}

#[derive(Debug)]
struct LogCopy {
    topic: Arc<str>,
    index: i32,
    offsets: Range<i64>,
    /// Of whole batches. The first may begin below the start.
    chunks: Vec<Bytes>,
}

impl Copy {
    pub fn partitions(&self) -> impl Iterator<Item = (&str, i32)> {
        self.logs.iter().map(|log| (&*log.topic, log.index))
    }

    pub fn group_count(&self) -> usize {
        self.groups.len()
    }

    pub async fn take(node: &Arc<Node>, bytes_max: u64) -> Answer<Copy> {
        let image = node.metadata.image_full();
        let mut led = node.replicas.all();
        led.retain(|replica| replica.is_leader() && !is_internal_topic(&replica.topic));
        let (deadline, mut views) = (Instant::now() + SETTLING_TIME_MAX, Vec::new());
        for replica in led {
            let mut view = replica.view();
            let is_stable = || {
                view = replica.view();
                view.log.last_stable_offset >= view.log.log_end_offset
            };
            if !wait_until(deadline, is_stable).await {
                let is_open = view.log.last_stable_offset < view.log.high_watermark;
                let why = if is_open { "a transaction is open" } else { "records are not replicated" };
                return Err(Refusal::conflict(format!(
                    "no snapshot while {why}, as in {}-{}",
                    replica.topic, replica.index
                )));
            }
            views.push((replica, view));
        }
        // Offsets of a transaction count from its marker on.
        wait_until(deadline, || node.coordinators.iter().all(|coordinators| coordinators.unsettled().is_empty())).await;
        let groups = GroupCopy::of_node(node).await?;
        let bytes = groups.iter().map(GroupCopy::bytes).chain(views.iter().map(|(_, view)| view.log.size())).sum();
        if bytes > bytes_max {
            return Err(Refusal::conflict(format!(
                "the snapshot would take {bytes} bytes of memory, and {bytes_max} are left for snapshots"
            )));
        }
        let reading =
            move || views.iter().map(|(replica, view)| LogCopy::of(replica, &view.log)).collect::<Answer<_>>();
        Ok(Copy { image, logs: tokio::task::spawn_blocking(reading).await.map_err(stops)??, groups, bytes })
    }

    /// The topics are there again, and empty.
    pub async fn fill(self: Arc<Self>, node: &Arc<Node>) -> Answer<()> {
        let (copy, writer) = (Arc::clone(&self), Arc::clone(node));
        let writing = move || copy.logs.iter().map(|log| log.write(&writer)).collect::<Answer<Vec<_>>>();
        let replicas = tokio::task::spawn_blocking(writing).await.map_err(stops)??;
        let deadline = Instant::now() + 3 * PATIENCE;
        for (log, replica) in self.logs.iter().zip(&replicas) {
            if !wait_until(deadline, || replica.view().log.high_watermark >= log.offsets.end).await {
                return Err(Refusal::unavailable(format!("followers do not copy {}-{}", log.topic, log.index)));
            }
            let started = replica.with_partition(|it, _| it.log_mut().increment_log_start_offset(log.offsets.start));
            started.map_err(|error| log.failed(&error))?;
        }
        // Or the next leader would have the records that were deleted.
        for (log, replica) in self.logs.iter().zip(&replicas).filter(|(log, _)| log.offsets.start > 0) {
            if !wait_until(deadline, || replica.with_partition(|it, _| it.low_watermark()) >= log.offsets.start).await {
                return Err(Refusal::unavailable(format!("followers do not copy {}-{}", log.topic, log.index)));
            }
        }
        for group in &self.groups {
            group.put_back(node).await?;
        }
        Ok(())
    }
}

fn stops<E>(_: E) -> Refusal {
    Refusal::unavailable("the node stops")
}

impl LogCopy {
    fn of(replica: &Replica, log: &LogSnapshot) -> Answer<LogCopy> {
        let (topic, offsets) = (Arc::clone(&replica.topic), log.log_start_offset..log.log_end_offset);
        let (mut copy, mut next) =
            (LogCopy { topic, index: replica.index, offsets, chunks: Vec::new() }, log.log_start_offset);
        while next < copy.offsets.end {
            let read = log
                .read(next, CHUNK_BYTES, copy.offsets.end, true)
                .and_then(|plan| plan.read_all().map_err(ReadError::from));
            let read = read.map_err(|error| copy.failed(&error))?;
            let Some((last, range)) = stored_batches(&read).map_while(Result::ok).last() else {
                return Err(copy.failed(&format_args!("the batch at offset {next} is damaged")));
            };
            // A slice would keep the frame of a request alive.
            copy.chunks.push(Bytes::copy_from_slice(&read[..range.end]));
            next = last.next_offset();
        }
        Ok(copy)
    }

    fn failed(&self, why: &dyn std::fmt::Display) -> Refusal {
        Refusal::unavailable(format!("{}-{} cannot be copied: {why}", self.topic, self.index))
    }

    /// It blocks.
    fn write(&self, node: &Node) -> Answer<Arc<Replica>> {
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
