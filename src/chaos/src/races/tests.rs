use super::*;
use std::collections::BTreeSet;

const READ: Access = Access::Read { topic: "t", partition: 1 };
const RAISED: TopicChange = TopicChange::Reconfigured { newly_allowed_batch_bytes: 101..=200 };
const GROWN: TopicChange = TopicChange::Grown { first_new_partition: 1 };

fn write(partition: i32, batch_bytes: usize) -> Access<'static> {
    Access::Write { topic: "t", partition, batch_bytes }
}

fn change(topic: &str, change: TopicChange) -> Change {
    Change { topics: [(topic.to_owned(), change)].into(), has_acls: false }
}

fn node(seed: u32, kinds: &str) -> Races<()> {
    Races::new(Settings { seed, kinds: kinds.parse().unwrap() }, 0)
}

/// Returns a node for each of five seeds, on which the topic "t" changed at time 0.
fn nodes_after(topic_change: TopicChange) -> impl Iterator<Item = Races<()>> {
    (1..=5).map(move |seed| {
        let mut node = node(seed, "races");
        node.on_change(change("t", topic_change.clone()), (), 0);
        node
    })
}

fn response(node: &mut Races<()>, access: Access<'_>, received_ms: u64) -> &'static str {
    let lost = node.on_access(access, Arrival { received_ms, has_lost: false });
    lost.map_or("new", |lost| lost.error.map_or("old", |error| error.name()))
}

#[test]
fn five_seeds_give_a_slow_client_each_of_kafkas_responses() {
    let errors = ["NOT_LEADER_OR_FOLLOWER", "UNKNOWN_TOPIC_OR_PARTITION", "new"];
    let cases: [(_, _, &[&str]); 12] = [
        (TopicChange::Created, READ, &errors),
        (TopicChange::Created, Access::AllTopics, &["new", "old"]),
        (TopicChange::Created, Access::Topic("other"), &["new"]),
        (GROWN, write(1, 1), &errors),
        (GROWN, write(0, 1), &["new"]),
        (GROWN, Access::Topic("t"), &["new", "old"]),
        (RAISED, Access::Settings("t"), &["new", "old"]),
        (RAISED, write(0, 101), &["MESSAGE_TOO_LARGE", "new"]),
        (RAISED, write(0, 100), &["new"]),
        (RAISED, Access::AllTopics, &["new"]),
        (TopicChange::Deleted, Access::AllTopics, &["new", "old"]),
        (TopicChange::Deleted, write(0, 1), &["new"]),
    ];
    for (change, access, expected) in cases {
        let responses = nodes_after(change.clone()).map(|mut node| response(&mut node, access, 149));
        assert_eq!(Vec::from_iter(BTreeSet::from_iter(responses)), expected, "{change:?}, {access:?}");
    }
}

#[test]
fn the_third_attempt_and_a_late_first_attempt_succeed() {
    for mut node in nodes_after(TopicChange::Created) {
        assert_eq!([0, 80, 160].map(|ms| response(&mut node, READ, ms))[2], "new");
    }
    assert!(nodes_after(TopicChange::Created).all(|mut node| response(&mut node, READ, 250) == "new"));
}

#[test]
fn each_kind_ends_in_its_own_time_unless_a_test_has_raised_it() {
    let acls = || Change { has_acls: true, ..Change::default() };
    let cases = [
        (Access::Acls, 100),
        (Access::Topic("t"), 150),
        (READ, 250),
        (Access::NextTransaction("x"), 400),
        (Access::Coordinator(Coordinator::Group), 2000),
    ];
    for (access, lifetime_ms) in cases {
        let lost_after = |lifetime_ms_min, after_ms: u64| {
            (1..=5).find_map(|seed| {
                let mut node = Races::new(Settings { seed, kinds: "races".parse().unwrap() }, lifetime_ms_min);
                match access {
                    Access::Acls => node.on_change(acls(), (), 7),
                    Access::Topic(_) => node.on_change(change("t", TopicChange::Deleted), (), 7),
                    Access::NextTransaction(id) => node.on_transaction_ended(id, 7),
                    Access::Coordinator(coordinator) => node.on_coordinator_created(coordinator, 7),
                    _ => node.on_change(change("t", TopicChange::Created), (), 7),
                }
                Some(node.on_access(access, Arrival { received_ms: 7 + after_ms, has_lost: false })?.after_ms)
            })
        };
        assert_eq!(lost_after(0, lifetime_ms - 1), Some(lifetime_ms - 1), "{access:?}");
        assert_eq!(lost_after(0, lifetime_ms), None, "{access:?}");
        assert_eq!(lost_after(25_000, 20_000), Some(20_000), "{access:?}");
    }
}

#[test]
fn the_parts_of_a_request_count_once() {
    let mut second_losses = 0;
    for mut node in nodes_after(TopicChange::Created) {
        let has_lost = response(&mut node, READ, 0) != "new";
        let part = node.on_access(READ, Arrival { received_ms: 0, has_lost });
        assert_eq!(part.map(|lost| lost.is_reported), has_lost.then_some(false));
        second_losses += u32::from(response(&mut node, READ, 200) != "new");
    }
    assert_eq!(second_losses, 2);
}

#[test]
fn a_first_use_fails_until_the_client_backs_off() {
    let cases = [
        (Access::Search(Coordinator::Group), "COORDINATOR_NOT_AVAILABLE"),
        (Access::ProducerIds, "COORDINATOR_LOAD_IN_PROGRESS"),
    ];
    for (access, error) in cases {
        let responses = |seed, kinds| {
            let mut node = node(seed, kinds);
            node.on_coordinator_created(Coordinator::Group, 0);
            let responses = [0, 1, TAIL_MS_MAX].map(|ms| response(&mut node, access, ms));
            node.reset();
            assert_eq!(response(&mut node, access, TAIL_MS_MAX), "new");
            responses
        };
        let mut all = [1, 2, 3, 4, 5].map(|seed| responses(seed, "loading-coordinator"));
        all.sort_unstable();
        assert_eq!((&all[..4], all[4]), (&[[error, error, "new"]; 4][..], ["new"; 3]));
        assert!((1..=5).all(|seed| responses(seed, "late-topic") == ["new"; 3]));
    }
}

#[test]
fn a_node_never_goes_back() {
    let ends: [fn(&mut Races<()>); 4] = [
        |node| node.on_change(change("later", TopicChange::Created), (), 0),
        |node| assert_eq!(response(node, write(0, 1), 0), "new"),
        |node| node.on_topic_seen("t"),
        Races::reset,
    ];
    for end in ends {
        for mut node in nodes_after(RAISED) {
            end(&mut node);
            assert_eq!(response(&mut node, Access::Settings("t"), 0), "new");
        }
    }
}

#[test]
fn a_seed_repeats_only_the_chosen_races_and_later_ones_are_rare() {
    let losses = |node: &mut Races<()>, id| {
        Vec::from_iter((1..=100).filter(|ms| {
            node.on_transaction_ended(id, *ms);
            assert_eq!(response(node, Access::NextTransaction("other"), *ms), "new");
            response(node, Access::NextTransaction(id), *ms) == "CONCURRENT_TRANSACTIONS"
        }))
    };
    let mut first = node(7, "late-markers");
    let lost = losses(&mut first, "a");
    assert!(lost.iter().all(|it| *it <= EARLY_CHANGES || it.is_multiple_of(LATER_GAP)), "{lost:?}");
    assert_eq!(losses(&mut node(7, "races"), "b"), lost);
    assert_ne!(losses(&mut node(8, "races"), "a"), lost);
    assert!(losses(&mut node(7, "default,late-topic"), "a").is_empty());
    first.reset();
    assert!(losses(&mut first, "a")[1] <= EARLY_CHANGES);
}
