//! `/control/records`: waits for the committed records of a topic, and returns them. It changes nothing, and holds no
//! lock. Its requests are the node's own, so they get no faults. The record activity shows the test as a reader.
//!
//! A missing topic counts as empty. Without `count`, the call waits only until acknowledged writes and commits are
//! readable. With or without it, the call waits for an open transaction that hides such records. Reading from a start's
//! unknown offset fails with status 409. `json` is a string, so that the caller's parser rounds no number.
//!
//! Invariant: a wait holds no records, and so no allowance. It only counts them, and reads them again once it has
//! enough, unless they have all arrived in its last round.

pub(super) mod dead_letters;
mod hidden;
mod logs;
mod query;
mod timeout;

use self::query::Query;
use self::timeout::Progress;
use super::{start, wait};
use crate::http::serializer::Subjects;
use crate::http::ui::{Allowances, Committed};
use crate::http::{HttpResult, Rejection, User, serializer};
use bytes::Bytes;
use hyper::StatusCode;
use ottla_base::ids::Uuid;
use ottla_diagnostics::activity::Place;
use ottla_metadata::TopicImage;
use ottla_metadata::acl::{Operation, Resource};
use ottla_net::time::{self, Instant};
use ottla_replication::broker_lifecycle::Phase;
use ottla_server::node::Node;
use serde_json::Value;
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Semaphore;

/// How long the last round may run beyond the timeout. A timeout of 0 thus reads once.
const GRACE_TIME: Duration = Duration::from_secs(10);
const NO_RECORDS: &str = "{\"records\":[],\"truncated\":null}\n";

struct Reader<'a> {
    node: &'a Arc<Node>,
    waits: &'a Semaphore,
    allowances: &'a Allowances,
    query: Query,
    /// The id of the topic that `next`, `hidden` and `progress` belong to.
    topic_id: Option<Uuid>,
    /// The offsets at which the next round continues.
    next: BTreeMap<i32, i64>,
    /// The last hidden record of each partition, once the call has had enough records. Those that are hidden later are
    /// not waited for, because overlapping transactions could otherwise prolong the wait forever.
    hidden: Option<BTreeMap<i32, i64>>,
    progress: Progress,
}

enum Round {
    Done(Bytes),
    /// There are enough records, but earlier rounds have dropped some of them, or others were hidden.
    ReadAgain,
    TooFew,
}

/// Returns the body of the response.
pub(super) async fn read(
    node: &Arc<Node>,
    user: &User,
    waits: &Semaphore,
    allowances: &Allowances,
    body: Value,
) -> HttpResult<Bytes> {
    let query = Query::parse(body)?;
    user.authorize(Operation::Read, Resource::Topic(&query.topic))?;
    if query.since.is_unknown() {
        return Err(start::unknown());
    }
    let deadline = Instant::now() + query.timeout;
    let mut reader = Reader {
        node,
        waits,
        allowances,
        query,
        topic_id: None,
        next: BTreeMap::new(),
        hidden: None,
        progress: Progress::default(),
    };
    let ended = tokio::select! {
        ended = time::timeout_at(deadline + GRACE_TIME, Box::pin(reader.wait(deadline))) => ended,
        () = node.lifecycle.reaches(Phase::PendingControlledShutdown) => return Err(Rejection::stopping()),
    };
    match ended {
        Ok(Ok(Some(body))) => return Ok(body),
        Ok(Ok(None)) => {}
        Ok(Err(rejection)) => return Err(rejection),
        Err(_) => {
            _ = reader.progress.obstacle.get_or_insert_with(|| "the records could not be read in time".to_owned())
        }
    }
    let message = Box::pin(timeout::explain(node, user, reader.query, &reader.progress)).await;
    Err(Rejection::new(StatusCode::GATEWAY_TIMEOUT, message))
}

impl Reader<'_> {
    fn topic(&self) -> Option<Arc<TopicImage>> {
        self.node.metadata.image().topic(&self.query.topic).cloned()
    }

    /// Returns `None` after the deadline.
    async fn wait(&mut self, deadline: Instant) -> HttpResult<Option<Bytes>> {
        // Only a call that has to wait takes a permit.
        let mut permit = None;
        loop {
            if self.query.count == 0 {
                self.settle().await;
            }
            let topic = self.topic();
            let id = topic.as_ref().map(|topic| topic.id);
            if std::mem::replace(&mut self.topic_id, id) != id {
                self.hidden = None;
                self.rewind();
            }
            let round = match &topic {
                Some(topic) => self.read_more(topic).await?,
                None if self.query.count == 0 => Round::Done(NO_RECORDS.into()),
                None => Round::TooFew,
            };
            match round {
                Round::Done(body) => return Ok(Some(body)),
                Round::ReadAgain => self.rewind(),
                Round::TooFew if Instant::now() >= deadline => return Ok(None),
                Round::TooFew => {
                    if permit.is_none() {
                        permit = Some(wait::admit(self.waits)?);
                    }
                    _ = time::timeout_at(deadline, self.news(topic.as_ref())).await;
                }
            }
        }
    }

    /// Without a count, the caller relies on getting everything that has been acknowledged, on any node. Like
    /// a round, this may run into the grace time.
    async fn settle(&mut self) {
        if self.topic().is_none() {
            self.node.wait_for_existing_topics().await;
        }
        if let Some(topic) = self.topic() {
            self.progress.obstacle = Some("acknowledged writes or commits are not readable yet".to_owned());
            logs::settle(self.node, &topic).await;
            self.progress.obstacle = None;
        }
    }

    fn rewind(&mut self) {
        self.next.clear();
        self.progress = Progress::default();
    }

    async fn read_more(&mut self, topic: &TopicImage) -> HttpResult<Round> {
        let (mut ranges, mut unstable) = (BTreeMap::new(), BTreeMap::new());
        for (index, bounds) in logs::bounds(self.node, topic).await {
            let since = self.query.since.offset(topic.id, index, bounds.log_end).ok_or_else(start::unknown)?;
            let first = since.max(bounds.start);
            unstable.insert(index, first.max(bounds.stable)..bounds.log_end);
            // An offset beyond the end of the log dates from before a reset.
            let next = self.next.get(&index).filter(|next| **next <= bounds.log_end);
            let from = next.map_or(first, |next| first.max(*next));
            ranges.insert(index, from..bounds.stable.max(from));
        }
        let reading = async {
            // This follows the bounds, so the schema of each record within them has been registered.
            Box::pin(self.query.encode_key(self.node)).await?;
            let subjects = match ranges.values().all(Range::is_empty) {
                true => Subjects::new(),
                false => Box::pin(serializer::subjects(self.node, &topic.name)).await?,
            };
            Committed::read(self.node, self.allowances, topic, &ranges, &self.query.selector, subjects).await
        };
        let read = match reading.await {
            Err(rejection) if rejection.status == StatusCode::SERVICE_UNAVAILABLE => {
                self.progress.obstacle = Some(rejection.text);
                return Ok(Round::TooFew);
            }
            read => read?,
        };
        let is_read = |index: &i32| ranges.get(index).is_some_and(|it| read.reached.get(index) == Some(&it.end));
        let unread = topic.partitions.keys().find(|index| !is_read(index));
        let has_all = self.progress.found == 0;
        self.progress.obstacle = unread.map(|index| format!("{}-{index} has no leader that responds", topic.name));
        self.progress.add(read.records().len(), &read.skipped);
        self.next.extend(&read.reached);
        self.note_activity(topic, &ranges, &read.reached);
        let is_enough = if self.query.count == 0 { unread.is_none() } else { self.progress.found >= self.query.count };
        if is_enough && self.hidden.is_none() {
            let hidden = Box::pin(hidden::last_offsets(self.node, topic, &unstable)).await;
            // They may have become readable since the bounds were taken, so even a timeout of 0 gets another round.
            if !self.hidden.insert(hidden).is_empty() {
                return Ok(Round::ReadAgain);
            }
        }
        let is_hidden = |index: &i32, offset: &i64| unstable.get(index).is_some_and(|it| it.contains(offset));
        let mut hidden = self.hidden.iter().flatten();
        self.progress.blocked = hidden.find(|(index, offset)| is_hidden(index, offset)).map(|(index, _)| *index);
        Ok(match ((is_enough && self.progress.blocked.is_none()) || read.truncated.is_some(), has_all) {
            (false, _) => Round::TooFew,
            (true, false) => Round::ReadAgain,
            (true, true) => Round::Done(read.into_body()),
        })
    }

    fn note_activity(&self, topic: &TopicImage, ranges: &BTreeMap<i32, Range<i64>>, reached: &BTreeMap<i32, i64>) {
        let Some(observer) = &self.node.testing.observer else { return };
        let read = ranges.iter().filter_map(|(&index, range)| {
            Some((
                Place { topic: &topic.name, topic_id: topic.id.as_u128(), index },
                range.start..*reached.get(&index)?,
            ))
        });
        observer.activity().on_test_read(read, self.node.clock.now().wall_ms);
    }

    /// Waits until another round may find more.
    async fn news(&self, topic: Option<&Arc<TopicImage>>) {
        let records = async {
            match topic {
                None => std::future::pending().await,
                Some(_) if self.progress.obstacle.is_some() => time::sleep(logs::RETRY_PAUSE).await,
                Some(topic) => logs::records_arrive(self.node, topic, &self.next).await,
            }
        };
        tokio::select! {
            () = records => {}
            () = logs::metadata_changes(self.node, &self.query.topic, topic) => {}
        }
    }
}
