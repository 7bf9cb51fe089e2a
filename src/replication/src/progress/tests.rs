use super::*;

const PROMPT: PendingIo = PendingIo { call: false, sync: false };
const CALL: PendingIo = PendingIo { call: true, sync: false };
const SYNC: PendingIo = PendingIo { call: false, sync: true };

/// Returns a sample of three disks: two log directories, and the metadata log.
fn sample_of(disks: [PendingIo; 3]) -> Sample {
    Sample { disks: disks.into(), ..Sample::default() }
}

fn watchdog() -> Watchdog {
    Watchdog::new(stall_timeout_ms(9_000))
}

fn sample_repeatedly(watchdog: &mut Watchdog, look: &Sample, count: usize) -> Vec<Verdict> {
    (0..count).map(|_| watchdog.look(look)).collect()
}

fn first(verdicts: &[Verdict], holds: impl Fn(&Verdict) -> bool) -> Option<usize> {
    verdicts.iter().position(holds).map(|at| at + 1)
}

#[test]
fn only_the_hung_directory_goes_out_of_service_until_it_responds() {
    let mut watchdog = watchdog();
    let verdicts = sample_repeatedly(&mut watchdog, &sample_of([PROMPT, CALL, PROMPT]), 100);
    assert_eq!(verdicts[0].disks, [Pace::Prompt, Pace::Slow, Pace::Prompt]);
    assert_eq!(first(&verdicts, |it| it.out_of_service == [1]), Some(10));
    assert_eq!(first(&verdicts, |it| it.stale.is_some()), None);
    assert_eq!(first(&verdicts, |it| it.closes_older_than_ms == Some(2_000)), Some(14));
    assert_eq!(verdicts.iter().filter(|it| it.closes_older_than_ms.is_some()).count(), 1);
    let after = watchdog.look(&sample_of([PROMPT; 3]));
    assert!(after.is_calm() && after.out_of_service.is_empty());
}

#[test]
fn a_slow_disk_that_finishes_its_calls_does_not_hang() {
    let mut watchdog = watchdog();
    for _ in 0..10 {
        let verdicts = sample_repeatedly(&mut watchdog, &sample_of([CALL, SYNC, SYNC]), 9);
        assert_eq!(first(&verdicts, |it| it.disks.contains(&Pace::Hung)), None);
        watchdog.look(&sample_of([PROMPT; 3]));
    }
}

#[test]
fn stall_timeout_is_doubled_for_syncs_and_grows_with_the_session_timeout() {
    let verdicts = sample_repeatedly(&mut watchdog(), &sample_of([PROMPT, PROMPT, SYNC]), 30);
    assert_eq!(first(&verdicts, Verdict::blocks_metadata), Some(20));
    assert_eq!([1_000, 9_000, 60_000].map(stall_timeout_ms), [5_000, 5_000, 30_000]);
}

#[test]
fn sole_broker_only_reports_a_hung_disk() {
    let look = Sample { is_alone: true, workers_are_silent: true, is_metadata_disk_full: true, ..sample_of([CALL; 3]) };
    let verdicts = sample_repeatedly(&mut watchdog(), &look, 50);
    assert_eq!(verdicts[49].disks, [Pace::Hung; 3]);
    let gives_up = |it: &Verdict| it.stale.is_some() || it.closes_older_than_ms.is_some();
    assert_eq!(first(&verdicts, |it| gives_up(it) || !it.out_of_service.is_empty()), None);
}

#[test]
fn node_blocked_on_a_hung_directory_gives_up_all_leaderships() {
    let hung = sample_of([CALL, PROMPT, PROMPT]);
    let verdicts = sample_repeatedly(&mut watchdog(), &Sample { applying_after: Some(7), ..hung.clone() }, 20);
    assert_eq!(first(&verdicts, |it| it.stale == Some(Stale::Caught)), Some(13));
    let verdicts = sample_repeatedly(&mut watchdog(), &Sample { workers_are_silent: true, ..hung.clone() }, 20);
    assert!(verdicts[0].needs_spare_worker);
    assert!(verdicts[12..].iter().all(|it| it.blocks_metadata() && it.closes_older_than_ms == Some(0)));
    let mut watchdog = watchdog();
    for offset in 0..50 {
        assert_eq!(
            watchdog.look(&Sample { applying_after: Some(offset), ..hung.clone() }).stale,
            None,
            "the applied metadata offset is advancing"
        );
    }
}

#[test]
fn busy_threads_without_a_slow_disk_are_not_a_fault() {
    let look = Sample { applying_after: Some(7), workers_are_silent: true, ..sample_of([PROMPT; 3]) };
    assert!(sample_repeatedly(&mut watchdog(), &look, 100).iter().all(|it| it.is_calm() && !it.needs_spare_worker));
}

#[test]
fn brief_fault_closes_no_connection() {
    let mut watchdog = watchdog();
    let mut verdicts = sample_repeatedly(&mut watchdog, &Sample { leads_abandoned: true, ..sample_of([PROMPT; 3]) }, 4);
    assert_eq!(verdicts[0].stale, Some(Stale::CutOff));
    verdicts.extend(sample_repeatedly(&mut watchdog, &sample_of([PROMPT; 3]), 10));
    assert_eq!(first(&verdicts, |it| it.closes_older_than_ms.is_some()), None);
}

#[test]
fn leader_rejects_writes_only_if_another_may_have_taken_over() {
    use KafkaError::{KafkaStorageError, NotLeaderOrFollower};
    let well = ReplicaHealth { unfollowed_ms: Some(5_000), stall_timeout_ms: 5_000, ..ReplicaHealth::default() };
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
        assert_eq!([Acks::Leader, Acks::All].map(|acks| standing.rejection(acks)), expected, "{standing:?}");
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
