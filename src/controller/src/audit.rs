//! Describes the controller's changes for the audit log ([`ottla_metadata::audit`]), and holds the descriptions until
//! the changes are committed.
//!
//! A description is made from the records and the image before them, not from the request. So a rejected or merely
//! validated change has none, and a new operation has one without further work. Only the controller that proposed the
//! records has it, so no other voter and no replay repeats it.
//!
//! Deliberately absent: ISRs, directories and automatic leader changes, which follow from failures and restarts.

use crate::raft::voters::VoterSet;
use ottla_base::ids::{Uuid, uuid_to_text};
use ottla_base::scram::ScramMechanism;
use ottla_base::words::counted;
use ottla_config::Scope;
use ottla_config::describe::shown_value;
use ottla_metadata::acl::Acl;
use ottla_metadata::audit::{Entry, OrUnset, PartitionOf, Quoted, Requester};
use ottla_metadata::notes::deletions::{Deletion, DeletionState};
use ottla_metadata::requests::Request;
use ottla_metadata::restore::as_marker;
use ottla_metadata::{ConfigResource, MetadataImage, NO_LEADER_CHANGE, QuotaEntity, VersionedRecord};
use ottla_record::generated::metadata::{
    AccessControlEntryRecord, ClientQuotaRecord, ConfigRecord, DelegationTokenRecord, MetadataRecord,
    PartitionChangeRecord, PartitionRecord, RegisterBrokerRecord, TopicRecord,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// What has led to a decision. The controller's own decisions have no request.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Origin<'a> {
    pub request: Option<&'a Request>,
    pub requester: Option<&'a Requester>,
}

/// The entries whose records are proposed, by raft's term and their offset.
///
/// The entries outlive the leadership, because the next leader may still commit the records.
#[derive(Debug, Default)]
pub(crate) struct Uncommitted(VecDeque<((u64, i64), Entry)>);

impl Uncommitted {
    pub(crate) fn push(&mut self, term: u64, offset: i64, entry: Entry) {
        if !entry.is_empty() {
            self.0.push_back(((term, offset), entry));
        }
    }

    /// Returns the entries that the batch at `offset` commits. Drops those of earlier terms, which it has replaced.
    pub(crate) fn take(&mut self, term: u64, offset: i64) -> impl Iterator<Item = Entry> {
        let decided = self.0.partition_point(|(position, _)| *position <= (term, offset));
        self.0.drain(..decided).filter(move |((proposed_in, _), _)| *proposed_in == term).map(|(_, entry)| entry)
    }
}

/// Describes what `records` change in `before`.
pub(crate) fn describe(origin: Origin<'_>, before: &MetadataImage, records: &[VersionedRecord]) -> Entry {
    let mut description = Description {
        entry: Entry::new(origin.requester),
        before,
        elects: matches!(origin.request, Some(Request::ElectLeaders(_) | Request::AlterPartitionReassignments(_))),
        new_partitions: BTreeMap::new(),
        new_names: BTreeSet::new(),
        new_settings: BTreeMap::new(),
    };
    records.iter().for_each(|it| description.collect(&it.record));
    records.iter().for_each(|it| description.add(&it.record));
    description.entry
}

/// Describes the voters that are added, removed or moved to other endpoints.
pub(crate) fn describe_voters(requester: Option<&Requester>, before: &VoterSet, after: &VoterSet) -> Entry {
    let mut entry = Entry::new(requester);
    let shown = |endpoints: &[(String, String, u16)]| listed(endpoints.iter().map(|it| (&it.0, &it.1, it.2)));
    for voter in before.iter().filter(|voter| after.get(voter.id).is_none()) {
        entry.add(format_args!("removed voter {} with directory id {}", voter.id, uuid_to_text(voter.directory_id)));
    }
    for voter in after.iter() {
        let (id, new) = (voter.id, shown(&voter.endpoints));
        match before.get(id).map(|old| shown(&old.endpoints)) {
            None => entry
                .add(format_args!("added voter {id} with directory id {} at {new}", uuid_to_text(voter.directory_id))),
            Some(old) if old != new => {
                entry.add(format_args!("changed the endpoints of voter {id} from {old} to {new}"))
            }
            Some(_) => {}
        }
    }
    entry
}

pub(crate) fn add_feature(entry: &mut Entry, name: &str, old: i16, new: i16) {
    if old != new {
        entry.add(format_args!("changed feature {} from level {old} to {new}", Quoted(name)));
    }
}

struct Description<'a> {
    entry: Entry,
    before: &'a MetadataImage,
    /// Whether the request has asked for its leader changes.
    elects: bool,
    /// The number of new partitions and the first of them, by topic id.
    new_partitions: BTreeMap<Uuid, (usize, &'a PartitionRecord)>,
    new_names: BTreeSet<&'a str>,
    /// The settings of new topics, by topic name.
    new_settings: BTreeMap<&'a str, Vec<&'a ConfigRecord>>,
}

impl<'a> Description<'a> {
    /// Collects the records that share a line with others.
    fn collect(&mut self, record: &'a MetadataRecord) {
        match record {
            MetadataRecord::Partition(it) => self.new_partitions.entry(it.topic_id).or_insert((0, it)).0 += 1,
            MetadataRecord::Topic(it) => _ = self.new_names.insert(&it.name),
            MetadataRecord::Config(it) if self.is_of_new_topic(it) => {
                self.new_settings.entry(&it.resource_name).or_default().push(it)
            }
            _ => {}
        }
    }

    fn is_of_new_topic(&self, record: &ConfigRecord) -> bool {
        let name = &*record.resource_name;
        // An undelete can replace a topic with one of the same name.
        record.resource_type == ConfigResource::TOPIC
            && (self.before.topic(name).is_none() || self.new_names.contains(name))
    }

    /// The match has no catch-all arm, so that a new type of record cannot be forgotten.
    fn add(&mut self, record: &MetadataRecord) {
        let before = self.before;
        match record {
            MetadataRecord::Topic(it) => self.add_topic(it),
            MetadataRecord::RemoveTopic(it) => self.add_deletion(it.topic_id),
            MetadataRecord::Partition(it) => self.add_partitions(it.topic_id),
            MetadataRecord::PartitionChange(it) => self.add_partition_change(it),
            MetadataRecord::Config(it) => {
                self.add_setting(it);
                self.add_restore(it)
            }
            MetadataRecord::ClientQuota(it) => self.add_quota(it),
            MetadataRecord::AccessControlEntry(it) => self.add_acl("added", it),
            MetadataRecord::RemoveAccessControlEntry(it) => {
                before.acl(it.id).into_iter().for_each(|acl| self.add_acl("removed", acl))
            }
            MetadataRecord::UserScramCredential(it) => {
                let verb = if before.scram_credential(it.mechanism, &it.name).is_some() { "changed" } else { "added" };
                self.add_password(verb, it.mechanism, &it.name)
            }
            MetadataRecord::RemoveUserScramCredential(it) => self.add_password("removed", it.mechanism, &it.name),
            MetadataRecord::DelegationToken(it) => self.add_token(it),
            MetadataRecord::RemoveDelegationToken(it) => {
                let owner = before.delegation_token(&it.token_id).map_or("", |token| &token.owner);
                self.entry.add(format_args!("removed delegation token {} of {}", Quoted(&it.token_id), Quoted(owner)))
            }
            MetadataRecord::FeatureLevel(it) => {
                add_feature(&mut self.entry, &it.name, before.feature_level(&it.name), it.feature_level)
            }
            MetadataRecord::RegisterBroker(it) => self.add_registration(it),
            MetadataRecord::UnregisterBroker(it) => {
                self.entry.add(format_args!("unregistered broker {}", it.broker_id))
            }
            MetadataRecord::FenceBroker(it) => self.entry.add(format_args!("fenced broker {}", it.id)),
            MetadataRecord::UnfenceBroker(it) => self.entry.add(format_args!("unfenced broker {}", it.id)),
            MetadataRecord::BrokerRegistrationChange(it) => match (it.fenced, it.in_controlled_shutdown) {
                (1, _) => self.entry.add(format_args!("fenced broker {}", it.broker_id)),
                (-1, _) => self.entry.add(format_args!("unfenced broker {}", it.broker_id)),
                (_, 1) => self.entry.add(format_args!("began the controlled shutdown of broker {}", it.broker_id)),
                _ => {}
            },
            MetadataRecord::RegisterController(it) => {
                let endpoints = listed(it.end_points.iter().map(|it| (&it.name, &it.host, it.port)));
                self.entry.add(format_args!("registered controller {} at {endpoints}", it.controller_id))
            }
            MetadataRecord::UnregisterController(it) => {
                self.entry.add(format_args!("unregistered controller {}", it.controller_id))
            }
            MetadataRecord::ProducerIds(_)
            | MetadataRecord::ClearElr(_)
            | MetadataRecord::NoOp(_)
            | MetadataRecord::ZkMigrationState(_)
            | MetadataRecord::BeginTransaction(_)
            | MetadataRecord::EndTransaction(_)
            | MetadataRecord::AbortTransaction(_) => {}
        }
    }

    fn add_topic(&mut self, topic: &TopicRecord) {
        let partitions = self.new_partitions.remove(&topic.topic_id);
        let (count, replicas) = partitions.map_or((0, 0), |(count, first)| (count, first.replicas.len()));
        let settings = self.new_settings.remove(&*topic.name).into_iter().flatten();
        let settings =
            settings.map(|it| format!(", {}={}", Quoted(&it.name), value(Scope::Topic, &it.name, it.value.as_deref())));
        self.entry.add(format_args!(
            "created topic {} with id {}, {}, replication factor {replicas}{}",
            Quoted(&topic.name),
            uuid_to_text(topic.topic_id),
            counted(count, "partition"),
            String::from_iter(settings)
        ));
    }

    fn add_deletion(&mut self, id: Uuid) {
        let Some(topic) = self.before.topic_by_id(id) else { return };
        let partitions = counted(topic.partition_count(), "partition");
        self.entry.add(format_args!(
            "deleted topic {} with id {}, {partitions}",
            Quoted(&topic.name),
            uuid_to_text(id)
        ));
    }

    fn add_partitions(&mut self, id: Uuid) {
        let Some(topic) = self.before.topic_by_id(id) else { return };
        let Some((added, _)) = self.new_partitions.remove(&id) else { return };
        let (name, old) = (Quoted(&topic.name), topic.partition_count());
        self.entry.add(format_args!("changed the partition count of topic {name} from {old} to {}", old + added));
    }

    fn add_partition_change(&mut self, change: &PartitionChangeRecord) {
        let Some(topic) = self.before.topic_by_id(change.topic_id) else { return };
        let Some(old) = topic.partition(change.partition_id) else { return };
        let partition = PartitionOf(&topic.name, change.partition_id);
        let replicas = change.replicas.as_ref().unwrap_or(&old.replicas);
        let adding = change.adding_replicas.as_ref().unwrap_or(&old.adding_replicas);
        let removing = change.removing_replicas.as_ref().unwrap_or(&old.removing_replicas);
        if (replicas, adding, removing) != (&old.replicas, &old.adding_replicas, &old.removing_replicas) {
            let from = without(&old.replicas, &old.adding_replicas);
            let to = without(replicas, removing);
            let was_moving = !old.adding_replicas.is_empty() || !old.removing_replicas.is_empty();
            let (verb, to) = match adding.is_empty() && removing.is_empty() {
                false => ("began to reassign", to),
                true if was_moving && from == to => {
                    ("cancelled the reassignment of", without(&old.replicas, &old.removing_replicas))
                }
                true => ("reassigned", to),
            };
            self.entry.add(format_args!("{verb} {partition} from replicas {from:?} to {to:?}"));
        }
        if self.elects && ![NO_LEADER_CHANGE, old.leader].contains(&change.leader) {
            self.entry.add(format_args!("changed the leader of {partition} from {} to {}", old.leader, change.leader));
        }
    }

    fn add_setting(&mut self, record: &ConfigRecord) {
        let name = Quoted(&record.resource_name);
        let (scope, owner) = match record.resource_type {
            _ if self.is_of_new_topic(record) => return,
            ConfigResource::TOPIC => (Scope::Topic, format!("topic {name}")),
            ConfigResource::BROKER if record.resource_name.is_empty() => (Scope::Broker, "all brokers".to_owned()),
            ConfigResource::BROKER => (Scope::Broker, format!("broker {name}")),
            ConfigResource::GROUP => (Scope::Group, format!("group {name}")),
            ConfigResource::CLIENT_METRICS => (Scope::ClientMetrics, format!("client metrics {name}")),
            // The other types are Ottla's notes, which no client can read or write.
            _ => return self.add_note(record),
        };
        let key = &record.name;
        let old = self.before.config(&ConfigResource::new(record.resource_type, &record.resource_name), key);
        if old != record.value.as_deref() {
            let [old, new] = [old, record.value.as_deref()].map(|text| value(scope, key, text));
            self.entry.add(format_args!("changed {} of {owner} from {old} to {new}", Quoted(key)));
        }
    }

    fn add_restore(&mut self, record: &ConfigRecord) {
        if record.resource_type != ConfigResource::TOPIC || record.name != "retention.bytes" {
            return;
        }
        let old = self.before.config(&ConfigResource::new(record.resource_type, &record.resource_name), &record.name);
        let [old, new] = [old, record.value.as_deref()].map(|text| text.and_then(as_marker));
        if old != new {
            let verb = if new.is_some() { "began" } else { "ended" };
            self.entry.add(format_args!("{verb} the restore of a copy into topic {}", Quoted(&record.resource_name)));
        }
    }

    fn add_note(&mut self, record: &ConfigRecord) {
        let Some(deletion) = Deletion::of_record(record) else { return };
        let was_kept = self.before.deletion(deletion.id).is_some_and(|it| it.state == DeletionState::Kept);
        let (name, id) = (Quoted(&deletion.name), uuid_to_text(deletion.id));
        match deletion.state {
            DeletionState::Restored if was_kept => self.entry.add(format_args!(
                "undeleted topic {name} with id {id} as the topic with id {}",
                uuid_to_text(deletion.next_id)
            )),
            DeletionState::Erased if was_kept => {
                self.entry.add(format_args!("erased the data of the deleted topic {name} with id {id}"))
            }
            _ => {}
        }
    }

    fn add_quota(&mut self, record: &ClientQuotaRecord) {
        let mut entity: QuotaEntity =
            record.entity.iter().map(|it| (it.entity_type.clone(), it.entity_name.clone())).collect();
        entity.sort();
        let old = OrUnset(self.before.client_quotas_of(&entity).and_then(|quotas| quotas.get(&record.key)));
        let new = OrUnset((!record.remove).then_some(&record.value));
        // The controller accepts only the entity types that it knows.
        let parts = entity.iter().map(|(kind, name)| match name {
            Some(name) => format!("{kind} {}", Quoted(name)),
            None => format!("the default {kind}"),
        });
        if old.0 != new.0 {
            let (key, entity) = (Quoted(&record.key), Vec::from_iter(parts).join(" and "));
            self.entry.add(format_args!("changed quota {key} of {entity} from {old} to {new}"));
        }
    }

    fn add_acl(&mut self, verb: &str, record: &AccessControlEntryRecord) {
        let Acl { resource_type, name, pattern_type, principal, host, operation, permission } =
            Acl::of(record).map(|text| Quoted(text).to_string());
        self.entry.add(format_args!(
            "{verb} the ACL {permission} {operation} on {pattern_type} {resource_type} {name} for {principal} at host {host}"
        ));
    }

    fn add_password(&mut self, verb: &str, mechanism: i8, user: &str) {
        let mechanism = ScramMechanism::from_type(mechanism).map_or("SCRAM", ScramMechanism::constant);
        self.entry.add(format_args!("{verb} the {mechanism} password of user {}", Quoted(user)));
    }

    fn add_token(&mut self, token: &DelegationTokenRecord) {
        let (id, owner, new) = (Quoted(&token.token_id), Quoted(&token.owner), token.expiration_timestamp);
        match self.before.delegation_token(&token.token_id).map(|old| old.expiration_timestamp) {
            None => {
                self.entry.add(format_args!("created delegation token {id} of {owner} with expiry timestamp {new}"))
            }
            Some(old) => self.entry.add(format_args!(
                "changed the expiry timestamp of delegation token {id} of {owner} from {old} to {new}"
            )),
        }
    }

    fn add_registration(&mut self, broker: &RegisterBrokerRecord) {
        let (id, epoch) = (broker.broker_id, broker.broker_epoch);
        // A running broker amends its registration under the same epoch.
        if self.before.broker(id).is_none_or(|old| old.epoch != epoch) {
            let endpoints = listed(broker.end_points.iter().map(|it| (&it.name, &it.host, it.port)));
            self.entry.add(format_args!("registered broker {id} with epoch {epoch} at {endpoints}"));
        }
    }
}

/// Formats the value of a setting, and hides it if DescribeConfigs would.
fn value(scope: Scope, key: &str, value: Option<&str>) -> OrUnset<String> {
    let shown =
        |value| shown_value(scope, key, value).map_or_else(|| "[hidden]".to_owned(), |it| Quoted(&it).to_string());
    OrUnset(value.map(shown))
}

fn listed<'a>(endpoints: impl Iterator<Item = (&'a String, &'a String, u16)>) -> String {
    let all = Vec::from_iter(endpoints.map(|(listener, host, port)| format!("{listener}://{host}:{port}")));
    Quoted(&all.join(",")).to_string()
}

fn without(replicas: &[i32], others: &[i32]) -> Vec<i32> {
    replicas.iter().copied().filter(|id| !others.contains(id)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_record::generated::metadata::UnregisterControllerRecord;

    #[test]
    fn changes_of_the_controllers_are_described() {
        let before = VoterSet::of_ids([1, 2]);
        let mut moved = before.get(1).unwrap().clone();
        moved.endpoints.push(("CONTROLLER".into(), "a".into(), 9093));
        let after = VoterSet::of_ids([3]).with(moved);
        assert_eq!(
            Vec::from_iter(describe_voters(None, &before, &after).lines()),
            [
                "The cluster removed voter 2 with directory id AAAAAAAAAAAAAAAAAAAAAA",
                r#"The cluster changed the endpoints of voter 1 from "" to "CONTROLLER://a:9093""#,
                r#"The cluster added voter 3 with directory id AAAAAAAAAAAAAAAAAAAAAA at """#,
            ]
        );
        let record = MetadataRecord::UnregisterController(UnregisterControllerRecord { controller_id: 2 });
        let entry = describe(Origin::default(), &MetadataImage::empty(), &[VersionedRecord::new(record, 0)]);
        assert!(entry.lines().eq(["The cluster unregistered controller 2"]));
    }

    #[test]
    fn an_entry_is_released_once_and_only_if_its_own_batch_is_committed() {
        let mut uncommitted = Uncommitted::default();
        for (term, offset) in [(1, 10), (1, 11), (1, 12), (3, 12)] {
            let mut entry = Entry::new(None);
            entry.add(format_args!("{term}/{offset}"));
            uncommitted.push(term, offset, entry);
        }
        let mut commit =
            |term, offset| String::from_iter(uncommitted.take(term, offset).filter_map(|it| it.lines().next()));
        // The leader of term 2 keeps the batch at offset 10, and replaces the later ones.
        let released = [(1, 9), (1, 10), (2, 11), (3, 12), (3, 13)].map(|(term, offset)| commit(term, offset));
        assert_eq!(released, ["", "The cluster 1/10", "", "The cluster 3/12", ""]);
    }
}
