//! A follower that is out of disk space stops fetching, but it can delete records only when it learns its leader's log
//! start offset. It therefore polls that offset with ListOffsets, which does not mark it as caught up.
//!
//! When the offset has advanced, the follower also fetches and discards the records. The fetch reports its log start
//! offset, which DeleteRecords waits for, and its log end offset. If the follower has all committed records, it is in
//! sync until the next heartbeat, and the leader commits what both have. Otherwise retention could not delete those
//! records.
//!
//! Runs on the data runtime, with a connection of its own to each leader, and only while a directory lacks space.

use bytes::Bytes;
use ottla_client::connection::Connection;
use ottla_metadata::registration::Endpoint;
use ottla_net::task::boxed;
use ottla_net::time;
use ottla_replication::partition::{FetchPosition, Fetched, Follow};
use ottla_server::node::Node;
use ottla_server::peers::fetch::{self, Limits, RangeOf, Session};
use ottla_server::peers::fetched;
use ottla_server::replica::Replica;
use ottla_server::replica::blocking::off_worker;
use std::collections::{BTreeMap, HashMap};
use std::io;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;

const INTERVAL: Duration = Duration::from_secs(1);
const TIMEOUT: Duration = Duration::from_secs(10);
/// A follower that is ahead of its leader's high watermark reports that again after this many rounds. Each report may
/// change the ISR twice, which uses disk space.
const ROUNDS_BETWEEN_REMINDERS: u32 = 10;
/// Fetch limits that request as little as possible. The leader still returns one batch.
const NO_RECORDS: Limits = Limits { wait_ms_max: 0, bytes_min: 0, bytes_max: 0, partition_bytes_max: 0 };

/// Polls the leaders' log start offsets while a directory is short of space. Runs until dropped.
pub(super) async fn run(node: Arc<Node>) {
    let directories = node.replicas.directories();
    let mut changes = directories.subscribe();
    let mut links: HashMap<i32, Link> = HashMap::new();
    loop {
        if !directories.any_short_of_space() {
            links.clear();
            // The sender lives as long as the node.
            let _ = changes.changed().await;
            continue;
        }
        time::sleep(INTERVAL).await;
        let all = Arc::clone(&node);
        let Ok(followers) = tokio::task::spawn_blocking(move || followers_by_leader(&all)).await else { return };
        let mut rounds = JoinSet::new();
        for (leader, followers) in followers {
            let node = Arc::clone(&node);
            let link = links.remove(&leader);
            rounds.spawn(boxed(async move { (leader, round(node, leader, link, &followers).await) }));
        }
        links.clear();
        while let Some(Ok((leader, result))) = rounds.join_next().await {
            match result {
                Ok(link) => drop(links.insert(leader, link)),
                Err(error) => tracing::debug!(leader, %error, "the leader has not told its log start offsets"),
            }
        }
    }
}

/// Returns the followers that are short of disk space, by leader. This may block, because a partition may be locked
/// during disk I/O.
fn followers_by_leader(node: &Node) -> BTreeMap<i32, Vec<Arc<Replica>>> {
    let mut followers: BTreeMap<i32, Vec<Arc<Replica>>> = BTreeMap::new();
    for replica in node.replicas.all() {
        if node.replicas.directories().is_short_of_space_for(&replica)
            && !node.replicas.directories().is_out_of_service(&replica)
            && let Some(position) = replica.fetch_position()
        {
            followers.entry(position.leader).or_default().push(replica);
        }
    }
    followers
}

async fn round(node: Arc<Node>, leader: i32, link: Option<Link>, followers: &[Arc<Replica>]) -> io::Result<Link> {
    let mut link = match link.filter(Link::has_current_endpoint) {
        Some(link) => link,
        None => Link::open(node, leader).await?,
    };
    link.rounds = (link.rounds + 1) % ROUNDS_BETWEEN_REMINDERS;
    for replica in followers {
        link.follow_start(replica).await?;
    }
    Ok(link)
}

/// The connection to one leader.
struct Link {
    node: Arc<Node>,
    leader: i32,
    endpoint: Endpoint,
    connection: Connection,
    rounds: u32,
}

impl Link {
    async fn open(node: Arc<Node>, leader: i32) -> io::Result<Link> {
        let image = node.metadata.image_full();
        let endpoint = image.broker(leader).and_then(|it| it.listeners.get(&node.config.inter_broker_listener));
        let endpoint = endpoint.ok_or_else(|| io::Error::other("the leader's address is not known"))?;
        let client_id = format!("broker-{}-log-starts", node.id);
        let connection = node.security.brokers.open(&endpoint.host, endpoint.port, &client_id, TIMEOUT).await?;
        Ok(Link { node, leader, endpoint: endpoint.clone(), connection, rounds: 0 })
    }

    fn has_current_endpoint(&self) -> bool {
        self.node.metadata.has_endpoint(self.leader, &self.node.config.inter_broker_listener, &self.endpoint)
    }

    fn position(&self, replica: &Replica) -> Option<FetchPosition> {
        if self.node.replicas.directories().is_out_of_service(replica) {
            return None;
        }
        replica.fetch_position().filter(|position| position.leader == self.leader)
    }

    /// Follows the leader's log start offset. A rejected request is retried in the next round. The replica reports disk
    /// errors itself.
    async fn follow_start(&mut self, replica: &Arc<Replica>) -> io::Result<()> {
        let Some(asked) = self.position(replica) else { return Ok(()) };
        let epoch = asked.leader_epoch;
        let partition = RangeOf { topic: &replica.topic, index: replica.index, leader_epoch: epoch };
        let ranges = fetch::log_ranges(&mut self.connection, self.node.id, &[partition], TIMEOUT).await?;
        let [Ok((start, end))] = ranges[..] else { return Ok(()) };
        if start <= asked.log_start_offset {
            let holds_only_uncommitted = start == replica.view().log.high_watermark && start < asked.fetch_offset;
            if holds_only_uncommitted && self.rounds == 0 {
                self.fetch(replica).await?;
            }
            return Ok(());
        }
        let _ = replica.follow_log_start(&asked, start);
        if let Some(asked) = self.position(replica).filter(|it| it.leader_epoch == epoch && it.fetch_offset < start) {
            let _ = off_worker(|| replica.on_out_of_range(&asked, start, end));
        }
        // The first fetch may truncate the log, the second may advance its start offset, and the third reports that.
        for _ in 0..3 {
            if !self.fetch(replica).await? {
                break;
            }
        }
        Ok(())
    }

    /// Fetches once, and applies everything except the records. Returns whether the replica's position has changed.
    async fn fetch(&mut self, replica: &Arc<Replica>) -> io::Result<bool> {
        // A broker with stale metadata must never join the ISR, because it could be elected.
        let is_stale = self.node.replicas.directories().metadata_waits();
        let Some(asked) = self.position(replica).filter(|_| !is_stale && replica.flushing().is_none()) else {
            return Ok(false);
        };
        let key = (replica.topic_id, replica.index);
        let own = (self.node.id, self.node.controller.broker_epoch());
        let mut request = Session::default().request(&BTreeMap::from([(key, asked)]), own, NO_RECORDS);
        // Epoch -1 requests a fetch without a session.
        request.session_epoch = -1;
        let response = fetched::fetch(&mut self.connection, &request, TIMEOUT).await?;
        let Some(reply) = response.partitions.into_iter().find(|it| it.key == key && it.error == 0) else {
            return Ok(false);
        };
        let fetched = Fetched {
            records: Bytes::new(),
            high_watermark: reply.high_watermark,
            log_start_offset: reply.log_start_offset,
            diverging: reply.diverging,
            compaction: reply.compaction,
        };
        if let Ok(Follow::Truncate(offset)) = replica.on_fetched(&asked, &fetched) {
            let replicas = Arc::clone(&self.node.replicas);
            let cut = (Arc::clone(replica), asked, offset);
            tokio::task::spawn_blocking(move || replicas.truncate(&[cut])).await.map_err(io::Error::other)?;
        }
        Ok(self.position(replica) != Some(asked))
    }
}
