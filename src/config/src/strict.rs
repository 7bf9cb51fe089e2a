//! `--strict`: the table of cases that Ottla handles more leniently than Kafka, and the switch that removes them.
//!
//! A lenient response hides a bug of an application that is tested on Ottla and deployed on Kafka. Code that is lenient
//! asks [`Strictness::allows`] at the point of decision. The table generates that of `docs/reference/strict.md`.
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
    /// The development defaults set `group.initial.rebalance.delay.ms` to 0.
    ///
    /// `group.initial.rebalance.delay.ms` defaults to 3000, even where Ottla's development default is 0.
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
    /// A fetch of recent records ends with a complete batch, even if its size limit cuts the next one.
    ///
    /// A fetch can end with a partial batch.
    CompleteBatches = "complete-batches",
    /// A fetch from remote storage returns a batch even if its size limit is 0.
    ///
    /// A fetch from tiered storage with a size limit of 0 returns no records.
    RemoteFirstBatch = "remote-first-batch",
    /// A search by timestamp ignores `max.decompressed.message.bytes`.
    ///
    /// A search by timestamp gets INVALID_RECORD at a compressed record above `max.decompressed.message.bytes`, except
    /// in tiered storage.
    LargeRecordSearch = "large-record-search",
    /// One partition may use all of a ShareFetch request's `max_bytes`.
    ///
    /// A ShareFetch divides `max_bytes` equally among its partitions.
    ShareFetchBytes = "share-fetch-bytes",
    /// A share consumer that exceeds its quota still gets the records that it has acquired.
    ///
    /// A share consumer above its quota gets no records, although they are locked and count as delivered.
    ShareQuota = "share-quota",
    /// An error to a share consumer names no leader, unless the leader has changed.
    ///
    /// Errors to a share consumer name broker 0 as the leader, which can stall franz-go before 1.22.3.
    ShareLeaderHint = "share-leader-hint",
    /// A client may set topic settings that Apache Kafka does not have, except on a development node without a schema
    /// registry.
    ///
    /// Setting a topic's `confluent.*` validation settings gets INVALID_CONFIG, even with a schema registry.
    ExtraTopicSettings = "extra-topic-settings",
    /// A SCRAM client may repeat its nonce, as librdkafka did before 2.6.1.
    ///
    /// librdkafka before 2.6.1 cannot use SCRAM, unless `--as-version` is below 4.0.
    ScramNonce = "scram-nonce",
    /// The parts of a SASL message that the broker does not use may be malformed.
    ///
    /// Malformed SASL messages fail, such as an extension named `trace_id` or a JWT with Base64 padding.
    SaslSyntax = "sasl-syntax",
    /// The claims of an OAuth token that the broker does not use may be invalid.
    ///
    /// A JWT fails if it has an invalid claim, such as an empty `scope` in a signed token, or `exp` in milliseconds on
    /// a listener without `connections.max.reauth.ms`.
    TokenClaims = "token-claims",
    /// The schema registry ignores `Content-Type` and `Accept`.
    ///
    /// An unsupported `Content-Type` or `Accept`, as with plain `curl -d`, gets 415 or 406.
    RegistryMediaTypes = "registry-media-types",
    /// The schema registry understands spellings and routes that Confluent's does not. Strict mode rejects an
    /// empty `schemaType`, the subject `__EMPTY`, and a GUID's `/schema`, `/subjects` and `/versions`.
    ///
    /// `compatibilityLevel`, `deleted_only` and `reference_format` are ignored. Other spellings, routes and JSON
    /// Schemas that Confluent's registry does not understand are rejected.
    RegistryApi = "registry-api",
    /// The schema registry omits the response fields on which old Java clients fail.
    ///
    /// Old Java clients get fields that they cannot parse, unless `--as-version` is below 4.0.
    RegistryOldClients = "registry-old-clients",
    /// A new Avro schema may have any namespace, and letters outside ASCII in its names.
    ///
    /// An Avro namespace such as `my-shop`, or a name that is not ASCII, gets 42201.
    AvroNames = "avro-names",
    /// The schema registry accepts harmless changes of JSON Schema and Protobuf that Confluent's rules reject.
    ///
    /// Confluent's rules decide on JSON Schema and Protobuf changes, and reject some harmless ones.
    RegistryCompatibility = "registry-compatibility",
    /// The schema registry finds a schema in another spelling, or without its metadata.
    ///
    /// A schema in another spelling gets 40403 from a lookup, and registers as a new version.
    RegistryLookup = "registry-lookup",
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
