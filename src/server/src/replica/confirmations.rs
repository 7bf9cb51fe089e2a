//! Lets followers confirm that a replica still leads, for a broker that cannot ask the controller.
//!
//! A replica that has become the leader no longer fetches. So a follower confirms a round with a fetch that it has sent
//! after the round began. The time of arrival does not show that, because a fetch can wait in the socket of a paused
//! process. But a follower has one fetch in flight on a connection. If the leader reads the partition for one fetch
//! after the round began, the next one on that connection was sent later.
//!
//! A replica that was never asked costs a fetch one atomic load.

use ottla_net::time::Instant;
use std::collections::BTreeMap;
use std::sync::OnceLock;
use tokio::sync::watch;

/// Identifies a fetch request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FetchId {
    pub(crate) connection: usize,
    pub(crate) correlation_id: i32,
}

#[derive(Debug, Default)]
pub(crate) struct Confirmations(OnceLock<Box<watch::Sender<Rounds>>>);

#[derive(Debug, Default)]
struct Rounds {
    latest: u64,
    followers: BTreeMap<i32, Follower>,
}

#[derive(Debug, Default)]
struct Follower {
    /// The last fetch, and the latest round when the partition was read for it.
    fetch: Option<(FetchId, u64)>,
    confirmed: u64,
    /// When the first round since the last fetch began.
    silent_since: Option<Instant>,
}

impl Confirmations {
    /// Begins a round that waits for `followers`.
    pub(crate) fn begin(&self, followers: Vec<i32>) -> Round {
        let rounds = self.0.get_or_init(Box::default);
        let (began, mut number) = (Instant::now(), 0);
        // Nothing has changed for those who wait for earlier rounds.
        rounds.send_if_modified(|rounds| {
            rounds.latest += 1;
            number = rounds.latest;
            for id in &followers {
                rounds.followers.entry(*id).or_default().silent_since.get_or_insert(began);
            }
            false
        });
        Round { number, began, followers, rounds: rounds.subscribe() }
    }

    /// Notes that the leader has read the partition for a fetch in its leader epoch, and has not responded yet.
    pub(crate) fn on_fetch(&self, broker: i32, fetch: FetchId) {
        let Some(rounds) = self.0.get() else { return };
        rounds.send_if_modified(|rounds| {
            let Some(follower) = rounds.followers.get_mut(&broker) else { return false };
            follower.silent_since = None;
            let before = follower.fetch.replace((fetch, rounds.latest));
            if let Some((_, round)) = before.filter(|(id, _)| id.connection == fetch.connection && *id != fetch) {
                follower.confirmed = round;
            }
            before.is_none_or(|(id, _)| id != fetch)
        });
    }
}

/// One request for a confirmation.
#[derive(Debug)]
pub(crate) struct Round {
    number: u64,
    began: Instant,
    followers: Vec<i32>,
    rounds: watch::Receiver<Rounds>,
}

impl Round {
    /// Returns since when a follower has owed its confirmation, which may be before this round. Returns `None` if all
    /// have confirmed.
    pub(crate) fn unconfirmed_since(&mut self) -> Option<Instant> {
        let rounds = self.rounds.borrow_and_update();
        let followers = self.followers.iter().filter_map(|id| rounds.followers.get(id));
        let missing = followers.filter(|follower| follower.confirmed < self.number);
        missing.map(|follower| follower.silent_since.map_or(self.began, |since| since.min(self.began))).min()
    }

    /// Waits for a follower's next fetch.
    pub(crate) async fn fetched(&mut self) {
        // The sender lives as long as the replica, which the caller holds.
        let _ = self.rounds.changed().await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fetch(connection: usize, correlation_id: i32) -> FetchId {
        FetchId { connection, correlation_id }
    }

    #[test]
    fn only_a_fetch_that_was_sent_after_a_round_began_confirms_it() {
        let confirmations = Confirmations::default();
        let mut round = confirmations.begin(vec![2]);
        // Each of these may have waited in a socket. The last one is read twice.
        for waited in [fetch(1, 7), fetch(5, 8), fetch(5, 8)] {
            confirmations.on_fetch(2, waited);
            assert!(round.unconfirmed_since().is_some());
        }
        let mut later = confirmations.begin(vec![2]);
        confirmations.on_fetch(2, fetch(5, 9));
        assert!(round.unconfirmed_since().is_none() && later.unconfirmed_since().is_some());
    }

    #[test]
    fn one_silent_follower_keeps_all_rounds_waiting_since_the_first() {
        let confirmations = Confirmations::default();
        let first = confirmations.begin(vec![2, 3]);
        let mut second = confirmations.begin(vec![2, 3]);
        (1..4).for_each(|correlation_id| confirmations.on_fetch(2, fetch(1, correlation_id)));
        assert_eq!(second.unconfirmed_since(), Some(first.began));
    }
}
