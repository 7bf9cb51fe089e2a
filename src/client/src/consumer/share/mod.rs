//! A member of a share group (KIP-932) that reads one topic, and acknowledges each record explicitly.
//!
//! [`ShareConsumer::poll`] drives everything: `member` says which partitions are read, a `session` with each leader
//! acquires their records, and `acquired` hands those over. Heartbeats, look-ups and fetches are tasks.
//!
//! Invariant: a record is acknowledged only when the caller says so. The broker delivers all others again.

mod acquired;
mod member;
mod session;

use super::{ConsumerConfig, Visit};
use crate::layout::{Layout, Lookups};
use crate::{Client, Error, Result, TopicPartition, text};
use member::{Assignment, Member};
use ottla_base::ids::{random_uuid, uuid_to_text};
use ottla_base::rng::Rng;
use ottla_net::time::{self, Instant};
use session::ShareSession;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::sync::watch;
use tokio::task::JoinSet;

/// What becomes of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AcknowledgeType {
    /// The offset has no record for consumers.
    Gap = 0,
    Accept = 1,
    /// It is delivered again.
    Release = 2,
    Reject = 3,
}

/// See the module.
#[derive(Debug)]
pub struct ShareConsumer {
    client: Client,
    config: Arc<ConsumerConfig>,
    topic: String,
    member: Member,
    /// Ends when the coordinator has refused the member for good.
    heartbeats: JoinSet<Error>,
    /// `None` until it has joined.
    assignment: watch::Receiver<Option<Assignment>>,
    lookups: Lookups,
    lookup: JoinSet<Result<Layout>>,
    lookup_at: Instant,
    layout: Layout,
    /// The session whose records are being handed over. Each other one is in `idle` or in a task of `requests`.
    reading: Option<ShareSession>,
    idle: BTreeMap<i32, ShareSession>,
    requests: JoinSet<(ShareSession, Result<()>)>,
    /// The brokers of `requests`.
    asked: BTreeSet<i32>,
    /// Brokers that have failed. They are asked again after the next look-up.
    doubted: BTreeSet<i32>,
}

impl ShareConsumer {
    /// Connects at the first poll. Precondition: `config` is of [`ConsumerConfig::for_share_group`].
    pub async fn new(config: ConsumerConfig, topic: &str) -> Result<ShareConsumer> {
        let client = Client::new(config.client.clone()).await.map_err(super::config::unconstructed_share)?;
        let member = Member {
            group_id: text(config.group_id.as_deref().unwrap_or_default()),
            id: text(&uuid_to_text(random_uuid(&mut Rng::from_entropy()))),
        };
        Ok(ShareConsumer {
            lookups: Lookups::new(client.clone(), config.missing),
            client,
            config: Arc::new(config),
            topic: topic.to_owned(),
            member,
            heartbeats: JoinSet::new(),
            assignment: watch::channel(None).1,
            lookup: JoinSet::new(),
            lookup_at: Instant::now(),
            layout: Layout::default(),
            reading: None,
            idle: BTreeMap::new(),
            requests: JoinSet::new(),
            asked: BTreeSet::new(),
            doubted: BTreeSet::new(),
        })
    }

    /// Waits for records for however long, and hands over those of one answer. No record is lost when it is given up.
    pub async fn poll(&mut self, visit: Visit<'_>) -> Result<()> {
        if self.heartbeats.is_empty() {
            let (sender, receiver) = watch::channel(None);
            self.assignment = receiver;
            self.heartbeats.spawn(self.member.clone().keep(self.client.clone(), self.topic.clone(), sender));
        }
        loop {
            if let Some(session) = &mut self.reading
                && session.read(visit)? > 0
            {
                return Ok(());
            }
            self.idle.extend(self.reading.take().map(|session| (session.node, session)));
            self.ask();
            self.next_event().await?;
        }
    }

    /// Of a record of the last poll. The broker is told with the next fetch, or at the end.
    pub fn acknowledge(&mut self, partition: &TopicPartition, offset: i64, kind: AcknowledgeType) {
        if let Some(session) = &mut self.reading {
            session.acknowledge(partition.partition, offset, kind);
        }
    }

    /// Sends the last acknowledgements, gives back all other records, and leaves the group.
    pub async fn close(mut self) {
        for session in self.reading.take().into_iter().chain(std::mem::take(&mut self.idle).into_values()) {
            session.close().await;
        }
        // A fetch that is under way may carry acknowledgements, so it is not cut off.
        while let Some(Ok((session, _))) = self.requests.join_next().await {
            session.close().await;
        }
        self.heartbeats.shutdown().await;
        if self.assignment.borrow().is_some() {
            self.member.leave(&self.client).await;
        }
    }

    /// Begins a fetch at each leader that is not being asked, and a look-up if one is due.
    fn ask(&mut self) {
        let mut wanted = BTreeMap::from_iter(self.idle.keys().map(|node| (*node, Assignment::new())));
        let mut lacks_leaders = !self.doubted.is_empty();
        for &(topic_id, index) in self.assignment.borrow_and_update().iter().flatten() {
            match self.layout.leader(&TopicPartition::new(&self.topic, index)) {
                Ok(leader) => drop(wanted.entry(leader.id).or_default().insert((topic_id, index))),
                Err(_) => lacks_leaders = true,
            }
        }
        for (node, partitions) in wanted {
            if self.doubted.contains(&node) || self.asked.contains(&node) {
                continue;
            }
            let new = || ShareSession::new(&self.client, &self.config, &self.member, &self.topic, node);
            let mut session = self.idle.remove(&node).unwrap_or_else(new);
            if partitions.is_empty() && !session.has_partitions() {
                self.idle.insert(node, session);
                continue;
            }
            self.asked.insert(node);
            self.requests.spawn(async move {
                let fetched = session.fetch(partitions).await;
                (session, fetched)
            });
        }
        if self.lookup.is_empty() && (lacks_leaders || self.lookup_at <= Instant::now()) {
            self.lookup.spawn(self.lookups.next(Some(vec![self.topic.clone()])));
        }
    }

    async fn next_event(&mut self) -> Result<()> {
        let lookup_at = self.lookup.is_empty().then_some(self.lookup_at);
        tokio::select! {
            Some(Ok((session, fetched))) = self.requests.join_next() => self.on_fetch(session, fetched),
            Some(Ok(layout)) = self.lookup.join_next() => {
                layout.and_then(|it| self.on_layout(it)).or_else(Error::unless_retriable)
            }
            Some(Ok(error)) = self.heartbeats.join_next() => Err(error),
            Ok(()) = self.assignment.changed() => Ok(()),
            () = time::at(lookup_at) => Ok(()),
        }
    }

    /// Also a fetch that has failed for one partition may have records of another.
    fn on_fetch(&mut self, session: ShareSession, fetched: Result<()>) -> Result<()> {
        self.asked.remove(&session.node);
        self.doubted.extend(fetched.is_err().then_some(session.node));
        self.reading = Some(session);
        fetched.or_else(Error::unless_retriable)
    }

    fn on_layout(&mut self, layout: Layout) -> Result<()> {
        self.layout = layout;
        self.doubted.clear();
        self.layout.leaders(&self.topic)?;
        self.lookup_at = Instant::now() + self.config.client.metadata_max_age;
        Ok(())
    }
}
