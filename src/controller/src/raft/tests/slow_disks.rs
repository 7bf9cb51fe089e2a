//! Tests of three voters with slow disks. A sync on the controller thread blocks sending and receiving, whereas a
//! background sync does not.

use super::*;
use crate::raft::node::NodeSync;
use ottla_seed_runner::size;

/// The length of a simulation step, and the latency of a message.
const STEP_MS: u64 = 5;

struct Node {
    disk: SimStorage,
    core: ControllerCore,
    /// The controller thread is blocked until this time.
    busy_until: u64,
    /// The messages to send once the thread is unblocked.
    outbox: Vec<PeerMessage>,
    inbox: Vec<PeerMessage>,
    sync: Option<(u64, NodeSync)>,
}

struct SlowQuorum {
    now: u64,
    /// How long a sync takes on each disk.
    sync_ms: [u64; 3],
    nodes: Vec<Node>,
    /// Whether a voter without input sleeps through its idle ticks.
    sleeps: bool,
    /// How often any voter has run.
    turns: u64,
}

impl SlowQuorum {
    fn new(seed: u64, sync_ms: [u64; 3]) -> SlowQuorum {
        let schema = schema();
        let start = |id: i32| {
            let disk = SimStorage::new();
            disk.create_dir_all(&log_dir()).unwrap();
            write_bootstrap(&disk, &log_dir(), &bootstrap_records(), None, now(0)).unwrap();
            let mut params = params(Arc::new(disk.clone()), &log_dir(), &schema, Uuid::from_u128(0xd0 + id as u128));
            params.static_voters = VoterSet::of_ids([1, 2, 3]);
            params.config.node_id = id;
            params.config.voter_ids = vec![1, 2, 3];
            params.raft.entry_log_bytes_max = 1 << 20;
            params.log.segment_bytes = 1 << 20;
            params.snapshots.bytes_max = 20 << 20;
            let core = ControllerCore::open(params, now(0), Rng::from_seed(seed * 3 + id as u64)).unwrap();
            Node { disk, core, busy_until: 0, outbox: Vec::new(), inbox: Vec::new(), sync: None }
        };
        SlowQuorum { now: 0, sync_ms, nodes: (1..=3).map(start).collect(), sleeps: false, turns: 0 }
    }

    /// Returns a quorum that has been idle for a time that depends on the seed, and its leader.
    fn idle(seed: u64, sleeps: bool) -> (SlowQuorum, usize) {
        let mut quorum = SlowQuorum::new(seed, [1; 3]);
        quorum.elect(500).unwrap();
        quorum.sleeps = sleeps;
        (0..100 + 7 * seed).for_each(|_| drop(quorum.step()));
        let leader = quorum.leader().unwrap();
        (quorum, leader)
    }

    /// Lets every unblocked voter receive, tick and send. Returns the tokens of the completed requests.
    fn step(&mut self) -> Vec<(usize, u64)> {
        self.now += STEP_MS;
        let (at, mut completed) = (self.now, Vec::new());
        let mut sent = Vec::new();
        for (index, node) in self.nodes.iter_mut().enumerate() {
            if at < node.busy_until {
                continue;
            }
            sent.append(&mut node.outbox);
            if self.sleeps {
                if node.inbox.is_empty() && node.sync.is_none() && node.core.next_wakeup_ms().is_none_or(|ms| at < ms) {
                    continue;
                }
                node.core.node().count_idle_ticks(now(at));
            }
            self.turns += 1;
            let before = node.disk.syncs();
            for message in std::mem::take(&mut node.inbox) {
                node.core.step(message, now(at)).unwrap();
            }
            if let Some((_, sync)) = node.sync.take_if(|(done, _)| *done <= at) {
                node.core.synced(&sync, now(at)).unwrap();
            }
            node.core.tick(now(at)).unwrap();
            let outputs = drive_and_encode(&mut node.core, now(at)).unwrap();
            node.busy_until = at + self.sync_ms[index] * (node.disk.syncs() - before);
            node.outbox = outputs.messages;
            completed.extend(outputs.completed.iter().filter(|c| c.result.is_ok()).map(|c| (index, c.token)));
            if let Some(sync) = outputs.sync {
                let before = node.disk.syncs();
                sync.run().unwrap();
                node.sync = Some((at + self.sync_ms[index] * (node.disk.syncs() - before), sync));
            }
            if node.busy_until == at {
                sent.append(&mut node.outbox);
            }
        }
        for message in sent {
            self.nodes[message.to as usize - 1].inbox.push(message);
        }
        completed
    }

    /// Keeps the threads of the `busy` voters computing for `ms`, while their keep-alive messages are repeated.
    fn compute(&mut self, busy: &[usize], ms: u64) {
        let end = self.now + ms;
        let mut messages = Vec::new();
        for index in busy {
            self.nodes[*index].busy_until = end + STEP_MS;
            messages.extend(self.nodes[*index].core.node().keep_alive_messages());
        }
        while self.now < end {
            self.step();
            for message in messages.iter().filter(|_| self.now.is_multiple_of(100)) {
                self.nodes[message.to as usize - 1].inbox.push(message.clone());
            }
        }
        for index in busy {
            self.nodes[*index].core.was_late(now(end));
        }
    }

    fn leader(&self) -> Option<usize> {
        self.nodes.iter().position(|node| node.core.is_active())
    }

    /// Returns the time until a leader is elected.
    fn elect(&mut self, timeout_ms: u64) -> Option<u64> {
        let since = self.now;
        while self.leader().is_none() {
            if self.now > since + timeout_ms {
                return None;
            }
            self.step();
        }
        Some(self.now - since)
    }

    /// Returns a request's latency, if the leader responds while it still leads.
    fn decide(&mut self, token: u64, timeout_ms: u64) -> Option<u64> {
        let (leader, since) = (self.leader()?, self.now);
        let request = Request::RegisterController(RegisterController {
            controller_id: 100,
            incarnation_id: Uuid::from_u128(token.into()),
            listeners: Vec::new(),
            features: Vec::new(),
        });
        self.nodes[leader].core.request(token, &request, now(since)).unwrap();
        while self.now <= since + timeout_ms {
            if self.step().contains(&(leader, token)) {
                return Some(self.now - since);
            }
        }
        None
    }
}

#[test]
fn quorum_with_slow_disks_elects_and_keeps_a_leader() {
    for (sync_ms, elected_ms) in [([700; 3], 12_000), ([2_000; 3], 40_000), ([1, 700, 700], 12_000)] {
        for seed in 0..size(4, 20) {
            let mut quorum = SlowQuorum::new(seed, sync_ms);
            let first = quorum.elect(elected_ms);
            assert!(first.is_some(), "{sync_ms:?} {seed}: nobody leads after {elected_ms} ms");
            let leader = quorum.leader();
            for token in 0..20 {
                let slowest = sync_ms[2];
                let taken = quorum.decide(token, 3 * slowest);
                assert!(taken.is_some(), "{sync_ms:?} {seed}: decision {token} takes longer than three syncs");
                assert_eq!(quorum.leader(), leader, "{sync_ms:?} {seed}: after decision {token}");
            }
        }
    }
}

#[test]
fn quorum_with_fast_disks_fails_over_within_two_election_timeouts() {
    let mut all_ms = Vec::new();
    for seed in 0..50 {
        let mut quorum = SlowQuorum::new(seed, [1; 3]);
        assert!(quorum.elect(500).is_some(), "{seed}");
        (0..20).for_each(|_| drop(quorum.step()));
        let (leader, since) = (quorum.leader().unwrap(), quorum.now);
        quorum.nodes[leader].busy_until = u64::MAX;
        let others = [(leader + 1) % 3, (leader + 2) % 3];
        while !others.iter().any(|other| quorum.nodes[*other].core.is_active()) {
            assert!(quorum.now < since + 2_500, "{seed}: nobody has taken over");
            quorum.step();
        }
        all_ms.push(quorum.now - since);
    }
    all_ms.sort_unstable();
    assert!(all_ms[40] <= 1_100, "{all_ms:?}");
}

#[test]
fn isolated_leader_steps_down_even_with_a_slow_disk() {
    let mut quorum = SlowQuorum::new(1, [700; 3]);
    quorum.elect(20_000).unwrap();
    let leader = quorum.leader().unwrap();
    let since = quorum.now;
    while quorum.nodes[leader].core.is_active() {
        assert!(quorum.now < since + 1_500, "the isolated leader has not stepped down");
        quorum.step();
        quorum.nodes.iter_mut().for_each(|node| node.inbox.clear());
    }
}

#[test]
fn leader_with_a_hung_disk_steps_down() {
    for seed in 0..20 {
        let mut quorum = SlowQuorum::new(seed, [1; 3]);
        quorum.elect(500).unwrap();
        quorum.decide(1, 100).unwrap();
        let (leader, since) = (quorum.leader().unwrap(), quorum.now);
        quorum.sync_ms[leader] = 1 << 40;
        assert_eq!(quorum.decide(2, 100), None);
        while quorum.leader().is_none_or(|next| next == leader) {
            assert!(quorum.now < since + 3_000, "{seed}: nobody has taken over");
            quorum.step();
        }
        assert!(quorum.decide(3, 100).is_some(), "{seed}");
    }
}

#[test]
fn long_decisions_and_replays_cause_no_election() {
    for (seed, ms) in (0..20).zip([600, 6_000].into_iter().cycle()) {
        let mut quorum = SlowQuorum::new(seed, [1; 3]);
        quorum.elect(500).unwrap();
        (0..20).for_each(|_| drop(quorum.step()));
        let leader = quorum.leader().unwrap();
        let term = quorum.nodes[leader].core.node().term();
        for busy in [&[leader][..], &[(leader + 1) % 3, (leader + 2) % 3], &[0, 1, 2]] {
            quorum.compute(busy, ms);
            quorum.step();
            for node in quorum.nodes.iter_mut().map(|node| node.core.node()) {
                assert_eq!((node.term(), node.leader_id()), (term, Some(leader as i32 + 1)), "{seed} {busy:?}");
            }
        }
        assert!(quorum.decide(1, 100).is_some(), "{seed}");
    }
}

#[test]
fn keep_alive_messages_commit_nothing() {
    let mut quorum = SlowQuorum::new(1, [1; 3]);
    quorum.elect(500).unwrap();
    (0..20).for_each(|_| drop(quorum.step()));
    let leader = quorum.leader().unwrap();
    let committed = quorum.nodes[leader].core.image().last_offset();
    // The followers write the entry, but never sync it.
    quorum.sync_ms = [1 << 40; 3];
    quorum.sync_ms[leader] = 1;
    assert_eq!(quorum.decide(1, 50), None);
    quorum.compute(&[(leader + 1) % 3, (leader + 2) % 3], 1_000);
    quorum.compute(&[leader], 1_000);
    quorum.step();
    assert!(quorum.nodes.iter().all(|node| node.core.image().last_offset() == committed));
}

#[test]
fn idle_voters_wake_up_only_for_ten_heartbeats_a_second() {
    let (mut quorum, leader) = SlowQuorum::idle(1, true);
    quorum.turns = 0;
    (0..3_000 / STEP_MS).for_each(|_| drop(quorum.step()));
    // The leader sends a heartbeat, two followers respond, and the leader reads both responses.
    assert_eq!((quorum.turns, quorum.leader()), (30 * 4, Some(leader)));
}

#[test]
fn sleeping_through_idle_ticks_delays_no_failover() {
    // Returns when the isolated leader steps down, and when another voter takes over.
    let failover_ms = |seed, sleeps, is_gone| {
        let (mut quorum, leader) = SlowQuorum::idle(seed, sleeps);
        let (id, since) = (leader as i32 + 1, quorum.now);
        for node in quorum.nodes.iter_mut().filter(|_| is_gone) {
            node.core.node().count_idle_ticks(now(since));
            node.core.gone(id);
        }
        let (mut stepped_down, mut taken_over) = (None, None);
        while stepped_down.is_none() || taken_over.is_none() {
            assert!(quorum.now < since + 10_000, "{seed}: {stepped_down:?} {taken_over:?}");
            quorum.nodes.iter_mut().for_each(|node| node.inbox.retain(|it| it.from != id && it.to != id));
            quorum.step();
            let leads = |turn: usize| quorum.nodes[(leader + turn) % 3].core.is_active();
            stepped_down = stepped_down.or((!leads(0)).then_some(quorum.now));
            taken_over = taken_over.or((leads(1) || leads(2)).then_some(quorum.now));
        }
        (stepped_down, taken_over)
    };
    for seed in 0..10 {
        for is_gone in [false, true] {
            let (asleep, awake) = (failover_ms(seed, true, is_gone), failover_ms(seed, false, is_gone));
            assert!(asleep.0 <= awake.0 && asleep.1 <= awake.1, "{seed} {is_gone}: {asleep:?} {awake:?}");
        }
    }
}
