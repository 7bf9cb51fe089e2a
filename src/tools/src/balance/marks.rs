//! How a run knows the throttles of any run from the user's, by nothing but their text. Pure.
//!
//! Brokers store a value as it was written, and read `007` as 7. So every number that this command writes has two
//! zeros before it: the rate `0052428800`, and `003:001` for the replica of partition 3 on broker 1. Everything else is
//! the user's, and is never changed.
//!
//! A claim is such an entry for a broker that does not exist, with a run's random number as its partition. The
//! controller appends to a list atomically, so the last claim names the run that is in charge.

use ottla_client::admin::configs::Change;
use std::collections::BTreeSet;

const MARK: &str = "00";
const NO_BROKER: i32 = i32::MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Side {
    Follower,
    Leader,
}

impl Side {
    pub const BOTH: [Side; 2] = [Side::Follower, Side::Leader];

    /// The key of brokers.
    pub fn rate_key(self) -> &'static str {
        match self {
            Side::Follower => "follower.replication.throttled.rate",
            Side::Leader => "leader.replication.throttled.rate",
        }
    }

    /// The key of topics.
    pub fn list_key(self) -> &'static str {
        match self {
            Side::Follower => "follower.replication.throttled.replicas",
            Side::Leader => "leader.replication.throttled.replicas",
        }
    }
}

pub fn rate(bytes_per_second: u64) -> String {
    format!("{MARK}{bytes_per_second}")
}

pub fn is_own_rate(value: &str) -> bool {
    unmarked(value).is_some_and(|rate| rate > 0)
}

pub fn entry(partition: i32, broker: i32) -> String {
    format!("{MARK}{partition}:{MARK}{broker}")
}

pub fn claim(run: i32) -> String {
    entry(run, NO_BROKER)
}

/// The number, if it is written exactly as this command writes it.
fn unmarked(text: &str) -> Option<u64> {
    let digits = text.strip_prefix(MARK)?;
    digits.parse().ok().filter(|number: &u64| number.to_string() == digits)
}

/// The partition and the broker of an own entry.
fn parse(entry: &str) -> Option<(i32, i32)> {
    let (partition, broker) = entry.split_once(':')?;
    Some((unmarked(partition)?.try_into().ok()?, unmarked(broker)?.try_into().ok()?))
}

/// A topic's throttled replicas of one side.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct List(Vec<String>);

impl List {
    pub fn of(value: &str) -> List {
        List(value.split(',').map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned).collect())
    }

    /// Whether it is `*`, beside which no entry may stand.
    pub fn is_all(&self) -> bool {
        self.0.iter().any(|it| it == "*")
    }

    pub fn has_users(&self) -> bool {
        self.0.iter().any(|it| parse(it).is_none())
    }

    /// The partition and the broker of each replica that some run has throttled.
    pub fn own(&self) -> impl Iterator<Item = (i32, i32)> {
        self.0.iter().filter_map(|it| parse(it)).filter(|(_, broker)| *broker != NO_BROKER)
    }

    /// The numbers of the runs, the latest last.
    pub fn claims(&self) -> impl Iterator<Item = i32> {
        self.0.iter().filter_map(|it| parse(it)).filter(|(_, broker)| *broker == NO_BROKER).map(|(run, _)| run)
    }

    /// The changes, one after the other, after which the own entries are `wanted`. Claims stay.
    pub fn changes_to(&self, wanted: &BTreeSet<(i32, i32)>) -> Vec<Change> {
        if self.is_all() {
            return Vec::new();
        }
        let own: BTreeSet<_> = self.own().collect();
        let entries = |of: &BTreeSet<(i32, i32)>, but| -> Vec<String> {
            of.difference(but).map(|&(partition, broker)| entry(partition, broker)).collect()
        };
        let (added, removed) = (entries(wanted, &own), entries(&own, wanted));
        if added.is_empty() {
            return Vec::from_iter(self.without(removed));
        }
        let removal = (!removed.is_empty()).then_some(Change::Subtract(removed));
        [Change::Append(added)].into_iter().chain(removal).collect()
    }

    /// The change that leaves only what is the user's.
    pub fn sweep(&self) -> Option<Change> {
        self.without(self.0.iter().filter(|it| parse(it).is_some()).cloned().collect())
    }

    fn without(&self, removed: Vec<String>) -> Option<Change> {
        match removed.len() {
            0 => None,
            // Subtracting the last entry would leave the key behind, with an empty value.
            count if count == self.0.len() => Some(Change::Delete),
            _ => Some(Change::Subtract(removed)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn items(text: &str) -> Vec<String> {
        text.split(',').map(str::to_owned).collect()
    }

    #[test]
    fn only_what_has_exactly_two_zeros_before_it_is_own() {
        assert!(is_own_rate(&rate(1024)));
        for users in ["1024", "01024", "0001024", "0", "000", "00+5", ""] {
            assert!(!is_own_rate(users), "{users}");
        }
        let list = List::of("0:1, 000:000,1:001,001:1,0012:003,00012:003,0077:002147483647");
        assert_eq!(Vec::from_iter(list.own()), [(0, 0), (12, 3)]);
        assert_eq!(Vec::from_iter(list.claims()), [77]);
    }

    #[test]
    fn the_users_entries_stay_even_for_the_same_replica() {
        let wanted = BTreeSet::from([(0, 1)]);
        let changes = [Change::Append(items("000:001")), Change::Subtract(items("005:002"))];
        assert_eq!(List::of("0:1,005:002").changes_to(&wanted), changes);
        assert_eq!(List::of("0:1,000:001").changes_to(&wanted), []);
        assert_eq!(List::of("0:1,000:001").sweep(), Some(Change::Subtract(items("000:001"))));
        assert_eq!(List::of("*").changes_to(&wanted), []);
        assert_eq!([List::of("*").sweep(), List::of("0:1").sweep(), List::of("").sweep()], [None, None, None]);
    }

    #[test]
    fn the_key_goes_with_the_last_entry_and_a_claim_only_with_the_sweep() {
        assert_eq!(List::of("000:001").changes_to(&BTreeSet::new()), [Change::Delete]);
        let claimed = List::of(&format!("{},000:001", claim(9)));
        assert_eq!(claimed.changes_to(&BTreeSet::new()), [Change::Subtract(items("000:001"))]);
        assert_eq!(claimed.sweep(), Some(Change::Delete));
    }
}
