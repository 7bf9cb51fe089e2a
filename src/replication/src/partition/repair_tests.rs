//! Tests that a follower with corrupt files is repaired from its leader, and that a follower keeps committed records
//! when asked to truncate them.

use super::tests::{NOW, Wait};
use super::*;
use bytes::Bytes;
use ottla_base::rng::Rng;
use ottla_config::topic::Tiering;
use ottla_disk::{OpenMode, SimStorage, Storage};
use ottla_record::batch::BatchBuilder;
use ottla_seed_runner::fault_points;
use ottla_storage::log::{LogConfig, OffsetAndEpoch, OpenParams, ReadError, file_name};
use std::error::Error;
use std::ops::Range;
use std::path::{Path, PathBuf};

const DIR: &str = "/data/t-0";
/// The log end offset of a complete replica. Each batch has one record.
const END: i64 = 60;

type Outcome<T> = Result<T, Box<dyn Error>>;

fn batch(offset: i64) -> Bytes {
    let key = offset.to_be_bytes();
    BatchBuilder::new(offset).partition_leader_epoch(0).append_kv(NOW.wall_ms, Some(&key), Some(&key)).build().unwrap()
}

/// A replica with everything up to [`END`], committed and on its disk.
struct Replica {
    disk: SimStorage,
    config: LogConfig,
    partition: Partition<u32, Wait>,
}

impl Replica {
    fn new(batches_in_segment: usize, compact: bool) -> Replica {
        let disk = SimStorage::new();
        let config =
            LogConfig { segment_bytes: (batches_in_segment * batch(0).len()) as u32, compact, ..LogConfig::default() };
        let mut log =
            Log::open(Arc::new(disk.clone()), Path::new(DIR), config.clone(), OpenParams::default(), NOW).unwrap();
        for offset in 0..END {
            log.append_as_follower(&batch(offset), 0, NOW).unwrap();
        }
        log.close_clean(NOW).unwrap();
        disk.sync_dir(Path::new("/")).unwrap();
        Replica { partition: open(&disk, &config, true), disk, config }
    }

    fn restart(&mut self, clean_shutdown: bool) {
        self.partition = open(&self.disk, &self.config, clean_shutdown);
    }

    fn clear(&mut self) {
        self.partition.log_mut().set_high_watermark(0);
        self.partition.log_mut().truncate_to(0, NOW).unwrap();
    }

    fn segment(&self, base_offset: i64) -> PathBuf {
        Path::new(DIR).join(file_name(base_offset, ".log"))
    }

    /// Returns the offsets that the replica serves intact.
    fn intact_offsets(&mut self) -> Vec<i64> {
        let log = self.partition.view().log;
        let is_intact = |offset: &i64| {
            log.read(*offset, 1, END, true).is_ok_and(|plan| plan.read_all().is_ok_and(|bytes| bytes == batch(*offset)))
        };
        (0..END).filter(is_intact).collect()
    }

    /// Corrupts a random segment of ten batches while the replica is stopped. Returns the lost offsets.
    fn corrupt_segment(&mut self, rng: &mut Rng) -> Range<i64> {
        let (base, at) = (10 * (1 + rng.below(4) as i64), rng.below(10) as i64);
        let (path, position) = (self.segment(base), at as u64 * batch(0).len() as u64);
        let lost = match rng.below(3) {
            0 => self.disk.remove_file(&path).map(|()| base..base + 10),
            1 => self.disk.open(&path, OpenMode::ReadWrite).and_then(|file| {
                file.set_len(position)?;
                file.sync().map(|()| base + at..base + 10)
            }),
            _ => self.disk.flip_bit(&path, position + 70, 1).map(|()| base + at..base + at + 1),
        };
        self.disk.sync_dir(Path::new(DIR)).unwrap();
        lost.unwrap()
    }

    /// Fetches once from `leader`, and performs the resulting action.
    fn fetch(&mut self, leader: &mut Replica, bytes_max: u32, now: Now) -> Outcome<()> {
        let asked = self.partition.fetch_position().ok_or("the replica has no leader to fetch from")?;
        let log = leader.partition.view().log;
        let offset = asked.fetch_offset;
        if log.read(offset, bytes_max, END, true).is_ok_and(|plan| !log.may_send(1, offset, &plan)) {
            drop(log.check_read(offset, bytes_max, END, false));
        }
        let lost = log.lost.first_from(asked.fetch_offset);
        let follow = match log.lost_from(asked.fetch_offset) {
            Some(lost) => self.partition.on_leader_corrupt(&asked, Some(lost), now)?,
            None => {
                let plan = log.read(asked.fetch_offset, bytes_max, lost.map_or(END, |lost| lost.start), true);
                let records = plan.and_then(|plan| plan.read_all().map_err(ReadError::from))?;
                let fetched =
                    Fetched { compaction: None, records, high_watermark: END, log_start_offset: 0, diverging: None };
                self.partition.on_fetched(&asked, &fetched, now)?
            }
        };
        if follow == Follow::Repair {
            let mut replacement = self.partition.begin_replacement(now)?.ok_or("no patch")?;
            replacement.write()?;
            assert!(self.partition.finish_replacement(&asked, replacement, now)?);
            self.partition.resume_fetching();
        }
        Ok(())
    }

    fn repair_from(&mut self, leader: &mut Replica, bytes_max: u32) -> Outcome<()> {
        for _ in 0..2 * END {
            if !self.partition.is_repairing() {
                return Ok(());
            }
            self.fetch(leader, bytes_max, NOW)?;
        }
        Err("the repair does not end".into())
    }
}

fn open(disk: &SimStorage, config: &LogConfig, clean_shutdown: bool) -> Partition<u32, Wait> {
    let params = OpenParams { clean_shutdown, recovery_point: END, is_replicated: true, ..OpenParams::default() };
    let mut log = Log::open(Arc::new(disk.clone()), Path::new(DIR), config.clone(), params, NOW).unwrap();
    log.set_high_watermark(END);
    let mut partition = Partition::new(Uuid::from_u128(9), 1, log, 1, Arc::default());
    partition.follow(2, 1);
    partition
}

fn corrupt_replica(compact: bool, rng: &mut Rng) -> (Replica, Range<i64>) {
    let mut replica = Replica::new(10, compact);
    let lost = replica.corrupt_segment(rng);
    replica.restart(true);
    replica.partition.log_mut().note_lost(lost.clone());
    (replica, lost)
}

#[test]
fn repair_interrupted_by_power_failure_loses_no_intact_records() {
    let mut interruptions = 0;
    let seeds = Vec::from_iter(fault_points(0..300));
    for &seed in &seeds {
        let mut rng = Rng::from_seed(seed);
        let compact = rng.one_in(3);
        let (mut leader, (mut follower, lost)) = (Replica::new(7, compact), corrupt_replica(compact, &mut rng));
        let before = follower.intact_offsets();
        follower.disk.stop_at(follower.disk.ops() + rng.below(if compact { 400 } else { 120 }));
        let repaired = follower.repair_from(&mut leader, [1, 300, 1 << 20][rng.below(3) as usize]);
        if follower.disk.is_stopped() {
            interruptions += 1;
            follower.partition.go_offline();
            follower.disk.crash(&mut rng);
            follower.restart(false);
            let after = follower.intact_offsets();
            assert!(before.iter().all(|offset| after.contains(offset)), "seed {seed}: {before:?} became {after:?}");
            follower.partition.log_mut().note_lost(lost);
            follower.repair_from(&mut leader, 300).unwrap();
        } else {
            repaired.unwrap();
            follower.disk.calm();
        }
        follower.disk.crash(&mut rng);
        follower.restart(false);
        assert_eq!(follower.intact_offsets(), Vec::from_iter(0..END), "seed {seed}");
        assert!(follower.partition.log().lost().is_empty(), "seed {seed}: {}", follower.partition.log().lost());
    }
    let expected = seeds.len() / 6..seeds.len() * 29 / 30;
    assert!(expected.contains(&interruptions), "{interruptions} repairs were interrupted");
}

#[test]
fn two_corrupt_replicas_keep_every_record_that_either_has() {
    for seed in 0..100 {
        let mut rng = Rng::from_seed(seed);
        let ((mut leader, theirs), (mut follower, ours)) =
            (corrupt_replica(false, &mut rng), corrupt_replica(false, &mut rng));
        follower.repair_from(&mut leader, 300).unwrap();
        let is_gone = |offset: &i64| theirs.contains(offset) && ours.contains(offset);
        assert_eq!(
            follower.intact_offsets(),
            Vec::from_iter((0..END).filter(|offset| !is_gone(offset))),
            "seed {seed}"
        );
        assert_eq!(follower.partition.log().lost().count(), (0..END).filter(is_gone).count() as i64, "seed {seed}");
    }
}

#[test]
fn segment_that_vanishes_before_its_repair_is_copied_completely() {
    let (mut leader, mut follower) = (Replica::new(10, false), Replica::new(10, false));
    follower.partition.log_mut().note_lost(24..25);
    follower.disk.remove_file(&follower.segment(20)).unwrap();
    follower.repair_from(&mut leader, 300).unwrap();
    assert_eq!(follower.intact_offsets(), Vec::from_iter(0..END));
}

#[test]
fn compacted_log_is_not_repaired_from_a_corrupt_leader() {
    let ((mut leader, _), (mut follower, lost)) =
        (corrupt_replica(true, &mut Rng::from_seed(1)), corrupt_replica(true, &mut Rng::from_seed(2)));
    let before = follower.intact_offsets();
    follower.repair_from(&mut leader, 300).unwrap();
    assert_eq!(follower.intact_offsets(), before);
    assert!(follower.partition.log().lost().overlaps(lost));
}

#[test]
fn follower_skips_offsets_lost_by_its_leader_and_marks_them_as_lost() {
    let (mut leader, lost) = corrupt_replica(false, &mut Rng::from_seed(3));
    let mut follower = Replica::new(10, false);
    follower.clear();
    for second in 0..2 * END as u64 {
        follower.fetch(&mut leader, 300, Now { mono_ms: NOW.mono_ms + 1_000 * second, ..NOW }).unwrap();
    }
    assert_eq!(follower.partition.log().lost().ranges(), [lost]);
    assert_eq!(follower.intact_offsets(), leader.intact_offsets());
}

#[test]
fn bits_that_flip_after_the_leaders_check_are_not_copied_and_the_leader_finds_them() {
    // Each pair is a byte and a bit to flip, in the base offset, the leader epoch or the record.
    let flips = [(7, 0), (7, 1), (7, 3), (6, 0), (15, 0), (15, 4), (70, 1)];
    for ((byte, bit), offset) in flips.into_iter().flat_map(|flip| [20, 23, 29].map(|offset| (flip, offset))) {
        for bytes_max in [300, 1 << 20] {
            let case = format!("bit {bit} of byte {byte} at offset {offset}, {bytes_max} bytes");
            let (mut leader, mut follower) = (Replica::new(10, false), Replica::new(10, false));
            assert_eq!(leader.intact_offsets().len() as i64, END);
            leader
                .disk
                .flip_bit(&leader.segment(20), (offset - 20) as u64 * batch(0).len() as u64 + byte, bit)
                .unwrap();
            follower.clear();
            follower.partition.follow(2, 8);
            for _ in 0..END {
                if let Err(error) = follower.fetch(&mut leader, bytes_max, NOW)
                    && let Some(error) = error.downcast_ref()
                {
                    leader.partition.log_mut().note_read_error(error).unwrap();
                }
            }
            leader.partition.log_mut().note_findings().unwrap();
            assert!(leader.partition.log().lost().overlaps(offset..offset + 1), "{case}");
            let end = follower.partition.log().log_end_offset();
            assert_eq!((end, follower.intact_offsets()), (offset, Vec::from_iter(0..offset)), "{case}");
        }
    }
}

#[test]
fn corrupt_base_offset_at_the_leader_creates_no_gap_in_a_repair() {
    for compact in [false, true] {
        let mut leader = Replica::new(10, compact);
        assert_eq!(leader.intact_offsets().len() as i64, END);
        // Offset 19, the last of its segment, becomes 51.
        leader.disk.flip_bit(&leader.segment(10), 9 * batch(0).len() as u64 + 7, 5).unwrap();
        let mut follower = Replica::new(10, compact);
        follower.disk.remove_file(&follower.segment(10)).unwrap();
        follower.restart(true);
        follower.partition.log_mut().note_lost(10..20);
        for _ in 0..END {
            if let Err(error) = follower.fetch(&mut leader, 1 << 20, NOW)
                && let Some(error) = error.downcast_ref()
            {
                leader.partition.log_mut().note_read_error(error).unwrap();
            }
        }
        assert!(follower.partition.log().lost().overlaps(19..20), "compacted: {compact}");
        assert!(leader.partition.log().lost().overlaps(19..20), "compacted: {compact}");
    }
}

/// Corrupt responses that Kafka sends unchecked. The first batch has a wrong length, leader epoch, last offset or key.
fn corrupt_responses(offset: i64) -> [(usize, Fetched); 4] {
    [9, 13, 26, 70].map(|byte| {
        let mut records = [batch(offset), batch(offset + 1)].concat();
        records[byte] ^= 2;
        (
            byte,
            Fetched {
                compaction: None,
                records: records.into(),
                high_watermark: END + 2,
                log_start_offset: 0,
                diverging: None,
            },
        )
    })
}

#[test]
fn repair_skips_a_batch_that_keeps_arriving_corrupt() {
    for (byte, fetched) in corrupt_responses(10) {
        let mut follower = Replica::new(10, false);
        follower.partition.log_mut().note_lost(10..20);
        let asked = follower.partition.fetch_position().unwrap();
        follower.partition.on_fetched(&asked, &Fetched { records: Bytes::new(), ..fetched }, NOW).unwrap();
        for hours in 0..3 {
            let Some(asked) = follower.partition.fetch_position().filter(|it| it.fetch_offset == 10) else { break };
            let now = Now { mono_ms: NOW.mono_ms + hours * 3_600_000, ..NOW };
            follower.partition.on_fetched(&asked, &fetched, now).unwrap();
            assert!(hours > 0 || follower.partition.is_repairing(), "byte {byte} is given up at once");
        }
        assert!(!follower.partition.is_repairing(), "byte {byte}");
    }
}

#[test]
fn follower_backs_off_if_a_batch_keeps_arriving_corrupt() {
    for (byte, mut fetched) in corrupt_responses(END) {
        let mut follower = Replica::new(10, false);
        for round in 0..5 {
            let asked = follower.partition.fetch_position().unwrap();
            drop(follower.partition.on_fetched(&asked, &fetched, NOW));
            let obstacle = fetcher::Obstacle::after_news(&asked, follower.partition.fetch_position());
            assert!(round == 0 || obstacle == Some(fetcher::Obstacle::NoProgress(END)), "byte {byte}, round {round}");
        }
        fetched.records = [batch(END), batch(END + 1)].concat().into();
        let asked = follower.partition.fetch_position().unwrap();
        follower.partition.on_fetched(&asked, &fetched, NOW).unwrap();
        assert_eq!(follower.partition.log().log_end_offset(), END + 2, "byte {byte}");
    }
}

#[test]
fn follower_accepts_a_gap_after_fetching_it_twice() {
    let mut follower = Replica::new(10, false);
    for end in [END, END + 6] {
        let asked = follower.partition.fetch_position().unwrap();
        let fetched = Fetched {
            compaction: None,
            records: batch(END + 5),
            high_watermark: END + 6,
            log_start_offset: 0,
            diverging: None,
        };
        assert_eq!(follower.partition.on_fetched(&asked, &fetched, NOW).unwrap(), Follow::On);
        assert_eq!(follower.partition.log().log_end_offset(), end);
    }
}

#[test]
fn batch_with_an_impossible_offset_is_accepted_only_if_the_next_batch_corrects_it() {
    let shifted = |offset: i64| Bytes::from([&(offset + 512).to_be_bytes(), &batch(offset)[8..]].concat());
    let cases = [
        (vec![shifted(END)], END),
        (vec![shifted(END), batch(END + 3)], END),
        (vec![shifted(END), batch(END + 1), batch(END + 3)], END + 2),
        (vec![shifted(END), batch(END + 1), shifted(END + 3)], END),
        (vec![shifted(END), batch(END + 1)], END + 2),
        (vec![shifted(END - 2), batch(END - 1), batch(END), batch(END + 1)], END + 2),
    ];
    for (batches, end) in cases {
        let (mut follower, records) = (Replica::new(100, false), batches.concat().into());
        let fetched =
            Fetched { records, high_watermark: END + 4, log_start_offset: 0, diverging: None, compaction: None };
        let mut asked = follower.partition.fetch_position().unwrap();
        for _ in 0..5 {
            follower.partition.on_fetched(&asked, &fetched, NOW).unwrap();
            asked = follower.partition.fetch_position().filter(|it| it.fetch_offset == END).unwrap_or(asked);
        }
        let taken = follower.partition.view().log.read(END, 1 << 20, i64::MAX, true).unwrap().read_all().unwrap();
        assert_eq!(taken, Vec::from_iter((END..end).flat_map(batch)), "{} batches", batches.len());
    }
}

#[test]
fn an_accepted_loss_costs_only_the_lost_offsets_and_reaches_the_followers() {
    for (seed, compact) in (0..20).flat_map(|seed| [(seed, false), (seed, true)]) {
        let [(mut leader, lost), (mut follower, _)] =
            [(); 2].map(|()| corrupt_replica(compact, &mut Rng::from_seed(seed)));
        follower.repair_from(&mut leader, 300).unwrap();
        let intact = leader.intact_offsets();
        assert!(leader.partition.begin_accepting_loss(&lost, NOW).unwrap().is_none(), "only a leader gives up offsets");
        let leadership = Leadership { epoch: 2, partition_epoch: 2, isr: vec![1], replicas: vec![1, 2] };
        leader.partition.lead(&leadership, NOW).unwrap();
        assert!(
            leader.partition.begin_accepting_loss(&(0..lost.start), NOW).unwrap().is_none(),
            "intact offsets are not given up"
        );
        while let Some(mut replacement) = leader.partition.begin_accepting_loss(&(0..END), NOW).unwrap() {
            replacement.write().unwrap();
            assert!(leader.partition.finish_accepting_loss(replacement, NOW).unwrap().is_some());
        }
        follower.partition.retry_repair();
        follower.repair_from(&mut leader, 300).unwrap();
        for replica in [&mut leader, &mut follower] {
            replica.disk.crash(&mut Rng::from_seed(seed));
            replica.restart(false);
            assert_eq!(replica.intact_offsets(), intact, "seed {seed}, compacted: {compact}");
            assert!(replica.partition.log().lost().is_empty(), "seed {seed}, compacted: {compact}");
        }
    }
}

#[test]
fn corrupt_leader_caps_the_high_watermark_for_a_follower_past_its_lost_offsets() {
    let (mut leader, lost) = corrupt_replica(true, &mut Rng::from_seed(1));
    let view = leader.partition.view();
    assert_eq!([lost.start, lost.end].map(|offset| view.high_watermark_for(offset)), [END, lost.end]);
}

#[test]
fn committed_records_are_saved_and_truncated_only_if_the_leader_committed_others() {
    let mut follower = Replica::new(10, false);
    let asked = follower.partition.fetch_position().unwrap();
    let diverging = Some(OffsetAndEpoch { offset: 25, epoch: 0 });
    let mut respond = |high_watermark| {
        let fetched =
            Fetched { compaction: None, records: Bytes::new(), high_watermark, log_start_offset: 0, diverging };
        follower.partition.on_fetched(&asked, &fetched, NOW).unwrap()
    };
    assert_eq!((respond(25), respond(26)), (Follow::Wait, Follow::Truncate(25)));
    follower.partition.truncate(&asked, 25, NOW).unwrap();
    let mut aside: Vec<_> =
        follower.disk.read_dir(Path::new(DIR)).unwrap().into_iter().map(|entry| entry.name).collect();
    aside.retain(|name| name.starts_with("aside-"));
    aside.sort();
    let kept = aside.iter().flat_map(|name| follower.disk.read(&Path::new(DIR).join(name)).unwrap());
    assert_eq!(Vec::from_iter(kept), Vec::from_iter((25..END).flat_map(batch)));
    assert_eq!(follower.intact_offsets(), Vec::from_iter(0..25));
}

#[test]
fn follower_retention_deletes_only_below_the_leaders_log_start_offset() {
    let mut follower = Replica::new(10, false);
    let later = Now { wall_ms: NOW.wall_ms + 365 * 86_400_000, ..NOW };
    assert_eq!(follower.partition.delete_old_segments(later).unwrap(), 0);
    follower.partition.log_mut().increment_log_start_offset(25).unwrap();
    assert_eq!(follower.partition.delete_old_segments(later).unwrap(), 2);
    assert_eq!(follower.intact_offsets(), Vec::from_iter(25..END));
}

#[test]
fn an_accepted_loss_does_not_raise_the_log_start_offset_of_a_tiered_log() {
    let tiering =
        Tiering { copies: true, local_retention_ms: -1, local_retention_bytes: -1, copy_lag_ms: 0, copy_lag_bytes: 0 };
    let mut leader = Replica::new(10, false);
    leader.config.tiering = Some(tiering);
    leader.disk.remove_file(&leader.segment(0)).unwrap();
    leader.restart(true);
    // No remote copy of these offsets is confirmed, as when remote storage is unreachable.
    leader.partition.log_mut().note_lost(0..10);
    let leadership = Leadership { epoch: 2, partition_epoch: 2, isr: vec![1], replicas: vec![1, 2] };
    leader.partition.lead(&leadership, NOW).unwrap();
    while let Some(mut replacement) = leader.partition.begin_accepting_loss(&(0..END), NOW).unwrap() {
        replacement.write().unwrap();
        assert!(leader.partition.finish_accepting_loss(replacement, NOW).unwrap().is_some());
    }
    assert_eq!(leader.partition.log().log_start_offset(), 0, "the store's copies below the start would be deleted");
    assert!(leader.partition.log().lost().is_empty(), "{}", leader.partition.log().lost());
    assert_eq!(leader.intact_offsets(), Vec::from_iter(10..END));
}
