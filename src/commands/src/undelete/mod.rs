//! `ottla undelete`: lists the deleted topics that a cluster keeps, brings one back, or erases it.
//!
//! Any broker does the work for a request, which can be repeated after a failure. `report` words the responses.
//!
//! Invariant: the command gives up a transaction only after it has waited for the outcome.

mod report;

use crate::doctor::text::printable;
use crate::own_command;
use bytes::BytesMut;
use ottla_base::errors::{ApiError, KafkaError};
use ottla_base::ids::Uuid;
use ottla_client::{Client, Error, Result, To};
use ottla_controller::wire;
use ottla_kafka_tools::{errln, outln};
use ottla_metadata::requests::undelete::{Missing, Restored, TAG, Undelete, UndeleteRequest, UndeleteResponse};
use ottla_net::time::{self, Instant};
use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Duration;

const NAME: &str = "undelete";
/// The exit code when something is missing, and nothing was restored.
const INCOMPLETE: u8 = 3;
/// A broker may have to wait for the controller, and for other brokers to recover their logs.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);
/// The pause between attempts doubles, because each one counts against the quota of mutations.
const PAUSE_FIRST: Duration = Duration::from_millis(250);
const PAUSE_MAX: Duration = Duration::from_secs(8);

#[derive(Clone, Debug)]
pub struct Options {
    pub bootstrap_server: String,
    pub command_config: Option<String>,
    pub action: Action,
}

#[derive(Clone, Debug)]
pub enum Action {
    /// Lists all deleted topics, or those of one name.
    List(Option<String>),
    Undelete {
        wanted: Undelete,
        /// How long to wait for the outcomes of open transactions.
        wait: Duration,
    },
    /// Erases the deleted topic with this id, or else all of this name.
    Purge { topic: String, id: Option<Uuid> },
}

/// Runs the command to its end. Precondition: the caller is not inside a tokio runtime.
pub fn run(options: &Options) -> ExitCode {
    own_command::run(NAME, main(options))
}

async fn main(options: &Options) -> Result<u8> {
    let warn = |_: &str, text: &str| own_command::warn_once(NAME, text);
    let client = own_command::connect(NAME, &options.bootstrap_server, options.command_config.as_deref(), warn).await?;
    let (topic, response) = match &options.action {
        Action::List(topic) => (topic.as_ref(), ask(&client, &UndeleteRequest::List).await?),
        Action::Undelete { wanted, wait } => (Some(&wanted.topic), undelete(&client, wanted, *wait).await?),
        Action::Purge { topic, id } => {
            (Some(topic), ask(&client, &UndeleteRequest::Purge { topic: topic.clone(), id: *id }).await?)
        }
    };
    let (lines, code) = match response {
        UndeleteResponse::Listed(mut all) => {
            all.retain(|it| topic.is_none_or(|topic| it.deletion.name == *topic));
            (report::list(&all), 0)
        }
        UndeleteResponse::Restored(restored) => {
            let mut lines = report::restored(&restored);
            // The topic is back, so a failure of the list is none of the command.
            if let Action::Undelete { wanted: Undelete { topic, id: None, .. }, .. } = &options.action
                && let Ok(UndeleteResponse::Listed(all)) = ask(&client, &UndeleteRequest::List).await
            {
                lines.extend(report::others(topic, restored.replaced, &all));
            }
            (lines, 0)
        }
        UndeleteResponse::Incomplete(missing) => (report::incomplete(&missing), INCOMPLETE),
        UndeleteResponse::Purged { ids, .. } if ids.is_empty() => {
            return Err(Error::kafka("nothing was erased, because somebody has just undeleted the topic"));
        }
        UndeleteResponse::Purged { ids, pending_brokers } => (report::purged(&ids, &pending_brokers), 0),
    };
    for line in lines {
        outln!("{}", printable(&line));
    }
    Ok(code)
}

async fn undelete(client: &Client, wanted: &Undelete, wait: Duration) -> Result<UndeleteResponse> {
    let request = |allows_partial| UndeleteRequest::Undelete(Undelete { allows_partial, ..wanted.clone() });
    let (deadline, mut pause) = (Instant::now() + wait, PAUSE_FIRST);
    loop {
        let response = ask(client, &request(false)).await?;
        let UndeleteResponse::Incomplete(missing) = &response else { return Ok(response) };
        if Instant::now() >= deadline || !is_worth_waiting(missing, wanted.allows_partial) {
            if !wanted.allows_partial {
                return Ok(response);
            }
            let mut response = ask(client, &request(true)).await?;
            // If a broker's response was lost, the next one finds the topic, and does not know what was given up.
            if let UndeleteResponse::Restored(Restored { given_up, .. }) = &mut response
                && given_up.is_empty()
            {
                given_up.clone_from(missing);
            }
            return Ok(response);
        }
        if pause == PAUSE_FIRST {
            errln!("Waiting up to {} s for transactions that were open at the deletion.", wait.as_secs());
        }
        time::sleep_until(deadline.min(Instant::now() + pause)).await;
        pause = PAUSE_MAX.min(pause * 2);
    }
}

/// Whether the outcome of a transaction may still arrive, and would change what is restored.
fn is_worth_waiting(missing: &[Missing], allows_partial: bool) -> bool {
    // The open transactions of an incomplete log are aborted, whatever their outcome is.
    let incomplete = BTreeSet::from_iter(missing.iter().filter_map(|it| match it {
        Missing::Log { partition, .. } => Some(partition),
        _ => None,
    }));
    let may_end =
        |it: &Missing| matches!(it, Missing::Transaction { partition, .. } if !incomplete.contains(partition));
    let prevents = |it: &Missing| !may_end(it) && (!allows_partial || matches!(it, Missing::Expired { .. }));
    missing.iter().any(may_end) && !missing.iter().any(prevents)
}

/// Sends the request to one broker after the other, until one serves it. A broker may have failed, or run a release
/// without this command.
async fn ask(client: &Client, request: &UndeleteRequest) -> Result<UndeleteResponse> {
    use KafkaError::{BrokerNotAvailable, NetworkException, NotController, RequestTimedOut};
    let mut body = BytesMut::from(&[TAG][..]);
    wire::encode(request, &mut body).map_err(Error::kafka)?;
    let (mut unserved, mut silent) = (None, None);
    for broker in client.nodes(NAME).await? {
        let call = client.call(NAME, To::Node(broker.id)).timeout(RESPONSE_TIMEOUT).once();
        let response = match call.send_own(&body).await {
            Ok(response) => response,
            Err(error) if error.is_of_authentication() => return Err(error),
            Err(error) => {
                silent = Some(error);
                continue;
            }
        };
        let unreadable = |why| Error::kafka(format!("the response of broker {} cannot be read: {why}", broker.id));
        let ApiError { error, message } = match wire::decode(&response).map_err(unreadable)? {
            Ok(response) => return Ok(response),
            Err(error) => error,
        };
        let text = printable(message.as_deref().unwrap_or(error.default_message()));
        let advice = if error == KafkaError::TopicAlreadyExists { report::NAME_TAKEN } else { "" };
        let failure = Error::with(error.code(), format!("{text}{advice}"));
        if !matches!(error, BrokerNotAvailable | NetworkException | NotController | RequestTimedOut) {
            return Err(failure);
        }
        unserved = Some(failure);
    }
    let (text, cause) = match unserved {
        Some(_) => ("no broker has confirmed the request. It is safe to run the command again", unserved),
        None => ("no broker responds. They may have stopped, or run Apache Kafka or an earlier release", silent),
    };
    Err(Error { cause: cause.map(Box::new), ..Error::kafka(text) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_waits_only_for_an_outcome_that_matters() {
        let open = || Missing::Transaction { partition: 0, producer_id: 7, first_offset: 3 };
        let log = |partition| Missing::Log { partition, down: vec![2], without_log: vec![], offline: vec![], lost: 0 };
        // Without and with --partial.
        let cases = [
            (vec![open()], [true, true]),
            (vec![open(), log(1)], [false, true]),
            (vec![open(), log(0)], [false, false]),
            (
                vec![open(), Missing::Expired { partition: 1, loss: Default::default(), settings: vec![] }],
                [false, false],
            ),
            (vec![log(0)], [false, false]),
        ];
        for (missing, waits) in cases {
            assert_eq!([false, true].map(|partial| is_worth_waiting(&missing, partial)), waits, "{missing:?}");
        }
    }
}
