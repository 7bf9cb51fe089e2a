//! Produces the copy counts and planning times for docs/run/balance.md. Times are printed but never asserted.
//!
//! `OTTLA_PLAN_REPLICAS=100000 cargo test --release -p ottla-commands --lib plan::tests::figures -- --nocapture`
//!
//! A new cluster needs copies because Kafka places each topic independently, on overlapping ranges of brokers. On nine
//! brokers, a topic with three partitions and three replicas gives five brokers 1, 2, 3, 2 and 1 replicas. These are
//! the shares of replicas copied, for 3 to 12 brokers without racks, and 20 topics with 2 or 3 replicas:
//!
//! | partitions per topic | replicas copied | median |
//! |---|---|---|
//! | a multiple of the number of brokers | 0 % | 0 % |
//! | 1 | 0 to 22 % | 13 % |
//! | 3 | 0 to 44 % | 33 % |
//! | 6 | 0 to 42 % | 9 % |
//! | 12 | 0 to 12 % | 3 % |
//! | 50 | 0 to 4 % | 1 % |
//! | a mix of these five | 0 to 7 % | 4 % |
//!
//! On one core of an AMD EPYC, planning for up to 500 brokers takes at most 1 s for 100,000 replicas, and 9 s for a
//! million. Very uneven racks, cordoned brokers or nearly full disks raise that to 2.5 and 40 s. Balancing bytes adds
//! up to 1 s for 33,000 replicas.

use std::time::Instant;

use ottla_base::rng::Rng;
use ottla_seed_runner::{Seeds, is_full_size, variable};

use super::properties::{check_rules, random_list};
use super::*;

#[test]
fn a_fourth_broker_costs_60_copies_to_add_or_to_drain_and_an_even_cluster_none() {
    let copies = Seeds::at_least(100).sampled(25).run(|seed| {
        let rng = &mut Rng::from_seed(seed);
        let mut striped = |broker_count| {
            let mut case = Case::new(4, &[]);
            (0..10).for_each(|_| case.add_striped(broker_count, 12, 2, rng));
            case
        };
        let [grown, shrunk, even] = [striped(3), striped(4).with(4, drain), striped(4)];
        assert_eq!((grown.planned().replica_counts(), grown.planned().leader_counts()), (vec![60; 4], vec![30; 4]));
        assert_eq!(shrunk.planned().replica_counts(), [80, 80, 80, 0]);
        assert_eq!(shrunk.clone().rebalancing().planned().leader_counts(), [40, 40, 40, 0]);
        assert_eq!(even.plan(), Plan::default());
        let copies = [grown, shrunk, even].map(|case| case.copies(&case.plan().changes));
        assert_eq!(copies, [60, 60, 0]);
        Ok(copies)
    });
    println!("copies of 240 replicas to add a fourth broker, to drain it, and when even: {:?}", copies[0]);
}

#[test]
fn a_new_cluster_needs_no_copies_if_partition_counts_are_multiples_of_the_broker_count() {
    for sizes in [&[1][..], &[3], &[6], &[12], &[50], &[1, 3, 6, 12, 50]] {
        let mut percents = Vec::new();
        for (broker_count, factor) in (3..=12).flat_map(|count| [(count, 2), (count, 3)]) {
            let rng = &mut Rng::from_seed(1);
            let mut case = Case::new(broker_count, &[]);
            for &size in sizes.iter().cycle().take(20) {
                case.add_striped(broker_count as usize, size, factor, rng);
            }
            let plan = case.plan();
            let copies = case.copies(&plan.changes);
            assert!(copies == 0 || sizes.iter().any(|size| size % broker_count != 0));
            let totals = case.after(&plan.changes).replica_counts().into_iter().zip(case.replica_counts());
            let for_totals: usize = totals.map(|(after, before)| after.saturating_sub(before)).sum();
            if let [Note::ForTopics { copies: for_topics, .. }] = plan.notes[..] {
                assert_eq!(for_totals + for_topics, copies);
            } else {
                assert_eq!(for_totals, copies, "the plan must explain its copies");
            }
            percents.push(100.0 * copies as f64 / (case.partitions.len() as f64 * f64::from(factor)));
        }
        percents.sort_by(f64::total_cmp);
        let [least, median, most] = [0, percents.len() / 2, percents.len() - 1].map(|place| percents[place]);
        println!("new topics of {sizes:?} partitions: {least:.0} to {most:.0} % are copied, median {median:.0} %");
    }
}

/// Each case has a name, the number of brokers with replicas, the total number of brokers, and a setup function.
const CLUSTERS: &[(&str, usize, i32, fn(&mut Broker))] = &[
    ("3 to 4 brokers", 3, 4, |_| ()),
    ("4 to 3 brokers", 4, 4, |broker| broker.drain = broker.id == 4),
    ("30 to 36, 3 racks", 30, 36, |broker| broker.rack = rack(broker.id % 3)),
    ("30 to 36, cordons, full disks", 30, 36, |broker| {
        broker.cordoned = broker.id % 7 == 0;
        broker.disk = headroom(broker.id as u64 % 10 * 40_000);
    }),
    ("3 to 500", 3, 500, |_| ()),
    ("500, none new", 500, 500, |_| ()),
    ("400 to 500, 3 racks", 400, 500, |broker| broker.rack = rack(broker.id % 3)),
    ("400 to 500, 3 racks, random", 400, 500, |broker| broker.rack = rack(broker.id % 3)),
    ("400 to 500, 9 uneven racks", 400, 500, |broker| broker.rack = rack(broker.id.ilog2() as i32)),
    ("500 to 250, 50 racks", 500, 500, |broker| {
        broker.rack = rack(broker.id % 50);
        broker.drain = broker.id > 250;
    }),
    ("400 to 500, cordons, full disks", 400, 500, |broker| {
        broker.cordoned = broker.id % 7 == 0;
        broker.disk = headroom(broker.id as u64 % 10 * 3_000);
    }),
];

fn rack(number: i32) -> Option<String> {
    Some(number.to_string())
}

#[test]
fn large_clusters_of_every_shape_keep_the_rules() {
    let replicas = variable("OTTLA_PLAN_REPLICAS");
    let partitions = replicas.unwrap_or(1_200) / 3;
    // The gate plans each cluster with two of the four topic sizes.
    let step = if replicas.is_some() || is_full_size() { 1 } else { 2 };
    for (turn, &(name, used, broker_count, prepare)) in CLUSTERS.iter().enumerate() {
        for topic_size in [partitions, 50, 4, 1].into_iter().skip(turn % step).step_by(step) {
            let rng = &mut Rng::from_seed(1);
            let mut case = Case::new(broker_count, &[]).rebalancing();
            case.brokers.iter_mut().for_each(prepare);
            for _ in 0..partitions / topic_size {
                if name.ends_with("random") {
                    case.add_topic((0..topic_size).map(|_| random_list(rng, used as u64, 3)));
                } else {
                    case.add_striped(used, topic_size, 3, rng);
                }
            }
            case.partitions.iter_mut().for_each(|partition| partition.size_bytes = rng.below(1_000));
            let start = Instant::now();
            let plan = case.plan();
            let time = start.elapsed();
            let topics = format!("{} topics of {topic_size} × 3", partitions / topic_size);
            println!("{name:32} {topics:24} {:6} copies {:5} ms", case.copies(&plan.changes), time.as_millis());
            check_rules(&case, &plan);
        }
    }
}
