//! The effect of each setting in this build. Unlike the table of settings, these lists are not generated. When a
//! setting is implemented, it only needs to move from one list to another.
//!
//! A lookup tries `EFFECTIVE` first, then the first entry of `REASONS` whose pattern matches. Any other setting is
//! reported as not implemented yet.

use super::def::{ConfigDef, Scope};

/// What setting a key does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The setting behaves as Kafka documents it.
    Effective,
    /// The setting is accepted and described, but its feature is not implemented yet.
    NoEffectYet(&'static str),
    /// The setting is accepted and described, but does not apply to Ottla's design.
    NoMeaning(&'static str),
    /// The key names a Java class with this purpose, which must not be ignored: a node with a value for it does not
    /// start.
    Rejected(&'static str),
}

/// Why a key is [`Effect::Rejected`].
pub const REJECTION: &str = "this broker cannot load its Java class";

impl ConfigDef {
    /// What setting this key does in this build.
    pub fn effect(&self) -> Effect {
        if EFFECTIVE.iter().any(|(scope, names)| *scope == self.scope && names.contains(&self.name)) {
            return Effect::Effective;
        }
        REASONS
            .iter()
            .find(|(scope, pattern, _)| *scope == self.scope && matches(pattern, self.name))
            .map_or(Effect::NoEffectYet("nothing reads it yet"), |(_, _, effect)| *effect)
    }
}

/// A pattern is a name, or a prefix when it ends in `*`.
fn matches(pattern: &str, name: &str) -> bool {
    match pattern.strip_suffix('*') {
        Some(prefix) => name.starts_with(prefix),
        None => name == pattern,
    }
}

/// Settings that behave as Kafka documents them.
const EFFECTIVE: &[(Scope, &[&str])] =
    &[(Scope::Broker, EFFECTIVE_BROKER), (Scope::Topic, EFFECTIVE_TOPIC), (Scope::Group, EFFECTIVE_GROUP)];

const EFFECTIVE_BROKER: &[&str] = &[
    // Identity, roles, listeners, quorum.
    "node.id",
    "broker.id",
    "broker.rack",
    "process.roles",
    "config.providers",
    "listeners",
    "advertised.listeners",
    "listener.security.protocol.map",
    "controller.listener.names",
    "inter.broker.listener.name",
    "security.inter.broker.protocol",
    "controller.quorum.voters",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.auto.join.enable",
    // Security.
    "authorizer.class.name",
    "principal.builder.class",
    "connection.failed.authentication.delay.ms",
    "connections.max.reauth.ms",
    "delegation.token.expiry.check.interval.ms",
    "delegation.token.expiry.time.ms",
    "delegation.token.max.lifetime.ms",
    "delegation.token.secret.key",
    "sasl.client.callback.handler.class",
    "sasl.enabled.mechanisms",
    "sasl.jaas.config",
    "sasl.kerberos.min.time.before.relogin",
    "sasl.kerberos.principal.to.local.rules",
    "sasl.kerberos.service.name",
    "sasl.kerberos.ticket.renew.jitter",
    "sasl.kerberos.ticket.renew.window.factor",
    "sasl.login.callback.handler.class",
    "sasl.login.class",
    "sasl.mechanism.controller.protocol",
    "sasl.mechanism.inter.broker.protocol",
    "sasl.oauthbearer.allow.unverified.audience",
    "sasl.oauthbearer.allow.unverified.issuer",
    "sasl.oauthbearer.client.credentials.client.id",
    "sasl.oauthbearer.client.credentials.client.secret",
    "sasl.oauthbearer.clock.skew.seconds",
    "sasl.oauthbearer.expected.audience",
    "sasl.oauthbearer.expected.issuer",
    "sasl.oauthbearer.jwks.endpoint.refresh.ms",
    "sasl.oauthbearer.jwks.endpoint.url",
    "sasl.oauthbearer.jwt.retriever.class",
    "sasl.oauthbearer.jwt.validator.class",
    "sasl.oauthbearer.scope",
    "sasl.oauthbearer.sub.claim.name",
    "sasl.oauthbearer.token.endpoint.url",
    "sasl.server.callback.handler.class",
    "sasl.server.max.receive.size",
    "ssl.allow.dn.changes",
    "ssl.allow.san.changes",
    "ssl.cipher.suites",
    "ssl.client.auth",
    "ssl.enabled.protocols",
    "ssl.endpoint.identification.algorithm",
    "ssl.engine.factory.class",
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.keystore.type",
    "ssl.principal.mapping.rules",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.type",
    // Directories.
    "log.dir",
    "log.dirs",
    "metadata.log.dir",
    "cordoned.log.dirs",
    "replica.alter.log.dirs.io.max.bytes.per.second",
    // Transactions.
    "add.partitions.to.txn.retry.backoff.max.ms",
    "add.partitions.to.txn.retry.backoff.ms",
    "transaction.abort.timed.out.transaction.cleanup.interval.ms",
    "transaction.max.timeout.ms",
    "transaction.partition.verification.enable",
    "transaction.remove.expired.transaction.cleanup.interval.ms",
    "transaction.state.log.load.buffer.size",
    "transaction.state.log.min.isr",
    "transaction.state.log.num.partitions",
    "transaction.state.log.replication.factor",
    "transaction.state.log.segment.bytes",
    // Dead letters.
    "errors.deadletterqueue.auto.create.topics.enable",
    "errors.deadletterqueue.topic.name.prefix",
    // The share coordinator.
    "share.coordinator.cold.partition.snapshot.interval.ms",
    "share.coordinator.load.buffer.size",
    "share.coordinator.snapshot.update.records.per.snapshot",
    "share.coordinator.state.topic.compression.codec",
    "share.coordinator.state.topic.min.isr",
    "share.coordinator.state.topic.num.partitions",
    "share.coordinator.state.topic.prune.interval.ms",
    "share.coordinator.state.topic.replication.factor",
    "share.coordinator.state.topic.segment.bytes",
    "share.coordinator.write.timeout.ms",
    "transactional.id.expiration.ms",
    "request.timeout.ms",
    // Replication and elections.
    "num.replica.fetchers",
    "replica.fetch.backoff.ms",
    "replica.fetch.max.bytes",
    "replica.fetch.min.bytes",
    "replica.fetch.response.max.bytes",
    "replica.fetch.wait.max.ms",
    "replica.lag.time.max.ms",
    "replica.selector.class",
    "replica.socket.timeout.ms",
    "auto.leader.rebalance.enable",
    "leader.imbalance.check.interval.seconds",
    "unclean.leader.election.enable",
    "unclean.leader.election.interval.ms",
    "alter.log.dirs.replication.quota.window.num",
    "alter.log.dirs.replication.quota.window.size.seconds",
    "replication.quota.window.num",
    "replication.quota.window.size.seconds",
    "leader.replication.throttled.rate",
    "follower.replication.throttled.rate",
    // Sockets and memory.
    "socket.request.max.bytes",
    "socket.send.buffer.bytes",
    "socket.receive.buffer.bytes",
    "socket.listen.backlog.size",
    "connections.max.idle.ms",
    "max.connections",
    "max.connections.per.ip",
    "max.connections.per.ip.overrides",
    "max.connection.creation.rate",
    "quota.window.num",
    "quota.window.size.seconds",
    "controller.quota.window.num",
    "controller.quota.window.size.seconds",
    "queued.max.request.bytes",
    // Topics.
    "num.partitions",
    "num.recovery.threads.per.data.dir",
    "default.replication.factor",
    "auto.create.topics.enable",
    "delete.topic.enable",
    "min.insync.replicas",
    "message.max.bytes",
    "max.decompressed.message.bytes",
    "compression.type",
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.zstd.level",
    "fetch.max.bytes",
    "max.incremental.fetch.session.cache.slots",
    "max.request.partition.size.limit",
    // Logs.
    "log.segment.bytes",
    "log.roll.ms",
    "log.roll.hours",
    "log.roll.jitter.ms",
    "log.roll.jitter.hours",
    "log.retention.ms",
    "log.retention.minutes",
    "log.retention.hours",
    "log.retention.bytes",
    "log.retention.check.interval.ms",
    "log.cleanup.policy",
    "log.cleaner.enable",
    "log.cleaner.threads",
    "log.cleaner.backoff.ms",
    "log.cleaner.dedupe.buffer.size",
    "log.cleaner.delete.retention.ms",
    "log.cleaner.io.buffer.load.factor",
    "log.cleaner.io.max.bytes.per.second",
    "log.cleaner.max.compaction.lag.ms",
    "log.cleaner.min.cleanable.ratio",
    "log.cleaner.min.compaction.lag.ms",
    "log.index.interval.bytes",
    "log.index.size.max.bytes",
    "log.flush.interval.messages",
    "log.flush.interval.ms",
    "log.flush.scheduler.interval.ms",
    "log.flush.offset.checkpoint.interval.ms",
    "log.flush.start.offset.checkpoint.interval.ms",
    "log.message.timestamp.type",
    "log.message.timestamp.before.max.ms",
    "log.message.timestamp.after.max.ms",
    "log.segment.delete.delay.ms",
    "replica.high.watermark.checkpoint.interval.ms",
    "log.initial.task.delay.ms",
    "producer.id.expiration.ms",
    "producer.id.expiration.check.interval.ms",
    // Groups and offsets.
    "group.min.session.timeout.ms",
    "group.max.session.timeout.ms",
    "group.initial.rebalance.delay.ms",
    "group.max.size",
    "group.coordinator.rebalance.protocols",
    "group.share.assignment.interval.ms",
    "group.share.assignors",
    "group.share.heartbeat.interval.ms",
    "group.share.initialize.retry.interval.ms",
    "group.share.max.assignment.interval.ms",
    "group.share.max.heartbeat.interval.ms",
    "group.share.max.session.timeout.ms",
    "group.share.max.size",
    "group.share.min.assignment.interval.ms",
    "group.share.min.heartbeat.interval.ms",
    "group.share.min.session.timeout.ms",
    "group.share.session.timeout.ms",
    "group.share.delivery.count.limit",
    "group.share.max.delivery.count.limit",
    "group.share.min.delivery.count.limit",
    "group.share.partition.max.record.locks",
    "group.share.max.partition.max.record.locks",
    "group.share.min.partition.max.record.locks",
    "group.share.record.lock.duration.ms",
    "group.share.max.record.lock.duration.ms",
    "group.share.min.record.lock.duration.ms",
    "group.share.max.share.sessions",
    "group.consumer.assignment.interval.ms",
    "group.consumer.assignors",
    "group.consumer.heartbeat.interval.ms",
    "group.consumer.max.assignment.interval.ms",
    "group.consumer.max.heartbeat.interval.ms",
    "group.consumer.max.session.timeout.ms",
    "group.consumer.max.size",
    "group.consumer.migration.policy",
    "group.consumer.min.assignment.interval.ms",
    "group.consumer.min.heartbeat.interval.ms",
    "group.consumer.min.session.timeout.ms",
    "group.consumer.regex.refresh.interval.ms",
    "group.consumer.session.timeout.ms",
    "group.streams.acceptable.recovery.lag",
    "group.streams.assignment.interval.ms",
    "group.streams.assignors",
    "group.streams.heartbeat.interval.ms",
    "group.streams.initial.rebalance.delay.ms",
    "group.streams.max.assignment.interval.ms",
    "group.streams.max.heartbeat.interval.ms",
    "group.streams.max.session.timeout.ms",
    "group.streams.max.size",
    "group.streams.max.standby.replicas",
    "group.streams.min.assignment.interval.ms",
    "group.streams.min.heartbeat.interval.ms",
    "group.streams.min.session.timeout.ms",
    "group.streams.min.task.offset.interval.ms",
    "group.streams.num.standby.replicas",
    "group.streams.rack.aware.assignment.tags",
    "group.streams.session.timeout.ms",
    "group.streams.task.offset.interval.ms",
    "offset.metadata.max.bytes",
    "offsets.commit.timeout.ms",
    "offsets.load.buffer.size",
    "offsets.retention.minutes",
    "offsets.retention.check.interval.ms",
    "offsets.topic.num.partitions",
    "offsets.topic.replication.factor",
    "offsets.topic.segment.bytes",
    "offsets.topic.compression.codec",
    // Controller.
    "broker.heartbeat.interval.ms",
    "broker.session.timeout.ms",
    "initial.broker.registration.timeout.ms",
    "server.max.startup.time.ms",
    "controlled.shutdown.enable",
    "controller.quorum.election.timeout.ms",
    "controller.quorum.request.timeout.ms",
    "metadata.log.segment.bytes",
    "metadata.log.segment.ms",
    "metadata.max.retention.bytes",
    "metadata.max.retention.ms",
    "metadata.log.max.record.bytes.between.snapshots",
    "metadata.log.max.snapshot.interval.ms",
    "controller.performance.sample.period.ms",
    "controller.performance.always.log.threshold.ms",
    // Tiered storage.
    "follower.fetch.last.tiered.offset.enable",
    "log.local.retention.bytes",
    "log.local.retention.ms",
    "log.remote.copy.lag.bytes",
    "log.remote.copy.lag.ms",
    "remote.fetch.max.wait.ms",
    "remote.list.offsets.request.timeout.ms",
    "remote.log.index.file.cache.total.size.bytes",
    "remote.log.manager.copier.thread.pool.size",
    "remote.log.manager.copy.max.bytes.per.second",
    "remote.log.manager.copy.quota.window.num",
    "remote.log.manager.copy.quota.window.size.seconds",
    "remote.log.manager.expiration.thread.pool.size",
    "remote.log.manager.fetch.max.bytes.per.second",
    "remote.log.manager.fetch.quota.window.num",
    "remote.log.manager.fetch.quota.window.size.seconds",
    "remote.log.manager.follower.thread.pool.size",
    "remote.log.manager.task.interval.ms",
    "remote.log.metadata.custom.metadata.max.bytes",
    "remote.log.metadata.manager.class.name",
    "remote.log.metadata.manager.impl.prefix",
    "remote.log.reader.max.pending.tasks",
    "remote.log.reader.threads",
    "remote.log.storage.manager.class.name",
    "remote.log.storage.manager.impl.prefix",
    "remote.log.storage.system.enable",
];

const EFFECTIVE_TOPIC: &[&str] = &[
    "confluent.key.schema.validation",
    "confluent.key.subject.name.strategy",
    "confluent.schema.validation.context.name",
    "confluent.value.schema.validation",
    "confluent.value.subject.name.strategy",
    "leader.replication.throttled.replicas",
    "follower.replication.throttled.replicas",
    "unclean.leader.election.enable",
    "cleanup.policy",
    "delete.retention.ms",
    "errors.deadletterqueue.group.enable",
    "min.cleanable.dirty.ratio",
    "min.compaction.lag.ms",
    "max.compaction.lag.ms",
    "compression.type",
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.zstd.level",
    "file.delete.delay.ms",
    "flush.messages",
    "flush.ms",
    "index.interval.bytes",
    "internal.segment.bytes",
    "max.message.bytes",
    "max.decompressed.message.bytes",
    "message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms",
    "message.timestamp.type",
    "min.insync.replicas",
    "retention.bytes",
    "retention.ms",
    "segment.bytes",
    "segment.index.bytes",
    "segment.jitter.ms",
    "segment.ms",
    "local.retention.bytes",
    "local.retention.ms",
    "remote.copy.lag.bytes",
    "remote.copy.lag.ms",
    "remote.log.copy.disable",
    "remote.log.delete.on.disable",
    "remote.storage.enable",
];

const EFFECTIVE_GROUP: &[&str] = &[
    "share.assignment.interval.ms",
    "share.heartbeat.interval.ms",
    "share.session.timeout.ms",
    "share.auto.offset.reset",
    "share.delivery.count.limit",
    "share.isolation.level",
    "share.partition.max.record.locks",
    "share.record.lock.duration.ms",
    "share.renew.acknowledge.enable",
    "consumer.assignment.interval.ms",
    "consumer.heartbeat.interval.ms",
    "consumer.session.timeout.ms",
    "errors.deadletterqueue.copy.record.enable",
    "errors.deadletterqueue.topic.name",
    "streams.acceptable.recovery.lag",
    "streams.assignment.interval.ms",
    "streams.assignor.name",
    "streams.heartbeat.interval.ms",
    "streams.initial.rebalance.delay.ms",
    "streams.num.standby.replicas",
    "streams.rack.aware.assignment.tags",
    "streams.session.timeout.ms",
    "streams.task.offset.interval.ms",
];

const BUILT_IN_LIMITS: Effect = Effect::NoMeaning("connections between nodes use built-in timeouts and limits");
const WARMUPS: Effect = Effect::NoMeaning("no warm-up tasks are assigned, as in Kafka 4.4.0");
const OFFLOAD: Effect = Effect::NoMeaning("assignments are computed in the heartbeat that needs them");
const METRICS: Effect = Effect::NoMeaning("there are no JMX metrics");
const TELEMETRY: Effect =
    Effect::NoMeaning("client metrics are not collected, because that requires a Java metrics reporter");
const BUILT_IN: Effect = Effect::NoMeaning("the plugins of tiered storage are built in");
const GUARD: Effect = Effect::Rejected("enforce a policy on the cluster");
const JAVA: Effect = Effect::NoMeaning("names a Java class, which this broker cannot load");
const THREADS: Effect = Effect::NoMeaning("there are no such threads: one runtime serves everything");
const GROWS: Effect = Effect::NoMeaning("files grow as they are written; disk space is not preallocated");
const RETRIES: Effect =
    Effect::NoMeaning("a broker that cannot reach the controller is fenced, and other replicas become leaders");
const PURGATORY: Effect = Effect::NoMeaning("delayed requests are removed on completion, so there is nothing to purge");

/// Why the other keys have no effect. The first match holds.
const REASONS: &[(Scope, &str, Effect)] = &[
    (Scope::Topic, "preallocate", GROWS),
    (Scope::Group, "consumer.assignor.offload.enable", OFFLOAD),
    (Scope::Group, "share.assignor.offload.enable", OFFLOAD),
    (Scope::Group, "streams.assignor.offload.enable", OFFLOAD),
    (Scope::Group, "streams.num.warmup.replicas", WARMUPS),
    (Scope::ClientMetrics, "*", TELEMETRY),
    (Scope::Broker, "alter.config.policy.class.name", GUARD),
    (Scope::Broker, "create.topic.policy.class.name", GUARD),
    (Scope::Broker, "client.quota.callback.class", GUARD),
    (Scope::Broker, "metric.reporters", JAVA),
    (Scope::Broker, "kafka.metrics.*", JAVA),
    (Scope::Broker, "security.providers", JAVA),
    (Scope::Broker, "group.share.persister.class.name", JAVA),
    (Scope::Broker, "group.share.dlq.manager.class.name", JAVA),
    (Scope::Broker, "num.io.threads", THREADS),
    (Scope::Broker, "num.network.threads", THREADS),
    (Scope::Broker, "num.replica.alter.log.dirs.threads", THREADS),
    (Scope::Broker, "background.threads", THREADS),
    (Scope::Broker, "group.coordinator.threads", THREADS),
    (Scope::Broker, "group.coordinator.background.threads", THREADS),
    (Scope::Broker, "share.coordinator.threads", THREADS),
    (
        Scope::Broker,
        "share.coordinator.append.linger.ms",
        Effect::NoMeaning("share group state is appended immediately"),
    ),
    (
        Scope::Broker,
        "share.coordinator.cached.buffer.max.bytes",
        Effect::NoMeaning("buffers are not kept between writes"),
    ),
    (Scope::Broker, "queued.max.requests", Effect::NoMeaning("requests are bounded by bytes, not by number")),
    (Scope::Broker, "group.coordinator.append.linger.ms", Effect::NoMeaning("group records are appended immediately")),
    (Scope::Broker, "controller.quorum.append.linger.ms", Effect::NoMeaning("metadata is appended immediately")),
    (
        Scope::Broker,
        "metadata.max.idle.interval.ms",
        Effect::NoMeaning("an idle quorum writes no records; heartbeats show that it is alive"),
    ),
    (Scope::Broker, "internal.metadata.*", Effect::NoMeaning("it exists for Kafka's own tests")),
    (Scope::Broker, "unstable.*", Effect::NoMeaning("unstable API and feature versions are not supported")),
    (
        Scope::Broker,
        "group.coordinator.cached.buffer.max.bytes",
        Effect::NoMeaning("buffers are not kept between writes"),
    ),
    (Scope::Broker, "early.start.listeners", Effect::NoMeaning("only controller listeners start early")),
    (Scope::Broker, "log.dir.failure.timeout.ms", RETRIES),
    (Scope::Broker, "log.preallocate", GROWS),
    (
        Scope::Broker,
        "log.cleaner.io.buffer.size",
        Effect::NoMeaning("the log cleaner reads one megabyte at a time, or one batch if that is larger"),
    ),
    (Scope::Broker, "remote.log.storage.manager.class.path", BUILT_IN),
    (Scope::Broker, "remote.log.metadata.manager.class.path", BUILT_IN),
    (
        Scope::Broker,
        "remote.log.metadata.manager.listener.name",
        Effect::NoMeaning("brokers access the remote log metadata topic through inter.broker.listener.name"),
    ),
    (
        Scope::Broker,
        "remote.log.index.file.cache.ttl.ms",
        Effect::NoMeaning("indexes are cached in memory, and the cache is limited only by size"),
    ),
    (
        Scope::Broker,
        "remote.log.manager.task.retry.*",
        Effect::NoMeaning("a failed task is retried at its regular interval"),
    ),
    (Scope::Broker, "remote.log.manager.thread.pool.size", THREADS),
    (Scope::Broker, "fetch.purgatory.purge.interval.requests", PURGATORY),
    (Scope::Broker, "producer.purgatory.purge.interval.requests", PURGATORY),
    (Scope::Broker, "delete.records.purgatory.purge.interval.requests", PURGATORY),
    (Scope::Broker, "share.fetch.purgatory.purge.interval.requests", PURGATORY),
    (Scope::Broker, "group.consumer.assignor.offload.enable", OFFLOAD),
    (Scope::Broker, "group.share.assignor.offload.enable", OFFLOAD),
    (Scope::Broker, "group.streams.assignor.offload.enable", OFFLOAD),
    (Scope::Broker, "group.streams.max.warmup.replicas", WARMUPS),
    (Scope::Broker, "group.streams.num.warmup.replicas", WARMUPS),
    (Scope::Broker, "group.streams.topology.description.plugin.class", Effect::Rejected("store topology descriptions")),
    (
        Scope::Broker,
        "transaction.two.phase.commit.enable",
        Effect::NoEffectYet("no released version of the protocol has two-phase commit"),
    ),
    (Scope::Broker, "ssl.protocol", Effect::NoMeaning("ssl.enabled.protocols selects the TLS versions")),
    (Scope::Broker, "ssl.*", Effect::NoMeaning("it selects a component of Java's TLS implementation")),
    (Scope::Broker, "sasl.kerberos.kinit.cmd", Effect::NoMeaning("tickets are renewed without running kinit")),
    (
        Scope::Broker,
        "sasl.oauthbearer.assertion.*",
        Effect::NoEffectYet("tokens are fetched with a client secret only"),
    ),
    (
        Scope::Broker,
        "sasl.oauthbearer.scope.claim.name",
        Effect::NoMeaning("only an authorizer in Java could read the scope"),
    ),
    (
        Scope::Broker,
        "sasl.*",
        Effect::NoMeaning("tokens and signing keys are fetched with built-in timeouts and intervals"),
    ),
    (Scope::Broker, "metrics.*", METRICS),
    (Scope::Broker, "telemetry.max.bytes", TELEMETRY),
    (Scope::Broker, "controller.socket.timeout.ms", BUILT_IN_LIMITS),
    (Scope::Broker, "replica.socket.receive.buffer.bytes", Effect::NoMeaning("the operating system sizes this buffer")),
    (Scope::Broker, "socket.connection.setup.*", BUILT_IN_LIMITS),
    (Scope::Broker, "controller.quorum.*", BUILT_IN_LIMITS),
];

#[cfg(test)]
mod tests {
    use super::*;
    use crate::table::{self, find, find_dynamic_only};

    #[test]
    fn effective_names_exist_once() {
        for (scope, names) in EFFECTIVE {
            for (i, name) in names.iter().enumerate() {
                assert!(find(*scope, name).or_else(|| find_dynamic_only(name)).is_some(), "{name}");
                assert!(!names[..i].contains(name), "{name} twice");
            }
        }
    }

    #[test]
    fn every_reason_is_the_reason_of_some_key() {
        for (scope, pattern, effect) in REASONS {
            let mut keys = table::all(*scope).iter().chain(find_dynamic_only(pattern));
            assert!(
                keys.any(|def| matches(pattern, def.name) && def.effect() == *effect),
                "{pattern} explains nothing"
            );
        }
    }
}
