//! Tests of three voters, where one disk is restored from a backup or two are lost, and of `ottla recover-quorum`.

use super::*;
use crate::raft::checkpoint::SnapshotId;
use crate::raft::node::ExistingCluster;
use crate::raft::survivor::{OFFSET_MARGIN, PARTITION_EPOCH_MARGIN, PRODUCER_ID_MARGIN, Survivor};
use crate::storage_tool::Formatter;
use crate::storage_tool::features::from_version_string;
use ottla_seed_runner::fault_points;
use std::collections::BTreeMap;

impl Quorum {
    fn core(&mut self, index: usize) -> &mut ControllerCore {
        self.cores[index].as_mut().unwrap()
    }

    /// Runs while the messages that `is_lost` picks do not arrive.
    fn run_losing(&mut self, ms: u64, is_lost: impl Fn(&PeerMessage) -> bool) {
        for _ in 0..ms / 10 {
            self.queue.retain(|message| !is_lost(message));
            self.step();
        }
        self.queue.retain(|message| !is_lost(message));
    }

    fn standings(&mut self) -> Vec<VoterStatus> {
        self.cores.iter_mut().flatten().map(|core| core.node().standing()).collect()
    }

    fn knows(&mut self, index: usize, controller_id: i32) -> bool {
        self.core(index).image().controller(controller_id).is_some()
    }

    fn restore(&mut self, index: usize, backup: &SimStorage) {
        self.queue.clear();
        self.disks[index] = backup.fork();
        self.start(index as i32 + 1);
    }

    /// A quorum that has committed the registration of controller 100.
    fn settled(is_dynamic: bool, bug: Option<Bug>) -> Quorum {
        let mut quorum = if is_dynamic { Quorum::dynamic() } else { Quorum::with(bug) };
        quorum.register(100);
        quorum.run(200);
        quorum
    }
}

#[test]
fn a_restored_voter_catches_up_under_the_same_leader_each_time() {
    for is_dynamic in [false, true] {
        let mut quorum = Quorum::settled(is_dynamic, None);
        let leader = quorum.elect();
        let (restored, term) = ((leader + 1) % 3, quorum.core(leader).node().term());
        let backup = quorum.disks[restored].fork();
        for id in [101, 102] {
            quorum.register(id);
            quorum.run(200);
            quorum.restore(restored, &backup);
            assert!(!quorum.knows(restored, id));
            quorum.run(400);
            assert!(quorum.knows(restored, id));
            assert_eq!(quorum.standings(), [VoterStatus::Member; 3]);
        }
        assert_eq!((quorum.leader(), quorum.core(leader).node().term()), (Some(leader), term));
    }
}

#[test]
fn restored_disk_is_detected_under_a_leader_of_an_earlier_release() {
    let mut quorum = Quorum::settled(false, None);
    let restored = (quorum.elect() + 1) % 3;
    let backup = quorum.disks[restored].fork();
    quorum.register(101);
    quorum.run(200);
    quorum.restore(restored, &backup);
    for _ in 0..40 {
        for heartbeat in quorum.queue.iter_mut().filter(|message| message.kind == MessageKind::Heartbeat) {
            (heartbeat.index, heartbeat.log_term) = (0, 0);
        }
        quorum.step();
    }
    assert!(quorum.knows(restored, 101));
}

/// The leader and one follower commit a change. The follower is restored from a backup, receives only heartbeats, and
/// restarts. Returns whether it then elects the third voter, which is missing the change.
fn restored_voter_elects_an_incomplete_candidate(bug: Option<Bug>) -> bool {
    let mut quorum = Quorum::settled(false, bug);
    let leader = quorum.elect();
    let (restored, behind) = ((leader + 1) % 3, (leader + 2) % 3);
    let backup = quorum.disks[restored].fork();
    quorum.cores[behind] = None;
    quorum.register(101);
    quorum.restore(restored, &backup);
    quorum.run_losing(200, |message| message.kind == MessageKind::Append);
    quorum.cores[leader] = None;
    quorum.disks[restored].crash(&mut Rng::from_seed(0));
    [restored, behind].into_iter().for_each(|index| quorum.start(index as i32 + 1));
    quorum.run(5_000);
    if quorum.leader().is_some() {
        return true;
    }
    quorum.start(leader as i32 + 1);
    quorum.run(3_000);
    assert!((0..3).all(|index| quorum.knows(index, 101)));
    assert_eq!(quorum.standings(), [VoterStatus::Member; 3]);
    false
}

#[test]
fn a_restored_voter_does_not_vote_before_it_has_caught_up() {
    assert!(!restored_voter_elects_an_incomplete_candidate(None));
    assert!(restored_voter_elects_an_incomplete_candidate(Some(Bug::VotesWithRestoredDisk)));
}

#[test]
fn a_restored_voter_does_not_commit_entries_that_were_replaced_since() {
    let mut quorum = Quorum::settled(false, None);
    let (first, time) = (quorum.elect(), now(quorum.at));
    // The isolated leader proposes more entries than its successor will.
    for controller_id in 200..210 {
        let (incarnation_id, listeners, features) = (Uuid::from_u128(9), Vec::new(), Vec::new());
        let asked = RegisterController { controller_id, incarnation_id, listeners, features };
        quorum.core(first).request(controller_id as u64, &Request::RegisterController(asked), time).unwrap();
    }
    quorum.run_losing(20, |_| true);
    quorum.cores[first] = None;
    let backup = quorum.disks[first].fork();
    quorum.register(101);
    quorum.start(first as i32 + 1);
    quorum.run(400);
    quorum.restore(first, &backup);
    quorum.run(400);
    assert!(quorum.knows(first, 101) && !quorum.knows(first, 200));
    assert_eq!(quorum.standings(), [VoterStatus::Member; 3]);
}

#[test]
fn empty_voters_do_not_bootstrap_while_a_member_responds_late() {
    for is_dynamic in [false, true] {
        let mut quorum = Quorum::settled(is_dynamic, None);
        let empty = if is_dynamic { Quorum::dynamic() } else { Quorum::new() };
        (1..3).for_each(|index| quorum.restore(index, &empty.disks[index]));
        quorum.run_losing(3_000, |message| message.from == 1);
        assert_eq!(quorum.standings(), [VoterStatus::Member, VoterStatus::New, VoterStatus::New]);
        quorum.run(10_000);
        assert_eq!(quorum.standings(), [VoterStatus::Member, VoterStatus::Joining, VoterStatus::Joining]);
        assert_eq!(quorum.leader(), None);
    }
}

#[test]
fn empty_voters_with_partitions_bootstrap_only_when_every_voter_has_reported_no_metadata() {
    let mut quorum = Quorum::new();
    quorum.cores[0] = None;
    (1..3).for_each(|index| quorum.core(index).node().note_existing_cluster(ExistingCluster::Partitions));
    quorum.run(60_000);
    assert_eq!(quorum.leader(), None);
    quorum.start(1);
    quorum.core(0).node().note_existing_cluster(ExistingCluster::Partitions);
    quorum.run(10_000);
    assert!(quorum.leader().is_some());
}

#[test]
fn empty_voters_do_not_bootstrap_while_a_running_controller_ignores_their_votes() {
    let mut quorum = Quorum::new();
    let is_of_first = |message: &PeerMessage| message.from == 1 || message.to == 1;
    quorum.run_losing(1_000, is_of_first);
    for index in [1, 2] {
        assert!(quorum.core(index).node().waits_to_found());
        quorum.core(index).node().quorum_exists().unwrap();
        quorum.start(index as i32 + 1);
    }
    quorum.cores[0] = None;
    quorum.run(60_000);
    assert_eq!((quorum.leader(), quorum.standings()), (None, vec![VoterStatus::Joining; 2]));
}

#[test]
fn empty_voter_joins_when_a_member_addresses_its_former_directory() {
    let mut quorum = Quorum::dynamic();
    let (kind, standing) = (MessageKind::RequestPreVote, VoterStatus::Member);
    let to_directory = Uuid::from_u128(0xbad);
    let message = PeerMessage { kind, standing, from: 1, to: 2, to_directory, term: 2, ..PeerMessage::default() };
    quorum.core(1).step(message, now(1_000)).unwrap();
    assert_eq!(quorum.core(1).node().standing(), VoterStatus::Joining);
}

#[test]
fn a_new_quorum_waits_for_a_silent_voter_and_if_it_is_static_for_an_absent_one() {
    for third in 0..3 {
        let mut quorum = Quorum::dynamic();
        quorum.cores[third] = None;
        quorum.run(1_000);
        assert!(quorum.leader().is_some(), "without {third}");

        let mut quorum = Quorum::new();
        quorum.cores[third] = None;
        quorum.run(29_900);
        assert_eq!(quorum.leader(), None, "without {third}");
        quorum.elect();
    }
    let mut quorum = Quorum::new();
    let is_of_third = |message: &PeerMessage| message.from == 3 || message.to == 3;
    quorum.run_losing(29_900, is_of_third);
    assert_eq!(quorum.leader(), None);
    quorum.run_losing(600, is_of_third);
    assert!(quorum.leader().is_some());
}

/// Runs the steps of `ottla recover-quorum` on a voter's disk.
fn recover(disk: &SimStorage, index: usize, is_dynamic: bool, seed: u64) -> Result<SnapshotId, ControllerError> {
    let identity =
        recovery::Identity { node_id: index as i32 + 1, directory_id: Uuid::from_u128(0xd1 + index as u128) };
    let voters = if is_dynamic { VoterSet::new([identity.voter(&[])]) } else { VoterSet::of_ids([1, 2, 3]) };
    let (storage, rng): (Arc<dyn Storage>, _) = (Arc::new(disk.clone()), &mut Rng::from_seed(seed));
    let survivor = Survivor::read(disk, &log_dir())?.expect("metadata");
    survivor.keep_copy(disk, rng)?;
    survivor.recover(&storage, identity, &voters, rng, now(0))
}

/// Returns a stopped quorum and its survivor. The survivor has acknowledged the registration of controller 101, but
/// never learned that it was committed. The others continued, and committed 102.
fn with_survivor(is_dynamic: bool) -> (Quorum, usize) {
    let mut quorum = Quorum::settled(is_dynamic, None);
    let survivor = (quorum.elect() + 1) % 3;
    quorum.register(101);
    quorum.queue.clear();
    quorum.cores[survivor] = None;
    quorum.register(102);
    quorum.run(200);
    quorum.cores.fill_with(|| None);
    quorum.queue.clear();
    (quorum, survivor)
}

/// Starts all voters, and runs until each has the survivor's metadata and something new.
fn assert_quorum_resumes(quorum: &mut Quorum, survivor: usize) {
    (1..=3).for_each(|id| quorum.start(id));
    assert_survivor_leads(quorum, survivor);
}

fn assert_survivor_leads(quorum: &mut Quorum, survivor: usize) {
    assert_eq!(quorum.elect(), survivor);
    for index in 0..3 {
        let time = now(quorum.at);
        quorum.core(survivor).node().observe(index + 1, Uuid::from_u128(0xd1 + index as u128), time).unwrap();
    }
    quorum.register(103);
    quorum.run(600);
    for index in 0..3 {
        assert_eq!([100, 101, 102, 103].map(|id| quorum.knows(index, id)), [true, true, false, true], "{index}");
        assert!(quorum.core(index).node().diverged_peers().is_empty());
    }
    assert_eq!(quorum.standings(), [VoterStatus::Member; 3]);
}

fn lose_others(quorum: &mut Quorum, survivor: usize) {
    (1..3).for_each(|next| quorum.lose_disk(((survivor + next) % 3) as i32 + 1));
}

#[test]
fn a_quorum_is_recovered_from_all_that_the_survivor_has() {
    for is_dynamic in [false, true] {
        let (mut quorum, survivor) = with_survivor(is_dynamic);
        let disk = quorum.disks[survivor].clone();
        let ops = disk.ops();
        assert_eq!(Survivor::read(&disk, &log_dir()).unwrap().unwrap().records_in_doubt, 1);
        assert_eq!(disk.ops(), ops, "reading writes nothing");
        recover(&disk, survivor, is_dynamic, 0).unwrap();
        lose_others(&mut quorum, survivor);
        assert_quorum_resumes(&mut quorum, survivor);
        if !is_dynamic {
            quorum.cores[survivor] = None;
            quorum.register(104);
        }
    }
}

#[test]
fn a_recovered_quorum_trusts_the_survivor_only_once() {
    let (mut quorum, survivor) = with_survivor(false);
    recover(&quorum.disks[survivor], survivor, false, 0).unwrap();
    lose_others(&mut quorum, survivor);
    assert_quorum_resumes(&mut quorum, survivor);
    lose_others(&mut quorum, survivor);
    (1..=3).for_each(|id| quorum.start(id));
    quorum.queue.clear();
    quorum.run(10_000);
    assert_eq!(quorum.leader(), None);
}

/// How a controller's directory is prepared after a recovery.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Rejoin {
    /// An empty disk is formatted with `--no-initial-controllers`.
    NewDisk,
    /// The same command runs on a formatted directory whose metadata was moved away. It has the layout of Kafka 4.3, so
    /// its bootstrap records remain.
    KeptDisk,
    /// The metadata is moved away, and nothing else is done.
    OnlyRemoved,
    /// An empty disk is formatted as for a new cluster.
    Unmarked,
}

impl Quorum {
    fn prepare(&mut self, index: usize, rejoin: Rejoin) {
        let disk = SimStorage::new();
        let format = |is_joining| {
            let formatter = Formatter {
                node_id: index as i32 + 1,
                is_controller: true,
                cluster_id: "cluster".into(),
                directories: vec![log_dir()],
                metadata_log_dir: log_dir(),
                release: (rejoin == Rejoin::KeptDisk).then(|| from_version_string("4.3", false).unwrap()),
                levels: BTreeMap::new(),
                unstable_features: false,
                ignore_formatted: true,
                credentials: Vec::new(),
                controller_listener: "CONTROLLER".into(),
                initial_controllers: None,
                is_joining,
                dynamic_quorum: self.static_voters.is_empty(),
            };
            formatter.run(&disk, now(0), &mut Rng::from_seed(0), &mut String::new(), &mut String::new()).unwrap();
        };
        format(rejoin == Rejoin::NewDisk);
        let dir = metadata_partition_dir(&log_dir());
        if matches!(rejoin, Rejoin::KeptDisk | Rejoin::OnlyRemoved) && disk.exists(&dir) {
            disk.remove_dir_all(&dir).unwrap();
        }
        if rejoin == Rejoin::KeptDisk {
            format(true);
        }
        disk.sync_dir(Path::new("/")).unwrap();
        self.cores[index] = None;
        self.disks[index] = disk;
    }
}

const START_ORDERS: [[usize; 3]; 6] = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];

#[test]
fn controllers_that_rejoin_form_no_empty_cluster_in_any_order() {
    use Rejoin::*;
    let preparations =
        [[NewDisk; 2], [KeptDisk; 2], [OnlyRemoved; 2], [NewDisk, Unmarked], [Unmarked, NewDisk], [Unmarked; 2]];
    for is_dynamic in [false, true] {
        let (mut quorum, survivor) = with_survivor(is_dynamic);
        recover(&quorum.disks[survivor], survivor, is_dynamic, 0).unwrap();
        let recovered = quorum.disks[survivor].fork();
        for (order, rejoins) in START_ORDERS.into_iter().flat_map(|order| preparations.map(|it| (order, it))) {
            quorum.cores.fill_with(|| None);
            quorum.queue.clear();
            quorum.disks[survivor] = recovered.fork();
            (1..).zip(rejoins).for_each(|(next, rejoin)| quorum.prepare((survivor + next) % 3, rejoin));
            for index in order {
                quorum.start(index as i32 + 1);
                quorum.run(2_000);
                assert!(quorum.leader().is_none_or(|it| it == survivor), "{is_dynamic} {order:?} {rejoins:?}");
            }
            assert_survivor_leads(&mut quorum, survivor);
        }
    }
}

#[test]
fn controllers_that_rejoin_wait_for_a_silent_survivor_and_across_a_power_failure() {
    let (mut quorum, survivor) = with_survivor(false);
    recover(&quorum.disks[survivor], survivor, false, 0).unwrap();
    let others = [1, 2].map(|next| (survivor + next) % 3);
    others.into_iter().for_each(|index| quorum.prepare(index, Rejoin::NewDisk));
    let survivor_id = survivor as i32 + 1;
    for seed in 0..2 {
        others.into_iter().for_each(|index| quorum.disks[index].crash(&mut Rng::from_seed(seed)));
        (1..=3).for_each(|id| quorum.start(id));
        quorum.run_losing(LONG_WAIT_MS, |message| message.from == survivor_id || message.to == survivor_id);
        assert_eq!(quorum.leader(), None);
    }
    assert_survivor_leads(&mut quorum, survivor);
}

#[test]
fn a_survivor_that_starts_too_late_for_unmarked_disks_reports_the_new_quorum_and_keeps_its_metadata() {
    let (mut quorum, survivor) = with_survivor(false);
    recover(&quorum.disks[survivor], survivor, false, 0).unwrap();
    lose_others(&mut quorum, survivor);
    (1..3).for_each(|next| quorum.start(((survivor + next) % 3) as i32 + 1));
    quorum.run(LONG_WAIT_MS);
    quorum.elect();
    quorum.start(survivor as i32 + 1);
    // The survivor deposes the new leader, and would usually win the next election.
    let is_its_campaign = |it: &PeerMessage| it.from == survivor as i32 + 1 && it.kind == MessageKind::RequestPreVote;
    quorum.run_losing(10_000, is_its_campaign);
    assert!(quorum.leader().is_some_and(|leader| leader != survivor));
    assert!(!quorum.core(survivor).node().diverged_peers().is_empty());
    assert!(quorum.knows(survivor, 101));

    // The manual's remedy: empty the others again, without a second recovery.
    quorum.cores.fill_with(|| None);
    quorum.queue.clear();
    lose_others(&mut quorum, survivor);
    assert_quorum_resumes(&mut quorum, survivor);
}

#[test]
fn a_new_static_quorum_needs_a_majority_or_all_voters_if_they_were_formatted_to_join() {
    for order in START_ORDERS {
        for (rejoin, needed) in [(Rejoin::Unmarked, 2), (Rejoin::NewDisk, 3)] {
            let mut quorum = Quorum::new();
            (0..3).for_each(|index| quorum.prepare(index, rejoin));
            for index in &order[..needed] {
                quorum.run(2_000);
                assert_eq!(quorum.leader(), None, "{order:?} {rejoin:?}");
                quorum.start(*index as i32 + 1);
            }
            if needed == 2 {
                quorum.run(LONG_WAIT_MS);
            }
            quorum.elect();
        }
    }
}

#[test]
fn returning_voter_follows_the_survivor_and_saves_its_old_state() {
    for is_dynamic in [false, true] {
        let (mut quorum, survivor) = with_survivor(is_dynamic);
        let (former, lost) = ((survivor + 1) % 3, (survivor + 2) % 3);
        recover(&quorum.disks[survivor], survivor, is_dynamic, 0).unwrap();
        quorum.lose_disk(lost as i32 + 1);
        assert_quorum_resumes(&mut quorum, survivor);
        let (disk, dir) = (&quorum.disks[former], metadata_partition_dir(&log_dir()));
        let kept = disk.read_dir(&dir).unwrap().into_iter().find(|file| file.name.ends_with(".replaced")).unwrap();
        let id = SnapshotId::parse(kept.name.trim_end_matches(".replaced")).unwrap();
        let kept = recovery::Replayed::of_checkpoint(id, &checkpoint::read(disk, &dir, &kept.name).unwrap()).unwrap();
        assert!(kept.loader.image().controller(102).is_some());
    }
}

#[test]
fn a_recovery_that_stops_at_any_write_can_be_repeated() {
    let files = |disk: &SimStorage, dir: &Path| -> Vec<(String, Vec<u8>)> {
        let names = disk.read_dir(dir).unwrap().into_iter().map(|file| file.name);
        names.map(|name| (name.clone(), disk.read(&dir.join(name)).unwrap())).collect()
    };
    for is_dynamic in [false, true] {
        let (mut quorum, survivor) = with_survivor(is_dynamic);
        let before = quorum.disks[survivor].fork();
        before.sync_all(&log_dir()).unwrap();
        let (baseline, original) = (before.fork(), files(&before, &metadata_partition_dir(&log_dir())));
        recover(&baseline, survivor, is_dynamic, 0).unwrap();
        for (op, is_power_failure) in
            fault_points(before.ops()..baseline.ops()).flat_map(|op| [(op, false), (op, true)])
        {
            let disk = before.fork();
            disk.stop_at(op);
            let _ = recover(&disk, survivor, is_dynamic, 0);
            assert!(disk.is_stopped());
            if is_power_failure {
                disk.crash(&mut Rng::from_seed(op))
            } else {
                disk.kill()
            }
            // A startup before the retry finds the former state or the recovered one.
            quorum.restore(survivor, &disk);
            assert!(quorum.knows(survivor, 100), "{op}");
            recover(&disk, survivor, is_dynamic, 1).unwrap();
            let copies = disk.read_dir(&log_dir()).unwrap().into_iter().filter(|dir| dir.name.ends_with("-stray"));
            assert!(copies.map(|copy| files(&disk, &log_dir().join(copy.name))).any(|copy| copy == original), "{op}");
            quorum.disks[survivor] = disk;
            lose_others(&mut quorum, survivor);
            assert_quorum_resumes(&mut quorum, survivor);
        }
    }
}

#[test]
fn recovery_reuses_no_epoch_or_id_and_clears_leaders_and_isrs() {
    let (disk, schema) = (SimStorage::new(), schema());
    run_voter(&disk, &schema, false, 0, 2, &mut Acknowledged::default()).unwrap();
    let survivor = Survivor::read(&disk, &log_dir()).unwrap().unwrap();
    let (storage, identity): (Arc<dyn Storage>, _) =
        (Arc::new(disk.clone()), recovery::Identity { node_id: 1, directory_id: DIRECTORY });
    survivor.recover(&storage, identity, &VoterSet::of_ids([1]), &mut Rng::from_seed(0), now(0)).unwrap();
    let core =
        ControllerCore::open(params(storage, &log_dir(), &schema, DIRECTORY), now(0), Rng::from_seed(1)).unwrap();
    let (before, after) = (survivor.image(), core.image());
    assert_eq!(after.last_offset(), before.last_offset() + OFFSET_MARGIN);
    assert_eq!(after.next_producer_id(), before.next_producer_id() + PRODUCER_ID_MARGIN);
    assert_eq!((before.alive_brokers().count(), after.alive_brokers().count()), (1, 0));
    let [old, new] = [before, after].map(|image| image.topic("t1").unwrap().partition(1).unwrap());
    assert_eq!((old.leader, new.leader, new.isr.len(), new.elr.len()), (1, -1, 0, 0));
    assert_eq!(new.leader_epoch, old.leader_epoch + PARTITION_EPOCH_MARGIN);
    assert_eq!(new.partition_epoch, old.partition_epoch + PARTITION_EPOCH_MARGIN);
}
