//! How a controller without a vote, or without a leader, finds its quorum: it greets another controller with its own id
//! and endpoints, and the response names the leader.
//!
//! Owner: a task of the control runtime, for as long as the controller runs. In a static quorum all voters know each
//! other, and only one without metadata greets: it has lost its disk, or is about to bootstrap a quorum.

use super::channel::Channel;
use super::inbox::ControllerInbox;
use ottla_controller::wire::{ControllerResponse, Greeting, Question, QuorumLeader};
use ottla_net::time::{self, Instant};
use std::time::Duration;
use tokio::sync::watch;

/// The pause before the leader is greeted again. It may have been replaced or restarted meanwhile.
const GREETING_INTERVAL: Duration = Duration::from_secs(1);
/// The pause before another controller is asked who leads.
const RETRY: Duration = Duration::from_millis(50);

/// The state that a controller's thread shares with the task that looks for the leader.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DiscoveryState {
    /// Whether discovery must run: the controller has no vote, knows of no leader, or is recorded with other endpoints.
    pub is_needed: bool,
    /// Where other voters listen.
    pub others: Vec<(String, u16)>,
}

/// Greets the leader, or the other controllers in turn, for as long as discovery is needed. Each has `limit` to
/// respond.
pub(crate) async fn discover_leader(
    greeting: Greeting,
    bootstrap_servers: Vec<(String, u16)>,
    questions: Channel,
    limit: Duration,
    mut discovery: watch::Receiver<DiscoveryState>,
    controller: ControllerInbox,
) {
    let mut leader: Option<(String, u16)> = None;
    let mut next = 0;
    // The loop ends with the controller's thread.
    while discovery.wait_for(|discovery| discovery.is_needed).await.is_ok() {
        let others: Vec<_> = discovery.borrow().others.iter().chain(&bootstrap_servers).cloned().collect();
        let asked = leader.take().or_else(|| others.get(next % others.len().max(1)).cloned());
        next += 1;
        let Some((host, port)) = asked else {
            time::sleep(GREETING_INTERVAL).await;
            continue;
        };
        let question = Question::Greet(greeting.clone());
        let pause = match questions.ask(&host, port, &question, Instant::now() + limit).await {
            Ok(ControllerResponse::Leader(known)) => {
                leader = address_of(&known).filter(|_| known.id != greeting.voter.id);
                let is_there = leader.as_ref() == Some(&(host, port));
                if leader.is_some() {
                    controller.leader_found(known);
                }
                if is_there { GREETING_INTERVAL } else { RETRY }
            }
            Ok(_) => RETRY,
            Err(error) => {
                tracing::debug!(%error, "the controller at {host}:{port} does not answer");
                RETRY
            }
        };
        time::sleep(pause).await;
    }
}

fn address_of(leader: &QuorumLeader) -> Option<(String, u16)> {
    leader.endpoints.first().map(|(_, host, port)| (host.clone(), *port))
}
