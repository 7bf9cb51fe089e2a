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
    pub fn name(self) -> &'static str {
        NAMES[self as usize].1
    }

    fn bit(self) -> u16 {
        1 << self as u16
    }
}

/// A set of kinds. The default has all that a client can recover from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kinds(u16);

impl Kinds {
    const ALL: Kinds = Kinds((1 << NAMES.len()) - 1);

    pub fn contains(self, kind: Kind) -> bool {
        self.0 & kind.bit() != 0
    }

    pub fn iter(self) -> impl Iterator<Item = Kind> {
        NAMES.into_iter().map(|(kind, _)| kind).filter(move |kind| self.contains(*kind))
    }

    /// Whether none of the kinds can happen on a single node.
    pub fn needs_cluster(self) -> bool {
        self.iter().all(|kind| matches!(kind, Kind::Leader | Kind::Coordinator))
    }
}

impl Default for Kinds {
    fn default() -> Kinds {
        Kinds(Kinds::ALL.0 & !Kind::Fence.bit())
    }
}

impl fmt::Display for Kinds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.iter().map(Kind::name)).join(","))
    }
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a kind of fault; expected default or one of {all}", all = NAMES.map(|(_, name)| name).join(", "))]
pub struct UnknownKind(String);

impl FromStr for Kinds {
    type Err = UnknownKind;

    fn from_str(list: &str) -> Result<Kinds, UnknownKind> {
        list.split(',').map(str::trim).try_fold(Kinds(0), |kinds, word| {
            match NAMES.iter().find(|(_, name)| name.eq_ignore_ascii_case(word)) {
                Some((kind, _)) => Ok(Kinds(kinds.0 | kind.bit())),
                None if word.eq_ignore_ascii_case("default") => Ok(Kinds(kinds.0 | Kinds::default().0)),
                None => Err(UnknownKind(word.to_owned())),
            }
        })
    }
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
}
