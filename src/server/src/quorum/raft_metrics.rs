//! Measures this node's part in the metadata quorum (`KafkaRaftMetrics`, and the metrics of Kafka's raft channel).
//!
//! The controller thread or the observer thread records the state, and connections count the traffic. A scrape only
//! takes a lock that is never held during I/O. Times are in milliseconds on the monotonic clock.

use crate::telemetry::metrics::Meter;
use ottla_base::sync::Mutex;
use ottla_client::connection::Connection;
use ottla_controller::raft::wire::{MessageKind, PeerMessage};
use std::collections::VecDeque;

/// Rates and averages cover the current window and the previous one, as with Kafka's default settings.
const WINDOW_MS: u64 = 30_000;
/// Appends beyond this many uncommitted ones are left out of the commit latency.
const PENDING_MAX: usize = 1024;

#[derive(Debug, Default)]
pub struct RaftMetrics {
    pub messages_sent: Meter,
    pub messages_received: Meter,
    pub bytes_sent: Meter,
    pub bytes_received: Meter,
    history: Mutex<History>,
}

/// The node's role, under KRaft's names.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Role {
    /// A voter that knows no leader, and is not asking for votes.
    #[default]
    Unattached,
    /// A voter that has asked for pre-votes (KIP-996).
    Prospective,
    Candidate,
    Leader,
    Follower,
    Observer,
}

/// The state of the node after one iteration of its event loop.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Progress {
    /// `Unattached` for any voter without a leader. Its messages show whether it is asking for votes.
    pub role: Role,
    pub epoch: i32,
    pub log_end_offset: i64,
    pub high_watermark: i64,
    /// Whether the log was just opened or replaced by a snapshot. If so, the change of its end offset is not counted as
    /// appended records.
    pub is_new_log: bool,
}

/// The values for one scrape.
#[derive(Clone, Copy, Debug)]
pub struct Reading {
    pub role: Role,
    /// The node that this process has voted for in the current epoch.
    pub vote: Option<i32>,
    pub log_end_offset: i64,
    pub appended_per_second: f64,
    pub fetched_per_second: f64,
    /// NaN if nothing was committed recently, as in Kafka.
    pub commit_latency_ms_avg: f64,
}

#[derive(Debug, Default)]
struct History {
    last: Progress,
    /// The epoch and the candidate of the last vote.
    vote: Option<(u64, i32)>,
    /// The end offset and the time of each uncommitted append.
    pending: VecDeque<(i64, u64)>,
    appended: Samples,
    fetched: Samples,
    commit_latency_ms: Samples,
}

impl RaftMetrics {
    /// Counts the traffic of a connection since the last call.
    pub(super) fn count_traffic(&self, connection: &mut Connection) {
        let traffic = connection.take_traffic();
        self.messages_sent.mark(traffic.requests);
        self.messages_received.mark(traffic.responses);
        self.bytes_sent.mark(traffic.bytes_sent);
        self.bytes_received.mark(traffic.bytes_received);
    }

    /// Records an iteration that began to write at `begun_ms`, and has produced the messages `sent`.
    pub(super) fn record(&self, mut progress: Progress, sent: &[PeerMessage], begun_ms: u64, now_ms: u64) {
        let mut history = self.history.lock();
        progress.role = history.record_election(progress, sent);
        history.record_log(progress, begun_ms, now_ms);
        history.last = progress;
    }

    pub fn read(&self, node_id: i32, now_ms: u64) -> Reading {
        let history = self.history.lock();
        let Progress { role, epoch, log_end_offset, .. } = history.last;
        let vote = history.vote.filter(|(term, _)| u64::try_from(epoch) == Ok(*term)).map(|(_, id)| id);
        Reading {
            role,
            // A sole voter elects itself without sending a message.
            vote: if role == Role::Leader { Some(node_id) } else { vote },
            log_end_offset,
            appended_per_second: history.appended.per_second(now_ms),
            fetched_per_second: history.fetched.per_second(now_ms),
            commit_latency_ms_avg: history.commit_latency_ms.average(now_ms),
        }
    }
}

impl History {
    /// Notes the votes among `sent`, and returns the node's role.
    fn record_election(&mut self, progress: Progress, sent: &[PeerMessage]) -> Role {
        let mut leaderless = match self.last.role {
            Role::Prospective | Role::Candidate if self.last.epoch == progress.epoch => self.last.role,
            _ => Role::Unattached,
        };
        for message in sent {
            match message.kind {
                MessageKind::RequestPreVote => leaderless = Role::Prospective,
                MessageKind::RequestVote => {
                    leaderless = Role::Candidate;
                    self.vote = Some((message.term, message.from));
                }
                MessageKind::RequestVoteResponse if !message.reject => self.vote = Some((message.term, message.to)),
                _ => {}
            }
        }
        if progress.role == Role::Unattached { leaderless } else { progress.role }
    }

    fn record_log(&mut self, progress: Progress, begun_ms: u64, now_ms: u64) {
        let growth = progress.log_end_offset.saturating_sub(self.last.log_end_offset);
        let records = if progress.is_new_log { 0 } else { u64::try_from(growth).unwrap_or(0) };
        if progress.role != Role::Leader {
            self.pending.clear();
            return self.fetched.add(records, now_ms);
        }
        self.appended.add(records, now_ms);
        if records > 0 && self.pending.len() < PENDING_MAX {
            self.pending.push_back((progress.log_end_offset, begun_ms));
        }
        let committed = self.pending.partition_point(|(end, _)| *end <= progress.high_watermark);
        for (_, appended_ms) in self.pending.drain(..committed) {
            self.commit_latency_ms.add(now_ms.saturating_sub(appended_ms), now_ms);
        }
    }
}

/// The values that were recorded in the last two windows.
#[derive(Debug, Default)]
struct Samples([Window; 2]);

#[derive(Debug, Default)]
struct Window {
    number: u64,
    sum: f64,
    count: f64,
}

impl Samples {
    fn add(&mut self, value: u64, now_ms: u64) {
        let number = now_ms / WINDOW_MS;
        let window = &mut self.0[(number % 2) as usize];
        if window.number != number {
            *window = Window { number, ..Window::default() };
        }
        window.sum += value as f64;
        window.count += 1.0;
    }

    fn per_second(&self, now_ms: u64) -> f64 {
        1000.0 * self.sum_and_count(now_ms).0 / (WINDOW_MS + now_ms % WINDOW_MS) as f64
    }

    fn average(&self, now_ms: u64) -> f64 {
        let (sum, count) = self.sum_and_count(now_ms);
        sum / count
    }

    fn sum_and_count(&self, now_ms: u64) -> (f64, f64) {
        let recent = self.0.iter().filter(|window| window.number + 1 >= now_ms / WINDOW_MS);
        recent.fold((0.0, 0.0), |(sum, count), window| (sum + window.sum, count + window.count))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(role: Role, log_end_offset: i64, high_watermark: i64) -> Progress {
        Progress { role, epoch: 1, log_end_offset, high_watermark, is_new_log: false }
    }

    #[test]
    fn a_leader_reports_recent_appends_and_their_commit_latency() {
        let metrics = RaftMetrics::default();
        metrics.record(at(Role::Leader, 30, 0), &[], 100, 101);
        metrics.record(at(Role::Leader, 60, 30), &[], 103, 104);
        metrics.record(at(Role::Leader, 60, 60), &[], 110, 111);
        let recent = metrics.read(7, WINDOW_MS);
        assert_eq!((recent.appended_per_second, recent.fetched_per_second), (2.0, 0.0));
        assert_eq!((recent.commit_latency_ms_avg, recent.vote), (6.0, Some(7)));
        let idle = metrics.read(7, 2 * WINDOW_MS);
        assert!(idle.appended_per_second == 0.0 && idle.commit_latency_ms_avg.is_nan());
    }

    #[test]
    fn snapshots_and_truncations_do_not_count_as_fetched_records() {
        let metrics = RaftMetrics::default();
        metrics.record(Progress { is_new_log: true, ..at(Role::Follower, 900, 900) }, &[], 0, 0);
        metrics.record(at(Role::Follower, 930, 900), &[], 1, 1);
        metrics.record(at(Role::Follower, 910, 900), &[], 2, 2);
        let reading = metrics.read(7, WINDOW_MS);
        assert_eq!((reading.fetched_per_second, reading.appended_per_second, reading.log_end_offset), (1.0, 0.0, 910));
    }

    #[test]
    fn role_and_vote_follow_an_election() {
        let metrics = RaftMetrics::default();
        for (role, epoch, sent, expected) in [
            (Role::Unattached, 1, Some((MessageKind::RequestPreVote, false)), (Role::Prospective, None)),
            (Role::Unattached, 2, Some((MessageKind::RequestVote, false)), (Role::Candidate, Some(7))),
            (Role::Unattached, 2, None, (Role::Candidate, Some(7))),
            (Role::Unattached, 3, Some((MessageKind::RequestVoteResponse, true)), (Role::Unattached, None)),
            (Role::Unattached, 4, Some((MessageKind::RequestVoteResponse, false)), (Role::Unattached, Some(8))),
            (Role::Follower, 4, None, (Role::Follower, Some(8))),
        ] {
            let header = PeerMessage { from: 7, to: 8, term: epoch as u64, ..PeerMessage::default() };
            let sent = sent.map(|(kind, reject)| PeerMessage { kind, reject, ..header });
            metrics.record(Progress { epoch, ..at(role, 0, 0) }, sent.as_slice(), 0, 0);
            let reading = metrics.read(7, 0);
            assert_eq!((reading.role, reading.vote), expected, "epoch {epoch}");
        }
    }
}
