//! Keeps a controller in its quorum while its thread computes for longer than an election timeout.
//!
//! After each turn of its loop, the controller's thread leaves raft's keep-alive messages here. A task on the control
//! runtime sends them for every heartbeat interval in which the thread has used the CPU without finishing a turn. It
//! begins to watch the thread only when that has stopped sending, so its timer does not wake an idle node.
//!
//! Invariants
//! - Nothing is sent for a thread that is blocked, on a hung or full disk for example. Such a leader is replaced after
//!   the usual election timeout. One in an endless loop is replaced after [`BUSY_MAX`].
//! - The messages of one turn are never sent after those of a later turn.

use super::peers::Addressed;
use ottla_base::clock::Clock;
use ottla_controller::raft::served_log::LastPoll;
use ottla_net::time;
use ottla_os::usage::ThreadClock;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// How long one turn may take before the controller counts as hung although it uses the CPU.
const BUSY_MAX: Duration = Duration::from_secs(30);
/// A thread that uses less than this percentage of a CPU core counts as blocked: it is only polling.
const CPU_PERCENT_MIN: u32 = 5;
/// The thread is watched after this many intervals without a message. An idle voter sends one in every second interval.
const SILENT_INTERVALS: f64 = 3.5;

/// The last completed turn of the controller's loop.
#[derive(Default)]
pub(super) struct Turn {
    pub number: u64,
    /// What to send if the next turn takes long.
    pub messages: Vec<Addressed>,
}

/// The task that sends the keep-alive messages. It ends with the controller's thread.
pub(super) struct KeepAlive {
    /// Updated after each turn. It notifies only if the turn has sent something, or the number of messages has changed.
    pub turn: watch::Receiver<Turn>,
    /// Raft's heartbeat interval.
    pub interval: Duration,
    pub is_disk_full: watch::Receiver<bool>,
    pub last_poll: LastPoll,
    pub clock: Arc<dyn Clock>,
}

impl KeepAlive {
    pub(super) async fn run(self, thread: ThreadClock) {
        let mut turns = self.turn.clone();
        loop {
            // A sole voter has no messages, and needs no timer.
            let has_messages = !turns.borrow_and_update().messages.is_empty();
            tokio::select! {
                biased;
                changed = turns.changed() => if changed.is_err() { return },
                () = self.cover_silence(thread), if has_messages => return,
            }
        }
    }

    /// Sends the messages while the thread computes. Returns only if the thread has ended.
    async fn cover_silence(&self, thread: ThreadClock) {
        let mut pause = self.interval.mul_f64(SILENT_INTERVALS);
        let (mut activity, mut last_number) = (Activity::default(), None);
        loop {
            time::sleep(std::mem::replace(&mut pause, self.interval)).await;
            let Some(cpu_time) = thread.cpu_time() else { return };
            let turn = self.turn.borrow();
            if last_number.replace(turn.number) != Some(turn.number) {
                activity = Activity { cpu_time, turn_time: Duration::ZERO };
            } else if activity.observe(cpu_time, self.interval) && !*self.is_disk_full.borrow() {
                turn.messages.iter().for_each(Addressed::send);
                let mono_ms = self.clock.now().mono_ms;
                self.last_poll.record_late(mono_ms);
                // Otherwise the brokers would look for another leader.
                self.last_poll.record(mono_ms);
            }
        }
    }
}

/// What was last seen of the controller's thread.
#[derive(Default)]
struct Activity {
    cpu_time: Duration,
    /// How long its current turn has taken.
    turn_time: Duration,
}

impl Activity {
    /// Notes another `interval` of the same turn, and returns whether the thread counts as working.
    fn observe(&mut self, cpu_time: Duration, interval: Duration) -> bool {
        let used = cpu_time.saturating_sub(std::mem::replace(&mut self.cpu_time, cpu_time));
        self.turn_time += interval;
        used >= interval * CPU_PERCENT_MIN / 100 && self.turn_time <= BUSY_MAX
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_base::ids::Uuid;
    use ottla_controller::raft::wire::{MessageKind, PeerMessage, VoterStatus};
    use tokio::task::yield_now;

    fn heartbeat(term: u64) -> PeerMessage {
        PeerMessage {
            from: 1,
            to: 2,
            to_directory: Uuid::nil(),
            directory_id: Uuid::nil(),
            incarnation: Default::default(),
            standing: VoterStatus::Member,
            kind: MessageKind::Heartbeat,
            term,
            log_term: 0,
            index: 0,
            commit: 0,
            commit_term: 0,
            reject: false,
            reject_hint: 0,
            entries: Vec::new(),
            snapshot: None,
        }
    }

    #[tokio::test]
    async fn the_last_turns_messages_are_sent_even_if_it_did_not_notify() {
        // Some systems have no such clock, and never run the task.
        let Some(thread) = ThreadClock::current() else { return };
        let (queue, mut sent) = tokio::sync::mpsc::channel(1);
        let numbered =
            |number| Turn { number, messages: vec![Addressed { queue: queue.clone(), message: heartbeat(number) }] };
        let (turns, turn) = watch::channel(numbered(1));
        let keep_alive = KeepAlive {
            turn,
            interval: Duration::from_millis(1),
            is_disk_full: watch::channel(false).1,
            last_poll: LastPoll::default(),
            clock: Arc::new(time::MovableClock::default()),
        };
        let task = tokio::spawn(keep_alive.run(thread));
        for number in 1..=2 {
            let computing = async {
                while sent.is_empty() {
                    yield_now().await;
                }
            };
            time::timeout(Duration::from_secs(120), computing).await.unwrap();
            assert_eq!(sent.try_recv().unwrap().term, number);
            turns.send_if_modified(|turn| {
                *turn = numbered(number + 1);
                false
            });
        }
        drop(turns);
        task.await.unwrap();
    }

    #[test]
    fn only_a_thread_that_computes_is_kept_alive_and_not_forever() {
        let keep_alives = |used: Duration| {
            let mut activity = Activity::default();
            (1..=1_000).filter(|n| activity.observe(used * *n, Duration::from_millis(50))).count()
        };
        assert_eq!(keep_alives(Duration::ZERO), 0);
        assert_eq!(keep_alives(Duration::from_micros(200)), 0);
        assert_eq!(keep_alives(Duration::from_millis(10)), 600);
    }
}
