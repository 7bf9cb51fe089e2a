//! Reads ranges of many partitions, with one request in flight for each broker, at a limited rate.
//!
//! Requests run as tasks on the runtime's worker thread, so they continue while the caller writes. A broker's
//! partitions are served in order and not in turns, which gives retention less time to overtake one that has begun.
//!
//! Invariants
//! - The requests in flight ask for at most [`IN_FLIGHT_BYTES_MAX`] together.
//! - A partition whose turn has come advances, or fails after `default.api.timeout.ms`.

use super::cursor::Cursor;
use super::error::Result;
use super::fetch::Chunk;
use super::offsets::{self, EARLIEST};
use super::omission::Allowed;
use super::plan;
use super::progress::Progress;
use ottla_base::errors::codes;
use ottla_client::fetch::{Fetch, Fetched, Outcome, Wanted, Window, batches, no_records};
use ottla_client::{Backoff, Client, Error, Isolation, To};
use ottla_net::time::{self, Instant};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::task::JoinSet;

const IN_FLIGHT_BYTES_MAX: usize = 24 << 20;
const RESPONSE_BYTES_MIN: usize = 1 << 20;
const RESPONSE_BYTES_MAX: usize = 8 << 20;
const REFRESH_TIME_MIN: Duration = Duration::from_secs(5);
/// The sizes of partitions are estimates, so a request names more of them than would fit.
const OVERBOOKING: usize = 4;

#[derive(Clone, Copy)]
pub(super) struct Source<'a> {
    pub client: &'a Client,
    pub rate: Option<u64>,
    pub progress: &'a Progress,
    pub allowed: Allowed<'a>,
}

pub(crate) struct Reader<'a> {
    source: Source<'a>,
    cursors: Vec<Cursor<'a>>,
    /// Each returns the cursor of every partition that it names, itself, and its response.
    requests: JoinSet<(Vec<usize>, Fetch, Fetched)>,
    /// The brokers with a request in flight, and the memory that is reserved for each.
    busy: BTreeMap<i32, usize>,
    /// The brokers that get no request until the metadata has been refreshed.
    paused: BTreeSet<i32>,
    /// The brokers whose last request failed.
    suspects: BTreeSet<i32>,
    windows: BTreeMap<i32, Window>,
    /// The largest response that exceeded its limit, as a broker allows for a single batch.
    oversize_bytes: usize,
    refresh_at: Option<Instant>,
    backoff: Backoff,
    /// When the rate limit allows the next request.
    rate_limited_until: Instant,
}

impl<'a> Reader<'a> {
    /// Precondition: the cursors of a topic are adjacent.
    pub(crate) fn new(source: Source<'a>, cursors: Vec<Cursor<'a>>) -> Reader<'a> {
        Reader {
            source,
            cursors,
            requests: JoinSet::new(),
            busy: BTreeMap::new(),
            paused: BTreeSet::new(),
            suspects: BTreeSet::new(),
            windows: BTreeMap::new(),
            oversize_bytes: 0,
            refresh_at: None,
            backoff: Backoff::new(source.client.config()),
            rate_limited_until: Instant::now(),
        }
    }

    /// Returns the chunks of the next response, each with the index of its cursor, or `None` at the end.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<(usize, Chunk)>>> {
        // Signals and the progress line share this task, and a response may always be ready.
        tokio::task::yield_now().await;
        while self.cursors.iter().any(|it| !it.left.is_empty()) {
            self.send_requests();
            tokio::select! {
                () = time::at(self.refresh_at) => self.refresh().await?,
                Some(joined) = self.requests.join_next() => {
                    let (indexes, fetch, fetched) = joined.map_err(|why| Error::kafka(why.to_string()))?;
                    let chunks = self.accept(&indexes, &fetch, fetched).await?;
                    self.send_requests();
                    return Ok(Some(chunks));
                }
            }
        }
        Ok(None)
    }

    pub(crate) fn offsets_left(&self) -> u64 {
        self.cursors.iter().map(|it| it.left.end.abs_diff(it.left.start)).fold(0, u64::saturating_add)
    }

    fn send_requests(&mut self) {
        let mut by_leader: BTreeMap<Option<i32>, Vec<usize>> = BTreeMap::new();
        for (index, cursor) in self.cursors.iter().enumerate().filter(|(_, it)| !it.left.is_empty()) {
            by_leader.entry(cursor.partition.leader).or_default().extend((!cursor.is_in_flight).then_some(index));
        }
        if by_leader.contains_key(&None) {
            self.schedule_refresh();
        }
        let bytes_max = response_bytes(by_leader.len(), self.source.rate);
        let reserved = bytes_max.max(self.oversize_bytes).clamp(RESPONSE_BYTES_MIN, IN_FLIGHT_BYTES_MAX);
        for (leader, indexes) in by_leader.into_iter().filter(|(_, indexes)| !indexes.is_empty()) {
            let Some(broker) = leader.filter(|it| !self.busy.contains_key(it) && !self.paused.contains(it)) else {
                continue;
            };
            if self.busy.values().sum::<usize>() + reserved > IN_FLIGHT_BYTES_MAX {
                break;
            }
            self.busy.insert(broker, reserved);
            let window = bytes_max.min(self.windows.entry(broker).or_default().bytes());
            let (indexes, wanted) = self.fill_request(indexes, window).into_iter().unzip();
            let fetch = Fetch { broker, bytes_max: window, wanted };
            let (client, is_suspect) = (self.source.client.clone(), self.suspects.remove(&broker));
            self.requests.spawn(async move {
                let fetched =
                    if is_suspect { fetch.send_while_leader(&client).await } else { fetch.send(&client).await };
                (indexes, fetch, fetched)
            });
        }
    }

    fn fill_request(&mut self, indexes: Vec<usize>, response_bytes: usize) -> Vec<(usize, Wanted)> {
        let (mut wanted, mut free) = (Vec::new(), response_bytes * OVERBOOKING);
        for index in indexes {
            let cursor = &mut self.cursors[index];
            if free == 0 {
                // Waiting for its turn does not count towards a partition's timeout.
                cursor.deadline = None;
                continue;
            }
            let bytes = cursor.wanted_bytes();
            free = free.saturating_sub(bytes);
            cursor.is_in_flight = true;
            let (name, offset) = (cursor.partition.name.clone(), cursor.left.start);
            wanted.push((index, Wanted { name, offset, bytes_max: bytes.min(response_bytes) }));
        }
        wanted
    }

    async fn accept(&mut self, indexes: &[usize], fetch: &Fetch, mut fetched: Fetched) -> Result<Vec<(usize, Chunk)>> {
        self.busy.remove(&fetch.broker);
        self.suspects.extend((fetched.outcome == Outcome::Failed).then_some(fetch.broker));
        let (client, config) = (self.source.client, self.source.client.config());
        self.windows.entry(fetch.broker).or_default().update(fetch, &fetched, config.request_timeout);
        let is_throttled = fetched.outcome == Outcome::Throttled;
        // The time that the response has waited for the writer or the rate limit does not count.
        let deadline = match is_throttled {
            true => client.deadline(),
            false => Instant::now() + config.api_timeout.saturating_sub(fetched.elapsed),
        };
        let (mut chunks, mut out_of_range, mut empty, mut bytes) = (Vec::new(), Vec::new(), Vec::new(), 0);
        for (&index, wanted) in indexes.iter().zip(&fetch.wanted) {
            let cursor = &mut self.cursors[index];
            cursor.is_in_flight = false;
            match fetched.take(wanted) {
                Err(cause) if cause.code == codes::OFFSET_OUT_OF_RANGE => out_of_range.push(index),
                // The quota may admit the smaller request that follows.
                Err(_) if is_throttled && fetch.can_shrink() => {}
                Err(cause) => cursor.retry(cause, deadline)?,
                Ok(data) => {
                    // A new leader's last stable offset may still lag.
                    let (size, is_readable) = (batches(&data).len(), data.last_stable_offset >= cursor.left.end);
                    if let Some(chunk) = cursor.advance(data)? {
                        chunks.push((index, chunk));
                    } else {
                        // Only one partition of a response gets a batch that exceeds the limits.
                        if is_readable && bytes + wanted.bytes_max <= fetch.bytes_max {
                            cursor.batch_exceeds(wanted.bytes_max);
                        }
                        empty.push(index);
                    }
                    bytes += size;
                }
            }
        }
        self.check_log_starts(&out_of_range).await?;
        for index in empty {
            let cursor = &mut self.cursors[index];
            if chunks.is_empty() {
                cursor.retry(no_records(), deadline)?;
            } else {
                cursor.deadline = None;
            }
        }
        // A throttle is no sign of a new leader, and the client already delays the next request.
        if !is_throttled && indexes.iter().any(|it| self.cursors[*it].deadline.is_some()) {
            self.paused.extend(chunks.is_empty().then_some(fetch.broker));
            self.schedule_refresh();
        } else if self.cursors.iter().all(|it| it.deadline.is_none()) {
            self.backoff = Backoff::new(config);
        }
        if bytes > fetch.bytes_max {
            self.oversize_bytes = self.oversize_bytes.max(bytes);
        }
        self.limit_rate(fetched.sent, bytes).await;
        Ok(chunks)
    }

    async fn limit_rate(&mut self, sent: Instant, bytes: usize) {
        self.source.progress.fetched_bytes.update(|total| total + bytes as u64);
        if let Some(rate) = self.source.rate {
            let cost = Duration::from_secs_f64(bytes as f64 / rate.max(1) as f64);
            self.rate_limited_until = self.rate_limited_until.max(sent) + cost;
            time::sleep_until(self.rate_limited_until).await;
        }
    }

    async fn check_log_starts(&mut self, indexes: &[usize]) -> Result<()> {
        if indexes.is_empty() {
            return Ok(());
        }
        // A recreated topic gives the same error.
        plan::refresh(self.source.client, self.cursors.iter_mut().map(|it| &mut *it.partition)).await?;
        let times = indexes.iter().map(|it| (self.cursors[*it].partition.name.clone(), EARLIEST));
        let starts = offsets::list(self.source.client, times.collect(), Isolation::ReadUncommitted).await?;
        indexes.iter().try_for_each(|index| {
            let cursor = &mut self.cursors[*index];
            cursor.deadline = None;
            cursor.out_of_range(starts.get(&cursor.partition.name).copied(), self.source.allowed)
        })
    }

    fn schedule_refresh(&mut self) {
        self.refresh_at.get_or_insert_with(|| Instant::now() + self.backoff.pause());
    }

    /// Updates the leaders of all partitions, so that a broker's failure is discovered only once.
    async fn refresh(&mut self) -> Result<()> {
        let client = self.source.client;
        let deadline = self.cursors.iter().filter_map(|it| it.deadline).min();
        // A partition's deadline can pass while it waits, and its last attempt still needs the current leader.
        let deadline = deadline.map_or_else(|| client.deadline(), |it| it.max(Instant::now() + REFRESH_TIME_MIN));
        client.doubt(To::Any);
        let unfinished = self.cursors.iter_mut().filter(|it| !it.left.is_empty()).map(|it| &mut *it.partition);
        let refreshing = plan::refresh(client, unfinished);
        // After the deadline, the next attempt reports the partition's own error.
        time::timeout_at(deadline, refreshing).await.unwrap_or(Ok(()))?;
        self.refresh_at = None;
        self.paused.clear();
        let mut leaderless = self.cursors.iter_mut().filter(|it| !it.left.is_empty() && it.partition.leader.is_none());
        leaderless.try_for_each(|it| it.retry(Error::of(codes::LEADER_NOT_AVAILABLE), client.deadline()))
    }
}

/// Divides the memory, and half a second of the rate, among the brokers.
fn response_bytes(brokers: usize, rate: Option<u64>) -> usize {
    let brokers = brokers.max(1);
    let bytes = (IN_FLIGHT_BYTES_MAX / brokers).clamp(RESPONSE_BYTES_MIN, RESPONSE_BYTES_MAX);
    rate.map_or(bytes, |rate| (rate as usize / 2 / brokers).clamp(1, bytes))
}

#[cfg(test)]
mod tests {
    use super::super::cursor::Purpose;
    use super::*;
    use ottla_client::{Config, Properties, TopicPartition};

    #[tokio::test]
    async fn brokers_are_read_in_parallel_within_one_memory_limit() {
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let properties = Properties::from([("bootstrap.servers".into(), listener.local_addr().unwrap().to_string())]);
        let client = Client::new(Config::admin(&properties).unwrap()).await.unwrap();
        let source =
            Source { client: &client, rate: None, progress: &Progress::default(), allowed: Allowed::default() };
        for (brokers, oversize_bytes, requests) in
            [(1, 0, 1), (7, 0, 7), (500, 0, 24), (9, 10 << 20, 2), (9, 99 << 20, 1)]
        {
            let new = |it| plan::Partition::new(TopicPartition::new("t", it), Default::default(), Some(it % brokers));
            let mut partitions = Vec::from_iter((0..1000).map(new));
            let cursors = partitions.iter_mut().map(|it| Cursor::new(0..1 << 40, it, Purpose::Copy));
            let mut reader = Reader { oversize_bytes, ..Reader::new(source, cursors.collect()) };
            reader.send_requests();
            assert_eq!(reader.requests.len(), requests);
            assert!(requests * response_bytes(brokers as usize, None) <= IN_FLIGHT_BYTES_MAX);
        }
    }
}
