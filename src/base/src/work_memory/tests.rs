use super::*;
use crate::rng::Rng;
use crate::sync::count_locks;
use std::sync::mpsc::channel;
use std::thread;

const MIB: usize = 1 << 20;

#[test]
fn small_and_inline_jobs_take_no_lock() {
    let budget = Budget::new(0, 32 * MIB);
    let locks = budget.enter(|| {
        count_locks(|| {
            drop(Reservation::new(FREE_BYTES).unwrap());
            assert_eq!(inline(|| Reservation::new(INLINE_BYTES).is_ok()), Some(true));
            assert_eq!(inline(|| Reservation::new(INLINE_BYTES + 1).is_ok()), None);
            assert_eq!(inline(|| for_request(|| Reservation::new(INLINE_BYTES + 1).is_ok())), None);
        })
    });
    assert!(locks.is_empty(), "{locks:?}");
}

#[test]
fn the_reservations_of_a_thread_count_together() {
    let budget = Budget::new(64 * MIB, 32 * MIB);
    budget.enter(|| {
        let mut first = Reservation::new(20 * MIB).unwrap();
        let denied = for_request(|| Reservation::new(13 * MIB).is_ok());
        assert_eq!(denied, Err(Denied::TooLarge { limit_bytes: 32 * MIB }));
        first.resize(19 * MIB).unwrap();
        assert_eq!(for_request(|| Reservation::new(13 * MIB).is_ok()), Ok(true));
    });
    assert_eq!((budget.used_bytes(), budget.peak_bytes()), (0, 32 * MIB - FREE_BYTES));
}

#[test]
fn a_stuck_job_delays_only_large_jobs_and_a_request_gives_up() {
    let budget = Budget::with_timeout(4 * MIB, 32 * MIB, Duration::from_millis(10));
    let stuck = budget.enter(|| Reservation::new(30 * MIB).unwrap());
    let request = |bytes| budget.enter(|| for_request(|| Reservation::new(bytes).is_ok()));
    assert_eq!((request(4 * MIB), request(5 * MIB)), (Ok(true), Err(Denied::Busy)));
    thread::scope(|scope| {
        let (done, is_done) = channel();
        let budget = &budget;
        scope.spawn(move || done.send(budget.enter(|| Reservation::new(32 * MIB).is_ok())));
        while budget.state.lock().waiting.is_empty() {
            thread::yield_now();
        }
        drop(stuck);
        assert_eq!(is_done.recv(), Ok(true));
    });
}

#[test]
fn jobs_that_grow_at_once_all_finish_within_the_budget() {
    let budget = Budget::new(8 * MIB, 32 * MIB);
    thread::scope(|scope| {
        for seed in 0..8 {
            let budget = &budget;
            scope.spawn(move || {
                let mut rng = Rng::from_seed(seed);
                for _ in 0..200 {
                    let mut parts = [Reservation::default(), Reservation::default()];
                    budget.enter(|| {
                        for step in 0..6 {
                            parts[step % 2].resize(rng.below(16 * MIB as u64) as usize).unwrap();
                            thread::yield_now();
                        }
                    });
                }
            });
        }
    });
    assert_eq!(budget.used_bytes(), 0);
    assert!((16 * MIB..=40 * MIB).contains(&budget.peak_bytes()), "{}", budget.peak_bytes());
}
