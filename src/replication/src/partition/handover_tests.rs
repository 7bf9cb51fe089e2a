//! Tests of a leader that none of its in-sync followers can reach.

use super::tests::{NOW, Wait, fetch, lead, partition, tokens, work};
use super::*;

/// When followers that last fetched at [`NOW`] have lagged for too long.
const LATE: Now = Now { mono_ms: NOW.mono_ms + peers::LAG_MS_MAX + 1, ..NOW };

/// Returns a leader on broker 1 with one record, which its followers 2 and 3 have not fetched.
fn leader_in(dir: &tempfile::TempDir, acks: Acks) -> Partition<u32, Wait> {
    let mut p = partition(dir, 2);
    p.peers.set_active([(1, 101), (2, 102), (3, 103)].into());
    lead(&mut p, 0, &[1, 2, 3], &[1, 2, 3]);
    p.append(vec![work(1, acks)], NOW);
    p
}

fn proposed(p: &mut Partition<u32, Wait>) -> (Vec<i32>, IsrProposal) {
    p.maybe_shrink_isr(LATE);
    let proposal = p.take_isr_proposal().unwrap();
    (proposal.isr.iter().map(|(id, _)| *id).collect(), proposal)
}

#[test]
fn unreachable_leader_proposes_a_handover_and_rejects_acks_1_meanwhile() {
    let dir = tempfile::tempdir().unwrap();
    let mut p = leader_in(&dir, Acks::All);
    let (isr, proposal) = proposed(&mut p);
    assert_eq!(isr, [2, 3]);
    assert_eq!(p.on_isr_response(&proposal, Err(KafkaError::RequestTimedOut), LATE).0, ProposalFate::Again);
    assert_eq!(p.on_isr_response(&proposal, Err(KafkaError::NewLeaderElected), LATE).0, ProposalFate::Settled);
    assert!(matches!(p.append(vec![work(2, Acks::Leader)], LATE)[..], [(2, Err(AppendFailure::NotLeader))]));
    assert_eq!(p.log().high_watermark(), 0);
}

#[test]
fn leader_stays_if_it_has_the_only_copy_of_acknowledged_records() {
    let dir = tempfile::tempdir().unwrap();
    assert_eq!(proposed(&mut leader_in(&dir, Acks::Leader)).0, [1]);
}

#[test]
fn leader_stays_if_a_follower_is_dead_or_only_slow() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let mut p = leader_in(&dir, Acks::All);
    p.peers.set_active([(1, 101), (2, 102)].into());
    assert_eq!(proposed(&mut p).0, [1]);
    let mut p = leader_in(&other, Acks::All);
    p.on_follower_fetch(FollowerFetch { leader_end: 1, ..fetch(0, 2, 0) }, LATE);
    assert_eq!(proposed(&mut p).0, [1]);
}

#[test]
fn leader_shrinks_the_isr_if_the_controller_rejects_the_handover() {
    let dir = tempfile::tempdir().unwrap();
    let mut p = leader_in(&dir, Acks::All);
    let (_, proposal) = proposed(&mut p);
    p.on_isr_response(&proposal, Err(KafkaError::InvalidRequest), LATE);
    assert_eq!(p.take_isr_proposal().unwrap().isr, [(1, -1)]);
    assert_eq!(tokens(&p.append(vec![work(2, Acks::Leader)], LATE)), [2]);
}
