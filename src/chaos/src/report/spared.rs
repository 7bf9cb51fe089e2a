//! Finds the groups to which chaos delivered no record twice, and the reasons.

use super::Period;
use crate::deliveries::Deliveries;
use crate::history::{GroupState, Spared, Stamp};
use crate::kinds::{Kind, Kinds};
use std::collections::BTreeMap;

/// Returns the reason for each group that was active in the period, unless it is known to have been hit.
pub(super) fn reasons<'a>(deliveries: &Deliveries<'a>, kinds: Kinds, period: Period) -> BTreeMap<&'a str, Spared> {
    // A group whose coordinator has moved has a state on several nodes.
    let mut groups = BTreeMap::<&str, Vec<(&GroupState, Stamp)>>::new();
    for &node in &deliveries.nodes {
        let since = period.start(node);
        for (name, state) in node.groups.iter().filter(|(_, state)| state.seen_at > since) {
            groups.entry(name).or_default().push((state, since));
        }
    }
    // Groups of other protocols, such as Kafka Connect's workers, only send heartbeats.
    let consumes = |it: &GroupState| it.rebalanced_at.max(it.committed_at) > 0 || it.spared == Some(Spared::LocksKept);
    groups.retain(|_, states| states.iter().any(|(state, _)| consumes(state)));
    let reason = |name: &str, states: &[(&GroupState, Stamp)]| {
        let &(latest, since) = states.iter().max_by_key(|(state, _)| state.seen_at)?;
        let resumptions = deliveries.resumptions(name, 0..Stamp::MAX);
        let has_received = || {
            let mut readings = resumptions
                .iter()
                .flat_map(|&it| deliveries.readings(&it.partition, &it.client_id, it.at.max(since)..Stamp::MAX));
            readings.any(|it| it.received_end.is_some())
        };
        Some(match latest.spared {
            _ if states.iter().any(|(state, since)| state.locks_expired_at > *since) => return None,
            Some(reason @ (Spared::NoMember | Spared::LocksKept)) if latest.rebalanced_at == 0 => reason,
            _ if !kinds.contains(Kind::Evict) => Spared::KindNotChosen,
            _ if deliveries.nodes.iter().any(|node| node.forgotten_until > latest.formed_at.max(since)) => {
                Spared::Forgotten
            }
            // No fetch can be attributed to such a group, so it may well have received records.
            _ if resumptions.is_empty() => Spared::OwnOffsets,
            _ if states.iter().any(|(state, since)| state.evicted_at > *since) => Spared::NotReadAgain,
            _ if !has_received() => Spared::NoRecords,
            reason => reason.unwrap_or(Spared::NoOpportunity),
        })
    };
    groups.into_iter().filter_map(|(name, states)| Some((name, reason(name, &states)?))).collect()
}

pub(super) fn explanation(reason: Spared) -> &'static str {
    match reason {
        Spared::NotReadAgain => {
            "Evicted, but did not fetch the records again (keep polling until the offsets are committed)"
        }
        Spared::NoOpportunity => {
            "Sent no request at which an eviction would repeat records (keep polling until the offsets are committed)"
        }
        Spared::SharedClientId => {
            "One client id began at several offsets, so an eviction could skip records (give each consumer its own client.id)"
        }
        Spared::UnknownStart => {
            "A partition's start was unknown, so an eviction could skip records (poll for longer, or commit in every partition)"
        }
        Spared::OwnOffsets => "Never read the committed offsets, so either chose their own or had no partition",
        Spared::NoMember => {
            "Committed without joining, so there was no member to evict (restart the consumer in your test)"
        }
        Spared::OwnFault => "A fault that the test has set applied to the requests",
        Spared::LocksKept => "No lock expired, which needs the kind share-lock",
        Spared::KindNotChosen => "The kind evict is not enabled",
        Spared::NoRecords => "Received no records",
        Spared::Forgotten => "Unknown, because the broker has dropped that part of its history",
    }
}
