//! Distinguishes the throttles that `ottla balance` has set from the user's, using only their text. Pure.
//!
//! Brokers store a value verbatim, and parse `007` as 7. This command therefore marks its *own* numbers with two
//! leading zeros: the rate `0052428800`, or `003:001` for the replica of partition 3 on broker 1. All other values
//! belong to the user and are never changed.
//!
//! A *claim* works as a lock between runs. It is an entry for a nonexistent broker, with the run's random id as the
//! partition. The controller appends to a list atomically, so the last claim identifies the run that is in charge.

use ottla_client::admin::configs::Change;
use std::collections::BTreeSet;

const MARK: &str = "00";
const NO_BROKER: i32 = i32::MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Side {
    Follower,
    Leader,
}

impl Side {
    pub(super) const BOTH: [Side; 2] = [Side::Follower, Side::Leader];

    /// The broker setting for the throttle rate.
    pub(crate) fn rate_setting(self) -> &'static str {
        match self {
            Side::Follower => "follower.replication.throttled.rate",
            Side::Leader => "leader.replication.throttled.rate",
        }
    }

    /// The topic setting that lists the throttled replicas.
    pub(crate) fn list_setting(self) -> &'static str {
        match self {
            Side::Follower => "follower.replication.throttled.replicas",
            Side::Leader => "leader.replication.throttled.replicas",
        }
    }
}

pub(super) fn rate(bytes_per_second: u64) -> String {
    format!("{MARK}{bytes_per_second}")
}

pub(crate) fn is_own_rate(value: &str) -> bool {
    unmarked(value).is_some_and(|rate| rate > 0)
}

pub(super) fn entry(partition: i32, broker: i32) -> String {
    format!("{MARK}{partition}:{MARK}{broker}")
}

pub(super) fn claim(run: i32) -> String {
    entry(run, NO_BROKER)
}

/// Parses a number only if it has exactly the format that this command writes.
fn unmarked(text: &str) -> Option<u64> {
    let digits = text.strip_prefix(MARK)?;
    digits.parse().ok().filter(|number: &u64| number.to_string() == digits)
}

/// Returns the partition and the broker of an entry that this command wrote.
fn parse(entry: &str) -> Option<(i32, i32)> {
    let (partition, broker) = entry.split_once(':')?;
    Some((unmarked(partition)?.try_into().ok()?, unmarked(broker)?.try_into().ok()?))
}

/// A topic's list of throttled leader or follower replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct List(Vec<String>);

impl List {
    pub(crate) fn of(value: &str) -> List {
        List(value.split(',').map(str::trim).filter(|it| !it.is_empty()).map(str::to_owned).collect())
    }

    /// Whether the list is the wildcard `*`, which cannot be combined with other entries.
    pub(crate) fn is_all(&self) -> bool {
        self.0.iter().any(|it| it == "*")
    }

    pub(crate) fn has_user_entries(&self) -> bool {
        self.0.iter().any(|it| parse(it).is_none())
    }

    /// Returns the partition and the broker of each replica that any run of this command has throttled.
    pub(crate) fn own(&self) -> impl Iterator<Item = (i32, i32)> {
        self.0.iter().filter_map(|it| parse(it)).filter(|(_, broker)| *broker != NO_BROKER)
    }

    /// Returns the ids of the runs that have a claim, oldest first.
    pub(crate) fn claims(&self) -> impl Iterator<Item = i32> {
        self.0.iter().filter_map(|it| parse(it)).filter(|(_, broker)| *broker == NO_BROKER).map(|(run, _)| run)
    }

    /// Returns the sequence of changes that makes this command's entries equal to `wanted`. Claims are kept.
    pub(crate) fn changes_to(&self, wanted: &BTreeSet<(i32, i32)>) -> Vec<Change> {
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

    /// Returns the change that removes all of this command's entries and claims.
    pub(crate) fn sweep(&self) -> Option<Change> {
        self.without(self.0.iter().filter(|it| parse(it).is_some()).cloned().collect())
    }

    fn without(&self, removed: Vec<String>) -> Option<Change> {
        match removed.len() {
            0 => None,
            // Subtracting the last entry would leave the setting with an empty value.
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
    fn only_values_with_exactly_two_leading_zeros_belong_to_the_command() {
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
    fn the_setting_is_deleted_with_its_last_entry_and_claims_stay_until_cleanup() {
        assert_eq!(List::of("000:001").changes_to(&BTreeSet::new()), [Change::Delete]);
        let claimed = List::of(&format!("{},000:001", claim(9)));
        assert_eq!(claimed.changes_to(&BTreeSet::new()), [Change::Subtract(items("000:001"))]);
        assert_eq!(claimed.sweep(), Some(Change::Delete));
    }
}
