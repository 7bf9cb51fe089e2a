//! Checks the planner's documented invariants and goals on random clusters.

use std::collections::{BTreeMap, BTreeSet};

use ottla_base::rng::Rng;
use ottla_seed_runner::Seeds;

use super::optimum::{Assignment, Score};
use super::*;

#[test]
fn small_clusters_get_the_best_of_all_layouts() {
    Seeds::at_least(400).sampled(100).run(|seed| {
        let case = random_case(&mut Rng::from_seed(seed), 5, 4);
        let after = case.planned();
        check_rules(&case, &case.plan());
        for (problem, chosen) in assignments(&case, &after) {
            assert_eq!(problem.score(&chosen), problem.best_score(), "{case:?}");
        }
        Ok(())
    });
}

#[test]
fn no_cycle_of_moves_improves_the_plan_of_a_larger_cluster() {
    Seeds::at_least(200).sampled(50).run(|seed| {
        // Some cases have more than 64 brokers, so that bit sets span several words.
        let case = random_case(&mut Rng::from_seed(seed), if seed % 8 == 0 { 90 } else { 12 }, 80);
        check_rules(&case, &case.plan());
        for (problem, chosen) in assignments(&case, &case.planned()) {
            assert!(!problem.has_better_cycle(&chosen), "{case:?}");
        }
        Ok(())
    });
}

#[test]
fn an_interrupted_plan_needs_only_the_copies_that_were_left_and_a_finished_one_nothing() {
    Seeds::at_least(300).sampled(75).run(|seed| {
        let rng = &mut Rng::from_seed(seed);
        let case = random_case(rng, 10, 60);
        assert_eq!(case.planned().plan().changes, []);
        let (done, left): (Vec<_>, Vec<_>) = case.plan().changes.into_iter().partition(|_| rng.one_in(2));
        let interrupted = case.after(&done);
        assert_eq!(interrupted.copies(&interrupted.plan().changes), case.copies(&left));
        Ok(())
    });
}

#[test]
fn the_order_of_the_input_has_no_effect() {
    Seeds::at_least(100).sampled(25).run(|seed| {
        let rng = &mut Rng::from_seed(seed);
        let case = with_disks(random_case(rng, 10, 60), rng);
        let mut reversed = case.clone();
        reversed.brokers.reverse();
        reversed.partitions.reverse();
        let mut plan = reversed.plan();
        let last = case.partitions.len() - 1;
        plan.changes.iter_mut().for_each(|change| change.partition = last - change.partition);
        plan.problems.iter_mut().for_each(|problem| problem.partition = last - problem.partition);
        assert_eq!(plan, case.plan());
        Ok(())
    });
}

#[test]
fn with_full_disks_the_rules_hold_and_a_plan_that_copies_improves_a_goal() {
    let expected = [
        "NoLiveReplica",
        "TooFewBrokers",
        "NoDiskSpace",
        "TooFewRacks",
        "WouldLoseRack",
        "UnknownRack",
        "a second plan",
    ];
    Seeds::at_least(300).sampled(75).cover_exactly(&expected, |seed| {
        let rng = &mut Rng::from_seed(seed);
        let mut case = with_disks(random_case(rng, 8, 40), rng);
        let mut events = BTreeSet::new();
        for round in 0.. {
            let plan = case.plan();
            check_rules(&case, &plan);
            events.extend(plan.problems.iter().map(|problem| expected[problem.reason as usize]));
            let after = case.after(&plan.changes);
            if case.copies(&plan.changes) == 0 {
                assert_eq!(after.plan().changes, []);
                break;
            }
            let problem = Assignment::of_replicas(&case);
            let goals = |case: &Case| Score { changes: 0, ..problem.score(&case.lists()) };
            assert!(goals(&after) < goals(&case), "{case:?}");
            events.extend((round > 0).then_some("a second plan"));
            case = after;
        }
        Ok(events)
    });
}

#[test]
fn where_only_some_brokers_have_a_rack_the_rules_hold_and_only_a_drain_changes_the_spread() {
    Seeds::at_least(300).sampled(75).run(|seed| {
        let rng = &mut Rng::from_seed(seed);
        let mut case = random_case(rng, 8, 40);
        case.brokers[0] = Broker { id: 1, alive: true, ..Broker::default() };
        case.brokers[1] = Broker { id: 2, alive: true, rack: Some("0".into()), ..Broker::default() };
        if rng.one_in(2) {
            case = with_disks(case, rng);
        }
        let plan = case.plan();
        check_rules(&case, &plan);
        assert!(matches!(plan.notes[0], Note::MixedRacks { .. }));
        for change in &plan.changes {
            let before = &case.partitions[change.partition].replicas;
            let is_drained = before.iter().any(|&id| case.broker(id).drain);
            assert!(is_drained || case.rack_count(before) == case.rack_count(&change.replicas));
        }
        Ok(())
    });
}

/// Returns the replica and leader assignment problems, each with the plan's solution.
fn assignments<'a>(before: &'a Case, after: &'a Case) -> [(Assignment<'a>, Vec<&'a [i32]>); 2] {
    let leaders = after.lists().iter().map(|list| &list[..1]).collect();
    [(Assignment::of_replicas(before), after.lists()), (Assignment::of_leaders(before, after), leaders)]
}

/// Generates a cluster within these limits. Brokers may be dead, cordoned, drained or empty.
fn random_case(rng: &mut Rng, brokers_max: u64, partitions_max: u64) -> Case {
    let mut case = Case::new(2 + rng.below(brokers_max - 1) as i32, &[]);
    let rack_count = rng.below(5);
    let rarity = [4, 10, 1000][rng.below(3) as usize];
    for broker in &mut case.brokers {
        broker.alive = !rng.one_in(rarity);
        broker.cordoned = rng.one_in(rarity);
        broker.drain = rng.one_in(rarity);
        let has_rack = rack_count > 0 && (is_counted(broker) || !rng.one_in(4));
        broker.rack = has_rack.then(|| rng.below(rack_count).to_string());
    }
    let used = if rng.one_in(2) { case.brokers.len() as u64 } else { 1 + rng.below(case.brokers.len() as u64) };
    let total = 1 + rng.below(partitions_max);
    let topic_max = 1 + rng.below(total);
    while (case.partitions.len() as u64) < total {
        let count = (1 + rng.below(topic_max)).min(total - case.partitions.len() as u64);
        let factor = 1 + rng.below(used.min(4));
        if rng.one_in(3) {
            case.add_striped(used as usize, count as i32, factor as i16, rng);
        } else {
            case.add_topic((0..count).map(|_| random_list(rng, used, factor)));
        }
    }
    for partition in &mut case.partitions {
        let has_live_replica = partition.replicas.iter().any(|&id| case.brokers[id as usize - 1].alive);
        partition.has_leader = has_live_replica && !rng.one_in(4 * rarity);
        partition.size_bytes = rng.below(100);
    }
    case.policy = Policy { rebalance: rng.one_in(2), allow_fewer_racks: rng.one_in(2) };
    case
}

pub(super) fn random_list(rng: &mut Rng, broker_count: u64, factor: u64) -> Vec<i32> {
    let mut list = Vec::new();
    while (list.len() as u64) < factor {
        let id = 1 + rng.below(broker_count) as i32;
        if !list.contains(&id) {
            list.push(id);
        }
    }
    list
}

/// Gives most brokers a disk whose usage is slightly above or below the limit.
fn with_disks(mut case: Case, rng: &mut Rng) -> Case {
    for broker in &mut case.brokers {
        let disk = Disk { total_bytes: 1_000_000, free_bytes: 199_950 + rng.below(500) };
        broker.disk = (!rng.one_in(5)).then_some(disk);
    }
    case
}

/// Checks the invariants, and that every replica left on a drained broker is reported with the correct reason.
pub(super) fn check_rules(case: &Case, plan: &Plan) {
    let mut arriving: BTreeMap<i32, u64> = BTreeMap::new();
    for change in &plan.changes {
        let Partition { replicas: before, has_leader, size_bytes, .. } = &case.partitions[change.partition];
        let after = &change.replicas;
        assert!(*has_leader && before != after);
        assert_eq!((after.len(), BTreeSet::from_iter(after).len()), (before.len(), before.len()));
        for id in case.arrivals(change) {
            assert!(is_open(case.broker(id)));
            *arriving.entry(id).or_default() += size_bytes;
        }
        assert!(before.iter().all(|id| after.contains(id) || !is_expected_back(case.broker(*id))));
        assert!(
            after[0] == before[0] || (is_counted(case.broker(after[0])) && !is_expected_back(case.broker(before[0])))
        );
        if case.is_drain_only() {
            assert!(before.iter().all(|id| after.contains(id) || case.broker(*id).drain));
            assert!(after[0] == before[0] || case.broker(before[0]).drain);
        }
        if case.rack_count(after) < case.rack_count(before) {
            assert!(case.policy.allow_fewer_racks && before.iter().any(|&id| case.broker(id).drain));
            let is_reported =
                plan.problems.iter().any(|it| it.partition == change.partition && it.unmet == Unmet::Racks);
            assert!(is_reported);
        }
    }
    let fits = |id: i32, bytes: u64| {
        let bytes = bytes + arriving.get(&id).unwrap_or(&0);
        case.broker(id).disk.is_none_or(|disk| (disk.total_bytes - disk.free_bytes + bytes) * 5 <= disk.total_bytes * 4)
    };
    assert!(arriving.keys().all(|&id| fits(id, 0)));

    let mut stuck = Vec::new();
    for (position, partition) in case.after(&plan.changes).partitions.iter().enumerate() {
        for &id in partition.replicas.iter().filter(|&&id| case.broker(id).drain) {
            let others = case.brokers.iter().filter(|it| is_open(it) && !partition.replicas.contains(&it.id));
            let targets: Vec<_> = others.clone().filter(|other| fits(other.id, partition.size_bytes)).collect();
            assert!(!partition.has_leader || targets.is_empty() || !case.policy.allow_fewer_racks);
            let before = &case.partitions[position].replicas;
            let reason = match (partition.has_leader, others.count()) {
                (false, _) => Reason::NoLiveReplica,
                (true, 0) => Reason::TooFewBrokers,
                _ if targets.is_empty() => Reason::NoDiskSpace,
                _ if before.iter().any(|&id| case.has_unknown_rack(id)) => Reason::UnknownRack,
                _ => {
                    for target in targets {
                        let moved = partition.replicas.iter().map(|&it| if it == id { target.id } else { it });
                        assert!(case.rack_count(&Vec::from_iter(moved)) < case.rack_count(before));
                    }
                    Reason::WouldLoseRack
                }
            };
            stuck.push(Problem { partition: position, unmet: Unmet::Drain(id), reason });
        }
    }
    assert_eq!(plan.problems.iter().filter(|problem| problem.unmet != Unmet::Racks).count(), stuck.len());
    assert!(stuck.iter().all(|problem| plan.problems.contains(problem)));
}
