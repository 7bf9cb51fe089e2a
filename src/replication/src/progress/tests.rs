use super::*;

const PROMPT: PendingIo = PendingIo { call: false, sync: false };
const CALL: PendingIo = PendingIo { call: true, sync: false };
const SYNC: PendingIo = PendingIo { call: false, sync: true };

/// Two log directories and the metadata log.
fn finding(disks: [PendingIo; 3]) -> Sample {
    Sample { disks: disks.into(), ..Sample::default() }
}

fn watchdog() -> Watchdog {
    Watchdog::new(patience_ms(9_000))
}

fn looks(watchdog: &mut Watchdog, look: &Sample, count: usize) -> Vec<Verdict> {
    (0..count).map(|_| watchdog.look(look)).collect()
}

fn first(verdicts: &[Verdict], holds: impl Fn(&Verdict) -> bool) -> Option<usize> {
    verdicts.iter().position(holds).map(|at| at + 1)
}

#[test]
fn a_hung_directory_leaves_service_alone_and_returns_when_it_answers() {
    let mut watchdog = watchdog();
    let verdicts = looks(&mut watchdog, &finding([PROMPT, CALL, PROMPT]), 100);
    assert_eq!(verdicts[0].disks, [Pace::Prompt, Pace::Slow, Pace::Prompt]);
    assert_eq!(first(&verdicts, |it| it.out_of_service == [1]), Some(10));
    assert_eq!(first(&verdicts, |it| it.stale.is_some()), None);
    assert_eq!(first(&verdicts, |it| it.closes_older_than_ms == Some(2_000)), Some(14));
    assert_eq!(verdicts.iter().filter(|it| it.closes_older_than_ms.is_some()).count(), 1);
    let after = watchdog.look(&finding([PROMPT; 3]));
    assert!(after.is_calm() && after.out_of_service.is_empty());
}

#[test]
fn a_slow_disk_that_finishes_its_calls_does_not_hang() {
    let mut watchdog = watchdog();
    for _ in 0..10 {
        let verdicts = looks(&mut watchdog, &finding([CALL, SYNC, SYNC]), 9);
        assert_eq!(first(&verdicts, |it| it.disks.contains(&Pace::Hung)), None);
        watchdog.look(&finding([PROMPT; 3]));
    }
}

#[test]
fn a_sync_gets_twice_the_time_and_a_long_session_gives_more() {
    let verdicts = looks(&mut watchdog(), &finding([PROMPT, PROMPT, SYNC]), 30);
    assert_eq!(first(&verdicts, Verdict::blocks_metadata), Some(20));
    assert_eq!([1_000, 9_000, 60_000].map(patience_ms), [5_000, 5_000, 30_000]);
}

#[test]
fn a_node_without_other_brokers_only_says_that_its_disk_hangs() {
    let look = Sample { is_alone: true, workers_are_silent: true, is_metadata_disk_full: true, ..finding([CALL; 3]) };
    let verdicts = looks(&mut watchdog(), &look, 50);
    assert_eq!(verdicts[49].disks, [Pace::Hung; 3]);
    let gives_up = |it: &Verdict| it.stale.is_some() || it.closes_older_than_ms.is_some();
    assert_eq!(first(&verdicts, |it| gives_up(it) || !it.out_of_service.is_empty()), None);
}

#[test]
fn a_node_whose_threads_are_caught_by_a_hung_directory_steps_aside_as_a_whole() {
    let hung = finding([CALL, PROMPT, PROMPT]);
    let verdicts = looks(&mut watchdog(), &Sample { applying_after: Some(7), ..hung.clone() }, 20);
    assert_eq!(first(&verdicts, |it| it.stale == Some(Stale::Caught)), Some(13));
    let verdicts = looks(&mut watchdog(), &Sample { workers_are_silent: true, ..hung.clone() }, 20);
    assert!(verdicts[0].needs_spare_worker);
    assert!(verdicts[12..].iter().all(|it| it.blocks_metadata() && it.closes_older_than_ms == Some(0)));
    let mut watchdog = watchdog();
    for offset in 0..50 {
        assert_eq!(watchdog.look(&Sample { applying_after: Some(offset), ..hung.clone() }).stale, None, "it moves");
    }
}

#[test]
fn busy_threads_alone_are_no_trouble() {
    let look = Sample { applying_after: Some(7), workers_are_silent: true, ..finding([PROMPT; 3]) };
    assert!(looks(&mut watchdog(), &look, 100).iter().all(|it| it.is_calm() && !it.needs_spare_worker));
}

#[test]
fn trouble_that_passes_at_once_closes_no_connection() {
    let mut watchdog = watchdog();
    let mut verdicts = looks(&mut watchdog, &Sample { leads_abandoned: true, ..finding([PROMPT; 3]) }, 4);
    assert_eq!(verdicts[0].stale, Some(Stale::CutOff));
    verdicts.extend(looks(&mut watchdog, &finding([PROMPT; 3]), 10));
    assert_eq!(first(&verdicts, |it| it.closes_older_than_ms.is_some()), None);
}

#[test]
fn a_leader_refuses_only_if_another_may_have_taken_over() {
    use KafkaError::{KafkaStorageError, NotLeaderOrFollower};
    let well = ReplicaHealth { unfollowed_ms: Some(5_000), patience_ms: 5_000, ..ReplicaHealth::default() };
    let unfollowed = ReplicaHealth { unfollowed_ms: Some(5_001), ..well };
    let cases = [
        (unfollowed, [None, None]),
        (ReplicaHealth { is_cut_off: true, ..well }, [None, None]),
        (ReplicaHealth { is_cut_off: true, metadata_waits: true, unfollowed_ms: None, ..well }, [None, None]),
        (ReplicaHealth { is_cut_off: true, ..unfollowed }, [Some(NotLeaderOrFollower); 2]),
        (ReplicaHealth { metadata_waits: true, ..well }, [Some(KafkaStorageError), None]),
        (ReplicaHealth { metadata_waits: true, ..unfollowed }, [Some(KafkaStorageError), Some(NotLeaderOrFollower)]),
        (ReplicaHealth { is_out_of_service: true, ..well }, [Some(KafkaStorageError); 2]),
    ];
    for (standing, expected) in cases {
        assert_eq!([Acks::Leader, Acks::All].map(|acks| standing.refusal(acks)), expected, "{standing:?}");
    }
}

#[test]
fn followers_take_over_only_if_they_can_do_better_and_nothing_is_lost() {
    let both = Followers { count: 2, silent_and_alive: 2, have_all_acknowledged: true, min_isr: 2 };
    assert!(both.take_over());
    assert!(!Followers { silent_and_alive: 1, ..both }.take_over());
    assert!(!Followers { have_all_acknowledged: false, ..both }.take_over());
    assert!(!Followers { min_isr: 3, ..both }.take_over());
    assert!(!Followers { count: 1, silent_and_alive: 1, min_isr: 1, ..both }.take_over());
}
