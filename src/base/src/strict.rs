//! `--strict`: the table of cases that Ottla handles more leniently than Kafka, and the switch that removes them.
//!
//! A lenient response hides a bug of an application that is tested on Ottla and deployed on Kafka. Code that is lenient
//! asks [`Strictness::allows`] at the point of decision. A test checks `docs/reference/strict.md` against the table.
//!
//! Invariant: strict mode never imitates a loss of data, and never weakens a limit or a security check.

/// The environment variable that turns strict mode on.
pub const VARIABLE: &str = "OTTLA_STRICT";

macro_rules! leniencies {
    ($($(#[$doc:meta])* $variant:ident = $name:literal,)*) => {
        /// A difference from Kafka that an application can observe, and that strict mode removes.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Leniency {
            $($(#[$doc])* $variant,)*
        }

        impl Leniency {
            pub const ALL: &[Leniency] = &[$(Leniency::$variant),*];

            /// The name in the manual.
            pub fn name(self) -> &'static str {
                match self {
                    $(Leniency::$variant => $name,)*
                }
            }
        }
    };
}

leniencies! {
    /// The request that triggers a topic's auto-creation gets the topic, not an error.
    AutoCreation = "auto-creation",
}

/// Whether a node is in strict mode. By default it is not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Strictness {
    is_strict: bool,
    release: Option<&'static str>,
}

impl Strictness {
    /// Strict mode, with the rules of an older Kafka `release` such as "3.6" if one is given.
    pub const fn strict(release: Option<&'static str>) -> Strictness {
        Strictness { is_strict: true, release }
    }

    #[inline]
    pub fn is_strict(self) -> bool {
        self.is_strict
    }

    /// Whether the node may be lenient. The argument ties the caller to an entry of the table, and so to the manual.
    #[inline]
    pub fn allows(self, _leniency: Leniency) -> bool {
        !self.is_strict
    }

    /// The older Kafka release whose rules apply, with `--strict --as-version`.
    pub fn release(self) -> Option<&'static str> {
        self.release
    }
}
