//! A request to one controller, and the form in which each kind of controller gets it.
//!
//! | request | Kafka | Ottla |
//! |---|---|---|
//! | a broker's own five requests | Kafka's | Kafka's, with [`OwnFields`] |
//! | a client's request | Envelope | Envelope if the authorizers are alike, else the broker's handler and `PEER` |
//! | a topic that the broker creates | CreateTopics, in an Envelope for a client | `PEER` |
//! | everything else | rejected | `PEER` |
//!
//! Topic creations go to an Ottla controller by `PEER` because its brokers need no permission but CLUSTER_ACTION.
//!
//! Runs in the caller's task. `handle` chooses the controller.

use super::channel::{Channel, ControllerKind, Link};
use super::envelope::{self, Body, Sender};
use super::translation;
use crate::errors::error_of;
use crate::peers::fetched;
use bytes::Bytes;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::METADATA_TOPIC_ID;
use ottla_client::connection::left_until;
use ottla_client::text;
use ottla_controller::wire::{ControllerResponse, OwnFields, Question, VoterRequest};
use ottla_metadata::audit::Requester;
use ottla_metadata::requests::{AlterConfigs, IncrementalAlterConfigs, Request, Response, Via};
use ottla_net::time::Instant;
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::{EnvelopeResponse, FetchRequest};
use std::io;

#[derive(Clone, Copy, Debug)]
pub(super) enum ControllerRequest<'a> {
    /// Asks for a decision, in the name of a client or of this broker.
    Decide(&'a Request, Option<&'a Sender>),
    /// Forwards a client's request. If `is_for_kafka_only` is set, only to a Kafka controller.
    Forward { sender: &'a Sender, body: &'a Body, is_for_kafka_only: bool },
    /// Asks for the offset of the last committed record.
    LastCommitted,
    /// Asks for a change of the voters, in the name of a client.
    ChangeVoters(&'a VoterRequest, Option<&'a Sender>),
    /// Sends a request that only Ottla controllers support.
    Peer(&'a Question),
}

/// A controller's response. An offset is that of the last record that the result depends on; Kafka sends none.
#[derive(Debug)]
pub(super) enum Outcome {
    Decided(Result<Response, ApiError>, Option<i64>),
    /// The body of the response, or the Envelope's error.
    Forwarded(Result<Bytes, KafkaError>, Option<i64>),
    /// This broker must handle the request itself.
    NotForwarded,
    Responded(ControllerResponse),
}

impl ControllerRequest<'_> {
    /// Returns the form for the `PEER` API. A forwarded request has none.
    pub(super) fn question(self) -> Option<Question> {
        match self {
            Self::Decide(request, _) => Some(Question::Decide(request.clone())),
            Self::LastCommitted => Some(Question::Decide(Request::CreateTopics(Default::default()))),
            Self::ChangeVoters(request, _) => Some(Question::ChangeVoters(request.clone())),
            Self::Peer(question) => Some(question.clone()),
            Self::Forward { .. } => None,
        }
    }

    /// Returns the client that accompanies [`Self::question`].
    pub(super) fn requester(self) -> Option<Requester> {
        match self {
            Self::Decide(_, sender) | Self::ChangeVoters(_, sender) => sender.map(Sender::requester),
            _ => None,
        }
    }

    /// Sends the request to the controller that is believed to lead in `epoch`. After an error, it may have been
    /// received or not.
    pub(super) async fn send(
        self,
        channel: &Channel,
        (host, port): (&str, u16),
        epoch: i32,
        deadline: Instant,
    ) -> io::Result<Outcome> {
        loop {
            let mut link = channel.acquire(host, port, deadline).await?;
            let outcome = self.send_on(channel, &mut link, epoch, deadline).await;
            if channel.release(link, outcome.as_ref().err()) {
                return outcome;
            }
        }
    }

    async fn send_on(self, channel: &Channel, link: &mut Link, epoch: i32, deadline: Instant) -> io::Result<Outcome> {
        let is_kafka = matches!(link.kind, ControllerKind::Kafka(_));
        let accepts_envelopes = is_kafka || link.kind == ControllerKind::Ottla { has_same_authorizer: true };
        match self {
            Self::Forward { sender, body, is_for_kafka_only }
                if is_kafka || accepts_envelopes && !is_for_kafka_only =>
            {
                let (response, own_fields) = send_in_envelope(link, sender, body, deadline).await?;
                Ok(Outcome::Forwarded(response, own_fields.offset))
            }
            Self::Decide(request, _) if translation::is_brokers_own(request) => {
                decide(link, request, None, deadline).await
            }
            // An Envelope cannot say that a request has come through a controller listener.
            Self::Decide(
                request @ (Request::IncrementalAlterConfigs(IncrementalAlterConfigs { via: Via::Broker, .. })
                | Request::AlterConfigs(AlterConfigs { via: Via::Broker, .. })),
                Some(sender),
            ) if accepts_envelopes => decide(link, request, Some(sender), deadline).await,
            Self::Decide(request, sender) if is_kafka => decide(link, request, sender, deadline).await,
            Self::LastCommitted if is_kafka => high_watermark(link, channel.cluster_id(), epoch, deadline).await,
            Self::ChangeVoters(..) | Self::Peer(_) if is_kafka => Ok(unsupported_by_kafka()),
            _ => match self.question() {
                Some(question) => {
                    channel.ask_on(link, &question, self.requester().as_ref(), deadline).await.map(Outcome::of)
                }
                None => Ok(Outcome::NotForwarded),
            },
        }
    }
}

impl Outcome {
    pub(super) fn of(response: ControllerResponse) -> Self {
        match response {
            ControllerResponse::Decided((result, offset)) => Self::Decided(result, Some(offset)),
            other => Self::Responded(other),
        }
    }

    /// Whether the controller is not the active one, so that another has to be asked.
    pub(crate) fn is_not_controller(&self) -> bool {
        match self {
            Self::Decided(Err(ApiError { error, .. }), _) | Self::Forwarded(Err(error), _) => {
                *error == KafkaError::NotController
            }
            Self::Responded(ControllerResponse::VotersChanged(Err(error))) => {
                error.error == KafkaError::NotLeaderOrFollower
            }
            other => matches!(other, Self::Responded(ControllerResponse::NoController)),
        }
    }
}

fn unsupported_by_kafka() -> Outcome {
    let why = "This needs Ottla's controllers, and the cluster has those of Apache Kafka.";
    Outcome::Decided(Err(ApiError::new(KafkaError::UnsupportedVersion, why)), Some(-1))
}

async fn decide(link: &mut Link, request: &Request, sender: Option<&Sender>, deadline: Instant) -> io::Result<Outcome> {
    let timeout_ms = i32::try_from(left_until(deadline).as_millis()).unwrap_or(i32::MAX);
    let kafka_apis: &[_] = if let ControllerKind::Kafka(apis) = &link.kind { apis } else { &[] };
    let Some((body, own)) = translation::encode(request, timeout_ms, kafka_apis).transpose()? else {
        return Ok(unsupported_by_kafka());
    };
    let (response, own_fields) = match sender {
        Some(sender) => send_in_envelope(link, sender, &body, deadline).await?,
        None => link.call(&body, &own, deadline).await.map(|(response, own_fields)| (Ok(response), own_fields))?,
    };
    let decided = match response {
        Ok(response) => translation::decode(request, &body, response, &own_fields)?,
        Err(error) => Err(ApiError::bare(error)),
    };
    Ok(Outcome::Decided(decided.map_err(|error| ApiError { message: own_fields.message, ..error }), own_fields.offset))
}

async fn send_in_envelope(
    link: &mut Link,
    sender: &Sender,
    body: &Body,
    deadline: Instant,
) -> io::Result<(Result<Bytes, KafkaError>, OwnFields)> {
    let wrapped = translation::body(&envelope::wrap(sender, body).map_err(io::Error::other)?, 0)?;
    let (response, own_fields) = link.call(&wrapped, &OwnFields::default(), deadline).await?;
    let response: EnvelopeResponse = translation::read(&wrapped, response)?;
    let reply = match (error_of(response.error_code), response.response_data) {
        (KafkaError::None, Some(data)) => envelope::unwrap(body, &data).map_err(|_| KafkaError::UnknownServerError),
        (error @ (KafkaError::NotController | KafkaError::UnsupportedVersion | KafkaError::RequestTimedOut), _) => {
            Err(error)
        }
        // As in Kafka, the client is not told what is wrong between nodes.
        (error, _) => {
            tracing::warn!(
                "The active controller rejected a client request that this broker forwarded: {}. The client gets \
                 UNKNOWN_SERVER_ERROR. Check the controller's log, and that this broker's principal has the \
                 CLUSTER_ACTION permission.",
                error.name()
            );
            Err(KafkaError::UnknownServerError)
        }
    };
    Ok((reply, own_fields))
}

/// Kafka responds after the commit, so its high watermark covers every request that it has responded to. A Fetch beyond
/// the log end returns the high watermark immediately, without records.
async fn high_watermark(link: &mut Link, cluster_id: &str, epoch: i32, deadline: Instant) -> io::Result<Outcome> {
    let partition = FetchPartition::default().with_current_leader_epoch(epoch).with_last_fetched_epoch(epoch);
    let topic = FetchTopic::default().with_topic_id(METADATA_TOPIC_ID);
    let topic = topic.with_partitions(vec![partition.with_fetch_offset(i64::MAX)]);
    let request = FetchRequest::default().with_cluster_id(Some(text(cluster_id))).with_topics(vec![topic]);
    let mut response = fetched::fetch(&mut link.connection, &request.with_max_bytes(1), left_until(deadline)).await?;
    // A new leader has no high watermark until a record of its epoch is committed.
    Ok(match response.partitions.pop().filter(|it| it.error == 0 && it.high_watermark > 0) {
        Some(partition) => Outcome::Decided(Ok(Response::Done), Some(partition.high_watermark - 1)),
        None => Outcome::Responded(ControllerResponse::NoController),
    })
}
