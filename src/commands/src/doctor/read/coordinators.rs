//! Checks that the leader of each partition of an internal topic acts as its coordinator.
//!
//! A broker that could not load such a partition remains its leader, and leaves its groups or transactions out of
//! lists without an error. Only a request for an id of that partition fails.

use super::link::{ANY_VERSION, Link};
use super::visibility::UNUSED_NAME;
use crate::doctor::gaps::{Cause, Gaps};
use crate::doctor::permission::Permission;
use crate::doctor::snapshot::{Leader, OFFSETS_TOPIC, Snapshot, TRANSACTIONS_TOPIC};
use ottla_base::errors::codes;
use ottla_client::error::name_of;
use ottla_client::text;
use ottla_java::coordinator_partition;
use ottla_protocol::messages::{DescribeGroupsRequest, DescribeTransactionsRequest};
use std::collections::BTreeMap;

/// Maps a made-up group id or transactional id to each internal partition that a broker leads.
type Ids = BTreeMap<String, i32>;

pub(crate) async fn check_groups(link: &mut Link, broker: i32, snapshot: &Snapshot, gaps: &Gaps) {
    let ids = led_by(broker, snapshot, OFFSETS_TOPIC);
    if ids.is_empty() {
        return;
    }
    let request = DescribeGroupsRequest::default().with_groups(ids.keys().map(|id| text(id).into()).collect());
    // Stop at version 5. Later versions treat an unknown group as an error, which the broker may log.
    let response = link.send(&request, 0..=5).await;
    let results = response.map(|it| it.groups.iter().map(|it| (it.group_id.to_string(), it.error_code)).collect());
    note("groups", OFFSETS_TOPIC, Permission::DescribeAllGroups, &ids, results, gaps);
}

/// Returns whether the broker acts as coordinator for every partition of `__transaction_state` that it leads.
pub(crate) async fn check_transactions(link: &mut Link, broker: i32, snapshot: &Snapshot, gaps: &Gaps) -> bool {
    let ids = led_by(broker, snapshot, TRANSACTIONS_TOPIC);
    // Without the permission every id would be denied, and that gap is already noted.
    if ids.is_empty() || !snapshot.visibility.has_all_transactional_ids {
        return ids.is_empty();
    }
    let asked = ids.keys().map(|id| text(id).into()).collect();
    let response = link.send(&DescribeTransactionsRequest::default().with_transactional_ids(asked), ANY_VERSION).await;
    let results = response
        .map(|it| it.transaction_states.iter().map(|it| (it.transactional_id.to_string(), it.error_code)).collect());
    note("transactions", TRANSACTIONS_TOPIC, Permission::DescribeAllTransactionalIds, &ids, results, gaps)
}

/// Records a gap for each partition without a working coordinator. Returns true if all coordinators work.
fn note(
    check: &'static str,
    topic: &str,
    permission: Permission,
    ids: &Ids,
    results: Result<BTreeMap<String, i16>, Cause>,
    gaps: &Gaps,
) -> bool {
    let mut is_complete = true;
    for (id, partition) in ids {
        let result = match results.as_ref().map(|all| all.get(id).copied()) {
            Err(cause) => Err(cause.clone()),
            Ok(None) => Err(Cause::Failed("the coordinator's response is incomplete".into())),
            Ok(Some(codes::GROUP_ID_NOT_FOUND | codes::TRANSACTIONAL_ID_NOT_FOUND)) => Ok(()),
            Ok(Some(code @ (codes::NOT_COORDINATOR | codes::COORDINATOR_NOT_AVAILABLE))) => {
                Err(Cause::Failed(format!(
                    "the leader returned {}. Unless the leader has just changed, their clients fail too, and its log \
                     has the cause",
                    name_of(code)
                )))
            }
            Ok(Some(code)) => Cause::check(code, permission),
        };
        is_complete &= gaps.note(check, format_args!("{topic}-{partition}"), result).is_some();
    }
    is_complete
}

fn led_by(broker: i32, snapshot: &Snapshot, topic: &str) -> Ids {
    let partitions = snapshot.topics.get(topic).map_or(&[][..], |it| &it.partitions);
    let is_led = |index: i32| partitions.iter().any(|it| it.index == index && it.leader == Leader::Broker(broker));
    one_id_per_partition(partitions.len().try_into().unwrap_or(0)).filter(|(_, index)| is_led(*index)).collect()
}

/// Returns one made-up id for each partition of an internal topic, together with that partition. Java's string hash is
/// a number in base 31, so counting in base 31 gives consecutive hashes, which map to different partitions.
fn one_id_per_partition(partition_count: i32) -> impl Iterator<Item = (String, i32)> {
    (0..partition_count).map(move |number| {
        let digits = [3, 2, 1, 0].map(|place| char::from(b'A' + (number / 31_i32.pow(place) % 31) as u8));
        let id = format!("{UNUSED_NAME}-{}", String::from_iter(digits));
        let partition = coordinator_partition(&id, partition_count);
        (id, partition)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn every_partition_gets_an_id() {
        for count in [0, 1, 3, 31, 50, 961, 10_000] {
            assert!(
                BTreeSet::from_iter(one_id_per_partition(count).map(|(_, index)| index)).into_iter().eq(0..count),
                "{count}"
            );
        }
    }

    #[test]
    fn only_an_unknown_id_shows_a_working_coordinator() {
        let ids = Ids::from([("a".into(), 0), ("b".into(), 1)]);
        let check = |code: i16| {
            let (gaps, results) = (Gaps::default(), [("a".into(), codes::NONE), ("b".into(), code)].into());
            let is_complete =
                note("transactions", "t", Permission::DescribeAllTransactionalIds, &ids, Ok(results), &gaps);
            (is_complete, Vec::from_iter(gaps.into_list().into_iter().flat_map(|gap| gap.subjects)))
        };
        assert_eq!(check(codes::TRANSACTIONAL_ID_NOT_FOUND), (true, vec![]));
        for code in [codes::NOT_COORDINATOR, codes::TRANSACTIONAL_ID_AUTHORIZATION_FAILED] {
            assert_eq!(check(code), (false, vec!["t-1".to_owned()]));
        }
    }
}
