//! Broker sessions, and what a broker may do next (`BrokerHeartbeatManager`, `BrokerHeartbeatTracker`).
//!
//! The active controller keeps this state in memory only. It is rebuilt from the image at activation, and updated by
//! `Controller::replayed`.

use ottla_base::clock::Now;
use ottla_metadata::requests::BrokerHeartbeat;
use std::collections::BTreeMap;

/// A broker's lifecycle state on the controller (Kafka's `BrokerControlState`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BrokerControlState {
    /// The broker leads nothing, and is not shown to clients.
    Fenced,
    Unfenced,
    /// The broker's leaderships are being moved to other brokers.
    ControlledShutdown,
    /// The broker may shut down.
    ShutdownNow,
}

impl BrokerControlState {
    pub(crate) fn is_fenced(self) -> bool {
        matches!(self, BrokerControlState::Fenced | BrokerControlState::ShutdownNow)
    }
}

#[derive(Clone, Debug)]
struct BrokerState {
    fenced: bool,
    metadata_offset: i64,
    /// Offset at which the controlled shutdown began, -1 outside one.
    controlled_shutdown_offset: i64,
}

impl BrokerState {
    fn is_shutting_down(&self) -> bool {
        self.controlled_shutdown_offset >= 0
    }

    fn is_active(&self) -> bool {
        !self.fenced && !self.is_shutting_down()
    }
}

/// Tracks the state and the session of each registered broker.
#[derive(Clone, Debug)]
pub(crate) struct HeartbeatManager {
    session_timeout_ms: u64,
    brokers: BTreeMap<i32, BrokerState>,
    /// The sessions, by broker id and broker epoch.
    sessions: BTreeMap<(i32, i64), Session>,
    /// The epoch in which each broker was last fenced for refusing connections.
    refused: BTreeMap<i32, i64>,
}

#[derive(Clone, Copy, Debug)]
struct Session {
    /// When the session expires.
    ends_ms: u64,
    /// Whether the session was extended because the controller itself was paused.
    is_extended: bool,
}

impl HeartbeatManager {
    pub(crate) fn new(session_timeout_ms: u64) -> HeartbeatManager {
        HeartbeatManager {
            session_timeout_ms,
            brokers: BTreeMap::new(),
            sessions: BTreeMap::new(),
            refused: BTreeMap::new(),
        }
    }

    /// Renews the session of a broker epoch.
    pub(crate) fn contact(&mut self, id: i32, epoch: i64, now: Now) {
        let ends_ms = now.mono_ms.saturating_add(self.session_timeout_ms);
        self.sessions.insert((id, epoch), Session { ends_ms, is_extended: false });
    }

    /// Extends sessions to a third of the timeout from now, after a pause of the controller. Each is extended only
    /// once, so that a controller that is always late still fences.
    pub(crate) fn excuse(&mut self, now: Now) {
        let ends_ms = now.mono_ms.saturating_add(self.session_timeout_ms / 3);
        for contact in self.sessions.values_mut().filter(|contact| !contact.is_extended && contact.ends_ms < ends_ms) {
            *contact = Session { ends_ms, is_extended: true };
        }
    }

    pub(crate) fn has_valid_session(&self, id: i32, epoch: i64, now: Now) -> bool {
        self.sessions.get(&(id, epoch)).is_some_and(|contact| contact.ends_ms >= now.mono_ms)
    }

    /// Whether more than one broker is registered.
    pub(crate) fn has_several(&self) -> bool {
        self.brokers.len() > 1
    }

    /// Returns when the next session expires.
    pub(crate) fn next_deadline_ms(&self) -> Option<u64> {
        self.sessions.values().map(|contact| contact.ends_ms.saturating_add(1)).min()
    }

    /// Removes and returns one expired session.
    pub(crate) fn remove_expired(&mut self, now: Now) -> Option<(i32, i64)> {
        let expired = self.sessions.iter().find(|(_, contact)| contact.ends_ms < now.mono_ms).map(|(key, _)| *key)?;
        self.sessions.remove(&expired);
        Some(expired)
    }

    /// Forgets a broker that is gone or about to register again.
    pub(crate) fn remove(&mut self, id: i32) {
        self.brokers.remove(&id);
    }

    /// Drops a broker's sessions of all epochs but `epoch`.
    pub(crate) fn forget_other_lives(&mut self, id: i32, epoch: i64) {
        self.sessions.retain(|key, _| key.0 != id || key.1 == epoch);
    }

    /// Notes a report that a broker refuses connections. Returns false if this epoch was reported before: the broker is
    /// then alive, and only the route to it is blocked.
    pub(crate) fn believe_refusal(&mut self, id: i32, epoch: i64) -> bool {
        self.refused.insert(id, epoch) != Some(epoch)
    }

    /// Ends the session of a broker epoch, so that a new incarnation can register.
    pub(crate) fn end_session(&mut self, id: i32, epoch: i64) {
        self.sessions.remove(&(id, epoch));
        self.fence(id);
    }

    /// Marks a broker as fenced after its session expired.
    pub(crate) fn fence(&mut self, id: i32) {
        if let Some(broker) = self.brokers.get_mut(&id) {
            broker.fenced = true;
        }
    }

    /// Applies a new or changed registration.
    pub(crate) fn register(&mut self, id: i32, fenced: bool) {
        let metadata_offset = match self.brokers.get(&id) {
            Some(broker) if broker.fenced != fenced => broker.metadata_offset,
            Some(_) => -1,
            None => {
                let state = BrokerState { fenced, metadata_offset: -1, controlled_shutdown_offset: -1 };
                self.brokers.insert(id, state);
                -1
            }
        };
        self.touch(id, fenced, metadata_offset);
    }

    /// Records a heartbeat.
    pub(crate) fn touch(&mut self, id: i32, fenced: bool, metadata_offset: i64) {
        if let Some(broker) = self.brokers.get_mut(&id) {
            broker.fenced = fenced;
            broker.metadata_offset = metadata_offset;
            if fenced {
                // A fenced broker has left controlled shutdown; it stops at its next heartbeat.
                broker.controlled_shutdown_offset = -1;
            }
        }
    }

    /// Notes that a controlled shutdown began with the record at `offset`.
    pub(crate) fn note_shutdown_offset(&mut self, id: i32, offset: i64) {
        if let Some(broker) = self.brokers.get_mut(&id)
            && !broker.fenced
            && broker.controlled_shutdown_offset < 0
        {
            broker.controlled_shutdown_offset = offset;
        }
    }

    /// Returns the lowest metadata offset of the active brokers.
    fn lowest_active_offset(&self) -> i64 {
        self.brokers.values().filter(|b| b.is_active()).map(|b| b.metadata_offset).min().unwrap_or(i64::MAX)
    }

    /// Returns the current and the next state of a broker, or `None` when it has not registered
    /// (`BrokerHeartbeatManager.calculateNextBrokerState`).
    pub(crate) fn next_state(
        &self,
        request: &BrokerHeartbeat,
        registration_offset: i64,
        has_leaderships: impl Fn() -> bool,
    ) -> Option<(BrokerControlState, BrokerControlState)> {
        use BrokerControlState::{ControlledShutdown, Fenced, ShutdownNow, Unfenced};
        let broker = self.brokers.get(&request.broker_id)?;
        let current = match (broker.is_shutting_down(), broker.fenced) {
            (true, _) => ControlledShutdown,
            (false, true) => Fenced,
            (false, false) => Unfenced,
        };
        let next = match current {
            Fenced if request.want_shut_down => ShutdownNow,
            Fenced if !request.want_fence && request.current_metadata_offset >= registration_offset => Unfenced,
            Fenced => Fenced,
            Unfenced if request.want_fence && request.want_shut_down => ShutdownNow,
            Unfenced if request.want_fence => Fenced,
            Unfenced if request.want_shut_down && has_leaderships() => ControlledShutdown,
            Unfenced if request.want_shut_down => ShutdownNow,
            Unfenced => Unfenced,
            // All brokers must know the new leaders before the old one stops.
            ControlledShutdown
                if !has_leaderships() && broker.controlled_shutdown_offset <= self.lowest_active_offset() =>
            {
                ShutdownNow
            }
            ControlledShutdown | ShutdownNow => ControlledShutdown,
        };
        Some((current, next))
    }
}
