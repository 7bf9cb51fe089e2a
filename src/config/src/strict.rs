//! `--strict`: the table of Kafka's waits that Ottla shortens and of its bugs that Ottla avoids, and the switch that
//! restores them.
//!
//! Both can hide a bug of an application that is tested on Ottla and deployed on Kafka. Any other response of Kafka is
//! the only one, on every node. Code asks [`Strictness::allows`] at the point of decision. The table generates that of
//! `docs/reference/strict.md`.
//!
//! Invariant: strict mode never imitates a loss of data, and never weakens a limit or a security check.

#[cfg(test)]
mod docs;

/// The environment variable that turns strict mode on.
pub const VARIABLE: &str = "OTTLA_STRICT";

macro_rules! leniencies {
    ($($(#[doc = $doc:literal])* $variant:ident = $name:literal,)*) => {
        /// A difference from Kafka that an application can observe, and that strict mode removes.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub enum Leniency {
            $($(#[doc = $doc])* $variant,)*
        }

        impl Leniency {
            pub const ALL: &[Leniency] = &[$(Leniency::$variant),*];

            /// The name in the manual.
            pub fn name(self) -> &'static str {
                match self {
                    $(Leniency::$variant => $name,)*
                }
            }

            #[cfg(test)]
            fn doc_lines(self) -> &'static [&'static str] {
                match self {
                    $(Leniency::$variant => &[$($doc),*],)*
                }
            }
        }
    };
}

// Each comment has two paragraphs: what Ottla does by default, and the manual's text on what strict mode does instead.
leniencies! {
    /// A development node sets `group.initial.rebalance.delay.ms` to 0.
    ///
    /// A new classic group waits three seconds for members, unless you set `group.initial.rebalance.delay.ms`.
    InitialRebalanceDelay = "initial-rebalance-delay",
    /// A development node has short intervals for consumer, share and streams groups. Every node asks a member back
    /// soon while its assignment is pending, and does not count an empty assignment towards the assignment interval.
    ///
    /// Consumer, share and streams groups have Kafka's intervals and delays. A pattern, a share consumer and a streams
    /// application wait five seconds for their first assignment.
    GroupWaits = "group-waits",
    /// A consumer group is rebalanced when a member changes to a pattern without matches.
    ///
    /// If a member with `group.protocol=consumer` changes to a pattern without matches, its partitions have no owner
    /// until the next rebalance.
    UnmatchedPattern = "unmatched-pattern",
    /// A member of a streams group may have an endpoint before the group's topics are ready.
    ///
    /// With `group.protocol=streams` and `application.server`, an application gets UNKNOWN_SERVER_ERROR until its
    /// source topics are ready.
    EarlyStreamsEndpoint = "early-streams-endpoint",
    /// A client may set topic settings that Apache Kafka does not have, except on a development node without a schema
    /// registry.
    ///
    /// Setting a topic's `confluent.*` validation settings gets INVALID_CONFIG, even with a schema registry.
    ExtraTopicSettings = "extra-topic-settings",
    /// The schema registry inherits each setting separately, even if the subject has a configuration.
    ///
    /// A subject or context with its own configuration inherits no settings. A missing compatibility level is the
    /// server's default, not that of `/config`.
    RegistryConfig = "registry-config",
}

/// Whether a node is in strict mode, and the older Kafka release that it acts as. The default is neither.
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

    /// The rules of an older Kafka `release` if one is given, without strict mode.
    pub const fn of_release(release: Option<&'static str>) -> Strictness {
        Strictness { is_strict: false, release }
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

    /// The older Kafka release that `--as-version` names, with or without `--strict`.
    pub fn release(self) -> Option<&'static str> {
        self.release
    }

    /// Whether the rules of a release before `major.minor` apply.
    pub fn is_before(self, major: u32, minor: u32) -> bool {
        let numbers = |release: &'static str| release.split('.').filter_map(|number| number.parse::<u32>().ok());
        self.release.is_some_and(|release| numbers(release).lt([major, minor]))
    }
}
