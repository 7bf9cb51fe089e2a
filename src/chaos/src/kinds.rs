//! The kinds of fault, as `--chaos-only` names them.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::str::FromStr;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Settings {
    pub seed: u32,
    pub kinds: Kinds,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Kind {
    Evict,
    LostResponse,
    Disconnect,
    Error,
    Delay,
    SmallFetch,
    ShareLock,
    Leader,
    Coordinator,
    Fence,
}

/// In the order of the enum.
const NAMES: [(Kind, &str); 10] = [
    (Kind::Evict, "evict"),
    (Kind::LostResponse, "lost-response"),
    (Kind::Disconnect, "disconnect"),
    (Kind::Error, "error"),
    (Kind::Delay, "delay"),
    (Kind::SmallFetch, "small-fetch"),
    (Kind::ShareLock, "share-lock"),
    (Kind::Leader, "leader"),
    (Kind::Coordinator, "coordinator"),
    (Kind::Fence, "fence"),
];

impl Kind {
    pub(crate) fn name(self) -> &'static str {
        NAMES[self as usize].1
    }

    fn bit(self) -> u32 {
        1 << self as u32
    }
}

/// A kind of fault that only strict mode has: something that Kafka completes after its response.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Race {
    Topic,
    Partition,
    Config,
    Acl,
    Deletion,
    Coordinator,
    Markers,
}

/// In the order of the enum.
const RACE_NAMES: [(Race, &str); 7] = [
    (Race::Topic, "late-topic"),
    (Race::Partition, "late-partition"),
    (Race::Config, "late-config"),
    (Race::Acl, "late-acl"),
    (Race::Deletion, "late-deletion"),
    (Race::Coordinator, "loading-coordinator"),
    (Race::Markers, "late-markers"),
];

impl Race {
    pub(crate) fn name(self) -> &'static str {
        RACE_NAMES[self as usize].1
    }

    fn bit(self) -> u32 {
        1 << (NAMES.len() + self as usize)
    }
}

/// A set of kinds. The default has all that a client can recover from, and no races.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kinds(u32);

impl Kinds {
    const ALL: Kinds = Kinds((1 << NAMES.len()) - 1);
    const RACES: Kinds = Kinds(((1 << RACE_NAMES.len()) - 1) << NAMES.len());

    /// Parses a list in which `-NAME` excludes a kind, wherever it stands. A list that has only exclusions starts from
    /// `implied`.
    pub fn parse_list(list: &str, implied: Kinds) -> Result<Kinds, UnknownKind> {
        let (mut included, mut excluded) = (0, 0);
        for word in list.split(',').map(str::trim) {
            let (bits, name) = word.strip_prefix('-').map_or((&mut included, word), |name| (&mut excluded, name));
            *bits |= bits_of(name).ok_or_else(|| UnknownKind(word.to_owned()))?;
        }
        let chosen = if included == 0 { implied } else { Kinds(included) };
        Ok(chosen.without(Kinds(excluded)))
    }

    pub fn without(self, other: Kinds) -> Kinds {
        Kinds(self.0 & !other.0)
    }

    pub fn contains(self, kind: Kind) -> bool {
        self.0 & kind.bit() != 0
    }

    pub(crate) fn iter(self) -> impl Iterator<Item = Kind> {
        NAMES.into_iter().map(|(kind, _)| kind).filter(move |kind| self.contains(*kind))
    }

    /// Whether none of the kinds can happen on a single node.
    pub fn needs_cluster(self) -> bool {
        self.0 & !(Kind::Leader.bit() | Kind::Coordinator.bit()) == 0
    }

    pub fn with_races(self) -> Kinds {
        Kinds(self.0 | Kinds::RACES.0)
    }

    pub fn races(self) -> impl Iterator<Item = Race> {
        RACE_NAMES.into_iter().map(|(race, _)| race).filter(move |race| self.has_race(*race))
    }

    pub(crate) fn has_race(self, race: Race) -> bool {
        self.0 & race.bit() != 0
    }

    pub fn names(self) -> Vec<&'static str> {
        self.iter().map(Kind::name).chain(self.races().map(Race::name)).collect()
    }
}

impl Default for Kinds {
    fn default() -> Kinds {
        Kinds(Kinds::ALL.0 & !Kind::Fence.bit())
    }
}

impl fmt::Display for Kinds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.names().join(","))
    }
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "{0:?} is not a kind of fault; expected default or one of {faults}; with --strict, also races or one of {races}",
    faults = Kinds::ALL.names().join(", "),
    races = Kinds::RACES.names().join(", ")
)]
pub struct UnknownKind(String);

impl FromStr for Kinds {
    type Err = UnknownKind;

    fn from_str(list: &str) -> Result<Kinds, UnknownKind> {
        Kinds::parse_list(list, Kinds::default())
    }
}

fn bits_of(word: &str) -> Option<u32> {
    let sets = [(Kinds::default().0, "default"), (Kinds::RACES.0, "races")];
    let faults = NAMES.map(|(kind, name)| (kind.bit(), name));
    let races = RACE_NAMES.map(|(race, name)| (race.bit(), name));
    sets.into_iter().chain(faults).chain(races).find(|(_, name)| name.eq_ignore_ascii_case(word)).map(|(bits, _)| bits)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_is_read_as_it_is_printed() {
        for (kind, name) in NAMES {
            let kinds: Kinds = name.parse().unwrap();
            assert_eq!((Vec::from_iter(kinds.iter()), kinds.to_string()), (vec![kind], name.to_owned()));
        }
        assert_eq!("default, Fence".parse(), Ok(Kinds::ALL));
        assert!(!Kinds::default().contains(Kind::Fence));
        assert_eq!("delay,evcit".parse::<Kinds>(), Err(UnknownKind("evcit".into())));
        assert!("".parse::<Kinds>().is_err());
    }

    #[test]
    fn races_are_chosen_by_name_and_are_not_in_the_default() {
        for (race, name) in RACE_NAMES {
            let kinds: Kinds = name.parse().unwrap();
            assert_eq!((Vec::from_iter(kinds.races()), kinds.to_string()), (vec![race], name.to_owned()));
            assert!(!kinds.needs_cluster() && !Kinds::default().has_race(race));
        }
        assert_eq!("default,races".parse(), Ok(Kinds::default().with_races()));
    }
}
