//! Tries the actions of one planned fault until one is possible, and records it.

use crate::request::context::RequestContext;
use crate::telemetry::request_log::{RESOURCE_BYTES_MAX, shortened};
use crate::testing::state::chaos::Chaos;
use crate::testing::state::controls::{Effect, Fault};
use crate::testing::state::faults::Tap;
use crate::testing::state::leader_move::LeaderMove;
use ottla_chaos::{Action, Injected, Planned, Sender, Trigger};
use std::sync::Arc;
use std::time::Duration;

/// How long a request waits for the controller to move a leader.
const MOVE_TIMEOUT: Duration = Duration::from_secs(2);

/// A client's request on a node with `--chaos`.
#[derive(Clone, Copy)]
pub(crate) struct UnderChaos<'a> {
    pub(super) context: &'a RequestContext,
    pub(super) chaos: &'a Chaos,
    tap: &'a Tap,
}

impl<'a> UnderChaos<'a> {
    /// Returns `None` without chaos, and for the requests of nodes.
    #[inline]
    pub(crate) fn of(context: &'a RequestContext) -> Option<UnderChaos<'a>> {
        let tap = context.tap.as_deref()?;
        let chaos = context.node().testing.controls.as_ref()?.chaos.as_ref()?;
        (!context.connection.is_own && !context.connection.is_of_node()).then_some(UnderChaos { context, chaos, tap })
    }

    pub(super) fn client_id(self) -> String {
        shortened(self.context.client_id())
    }

    pub(super) fn now_ms(self) -> i64 {
        self.context.node().clock.now().wall_ms
    }

    /// Counts the request, and returns its fault if one is due.
    pub(super) fn attempt(self, trigger: Trigger, resource: &str) -> Option<Attempt<'a>> {
        if !self.claim(resource) {
            return None;
        }
        let now_ms = self.context.node().clock.now().mono_ms;
        let Planned { actions, delay_ms } =
            self.chaos.planner.lock().on_request(trigger, resource, &self.client_id(), now_ms)?;
        let (resource, actions) = (resource.to_owned(), actions.into_iter());
        Some(Attempt { request: self, trigger, resource, actions, delay_ms, is_planned: true })
    }

    /// Returns a fault that every seed injects. The planner does not count it.
    pub(super) fn unplanned(self, trigger: Trigger, resource: &str, action: Action) -> Option<Attempt<'a>> {
        let (resource, actions) = (self.claim(resource).then(|| resource.to_owned())?, vec![action].into_iter());
        Some(Attempt { request: self, trigger, resource, actions, delay_ms: 0, is_planned: false })
    }

    fn claim(self, resource: &str) -> bool {
        resource.len() <= RESOURCE_BYTES_MAX && !self.context.may_be_hit() && self.tap.claim_for_chaos()
    }
}

/// The methods that carry out an action return its outcome for the report, or `None` if the action is not possible.
pub(super) struct Attempt<'a> {
    request: UnderChaos<'a>,
    trigger: Trigger,
    resource: String,
    actions: std::vec::IntoIter<Action>,
    delay_ms: u64,
    is_planned: bool,
}

impl Attempt<'_> {
    /// Returns the next action to try. If none is left, the fault moves to the next request.
    pub(super) fn next_action(&mut self) -> Option<Action> {
        let context = self.request.context;
        let software = context.connection.software.get().map_or("", |(name, _)| name);
        let sender = Sender { software, correlation_id: context.header.correlation_id };
        let next = self.actions.find(|action| sender.recovers_from(context.version(), self.trigger, *action));
        if next.is_none() && self.is_planned {
            self.request.chaos.planner.lock().postpone(self.trigger, &self.resource);
        }
        next
    }

    /// Carries out an action that affects only this request.
    pub(super) fn affect_request(&self, action: Action) -> Option<String> {
        let (effect, outcome) = match action {
            Action::LoseResponse => (Effect::LoseReply, "it was processed, but the response was lost".to_owned()),
            Action::Disconnect => (Effect::Disconnect, "the connection was closed".to_owned()),
            Action::Error(error) => (Effect::Error(error), format!("it failed with {}", error.name())),
            Action::Delay => {
                let delay = Duration::from_millis(self.delay_ms);
                (Effect::Delay(delay), format!("the response was delayed by {} ms", self.delay_ms))
            }
            _ => return None,
        };
        self.request.tap.0.lock().hit = Some(Arc::new(Fault::of_chaos(effect)));
        Some(outcome)
    }

    pub(super) async fn move_leader(&self, topic: &str, index: i32) -> Option<String> {
        Some(format!("the leader of partition {index} moved to node {}", self.hand_over(topic, index).await?))
    }

    pub(super) async fn move_coordinator(&self, topic: &str, index: Option<i32>) -> Option<String> {
        Some(format!("the coordinator moved to node {}", self.hand_over(topic, index?).await?))
    }

    /// Moves a partition that this node leads, and returns its new leader.
    async fn hand_over(&self, topic: &str, index: i32) -> Option<i32> {
        let node = self.request.context.node();
        let planned = LeaderMove::plan(&node.metadata.image_full(), topic, index, None);
        let planned = planned.filter(|it| it.from == node.id)?;
        planned.run(&node.controller, MOVE_TIMEOUT).await.ok().map(|()| planned.to)
    }

    pub(super) fn record(self, action: Action, outcome: String) {
        let UnderChaos { context, chaos, .. } = self.request;
        let fault = Injected {
            kind: action.kind(),
            api: ottla_protocol::api::Api::of(context.header.api_key).map_or("", |api| api.name).to_owned(),
            client_id: self.request.client_id(),
            resource: self.trigger.resource(&self.resource),
            outcome,
        };
        tracing::info!("Chaos injected {fault}");
        let now = context.node().clock.now();
        if self.is_planned {
            chaos.planner.lock().on_injected(self.trigger, &fault.client_id, now.mono_ms);
        }
        chaos.recorder.lock().on_injected(fault, now.wall_ms);
    }
}
