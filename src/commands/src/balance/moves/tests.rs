//! Scripted and seeded tests of `Moves` against a model of a cluster.

use super::*;
use ottla_base::ids::Uuid;
use ottla_base::rng::Rng;
use ottla_client::admin::reassignments::Reassignment;

const BROKERS: i32 = 6;
const SIZE_BYTES: u64 = 1000;
const STALL_MS: u64 = 100_000;

fn name(index: i32) -> TopicPartition {
    TopicPartition::new("t", index)
}

fn without(all: &[i32], others: &[i32]) -> Vec<i32> {
    all.iter().copied().filter(|id| !others.contains(id)).collect()
}

#[derive(Clone, Debug, Default)]
struct Partition {
    seen: PartitionState,
    adding: Vec<i32>,
    removing: Vec<i32>,
    size_bytes: u64,
    copied_bytes: u64,
    /// Whether someone else has reassigned the partition.
    is_foreign: bool,
}

impl Partition {
    fn assign(&mut self, target: &[i32]) {
        self.adding = without(target, &self.seen.replicas);
        self.removing = without(&self.seen.replicas, target);
        self.removing.sort_unstable();
        self.seen.replicas = [target, &self.removing].concat();
        self.copied_bytes = 0;
    }

    /// Ends the reassignment by removing these replicas.
    fn drop_replicas(&mut self, gone: &[i32]) {
        self.seen.replicas = without(&self.seen.replicas, gone);
        self.seen.isr = without(&self.seen.isr, gone);
        (self.adding, self.removing) = (Vec::new(), Vec::new());
    }

    fn reassignment(&self) -> Option<Reassignment> {
        let Partition { seen, adding, removing, .. } = self.clone();
        (!adding.is_empty()).then_some(Reassignment { replicas: seen.replicas, adding, removing })
    }
}

#[derive(Debug)]
struct Cluster {
    partitions: BTreeMap<TopicPartition, Partition>,
    live: BTreeSet<i32>,
    throttled: BTreeSet<Throttled>,
    now_ms: u64,
    /// The bytes that each new replica copies per second.
    rate_bytes: u64,
    written_bytes: u64,
}

impl Cluster {
    fn new(lists: &[Vec<i32>]) -> Cluster {
        let partition = |(list, index): (&Vec<i32>, i32)| {
            let seen = PartitionState {
                topic_id: Uuid::nil(),
                leader: Some(list[0]),
                replicas: list.clone(),
                isr: list.clone(),
            };
            (name(index), Partition { seen, size_bytes: SIZE_BYTES, ..Partition::default() })
        };
        Cluster {
            partitions: lists.iter().zip(0..).map(partition).collect(),
            live: (1..=BROKERS).collect(),
            throttled: BTreeSet::new(),
            now_ms: 0,
            rate_bytes: 250,
            written_bytes: 0,
        }
    }

    fn at(&mut self, index: i32) -> &mut Partition {
        self.partitions.get_mut(&name(index)).unwrap()
    }

    /// Starts a run from the current state to the replica lists in `goal`.
    fn run(&self, goal: &[Vec<i32>], drain: &[i32]) -> Moves {
        let task = |(partition, it): (&TopicPartition, &Partition)| Task {
            partition: partition.clone(),
            topic_id: Uuid::nil(),
            from: without(&it.seen.replicas, &it.removing),
            to: goal[partition.partition as usize].clone(),
            leader: it.seen.leader,
            size_bytes: it.size_bytes,
        };
        let tasks = self.partitions.iter().filter(|(_, it)| !it.is_foreign).map(task).collect();
        let limits =
            Limits { moves: 4, moves_per_broker: 2, stall_ms: STALL_MS, drain: drain.iter().copied().collect() };
        Moves::new(tasks, limits, self.now_ms)
    }

    fn advance_one_second(&mut self) {
        self.now_ms += 1000;
        for it in self.partitions.values_mut() {
            let last = it.seen.isr[0];
            it.seen.isr.retain(|id| self.live.contains(id));
            if it.seen.leader.is_none_or(|id| !it.seen.isr.contains(&id)) {
                it.seen.leader = it.seen.isr.first().copied();
            }
            if it.seen.leader.is_none() {
                it.seen.isr.push(last);
                continue;
            }
            it.size_bytes += self.written_bytes;
            it.copied_bytes = it.size_bytes.min(it.copied_bytes + self.rate_bytes);
            let has_all = |id: &i32| !it.adding.contains(id) || it.copied_bytes == it.size_bytes;
            let behind = without(&it.seen.replicas, &it.seen.isr);
            let joining = behind.into_iter().find(|id| self.live.contains(id) && has_all(id));
            it.seen.isr.extend(joining);
            if !it.adding.is_empty() && without(&it.adding, &it.seen.isr).is_empty() {
                it.drop_replicas(&it.removing.clone());
                it.seen.leader = it.seen.leader.filter(|id| it.seen.isr.contains(id)).or(Some(it.seen.isr[0]));
            }
        }
    }

    fn view(&self, mut watched: BTreeSet<TopicPartition>) -> View {
        let followers = self.throttled.iter().filter(|it| it.side == Side::Follower);
        let mut view = View { live: self.live.clone(), ..View::default() };
        view.marked = followers.map(|it| (it.partition.clone(), it.broker)).collect();
        for (partition, it) in &self.partitions {
            view.reassignments.extend(it.reassignment().map(|running| (partition.clone(), running)));
            let behind = without(&it.adding, &it.seen.isr);
            let size = |id: &i32| (*id, if behind.contains(id) { it.copied_bytes } else { it.size_bytes });
            view.sizes.insert(partition.clone(), it.seen.replicas.iter().map(size).collect());
        }
        watched.extend(view.reassignments.keys().cloned());
        for partition in watched {
            let seen = self.partitions.get(&partition).map(|it| it.seen.clone());
            view.partitions.insert(partition, seen);
        }
        view
    }

    /// Applies the requests, and checks their invariants.
    fn apply(&mut self, actions: &Actions) {
        for partition in &actions.cancel {
            let it = self.partitions.get_mut(partition).unwrap();
            assert!(!it.is_foreign, "someone else's reassignment of {partition} was cancelled");
            it.drop_replicas(&it.adding.clone());
            assert!(!it.seen.isr.is_empty(), "{partition} has lost its last copy");
        }
        for (partition, target) in &actions.assign {
            let it = self.partitions.get_mut(partition).unwrap();
            assert!(!it.is_foreign && it.adding.is_empty(), "another reassignment of {partition} was overwritten");
            assert_eq!(target.len(), it.seen.replicas.len());
            it.assign(target);
            let followers = self.throttled.iter().filter(|it| it.side == Side::Follower && it.partition == *partition);
            assert_eq!(BTreeSet::from_iter(followers.map(|it| it.broker)), it.adding.iter().copied().collect());
        }
        for partition in &actions.elect {
            let seen = &mut self.partitions.get_mut(partition).unwrap().seen;
            seen.leader = Some(seen.replicas[0]).filter(|id| seen.isr.contains(id)).or(seen.leader);
        }
    }

    fn step(&mut self, moves: &mut Moves) -> Actions {
        self.advance_one_second();
        let actions = moves.step(&self.view(moves.watched(self.now_ms)), self.now_ms);
        self.throttled = moves.throttled();
        actions
    }

    fn rounds(&mut self, moves: &mut Moves, count: u64) {
        for _ in 0..count {
            let actions = self.step(moves);
            self.apply(&actions);
            moves.on_response(&actions, &BTreeMap::new());
        }
    }

    fn finish(&mut self, moves: &mut Moves) {
        for _ in 0..1000 {
            if moves.is_done() {
                return;
            }
            self.rounds(moves, 1);
        }
        panic!("the moves did not finish in 1000 rounds: {moves:?}");
    }
}

/// Returns a cluster with one partition, whose move has started but makes no progress.
fn stalled_move(from: &[i32], to: &[i32]) -> (Cluster, Moves) {
    let mut cluster = Cluster { rate_bytes: 0, ..Cluster::new(&[from.to_vec()]) };
    let mut moves = cluster.run(&[to.to_vec()], &[]);
    cluster.rounds(&mut moves, 2);
    assert_eq!(cluster.at(0).adding, without(to, from));
    (cluster, moves)
}

fn waits(moves: &Moves) -> Vec<Wait> {
    moves.waits().into_keys().collect()
}

fn random_list(rng: &mut Rng, count: usize) -> Vec<i32> {
    let mut brokers: Vec<i32> = (1..=BROKERS).collect();
    (0..count).map(|_| brokers.swap_remove(rng.below(brokers.len() as u64) as usize)).collect()
}

fn random_lists(rng: &mut Rng) -> Vec<Vec<i32>> {
    (0..24).map(|index| random_list(rng, 1 + index % 3)).collect()
}

#[test]
fn every_plan_is_reached_through_kills_lost_requests_and_changes_of_others() {
    for seed in 0..100 {
        println!("seed {seed}");
        let mut rng = Rng::from_seed(seed);
        let (mut cluster, goal) = (Cluster::new(&random_lists(&mut rng)), random_lists(&mut rng));
        let mut moves = cluster.run(&goal, &[]);
        for _ in 0..60 {
            let (broker, index) = (1 + rng.below(BROKERS as u64) as i32, rng.below(24) as i32);
            match rng.below(20) {
                0 | 1 => drop(cluster.live.remove(&broker)),
                2..=6 => drop(cluster.live.insert(broker)),
                7 => moves = cluster.run(&goal, &[]),
                8 => moves.stop(),
                9 => drop(cluster.partitions.remove(&name(index))),
                10 => {
                    if let Some(it) = cluster.partitions.get_mut(&name(index)).filter(|it| it.adding.is_empty()) {
                        let others = without(&Vec::from_iter(1..=BROKERS), &it.seen.replicas);
                        it.assign(&[&it.seen.replicas.clone()[..], &others[..1.min(others.len())]].concat());
                        it.is_foreign = true;
                    }
                }
                _ => {}
            }
            let actions = cluster.step(&mut moves);
            if !rng.one_in(8) {
                cluster.apply(&actions);
                if !rng.one_in(8) {
                    moves.on_response(&actions, &BTreeMap::new());
                }
            }
        }
        cluster.live = (1..=BROKERS).collect();
        cluster.finish(&mut moves);
        // Plan again, as the command does until a plan is empty.
        for _ in 0..2 {
            (0..10).for_each(|_| cluster.advance_one_second());
            let mut moves = cluster.run(&goal, &[]);
            cluster.finish(&mut moves);
            assert_eq!(moves.skipped(), &BTreeMap::new());
        }
        for (partition, it) in cluster.partitions.iter().filter(|(_, it)| !it.is_foreign) {
            let wanted = &goal[partition.partition as usize];
            assert_eq!((&it.seen.replicas, it.seen.leader), (wanted, Some(wanted[0])), "{partition}");
        }
        assert_eq!(cluster.throttled, BTreeSet::new());
    }
}

#[test]
fn concurrent_moves_and_watched_partitions_are_limited() {
    let mut rng = Rng::from_seed(1);
    let (from, goal) = (vec![vec![1, 2], vec![2, 3], vec![3, 1]], [vec![4, 2], vec![5, 3], vec![6, 1]]);
    let picks: Vec<usize> = (0..60).map(|_| rng.below(3) as usize).collect();
    let mut cluster = Cluster::new(&Vec::from_iter(picks.iter().map(|at| from[*at].clone())));
    let mut moves = cluster.run(&Vec::from_iter(picks.iter().map(|at| goal[*at].clone())), &[]);
    let mut most = 0;
    while !moves.is_done() {
        cluster.rounds(&mut moves, 1);
        let targets: Vec<i32> = cluster.partitions.values().flat_map(|it| it.adding.clone()).collect();
        assert!((4..=6).all(|id| targets.iter().filter(|it| **it == id).count() <= 2), "{targets:?}");
        assert!(moves.watched(cluster.now_ms).len() <= 8 && cluster.now_ms < 1_000_000);
        most = most.max(targets.len());
    }
    assert_eq!((most, moves.progress().done, moves.progress().bytes_copied), (4, 60, 60 * SIZE_BYTES));
}

#[test]
fn stopping_cancels_a_move_and_restores_the_replica_order() {
    let (mut cluster, mut moves) = stalled_move(&[1, 2, 3], &[4, 2, 3]);
    moves.stop();
    cluster.finish(&mut moves);
    assert_eq!((cluster.at(0).seen.replicas.clone(), moves.progress().cancelled), (vec![1, 2, 3], 1));
    assert_eq!(cluster.throttled, BTreeSet::new());
}

#[test]
fn a_move_is_not_cancelled_if_that_shrinks_the_isr() {
    let (mut cluster, mut moves) = stalled_move(&[1, 2, 3], &[1, 4, 5]);
    cluster.at(0).seen.isr.push(4);
    cluster.live.remove(&2);
    moves.stop();
    cluster.finish(&mut moves);
    assert_eq!(
        (cluster.at(0).seen.isr.clone(), &moves.skipped()[&name(0)]),
        (vec![1, 3, 4], &SkipReason::StillRunning)
    );
}

#[test]
fn a_new_replica_that_stands_in_for_a_dead_one_survives_a_stop_and_never_leaves_a_single_copy() {
    for (dead, is_stopped, isr) in [
        (&[2, 3][..], true, &[1, 4][..]),
        (&[2, 3][..], false, &[1, 4][..]),
        (&[3][..], true, &[1, 2, 4][..]),
        (&[3][..], false, &[1, 2][..]),
    ] {
        let mut cluster = Cluster { rate_bytes: 0, ..Cluster::new(&[vec![1, 2, 3]]) };
        cluster.live.retain(|id| !dead.contains(id));
        let mut moves = cluster.run(&[vec![1, 4, 5]], dead);
        cluster.rounds(&mut moves, 2);
        cluster.at(0).seen.isr.push(4);
        cluster.live.remove(&5);
        if is_stopped {
            moves.stop();
        }
        cluster.finish(&mut moves);
        assert_eq!(cluster.at(0).seen.isr, isr, "{dead:?} {is_stopped}");
    }
}

#[test]
fn writes_to_an_in_sync_new_replica_do_not_hide_a_stalled_one() {
    for is_foreign in [false, true] {
        let (mut cluster, mut moves) = stalled_move(&[1, 2, 3], &[1, 4, 5]);
        if is_foreign {
            cluster.throttled.clear();
            moves = cluster.run(&[vec![1, 4, 5]], &[]);
        }
        cluster.at(0).seen.isr.push(4);
        cluster.written_bytes = 20;
        cluster.finish(&mut moves);
        let wait = if is_foreign { Wait::Reassignment } else { Wait::Stalled(5) };
        assert_eq!(moves.skipped()[&name(0)], SkipReason::GivenUp(wait));
    }
}

#[test]
fn partitions_that_have_lost_their_leader_or_were_changed_do_not_hold_up_the_others() {
    let mut cluster = Cluster::new(&[vec![1], vec![1], vec![2], vec![2], vec![3]]);
    let mut moves = cluster.run(&vec![vec![4]; 5], &[]);
    cluster.live.remove(&1);
    for index in [2, 3] {
        cluster.at(index).seen =
            PartitionState { leader: Some(5), replicas: vec![5], isr: vec![5], ..PartitionState::default() };
    }
    cluster.rounds(&mut moves, 10);
    assert_eq!((cluster.at(4).seen.replicas.clone(), waits(&moves)), (vec![4], vec![Wait::NoLeader]));
}

#[test]
fn a_cancelled_move_can_be_replanned_even_if_restoring_the_order_fails() {
    let (mut cluster, mut moves) = stalled_move(&[1, 2], &[3, 2]);
    cluster.live.remove(&3);
    let restoring = (0..1000).find_map(|_| {
        let actions = cluster.step(&mut moves);
        if !actions.assign.is_empty() {
            return Some(actions);
        }
        cluster.apply(&actions);
        None
    });
    let rejection = Error::with(codes::INVALID_REPLICA_ASSIGNMENT, "broker 1 is cordoned");
    moves.on_response(&restoring.unwrap(), &[(name(0), rejection)].into());
    cluster.finish(&mut moves);
    assert_eq!((moves.progress().cancelled, moves.skipped().len()), (1, 0));
}

#[test]
fn the_leader_is_not_throttled_while_an_old_replica_catches_up() {
    let (mut cluster, mut moves) = stalled_move(&[1, 2, 3], &[1, 2, 4]);
    let throttled = |moves: &Moves| Vec::from_iter(moves.throttled().into_iter().map(|it| (it.side, it.broker)));
    assert_eq!(throttled(&moves), [(Side::Follower, 4), (Side::Leader, 1)]);
    cluster.at(0).seen.isr = vec![1, 3];
    moves.step(&cluster.view(moves.watched(cluster.now_ms)), cluster.now_ms);
    assert_eq!(throttled(&moves), [(Side::Follower, 4)]);
}

#[test]
fn each_wait_has_its_reason() {
    let (mut cluster, mut moves) = stalled_move(&[1], &[2]);
    cluster.rounds(&mut moves, 20);
    assert_eq!(waits(&moves), [Wait::Stalled(2)]);
    (cluster.rate_bytes, cluster.written_bytes) = (10, 20);
    cluster.rounds(&mut moves, 2 * STALL_MS / 1000);
    assert_eq!(waits(&moves), [Wait::FallsBehind]);
    for (dead, wait) in [(2, Wait::BrokerDown(2)), (1, Wait::NoLeader)] {
        cluster.live.remove(&dead);
        cluster.rounds(&mut moves, 1);
        assert_eq!(waits(&moves), [wait]);
    }
    (cluster.live, cluster.rate_bytes) = ((1..=BROKERS).collect(), 1000);
    cluster.finish(&mut moves);
    assert_eq!((cluster.at(0).seen.replicas.clone(), moves.skipped().len()), (vec![2], 0));
}

#[test]
fn a_stalled_move_is_cancelled_and_one_to_a_dead_broker_can_be_replanned() {
    let (mut cluster, mut moves) = stalled_move(&[1, 2], &[1, 3]);
    cluster.finish(&mut moves);
    assert_eq!(
        (cluster.at(0).seen.replicas.clone(), &moves.skipped()[&name(0)]),
        (vec![1, 2], &SkipReason::GivenUp(Wait::Stalled(3)))
    );
    let (mut cluster, mut moves) = stalled_move(&[1, 2], &[1, 3]);
    cluster.live.remove(&3);
    cluster.finish(&mut moves);
    assert!(cluster.now_ms > STALL_MS);
    assert_eq!((cluster.at(0).seen.replicas.clone(), moves.skipped().len()), (vec![1, 2], 0));
}

#[test]
fn an_adopted_move_to_a_drained_broker_is_cancelled_immediately() {
    let (mut cluster, _killed) = stalled_move(&[1, 2], &[1, 3]);
    let mut moves = cluster.run(&[vec![1, 4]], &[3]);
    cluster.finish(&mut moves);
    assert!(cluster.now_ms < STALL_MS);
    assert_eq!((cluster.at(0).seen.replicas.clone(), moves.skipped().len()), (vec![1, 2], 0));
}

#[test]
fn someone_elses_reassignment_is_waited_for_and_its_result_left_alone() {
    let mut cluster = Cluster::new(&[vec![1, 2]]);
    let mut moves = cluster.run(&[vec![1, 3]], &[]);
    cluster.at(0).assign(&[1, 5]);
    cluster.at(0).is_foreign = true;
    cluster.rounds(&mut moves, 1);
    assert_eq!((waits(&moves), moves.throttled().len()), (vec![Wait::Reassignment], 0));
    cluster.finish(&mut moves);
    assert_eq!((cluster.at(0).seen.replicas.clone(), &moves.skipped()[&name(0)]), (vec![1, 5], &SkipReason::Changed));
}

#[test]
fn a_move_that_someone_else_has_cancelled_is_not_begun_again() {
    for to in [[1, 3], [3, 2]] {
        let (mut cluster, mut moves) = stalled_move(&[1, 2], &to);
        cluster.at(0).drop_replicas(&[3]);
        cluster.at(0).is_foreign = true;
        cluster.finish(&mut moves);
        assert_eq!(moves.skipped()[&name(0)], SkipReason::Changed);
    }
}

#[test]
fn stale_metadata_does_not_end_a_move() {
    let (mut cluster, mut moves) = stalled_move(&[1, 2], &[3, 2]);
    let behind = Cluster::new(&[vec![1, 2]]).view([name(0)].into());
    cluster.now_ms += 20_000;
    assert_eq!(moves.step(&behind, cluster.now_ms), Actions::default());
    cluster.rate_bytes = SIZE_BYTES;
    cluster.finish(&mut moves);
    assert_eq!((cluster.at(0).seen.leader, moves.skipped().len()), (Some(3), 0));
}

#[test]
fn stale_metadata_of_a_completed_move_is_not_an_external_change() {
    let mut cluster = Cluster::new(&[vec![3, 2]]);
    let mut moves = cluster.run(&[vec![4, 2]], &[]);
    let behind = Cluster::new(&[vec![3, 2, 1]]).view([name(0)].into());
    for now_ms in [0, 20_000] {
        cluster.now_ms = now_ms;
        assert_eq!(moves.step(&behind, now_ms), Actions::default());
    }
    cluster.finish(&mut moves);
    assert_eq!((cluster.at(0).seen.replicas.clone(), moves.skipped().len()), (vec![4, 2], 0));
}

#[test]
fn a_recreated_topic_is_skipped_and_a_rejection_is_recorded() {
    let mut cluster = Cluster::new(&[vec![1], vec![2]]);
    let mut moves = cluster.run(&[vec![3], vec![4]], &[]);
    cluster.at(0).seen.topic_id = Uuid::from_u128(7);
    let actions = cluster.step(&mut moves);
    assert_eq!(actions.assign, BTreeMap::from([(name(1), vec![4])]));
    moves.on_response(&actions, &[(name(1), Error::with(codes::INVALID_REPLICA_ASSIGNMENT, "no"))].into());
    assert!(moves.is_done());
    assert_eq!(moves.skipped(), &BTreeMap::from([(name(1), SkipReason::Rejected("no".into()))]));
}
