//! A Fetch that has met records which this process has neither written nor checked waits for their check.
//!
//! The check reads the disk, so it runs on the blocking pool. A second read of the same records does not come here.

use super::read::{Found, Reads};
use super::{FetchPartitions, Params};
use crate::request::context::RequestContext;
use ottla_replication::partition::ReadBound;
use std::sync::Arc;

/// The maximum number of check rounds. Each new read may find more unchecked records. After the last round, the
/// response contains what is ready.
const ROUNDS_MAX: usize = 4;

/// Checks the records that the last pass has met, and reads again.
pub(super) async fn check(context: &RequestContext, params: &Params, fetch: &mut FetchPartitions, reads: &mut Reads) {
    for _ in 0..ROUNDS_MAX {
        let unchecked = reads.iter().filter(|(_, read)| read.found == Found::Unchecked).filter_map(|(at, read)| {
            let asked = &fetch.partitions[at].request;
            Some((at, read.replica.clone()?, asked.fetch_offset, asked.max_bytes.min(params.max_bytes)))
        });
        let unchecked = Vec::from_iter(unchecked);
        let replicas = Arc::clone(&context.node().replicas);
        let bound = params.bound;
        let mut remaining = u64::try_from(params.max_bytes).unwrap_or(0);
        let checking = crate::limits::disk_reads::spawn(move || {
            let mut failed = Vec::new();
            for (at, replica, offset, max_bytes) in unchecked {
                let view = replica.view();
                let max_bytes = u32::try_from(max_bytes).unwrap_or(0);
                // For a remote offset, check the first local records: the remote range before them may be empty.
                let offset = if view.log.is_remote(offset) { view.log.local_start_offset } else { offset };
                match view.log.check_read(offset, max_bytes, view.bound(bound), bound == ReadBound::LastStableOffset) {
                    Ok(bytes) => remaining = remaining.saturating_sub(bytes),
                    Err(error) => failed.push((at, error)),
                }
                replicas.note_findings(&replica);
                if remaining == 0 {
                    break;
                }
            }
            Ok(failed)
        });
        let Ok(Ok(failed)) = checking.await else { break };
        reads.failed_checks.extend(failed);
        reads.read_from_log(context, params, fetch);
        if !reads.awaits_check {
            return;
        }
    }
    reads.respond_now = true;
}
