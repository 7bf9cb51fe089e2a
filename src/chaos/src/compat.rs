//! Released methods that Ottla no longer calls. They keep their paths and signatures.

use crate::clients::Sender;
use crate::groups::{Groups, Topic};
use crate::recorder::Recorder;
use crate::trigger::{Action, Trigger};
use ottla_diagnostics::TopicPartition;

impl Sender<'_> {
    #[deprecated(note = "it does not know the clients that send no software name")]
    #[doc(hidden)]
    pub fn recovers_from(self, trigger: Trigger, action: Action) -> bool {
        self.named_client_recovers(trigger, action)
    }
}

impl Recorder {
    /// Notes that a client has asked for a group's offset, without saying which offset it got.
    #[deprecated(note = "evictions also need the offset that the client has read")]
    #[doc(hidden)]
    pub fn on_offset_fetched(&mut self, group: &str, client_id: &str, partition: TopicPartition, now_ms: i64) {
        self.on_resuming(group, client_id, (partition, None), now_ms);
    }
}

/// These guess a group's reset policy from the requests at one node. The broker uses `evictions` instead.
impl Groups {
    /// Notes one partition of a ListOffsets request.
    #[deprecated(note = "the broker decides on evictions from the `History` of all nodes")]
    #[doc(hidden)]
    pub fn on_offset_listed(&mut self, client_id: &str, topic: &str, is_earliest: bool) {
        if let Some(reset) = self.resetting.get_mut(&(client_id.into(), topic.into())) {
            reset.earliest_surplus += if is_earliest { 1 } else { -1 };
            reset.is_last_earliest = is_earliest;
        }
    }

    #[deprecated(note = "the broker decides on evictions from the `History` of all nodes")]
    #[doc(hidden)]
    pub fn on_fetched(&mut self, client_id: &str, topic: &str, has_records: bool) {
        let key = (client_id.to_owned(), topic.to_owned());
        if self.resetting.get(&key).is_some_and(|reset| reset.earliest_surplus != 0)
            && let Some(reset) = self.resetting.remove(&key)
        {
            let is_earliest = reset.earliest_surplus > 0 && reset.is_last_earliest && reset.groups.len() == 1;
            for group in &reset.groups {
                if let Some(topic) = self.groups.get_mut(group).and_then(|group| group.topics.get_mut(topic)) {
                    topic.starts_at_earliest = Some(is_earliest);
                }
            }
        }
        if has_records {
            self.deliveries += 1;
            self.delivered.insert(key, self.deliveries);
        }
    }

    #[deprecated(note = "the broker decides on evictions from the `History` of all nodes")]
    #[doc(hidden)]
    pub fn on_evicted(&mut self, group: &str) {
        self.groups.get_mut(group).into_iter().for_each(|group| group.was_evicted = true);
    }

    /// Whether the group would skip no record after an eviction.
    #[deprecated(note = "the broker decides on evictions from the `History` of all nodes")]
    #[doc(hidden)]
    pub fn may_evict(&self, group: &str) -> bool {
        let is_safe =
            |topic: &Topic| topic.starts_at_earliest == Some(true) || topic.committed.values().all(Option::is_some);
        self.groups.get(group).is_some_and(|group| group.has_started && group.topics.values().all(is_safe))
    }

    /// Whether the client has records that the group has not committed, and no member has been evicted yet.
    #[deprecated(note = "the broker decides on evictions from the `History` of all nodes")]
    #[doc(hidden)]
    pub fn awaits_eviction(&self, group: &str, client_id: &str) -> bool {
        self.groups.get(group).filter(|group| !group.was_evicted).is_some_and(|group| {
            let delivered = |topic: &String| self.delivered.get(&(client_id.into(), topic.clone()));
            group.topics.keys().filter_map(delivered).any(|at| *at > group.settled_deliveries)
        })
    }
}

#[cfg(test)]
#[allow(deprecated)]
mod tests {
    use super::*;

    fn started(is_earliest: bool) -> Groups {
        let mut groups = Groups::default();
        (0..2).for_each(|index| groups.on_offset_fetched("g", "c", &TopicPartition::new("t", index), None));
        assert!(!groups.may_evict("g"));
        // The application lists offsets itself before the consumer resets its position.
        [true, true, is_earliest].into_iter().for_each(|is_earliest| groups.on_offset_listed("c", "t", is_earliest));
        groups.on_fetched("c", "t", false);
        groups
    }

    #[test]
    fn a_group_that_starts_at_the_end_is_spared_until_all_its_partitions_are_committed() {
        assert!(started(true).may_evict("g"));
        let mut groups = started(false);
        groups.on_offset_listed("c", "t", true);
        groups.on_committed("g", &TopicPartition::new("t", 0), 5);
        assert!(!groups.may_evict("g"));
        groups.on_committed("g", &TopicPartition::new("t", 1), 0);
        assert!(groups.may_evict("g"));
    }

    #[test]
    fn a_new_coordinator_does_not_know_where_the_group_would_resume() {
        let mut groups = Groups::default();
        groups.on_committed("g", &TopicPartition::new("t", 0), 5);
        assert!(!groups.may_evict("g"));
    }

    #[test]
    fn a_heartbeat_is_a_trigger_only_with_uncommitted_records_and_only_once() {
        let (mut groups, partition) = (started(true), TopicPartition::new("t", 0));
        groups.on_fetched("c", "other", true);
        assert!(!groups.awaits_eviction("g", "c"));
        groups.on_fetched("c", "t", true);
        assert!(groups.awaits_eviction("g", "c"));
        groups.on_committed("g", &partition, 5);
        assert!(!groups.awaits_eviction("g", "c") && !groups.advances("g", &partition, 5));
        groups.on_fetched("c", "t", true);
        groups.on_evicted("g");
        assert!(!groups.awaits_eviction("g", "c"));
    }
}
