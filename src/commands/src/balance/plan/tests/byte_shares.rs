//! Tests that brokers get their share of the bytes. `properties` checks that this costs no goal of a higher priority.

use ottla_seed_runner::Seeds;

use super::*;

fn with_sizes(mut case: Case, sizes: impl IntoIterator<Item = u64>) -> Case {
    case.partitions.iter_mut().zip(sizes).for_each(|(partition, size)| partition.size_bytes = size);
    case
}

fn planned_bytes(case: &Case) -> Vec<u64> {
    let mut bytes = vec![0; case.brokers.len()];
    for partition in case.planned().partitions {
        partition.replicas.iter().for_each(|&id| bytes[id as usize - 1] += partition.size_bytes);
    }
    bytes
}

#[test]
fn a_new_broker_gets_its_share_of_a_few_large_topics_among_many_empty_ones() {
    for topics in [24, 2400] {
        let mut case = Case::new(4, &[]);
        (0..topics).for_each(|topic| case.add_topic([vec![1 + topic % 3, 1 + (topic + 1) % 3]]));
        let case = with_sizes(case, (0..).map(|topic| if topic < 6 { 100 } else { 0 }));
        assert_eq!((planned_bytes(&case)[3], case.copies(&case.plan().changes)), (300, topics as usize / 2));
    }
}

#[test]
fn bytes_are_balanced_within_a_topic_up_to_the_disk_limit() {
    let case = with_sizes(Case::new(2, &[&[1][..]; 4]), [9, 1, 8, 2]);
    assert_eq!(planned_bytes(&case), [10, 10]);
    assert_eq!(planned_bytes(&case.with(2, |broker| broker.disk = headroom(5))), [17, 3]);
}

#[test]
fn the_fullest_broker_gives_up_a_replica_if_the_counts_leave_a_choice() {
    let case = with_sizes(Case::new(3, &[&[1], &[1], &[2], &[2]]), [0, 0, 5, 5]);
    assert_eq!(planned_bytes(&case), [0, 5, 5]);
}

#[test]
fn a_drain_sends_the_large_partition_to_the_emptier_broker() {
    for sizes in [[9, 1, 9, 1], [1, 9, 9, 1]] {
        let case = with_sizes(Case::new(3, &[&[1], &[2], &[3], &[3]]).with(3, drain), sizes);
        assert_eq!(planned_bytes(&case), [10, 10, 0]);
    }
}

#[test]
fn sizes_alone_cause_no_move() {
    assert_eq!(with_sizes(Case::new(2, &[&[1], &[1], &[2], &[2]]), [9, 9, 0, 0]).plan(), Plan::default());
}

#[test]
fn new_brokers_get_within_a_tenth_of_the_mean_bytes() {
    Seeds::fixed(0..12).run(|seed| {
        let rng = &mut Rng::from_seed(seed);
        let old = 3 * (1 + rng.below(3) as usize);
        let mut case = match rng.one_in(2) {
            true => Case::new(old as i32 + 3, &[]).with_racks("abcabcabcabc"),
            false => Case::new(old as i32 + 1 + rng.below(3) as i32, &[]),
        };
        let topic_size = [1, 3, 12, 100][rng.below(4) as usize];
        (0..600 / topic_size).for_each(|_| case.add_striped(old, topic_size, 3, rng));
        let case = with_sizes(case, std::iter::repeat_with(|| if rng.one_in(3) { rng.below(1 << 30) } else { 0 }));
        let bytes = planned_bytes(&case);
        let mean = bytes.iter().sum::<u64>() / bytes.len() as u64;
        assert!(bytes[old..].iter().all(|it| it.abs_diff(mean) <= mean / 10), "{topic_size}: {bytes:?}");
        Ok(())
    });
}
