//! Reading the log for a member of a share group. Only the headers of batches are looked at; records are sent without a
//! copy.

use super::partitions::run_effects;
use crate::node::Node;
use crate::node::shares::{Phase, SharePartitionHandle};
use crate::remote::Source;
use crate::replica::Replica;
use ottla_base::errors::KafkaError;
use ottla_record::batch::BatchHeader;
use ottla_replication::partition::{PartitionView, ReadBound};
use ottla_replication::share_partition::{AcquireRequest, Acquired, LogBatch, Settings, SharePartition, Span};
use ottla_storage::log::{FetchPlan, ReadError};
use std::sync::Arc;

/// The bytes that are loaded from remote storage at a time.
const REMOTE_BYTES: u32 = 1 << 20;

/// The records that a member has acquired in one partition.
#[derive(Debug, Default)]
pub(crate) struct Taken {
    pub acquired: Vec<Acquired>,
    /// The batches that contain the acquired records.
    pub records: FetchPlan,
}

/// One member's read, with the limits that are left.
#[derive(Debug)]
pub(crate) struct Reading<'a> {
    pub node: &'a Arc<Node>,
    pub settings: &'a Settings,
    pub wanted: AcquireRequest,
    pub max_bytes: u64,
    /// Whether the member has acquired nothing so far. If so, the first batch may exceed `max_bytes`.
    pub is_first: bool,
}

impl Reading<'_> {
    /// Acquires available records of `view` for the member, and subtracts them from the remaining limits.
    pub(crate) fn take(
        &mut self,
        handle: &Arc<SharePartitionHandle>,
        replica: &Arc<Replica>,
        view: &PartitionView,
    ) -> Result<Taken, KafkaError> {
        let mut state = handle.state.lock();
        let Phase::Active(partition) = &mut state.phase else { return Ok(Taken::default()) };
        partition.on_log_start(view.log.log_start_offset);
        let next = partition.next_offset(self.settings);
        let Some(next) = next.filter(|next| *next < view.bound(self.settings.bound) && self.wanted.max_records > 0)
        else {
            if partition.needs_write() || partition.violation().is_some() {
                run_effects(self.node, handle, state, self.settings);
            }
            return Ok(Taken::default());
        };
        // Cap remote reads, because a member acquires few records at a time regardless of its byte limit.
        let remote_bytes = self.max_bytes.min(REMOTE_BYTES.into()) as u32;
        let is_committed = self.settings.bound == ReadBound::LastStableOffset;
        let source = self.node.source(replica, &view.log, next, remote_bytes, is_committed);
        let taken = source.map(|source| self.read(partition, next, source, view));
        run_effects(self.node, handle, state, self.settings);
        let taken = taken?.map_err(|error| self.node.replicas.report_read(replica, &error))?;
        self.wanted.max_records -= taken.acquired.iter().map(|it| it.offsets.count()).sum::<i64>();
        self.max_bytes = self.max_bytes.saturating_sub(taken.records.size);
        self.is_first &= taken.acquired.is_empty();
        Ok(taken)
    }

    fn read(
        &self,
        partition: &mut SharePartition,
        next: i64,
        source: Source,
        view: &PartitionView,
    ) -> Result<Taken, ReadError> {
        let log = &view.log;
        let settings = self.settings;
        let max_bytes = u32::try_from(self.max_bytes).unwrap_or(u32::MAX);
        let bound = view.bound(settings.bound);
        let reach = partition.reach(next, &self.wanted, settings);
        let is_committed = settings.bound == ReadBound::LastStableOffset;
        let (plan, headers, aborted) = match source {
            Source::Local(offset) => {
                let plan = log.read(offset, max_bytes, bound, self.is_first)?;
                let headers = log.headers(&plan, next, reach)?;
                let end = headers.last().filter(|_| is_committed).map(BatchHeader::next_offset);
                let aborted = end.map(|end| log.aborted_transactions(next, end)).transpose()?;
                (plan, headers, aborted.unwrap_or_default())
            }
            Source::Remote(window) => {
                let (plan, end) = window.read(next, max_bytes, bound, self.is_first);
                let end = end.min(next.max(plan.base_offset).saturating_add(reach));
                let headers = window.batches(next).map(|(header, _)| header);
                let headers = headers.take_while(|header| plan.size > 0 && header.base_offset < end).collect();
                (plan, headers, if is_committed { window.aborted_in(next..i64::MAX) } else { Vec::new() })
            }
            Source::Pending => return Ok(Taken::default()),
        };
        let mut batches = Vec::<LogBatch>::with_capacity(headers.len());
        for header in &headers {
            // A compressed message of an old format does not say where it begins.
            let after_last = || batches.last().map_or(next, |last| last.offsets.last + 1);
            let first = if header.is_legacy() { after_last() } else { header.base_offset };
            let is_aborted = header.is_transactional()
                && aborted.iter().any(|txn| {
                    txn.producer_id == header.producer_id && (txn.first_offset..txn.last_offset).contains(&first)
                });
            batches.push(LogBatch { offsets: Span { first, last: header.last_offset() }, is_aborted });
        }
        let acquired = partition.acquire(next, &batches, &self.wanted, settings, self.node.data_time());
        let Some(first) = acquired.first() else { return Ok(Taken::default()) };
        let Some(last) = acquired.last() else { return Ok(Taken::default()) };
        let bytes_of = |count: usize| headers[..count].iter().map(|header| header.size_in_bytes() as u64).sum::<u64>();
        let from = bytes_of(batches.partition_point(|batch| batch.offsets.last < first.offsets.first));
        let to = bytes_of(batches.partition_point(|batch| batch.offsets.first <= last.offsets.last));
        Ok(Taken { acquired, records: plan.slice(from, to.saturating_sub(from)) })
    }
}
