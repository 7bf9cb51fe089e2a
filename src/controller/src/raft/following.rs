//! How a broker without a controller follows the quorum: which controller it fetches from, how long it waits, and when
//! it tries another (`KafkaRaftClient.pollObserver`).
//!
//! Owner: one thread of the broker. This module does no network I/O: [`Following::next`] returns the next step; the
//! caller performs it and reports the result.
//!
//! Invariants
//! - A controller that times out, or does not lead, is not asked again until the others have been.
//! - Both the configured controllers and the voters in the log are asked: a dynamic quorum may have replaced all
//!   configured ones.
//! - A single response never lowers the epoch, because it may come from a stale leader. The quorum is assumed to have
//!   been recreated only if no controller has reported a later epoch for long enough.

use crate::raft::checkpoint::SnapshotId;
use crate::raft::observer::{Observer, ObserverError, complete_batches};
use crate::raft::served_log::{ObserverFetch, ObserverFetchResult};
use crate::raft::upkeep::Upkeep;
use bytes::Bytes;
use ottla_base::clock::Now;
use ottla_base::errors::KafkaError;
use ottla_metadata::{Changes, MetadataImage};
use ottla_record::batch::verify_stored_crc;
use std::collections::BTreeMap;
use std::sync::Arc;

/// How long a controller may hold a fetch while it has nothing new.
pub const WAIT_MS_MAX: u64 = 500;
/// The delay before the next fetch after a failure or an error response.
const RETRY_MS: u64 = 20;

pub type Address = (String, u16);

/// The timeouts for controllers.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// `controller.quorum.request.timeout.ms`: the time for a response, on top of the fetch's own wait.
    pub response_ms: u64,
    /// The time within which a deposed leader notices its replacement: a generous two election timeouts.
    pub deposed_ms: u64,
}

/// The configured controllers.
#[derive(Clone, Debug)]
pub struct Controllers {
    /// `controller.quorum.voters` and `controller.quorum.bootstrap.servers`.
    pub addresses: Vec<Address>,
    /// `controller.quorum.voters`, by node id.
    pub static_voters: BTreeMap<i32, Address>,
    /// The first of `controller.listener.names`, at which the voters in the log are reached.
    pub listener: String,
}

/// The quorum's leader, as far as this broker knows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leader {
    /// The leader's node id, or −1 if no leader is known.
    pub id: i32,
    /// The latest epoch.
    pub epoch: i32,
    pub address: Option<Address>,
}

/// The response to an [`ObserverFetch`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FetchedMetadata {
    /// The leader's node id (or −1) and epoch, as the responding controller knows them.
    pub leader: (i32, i32),
    /// The leader's address.
    pub address: Option<Address>,
    pub content: Result<ObserverFetchResult, KafkaError>,
}

/// The next action for the caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Step {
    /// Fetch from a controller. Report the result to [`Following::on_response`], or call [`Following::failed`] after
    /// `within_ms`.
    Ask { address: Address, question: ObserverFetch, within_ms: u64 },
    /// Fetch a snapshot from the leader, then call [`Following::took_snapshot`] or [`Following::failed`].
    ReadSnapshot {
        address: Address,
        id: SnapshotId,
        /// The epoch that is followed.
        leader_epoch: i32,
        /// The timeout for each chunk.
        within_ms: u64,
    },
    /// Pause.
    Wait { ms: u64 },
}

/// A broker's metadata fetch loop, as a state machine.
#[derive(Debug)]
pub struct Following {
    observer: Observer,
    upkeep: Upkeep,
    limits: Limits,
    controllers: Controllers,
    /// The number of failed attempts so far, which selects the next controller to try.
    failed_attempts: usize,
    leader: Leader,
    /// The leader address at which a fetch last failed. It is cleared when a fetch from that address succeeds.
    failed_at: Option<Address>,
    /// The offset at which corrupt batches last arrived, and when they first arrived there.
    corrupt_at: Option<(i64, u64)>,
    /// The snapshot that the leader wants fetched first.
    snapshot: Option<SnapshotId>,
    /// The time before which no fetch is sent.
    pause_until_ms: u64,
    /// Since when every controller that knows a leader has reported an older epoch.
    outdated_since_ms: Option<u64>,
    /// Since when the leader has returned errors while still reporting itself as leader.
    rejected_since_ms: Option<u64>,
}

impl Following {
    /// Resumes from the observer's current position.
    pub fn new(observer: Observer, upkeep: Upkeep, controllers: Controllers, limits: Limits) -> Following {
        let epoch = observer.position().1.unwrap_or(0);
        Following {
            observer,
            upkeep,
            limits,
            controllers,
            failed_attempts: 0,
            leader: Leader { id: -1, epoch, address: None },
            failed_at: None,
            corrupt_at: None,
            snapshot: None,
            pause_until_ms: 0,
            outdated_since_ms: None,
            rejected_since_ms: None,
        }
    }

    pub fn leader(&self) -> &Leader {
        &self.leader
    }

    pub fn observer(&mut self) -> &mut Observer {
        &mut self.observer
    }

    /// Returns the controller to fetch from; `None` if neither the configuration nor the log names one.
    fn address(&self) -> Option<Address> {
        self.leader.address.clone().or_else(|| {
            let configured = &self.controllers.addresses;
            let voters = self.observer.voters().iter().filter_map(|voter| self.address_of_voter(voter.id));
            let all: Vec<_> = configured.iter().cloned().chain(voters.filter(|it| !configured.contains(it))).collect();
            all.get(self.failed_attempts % all.len().max(1)).cloned()
        })
    }

    fn address_of_voter(&self, id: i32) -> Option<Address> {
        let mut endpoints = self.observer.voters().get(id)?.endpoints.iter();
        let (_, host, port) = endpoints.find(|(name, ..)| name.eq_ignore_ascii_case(&self.controllers.listener))?;
        Some((host.clone(), *port))
    }

    /// Returns a voter's configured address in a static quorum, unless a fetch from it has just failed. As in Kafka, it
    /// is preferred because brokers may be unable to reach the advertised address.
    fn configured_address(&self, id: i32) -> Option<Address> {
        let address = self.controllers.static_voters.get(&id).filter(|_| self.observer.voters().is_empty());
        address.filter(|address| self.failed_at.as_ref() != Some(address)).cloned()
    }

    pub fn next(&self, now: Now) -> Step {
        let pause_ms = self.pause_until_ms.saturating_sub(now.mono_ms);
        let Some(address) = self.address().filter(|_| pause_ms == 0) else {
            return Step::Wait { ms: pause_ms.max(1) };
        };
        let leader_epoch = self.leader.epoch;
        let within_ms = self.limits.response_ms;
        if let Some(id) = self.snapshot {
            return Step::ReadSnapshot { address, id, leader_epoch, within_ms };
        }
        Step::Ask { address, question: self.observer.question(leader_epoch), within_ms: within_ms + WAIT_MS_MAX }
    }

    /// Handles a timeout or a broken connection.
    pub fn failed(&mut self, now: Now) {
        self.failed_attempts += 1;
        self.failed_at = self.leader.address.take().or(self.failed_at.take());
        self.observer.doubt();
        self.snapshot = None;
        self.leader = Leader { id: -1, epoch: self.leader.epoch, address: None };
        self.pause_until_ms = now.mono_ms + RETRY_MS;
    }

    /// Handles a fetch response. An error is fatal to the broker.
    pub fn on_response(&mut self, response: FetchedMetadata, now: Now) -> Result<(), ObserverError> {
        let (id, epoch) = response.leader;
        // Only the leader serves the log, so a successful response shows that the fetch went to the leader's address.
        let is_from_leader = response.content.is_ok() || id == self.leader.id;
        if response.content.is_ok() && self.failed_at == self.address() {
            self.failed_at = None;
        }
        let address = self.configured_address(id).or(response.address);
        let address = address.or_else(|| self.address().filter(|_| is_from_leader));
        let address = address.or_else(|| self.address_of_voter(id));
        if id < 0 || address.is_none() || self.is_outdated(epoch, now) {
            self.failed(now);
            return Ok(());
        }
        let is_new_leader = (id, epoch) != (self.leader.id, self.leader.epoch);
        self.leader = Leader { id, epoch, address };
        let rejected_since_ms = self.rejected_since_ms.take().unwrap_or(now.mono_ms);
        match response.content {
            Ok(ObserverFetchResult::Records { records, high_watermark }) => match intact_bytes(&records, epoch) {
                0 if !records.is_empty() => self.on_corrupt_batches(now)?,
                intact => self.observer.on_fetched(epoch, &records.slice(..intact), high_watermark, now)?,
            },
            Ok(ObserverFetchResult::Diverging(end)) => self.observer.on_diverging(epoch, end, now)?,
            Ok(ObserverFetchResult::Snapshot(id)) => self.snapshot = Some(id),
            Err(_) if is_new_leader => self.observer.doubt(),
            // An Apache Kafka leader that has resigned reports itself as leader until it learns of a new one, which may
            // never happen.
            Err(_) if now.mono_ms.saturating_sub(rejected_since_ms) > self.limits.response_ms => self.failed(now),
            // The leader may be newly elected, with nothing committed in its epoch yet.
            Err(_) => {
                self.pause_until_ms = now.mono_ms + RETRY_MS;
                self.rejected_since_ms = Some(rejected_since_ms);
            }
        }
        Ok(())
    }

    /// Handles corrupt batches. Persistent corruption is fatal: a broker without new metadata would keep leading
    /// partitions that others have taken over.
    fn on_corrupt_batches(&mut self, now: Now) -> Result<(), ObserverError> {
        let id = self.leader.id;
        let (offset, _) = self.observer.position();
        match self.corrupt_at.filter(|(at, _)| *at == offset) {
            Some((_, since_ms)) if now.mono_ms.saturating_sub(since_ms) > self.limits.deposed_ms => {
                return Err(ObserverError::Corrupt { controller: id, offset });
            }
            Some(_) => {}
            None => {
                tracing::warn!(
                    "Controller {id} sent corrupt metadata at offset {offset}. The fetch is retried, and this broker \
                     stops if the corruption persists. In that case, check the controller's disk."
                );
                self.corrupt_at = Some((offset, now.mono_ms));
            }
        }
        self.failed(now);
        Ok(())
    }

    /// Installs the snapshot that was fetched from the leader.
    pub fn took_snapshot(&mut self, id: SnapshotId, bytes: &Bytes, now: Now) -> Result<(), ObserverError> {
        self.snapshot = None;
        self.observer.on_snapshot(id, bytes, now)
    }

    /// Whether a leader of `epoch` counts as stale.
    fn is_outdated(&mut self, epoch: i32, now: Now) -> bool {
        if epoch >= self.leader.epoch {
            self.outdated_since_ms = None;
            return false;
        }
        let since_ms = *self.outdated_since_ms.get_or_insert(now.mono_ms);
        now.mono_ms.saturating_sub(since_ms) <= self.limits.deposed_ms
    }

    /// Returns the image and its changes, if there are any since the last call.
    pub fn publish(&mut self) -> Option<(Arc<MetadataImage>, Changes)> {
        self.observer.publish()
    }

    /// Writes the snapshots and other auxiliary files that are due. Call it after each step, once the metadata is
    /// published.
    pub fn keep_up(&mut self, now: Now) -> Result<(), ObserverError> {
        self.upkeep.run(&mut self.observer, &self.leader, now)
    }

    /// Closes the files for a clean shutdown.
    pub fn close(&mut self, now: Now) -> Result<(), ObserverError> {
        self.upkeep.close(&self.observer, now);
        self.observer.close(now)
    }
}

/// Returns the length of the intact batches that the leader of `epoch` can have sent. A Kafka leader sends from its
/// file, which it may truncate and rewrite meanwhile if it is deposed.
fn intact_bytes(records: &[u8], epoch: i32) -> usize {
    let intact = complete_batches(records)
        .take_while(|(header, batch)| header.partition_leader_epoch <= epoch && verify_stored_crc(batch).is_ok());
    intact.map(|(_, batch)| batch.len()).sum()
}
