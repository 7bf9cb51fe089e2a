//! What one controller is asked, and how each kind of controller is spoken to.
//!
//! | what | Kafka | Ottla | earlier Ottla |
//! |---|---|---|---|
//! | a broker's own five requests | Kafka's | Kafka's, with [`OwnFields`] | `PEER` |
//! | a client's request | Envelope | Envelope, if the authorizers are alike | the broker's handler, then `PEER` |
//! | a topic that the broker makes | CreateTopics, in an Envelope for a client | `PEER` | `PEER` |
//! | everything else | refused | `PEER` | `PEER` |
//!
//! Topics go to an Ottla by `PEER` because its brokers need no right but CLUSTER_ACTION.
//!
//! Runs in the task that asks. `handle` chooses the controller.

use super::channel::{Channel, Kind, Link};
use super::envelope::{self, Body, Sender};
use super::translation;
use crate::client::connection::left_until;
use crate::client::fetched;
use crate::time::Instant;
use bytes::Bytes;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::METADATA_TOPIC_ID;
use ottla_client::text;
use ottla_controller::wire::{Answer, OwnFields, Question};
use ottla_metadata::requests::{Request, Response};
use ottla_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_protocol::messages::{EnvelopeResponse, FetchRequest};
use std::io;

#[derive(Clone, Copy, Debug)]
pub(super) enum Errand<'a> {
    /// To decide, in the name of a client or of this broker.
    Decide(&'a Request, Option<&'a Sender>),
    /// To answer a client's request. With `is_for_kafka_only` an Ottla is not asked.
    Forward { sender: &'a Sender, body: &'a Body, is_for_kafka_only: bool },
    /// The offset of the last record that is committed.
    LastCommitted,
    /// What only an Ottla is asked.
    Ask(&'a Question),
}

/// What has come of an errand. An offset is that of the last record that the result depends on. Kafka tells none.
#[derive(Debug)]
pub(super) enum Outcome {
    Decided(Result<Response, ApiError>, Option<i64>),
    /// The body of the response, or the Envelope's error.
    Forwarded(Result<Bytes, KafkaError>, Option<i64>),
    /// This broker's handler is to answer the client.
    NotForwarded,
    Answered(Answer),
}

impl Errand<'_> {
    /// As a question to an Ottla; `None` for what is to be forwarded.
    pub fn question(self) -> Option<Question> {
        match self {
            Errand::Decide(request, _) => Some(Question::Decide(request.clone())),
            Errand::LastCommitted => Some(Question::Decide(Request::CreateTopics(Default::default()))),
            Errand::Ask(question) => Some(question.clone()),
            Errand::Forward { .. } => None,
        }
    }

    /// Asks the controller at an address, which leads in `epoch` as far as is known. After an error, the request may
    /// have been received or not.
    pub async fn run(self, channel: &Channel, at: (&str, u16), epoch: i32, deadline: Instant) -> io::Result<Outcome> {
        loop {
            let mut link = channel.link(at.0, at.1, deadline).await?;
            let outcome = self.run_on(channel, &mut link, epoch, deadline).await;
            if channel.settle(link, outcome.as_ref().err()) {
                return outcome;
            }
        }
    }

    async fn run_on(self, channel: &Channel, link: &mut Link, epoch: i32, deadline: Instant) -> io::Result<Outcome> {
        let is_kafka = matches!(link.kind, Kind::Kafka(_));
        let takes_clients = is_kafka || link.kind == Kind::Ottla { has_same_authorizer: true };
        match self {
            Errand::Forward { sender, body, is_for_kafka_only } if is_kafka || takes_clients && !is_for_kafka_only => {
                let (response, told) = in_envelope(link, sender, body, deadline).await?;
                Ok(Outcome::Forwarded(response, told.offset))
            }
            Errand::Decide(request, _) if translation::is_of_broker(request) && link.kind != Kind::EarlierOttla => {
                decide(link, request, None, deadline).await
            }
            Errand::Decide(
                request @ (Request::IncrementalAlterConfigs(_) | Request::AlterConfigs(_)),
                Some(sender),
            ) if takes_clients => decide(link, request, Some(sender), deadline).await,
            Errand::Decide(request, sender) if is_kafka => decide(link, request, sender, deadline).await,
            Errand::LastCommitted if is_kafka => high_watermark(link, channel.cluster_id(), epoch, deadline).await,
            Errand::Ask(_) if is_kafka => Ok(only_of_ottla()),
            _ => match self.question() {
                Some(question) => channel.ask_on(link, &question, deadline).await.map(Outcome::of),
                None => Ok(Outcome::NotForwarded),
            },
        }
    }
}

impl Outcome {
    pub fn of(answer: Answer) -> Outcome {
        match answer {
            Answer::Decided((result, offset)) => Outcome::Decided(result, Some(offset)),
            other => Outcome::Answered(other),
        }
    }

    /// Whether another controller has to be asked.
    pub fn is_of_inactive(&self) -> bool {
        match self {
            Outcome::Decided(Err(ApiError { error, .. }), _) | Outcome::Forwarded(Err(error), _) => {
                *error == KafkaError::NotController
            }
            Outcome::Answered(Answer::VotersChanged(Err(error))) => error.error == KafkaError::NotLeaderOrFollower,
            other => matches!(other, Outcome::Answered(Answer::NoController)),
        }
    }
}

fn only_of_ottla() -> Outcome {
    let why = "This needs Ottla's controllers, and the cluster has those of Apache Kafka.";
    Outcome::Decided(Err(ApiError::new(KafkaError::UnsupportedVersion, why)), Some(-1))
}

async fn decide(link: &mut Link, request: &Request, sender: Option<&Sender>, deadline: Instant) -> io::Result<Outcome> {
    let timeout_ms = i32::try_from(left_until(deadline).as_millis()).unwrap_or(i32::MAX);
    let of_kafka: &[_] = if let Kind::Kafka(apis) = &link.kind { apis } else { &[] };
    let Some((body, own)) = translation::encode(request, timeout_ms, of_kafka).transpose()? else {
        return Ok(only_of_ottla());
    };
    let (response, told) = match sender {
        Some(sender) => in_envelope(link, sender, &body, deadline).await?,
        None => link.call(&body, &own, deadline).await.map(|(response, told)| (Ok(response), told))?,
    };
    let decided = match response {
        Ok(response) => translation::decode(request, &body, response, &told)?,
        Err(error) => Err(ApiError::bare(error)),
    };
    Ok(Outcome::Decided(decided.map_err(|error| ApiError { message: told.message, ..error }), told.offset))
}

async fn in_envelope(
    link: &mut Link,
    sender: &Sender,
    body: &Body,
    deadline: Instant,
) -> io::Result<(Result<Bytes, KafkaError>, OwnFields)> {
    let wrapped = translation::body(&envelope::wrap(sender, body).map_err(io::Error::other)?, 0)?;
    let (response, told) = link.call(&wrapped, &OwnFields::default(), deadline).await?;
    let response: EnvelopeResponse = translation::read(&wrapped, response)?;
    let answer = match (translation::error_of(response.error_code), response.response_data) {
        (KafkaError::None, Some(data)) => envelope::unwrap(body, &data).map_err(|_| KafkaError::UnknownServerError),
        (error @ (KafkaError::NotController | KafkaError::UnsupportedVersion | KafkaError::RequestTimedOut), _) => {
            Err(error)
        }
        // As in Kafka, the client is not told what is wrong between nodes.
        (error, _) => {
            tracing::warn!("The controller refuses a request that this broker hands on: {}", error.name());
            Err(KafkaError::UnknownServerError)
        }
    };
    Ok((answer, told))
}

/// Kafka answers after the commit, so its high watermark is beyond all that it has answered. A Fetch from beyond the
/// log's end gets it at once, without records.
async fn high_watermark(link: &mut Link, cluster_id: &str, epoch: i32, deadline: Instant) -> io::Result<Outcome> {
    let partition = FetchPartition::default().with_current_leader_epoch(epoch).with_last_fetched_epoch(epoch);
    let topic = FetchTopic::default().with_topic_id(METADATA_TOPIC_ID);
    let topic = topic.with_partitions(vec![partition.with_fetch_offset(i64::MAX)]);
    let request = FetchRequest::default().with_cluster_id(Some(text(cluster_id))).with_topics(vec![topic]);
    let mut response = fetched::fetch(&mut link.connection, &request.with_max_bytes(1), left_until(deadline)).await?;
    // A new leader has none until a record of its epoch is committed.
    Ok(match response.partitions.pop().filter(|it| it.error == 0 && it.high_watermark > 0) {
        Some(partition) => Outcome::Decided(Ok(Response::Done), Some(partition.high_watermark - 1)),
        None => Outcome::Answered(Answer::NoController),
    })
}
