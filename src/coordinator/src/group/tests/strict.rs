//! Tests of strict mode that need a simulated clock. The suite `replies-strict` has the other cases.

use super::fixture::{Fixture, G};
use super::large::{beat, joining, send, set_topics};
use crate::group::api::GroupRequest;
use crate::group::consumer::api::{Heartbeat, ResolvedRegexes};
use crate::group::{GroupConfig, GroupCoordinator};
use ottla_config::strict::Strictness;

fn resolve(f: &mut Fixture) {
    let topics = vec![("t0".into(), vec!["t0".into()]), ("none".into(), Vec::new())];
    f.call(GroupRequest::ResolvedRegexes(ResolvedRegexes { group_id: G.into(), metadata_offset: 0, topics }));
    f.advance(11_000);
}

#[test]
fn a_change_to_a_pattern_without_matches_causes_no_rebalance_in_strict_mode() {
    for (strictness, rebalances) in [(Strictness::default(), 1), (Strictness::strict(None), 0)] {
        let mut f = Fixture::new();
        *f.shard.state_mut() = GroupCoordinator::new(GroupConfig::default()).with_strictness(strictness);
        set_topics(&mut f, 1, 4);
        let join = |member| Heartbeat { topic_regex: Some("t0".into()), ..joining(member, 0) };
        send(&mut f, join(0)).unwrap();
        resolve(&mut f);
        let epoch = send(&mut f, join(1)).unwrap();
        send(&mut f, Heartbeat { topic_regex: Some("none".into()), ..beat(1, epoch) }).unwrap();
        resolve(&mut f);
        assert_eq!(f.shard.state().consumer_group(G).unwrap().epoch, epoch + rebalances);
    }
}
