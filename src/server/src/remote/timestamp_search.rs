//! Finds the first record at or after a timestamp, in a log that begins in remote storage (KIP-1075).
//!
//! Invariant: an unreadable segment is never skipped. The search is retried until its caller gives up, unless it
//! exceeds the memory limit.

use super::fetch::{FAILURE_PAUSE, WINDOW_BYTES_MIN};
use super::manager::{READ, RemoteLogManager, no_segment};
use crate::replica::Replica;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_net::task::boxed;
use ottla_net::time::{self, Instant};
use ottla_storage::log::TimestampAndOffset;
use ottla_storage::remote_log::{Part, TieredLog};
use ottla_store::{Error, Index, Result};
use std::sync::Arc;
use tokio::task::JoinHandle;

type Found = std::result::Result<Option<TimestampAndOffset>, KafkaError>;

/// A running search. Dropping it cancels the search.
#[derive(Debug)]
pub struct Search(JoinHandle<Found>);

impl Search {
    pub(crate) async fn found_by(mut self, deadline: Instant) -> Found {
        let ended = time::timeout_at(deadline, &mut self.0).await;
        ended.ok().and_then(|ended| ended.ok()).unwrap_or(Err(KafkaError::RequestTimedOut))
    }
}

impl Drop for Search {
    fn drop(&mut self) {
        self.0.abort();
    }
}

impl RemoteLogManager {
    pub(crate) fn search(self: &Arc<Self>, replica: &Arc<Replica>, timestamp: i64) -> Search {
        let this = Arc::clone(self);
        let replica = Arc::clone(replica);
        Search(self.runtime.spawn(boxed(async move {
            loop {
                match this.search_once(&replica, timestamp).await {
                    Ok(found) => return found,
                    Err(error) => this.failed_for(READ, &replica, &error),
                }
                time::sleep(FAILURE_PAUSE).await;
            }
        })))
    }

    async fn search_once(&self, replica: &Arc<Replica>, timestamp: i64) -> Result<Found> {
        let (log, remote) = self.view_at(replica, 0).await?;
        for part in (TieredLog { log: &log, remote: &remote }).parts_from(log.log_start_offset) {
            let part = part.map_err(no_segment)?;
            if part.segment.max_timestamp >= timestamp {
                let limits = self.limits.load_full();
                let _permit = limits.readers.acquire().await?;
                match self.with_segment_context(&part.segment, self.search_in(replica, &part, timestamp).await)? {
                    Ok(None) => {}
                    found => return Ok(found),
                }
            }
        }
        let found = self.replicas.look_up(replica, log, move |log| log.offset_for_timestamp(timestamp)).await;
        Ok(found.map_err(|error| self.search_failed(replica, error)))
    }

    fn search_failed(&self, replica: &Replica, ApiError { error, message }: ApiError) -> KafkaError {
        message.into_iter().for_each(|why| self.failed_for(READ, replica, &Error(why)));
        error
    }

    async fn search_in(&self, replica: &Replica, whole: &Part, timestamp: i64) -> Result<Found> {
        let older = whole.segment.older_than(timestamp, &self.index(&whole.segment, Index::Time).await?);
        let mut older = older.filter(|(offset, _)| whole.offsets.contains(offset));
        let mut part = whole.clone();
        let mut after = None;
        part.offsets.start = older.map_or(whole.offsets.start, |(offset, _)| offset);
        while !part.offsets.is_empty() {
            let was_too_large = self.was_too_large(&part);
            let read = self.read_window(replica, &part, WINDOW_BYTES_MIN, after.take(), None).await;
            let (window, _oversized) = match read {
                Err(error) if was_too_large => {
                    self.metadata.note_failure(&part.segment.key);
                    self.failed_for(READ, replica, &error);
                    return Ok(Err(KafkaError::MessageTooLarge));
                }
                read => read?,
            };
            let first = window.batches(part.offsets.start).next().map(|(header, _)| header.max_timestamp);
            if older.take().is_some_and(|(_, indexed)| first != Some(indexed)) {
                // The time index does not match these batches, so search the whole part.
                part = whole.clone();
                continue;
            }
            part.offsets.start = window.offsets.end;
            after = Some(window.next.detached());
            match self.replicas.in_turn(replica, move || window.offset_for_timestamp(timestamp)).await {
                Ok(Ok(None)) => {}
                Ok(found) => return Ok(Ok(found?)),
                Err(error) => return Ok(Err(self.search_failed(replica, error))),
            }
        }
        Ok(Ok(None))
    }
}
