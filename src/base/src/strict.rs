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
    /// The FindCoordinator request that creates an internal topic gets the coordinator, not an error.
    FirstCoordinator = "first-coordinator",
    /// A node's first InitProducerId request waits for a block of producer ids.
    FirstProducerId = "first-producer-id",
    /// An InitProducerId request that aborts an open transaction waits for the abort.
    AbortAtInit = "abort-at-init",
    /// A transaction's markers are written at once, and the next transaction waits for them.
    ImmediateMarkers = "immediate-markers",
    /// Ottla sorts some lists that Kafka returns in hash order.
    SortedLists = "sorted-lists",
    /// The development defaults set `group.initial.rebalance.delay.ms` to 0.
    InitialRebalanceDelay = "initial-rebalance-delay",
    /// A static member of a consumer or streams group may repeat its join.
    StaticRejoin = "static-rejoin",
    /// A group's assignment or deletion is split into several batches if it exceeds `max.message.bytes`.
    SplitGroupWrites = "split-group-writes",
    /// A consumer group is rebalanced when a member changes to a pattern without matches.
    UnmatchedPattern = "unmatched-pattern",
    /// A member of a streams group may have an endpoint before the group's topics are ready.
    EarlyStreamsEndpoint = "early-streams-endpoint",
    /// A member of a streams group that has missed its tasks gets them again.
    ResentTasks = "resent-tasks",
    /// A fetch of recent records ends with a complete batch, even if its size limit cuts the next one.
    CompleteBatches = "complete-batches",
    /// A fetch from remote storage returns a batch even if its size limit is 0.
    RemoteFirstBatch = "remote-first-batch",
    /// A search by timestamp ignores `max.decompressed.message.bytes`.
    LargeRecordSearch = "large-record-search",
    /// One partition may use all of a ShareFetch request's `max_bytes`.
    ShareFetchBytes = "share-fetch-bytes",
    /// A share consumer that exceeds its quota still gets the records that it has acquired.
    ShareQuota = "share-quota",
    /// With `--as-version`, topics have the current release's settings, defaults and bounds.
    NewerTopicSettings = "newer-topic-settings",
    /// With `--as-version` 3.6 or earlier, `min.insync.replicas` is capped at the number of replicas.
    CappedMinIsr = "capped-min-isr",
    /// A client may set topic settings that Apache Kafka does not have.
    ExtraTopicSettings = "extra-topic-settings",
    /// An ACL request with the code UNKNOWN gets a response.
    UnknownAclCode = "unknown-acl-code",
    /// A SCRAM client may repeat its nonce, as librdkafka did before 2.6.1.
    ScramNonce = "scram-nonce",
    /// The parts of a SASL message that the broker does not use may be malformed.
    SaslSyntax = "sasl-syntax",
    /// The claims of an OAuth token that the broker does not use may be invalid.
    TokenClaims = "token-claims",
    /// The schema registry ignores `Content-Type` and `Accept`.
    RegistryMediaTypes = "registry-media-types",
    /// The schema registry understands spellings and routes that Confluent's does not.
    RegistryApi = "registry-api",
    /// The schema registry omits the response fields on which old Java clients fail.
    RegistryOldClients = "registry-old-clients",
    /// A new Avro schema may have any namespace, and letters outside ASCII in its names.
    AvroNames = "avro-names",
    /// The schema registry accepts harmless changes of JSON Schema and Protobuf that Confluent's rules reject.
    RegistryCompatibility = "registry-compatibility",
    /// The schema registry finds a schema in another spelling, or without its metadata.
    RegistryLookup = "registry-lookup",
    /// The schema registry inherits each setting separately, even if the subject has a configuration.
    RegistryConfig = "registry-config",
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

    /// Whether the rules of a release before `major.minor` apply.
    pub fn is_before(self, major: u32, minor: u32) -> bool {
        let numbers = |release: &'static str| release.split('.').filter_map(|number| number.parse::<u32>().ok());
        self.release.is_some_and(|release| numbers(release).lt([major, minor]))
    }
}
