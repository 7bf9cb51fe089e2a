//! Decides when to suggest `--strict`: a client that fails on Kafka's response to an auto-creation got the topic instead.
//!
//! KafkaJS and kafka-go send no software name, and applications change their client ids. They are therefore also
//! recognised by their versions of ApiVersions and Metadata. The node logs at most one notice, which `ottla run` and the
//! test packages print.

use std::collections::BTreeMap;
use std::fmt;

/// The logger of the notice. Released test packages search the log for this name.
pub const LOGGER: &str = "ottla.strict";
/// The notice's first words.
pub const START: &str = "This can fail on Kafka: ";
/// Further connections are recognised only by their client id.
const CONNECTIONS_MAX: usize = 10_000;

#[derive(Debug, Default)]
pub(crate) struct StrictNotice {
    /// The open connections that began with an old version of ApiVersions, by their numbers.
    connections: BTreeMap<usize, Connection>,
    is_given: bool,
}

#[derive(Debug)]
struct Connection {
    api_versions_version: i16,
    has_joined_group: bool,
    /// The notice that is due unless this KafkaJS connection turns out to be a producer, which retries.
    deferred: Option<Notice>,
}

/// A Metadata request that has created a topic, and got it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AutoCreation<'a> {
    /// A valid topic name, and so safe to print.
    pub topic: &'a str,
    pub client_id: &'a str,
    pub metadata_version: i16,
    /// With other brokers, a producer may write elsewhere, so this node cannot tell it from a consumer.
    pub is_only_broker: bool,
}

#[derive(Debug)]
pub(crate) struct Notice {
    caller: Caller,
    topic: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Caller {
    KafkaJs,
    GoWriter,
    GoReader,
}

impl StrictNotice {
    pub(crate) fn on_api_versions(&mut self, number: usize, api_versions_version: i16) {
        if api_versions_version < 3 && !self.is_given && self.connections.len() < CONNECTIONS_MAX {
            let connection = Connection { api_versions_version, has_joined_group: false, deferred: None };
            self.connections.entry(number).or_insert(connection);
        }
    }

    pub(crate) fn on_auto_created(&mut self, number: usize, creation: AutoCreation<'_>) -> Option<Notice> {
        let connection = self.connections.get_mut(&number);
        let notice = Notice { caller: caller(connection.as_deref(), creation)?, topic: creation.topic.to_owned() };
        match connection {
            Some(connection) if notice.caller == Caller::KafkaJs && creation.is_only_broker => {
                connection.deferred.get_or_insert(notice);
                None
            }
            _ => self.give(notice),
        }
    }

    pub(crate) fn on_produced(&mut self, number: usize) {
        if let Some(connection) = self.connections.get_mut(&number) {
            connection.deferred = None;
        }
    }

    pub(crate) fn on_joined_group(&mut self, number: usize) -> Option<Notice> {
        let connection = self.connections.get_mut(&number)?;
        connection.has_joined_group = true;
        let notice = connection.deferred.take()?;
        self.give(notice)
    }

    pub(crate) fn on_closed(&mut self, number: usize) -> Option<Notice> {
        let notice = self.connections.remove(&number)?.deferred?;
        self.give(notice)
    }

    pub(crate) fn on_stopping(&mut self) -> Option<Notice> {
        let notice = self.connections.values_mut().find_map(|connection| connection.deferred.take())?;
        self.give(notice)
    }

    fn give(&mut self, notice: Notice) -> Option<Notice> {
        (!std::mem::replace(&mut self.is_given, true)).then_some(notice)
    }
}

fn caller(connection: Option<&Connection>, creation: AutoCreation<'_>) -> Option<Caller> {
    let id = creation.client_id;
    match (connection.map(|it| it.api_versions_version), creation.metadata_version) {
        (Some(2), 6) => Some(Caller::KafkaJs),
        // KafkaJS sends ApiVersions only on its first connection.
        (None, version) if id.contains("kafkajs") || version == 6 && id.contains("nestjs") => Some(Caller::KafkaJs),
        (Some(0), 8) => Some(Caller::GoWriter),
        // Outside a group, this is usually DialLeader, which retries.
        (Some(0), 6) if connection?.has_joined_group => Some(Caller::GoReader),
        _ => None,
    }
}

/// Logs a notice that has become due.
pub(crate) fn log(notice: Option<Notice>) {
    if let Some(notice) = notice {
        tracing::info!(target: LOGGER, "{notice}");
    }
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (client, consequence) = match self.caller {
            Caller::KafkaJs => ("KafkaJS", "subscribe() throws"),
            Caller::GoWriter => ("kafka-go", "WriteMessages fails"),
            Caller::GoReader => ("kafka-go", "the reader gets no partitions"),
        };
        write!(
            f,
            "{START}{client} auto-created topic {:?}. Kafka first reports such a topic as unknown, and {consequence}. \
             Use --strict or OTTLA_STRICT=1 to get Kafka's response.",
            self.topic
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OF_KAFKAJS: AutoCreation<'static> =
        AutoCreation { topic: "t", client_id: "shop", metadata_version: 6, is_only_broker: true };

    #[test]
    fn only_callers_that_fail_on_kafka_are_recognised() {
        for (api_versions_version, metadata_version, client_id, is_member, wanted) in [
            (Some(2), 6, "shop", false, Some(Caller::KafkaJs)),
            (None, 6, "nestjs-consumer-server", false, Some(Caller::KafkaJs)),
            (Some(0), 8, "", false, Some(Caller::GoWriter)),
            (Some(0), 6, "shop", true, Some(Caller::GoReader)),
            (Some(0), 6, "shop", false, None),
            (Some(0), 5, "aiokafka", true, None),
            (Some(3), 6, "sarama", false, None),
            (Some(2), 7, "consumer-1", true, None),
            (Some(3), 12, "nestjs-with-librdkafka", false, None),
            (None, 8, "shop", false, None),
        ] {
            let mut state = StrictNotice::default();
            api_versions_version.into_iter().for_each(|version| state.on_api_versions(1, version));
            if is_member {
                state.on_joined_group(1);
            }
            let creation = AutoCreation { topic: "t", client_id, metadata_version, is_only_broker: false };
            assert_eq!(state.on_auto_created(1, creation).map(|it| it.caller), wanted, "{creation:?}");
            assert!(state.on_auto_created(1, creation).is_none());
        }
    }

    #[test]
    fn kafkajs_gets_the_notice_unless_it_produces() {
        let ends: [fn(&mut StrictNotice) -> Option<Notice>; 3] =
            [|it| it.on_joined_group(1), |it| it.on_closed(1), StrictNotice::on_stopping];
        for (end, produces) in ends.into_iter().flat_map(|end| [(end, false), (end, true)]) {
            let mut state = StrictNotice::default();
            state.on_api_versions(1, 2);
            assert!(state.on_auto_created(1, OF_KAFKAJS).is_none());
            state.on_produced(if produces { 1 } else { 2 });
            assert_eq!(end(&mut state).is_none(), produces);
        }
    }
}
