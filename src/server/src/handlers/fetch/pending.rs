//! A consumer's fetch as the interception layer sees it.

use super::read::{Read, Reads};
use super::{FetchPartitions, Params};
use crate::request::context::RequestContext;
use crate::testing::intercept::{PartitionRead, PendingFetch};
use ottla_replication::partition::ReadBound;

pub(super) struct Pending<'a> {
    pub context: &'a RequestContext,
    pub params: &'a mut Params,
    pub fetch: &'a mut FetchPartitions,
    pub reads: &'a mut Reads,
}

impl PendingFetch for Pending<'_> {
    fn partitions(&self) -> Vec<PartitionRead<'_>> {
        partitions_read(self.params, self.fetch, self.reads)
    }

    fn read_again(&mut self, max_bytes: Option<i32>) -> bool {
        let bytes = self.reads.bytes;
        self.params.max_bytes = max_bytes.unwrap_or(self.params.max_bytes);
        self.reads.read_from_log(self.context, self.params, self.fetch);
        self.reads.bytes < bytes
    }
}

/// Describes the partitions that were read without an error.
pub(super) fn partitions_read<'a>(
    params: &Params,
    fetch: &FetchPartitions,
    reads: &'a Reads,
) -> Vec<PartitionRead<'a>> {
    let describe = |(at, Read { response, replica, .. }): (usize, &'a Read)| {
        let offset = fetch.partitions[at].request.fetch_offset;
        Some(PartitionRead {
            replica: replica.as_ref()?,
            offsets: offset..response.records_end.max(offset),
            has_records: response.size() > 0,
            is_redirected: response.diverging_epoch.is_some() || response.preferred_read_replica >= 0,
            is_read_committed: params.bound == ReadBound::LastStableOffset,
            log: response.log_start_offset..response.high_watermark,
            last_stable_offset: response.last_stable_offset,
        })
    };
    reads.iter().filter_map(describe).collect()
}
