//! Reserves disk space for the writes that are needed to free space. A retention change needs a metadata record, and an
//! upload to remote storage needs a record in `__remote_log_metadata`. So users' topics leave a *margin* of each volume
//! free. A log directory whose volume is down to its margin is *short*: it rejects users' records, and accepts all
//! other writes.
//!
//! The broker measures the volume (`replica/space.rs`); this file makes the decisions.
//!
//! Invariants
//! - No record of a user's topic is admitted into the margin.
//! - A short directory stays short until 1.5 times the margin is free, so that its state does not flap.

use ottla_base::ids::{REMOTE_LOG_METADATA_TOPIC, SCHEMAS_TOPIC, is_internal_topic};
use ottla_disk::Space;

/// The minimum default margin. It has to cover leader changes, which take one or two disk blocks per partition.
const MARGIN_BYTES_MIN: u64 = 4 << 20;
/// The maximum default margin, so that a large volume that other programs have nearly filled still accepts writes.
const MARGIN_BYTES_MAX: u64 = 128 << 20;
/// A volume with less free space than this has none left, not even for metadata and internal topics.
pub const FULL_BELOW_BYTES: u64 = 1 << 20;
/// The most that is written between two measurements. Other programs may write to the volume too.
const CREDIT_BYTES_MAX: u64 = 64 << 20;
/// How long a measurement is valid, for the same reason.
pub const MEASUREMENT_MS_MAX: u64 = 1_000;

/// Whether the replicas of a topic are written in a short directory too.
pub fn may_use_margin(topic: &str) -> bool {
    is_internal_topic(topic) || topic == REMOTE_LOG_METADATA_TOPIC || topic == SCHEMAS_TOPIC
}

/// One measurement of a volume, with the bytes that users' topics leave free on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Volume {
    pub usable_bytes: u64,
    pub margin_bytes: u64,
}

impl Volume {
    /// Computes the margin for a measured volume. The default is 1 % of its size, clamped to the minimum and maximum
    /// above, and never more than an eighth of its size.
    pub fn of(space: Space, margin_bytes: Option<u64>) -> Volume {
        let default = (space.total_bytes / 100).clamp(MARGIN_BYTES_MIN, MARGIN_BYTES_MAX).min(space.total_bytes / 8);
        Volume {
            usable_bytes: space.usable_bytes,
            margin_bytes: margin_bytes.unwrap_or(default).min(space.total_bytes),
        }
    }

    /// Returns how many bytes must be free before a short directory accepts users' records again.
    pub fn resume_bytes(self) -> u64 {
        self.margin_bytes.saturating_add(self.margin_bytes / 2)
    }

    /// Returns how many bytes must be free for a directory to accept the records of `topic`, even if it has been short.
    pub fn bytes_needed_by(self, topic: &str) -> u64 {
        if may_use_margin(topic) { FULL_BELOW_BYTES } else { self.resume_bytes().max(FULL_BELOW_BYTES) }
    }

    /// Whether a move, a repair or a compaction may write `bytes` more. A copy can wait, so it stops before producers
    /// are rejected.
    pub fn admits_copy(self, bytes: u64) -> bool {
        self.usable_bytes.checked_sub(bytes) >= Some(self.margin_bytes.saturating_add(self.margin_bytes / 4))
    }

    /// Whether the compaction of a user's topic may continue. In a short directory it may borrow half of the margin, since
    /// nothing else frees a disk that compacted topics have filled.
    pub fn admits_compaction(self, is_short: bool) -> bool {
        if is_short { self.usable_bytes >= self.margin_bytes / 2 } else { self.admits_copy(0) }
    }
}

/// The verdict from one measurement of a volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Admission {
    /// Whether the directory is short from now on.
    pub is_short: bool,
    /// Whether the write that was asked for is admitted. One that is too large is rejected without making the directory
    /// short, if smaller ones still fit.
    pub fits: bool,
    /// How much more may be written before the volume is measured again.
    pub credit_bytes: u64,
}

impl Admission {
    /// The result for a volume that cannot be measured. Only a failed write shows that it is full.
    pub const UNMEASURED: Admission = Admission { is_short: false, fits: true, credit_bytes: CREDIT_BYTES_MAX };

    /// Decides on a write of `bytes`. Up to `directories` log directories share the volume.
    pub fn of(volume: Volume, was_short: bool, bytes: u64, directories: usize) -> Admission {
        let left = volume.usable_bytes.checked_sub(volume.margin_bytes.saturating_add(bytes));
        let is_short = volume.usable_bytes < volume.resume_bytes() && (was_short || left.is_none());
        let left = left.filter(|_| !is_short);
        // Grant only half of the free space, because whole blocks and indexes make files larger than their records.
        let share = left.unwrap_or(0) / 2 / directories.max(1) as u64;
        Admission { is_short, fits: left.is_some(), credit_bytes: share.min(CREDIT_BYTES_MAX) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;
    const GIB: u64 = 1 << 30;

    fn space(total_bytes: u64, usable_bytes: u64) -> Volume {
        Volume::of(Space { total_bytes, usable_bytes, ..Space::default() }, None)
    }

    #[test]
    fn the_margin_suits_tiny_and_huge_volumes() {
        let totals = [16 * MIB, 48 * MIB, 1_000 * MIB, 100 * GIB, 10_000 * GIB, u64::MAX];
        let margins = [2, 4, 10, 128, 128, 128].map(|mib| mib * MIB);
        assert_eq!(totals.map(|total| space(total, 0).margin_bytes), margins);
        for total in [14 * GIB, 100 * GIB, 10_000 * GIB] {
            assert!(Admission::of(space(total, total * 3 / 100), true, MIB, 1).fits, "97 % of {total} are used");
        }
    }

    #[test]
    fn writes_on_credit_stop_at_the_margin_after_few_measurements() {
        let (total, write) = (10 * GIB, 100_000);
        let (mut usable, mut credits, mut measurements) = (total, [0; 3], 0);
        for directory in (0..3).cycle() {
            if credits[directory] < write {
                let admission = Admission::of(space(total, usable), false, write, 3);
                measurements += 1;
                if !admission.fits {
                    assert!(admission.is_short);
                    break;
                }
                credits[directory] = admission.credit_bytes + write;
            }
            credits[directory] -= write;
            usable -= write;
        }
        let margin = space(total, 0).margin_bytes;
        assert!((margin..margin + write).contains(&usable), "{usable} are left");
        assert!(measurements < 300, "{measurements} measurements");
    }

    #[test]
    fn a_short_directory_waits_for_half_a_margin_more() {
        let is_short = |usable, was_short| Admission::of(space(64 * MIB, usable), was_short, 0, 1).is_short;
        assert_eq!([4 * MIB - 1, 4 * MIB].map(|usable| is_short(usable, false)), [true, false]);
        assert_eq!([6 * MIB - 1, 6 * MIB].map(|usable| is_short(usable, true)), [true, false]);
        assert!(!Admission::of(space(64 * MIB, 5 * MIB), true, 1, 1).fits);
    }

    #[test]
    fn a_nearly_full_ci_machine_takes_records_and_a_fuller_one_does_with_a_smaller_margin() {
        let fits = |usable_bytes, margin| {
            Admission::of(
                Volume::of(Space { total_bytes: 60 * GIB, usable_bytes, ..Space::default() }, margin),
                true,
                2,
                1,
            )
            .fits
        };
        assert_eq!([fits(449 * MIB, None), fits(50 * MIB, None), fits(50 * MIB, Some(MIB))], [true, false, true]);
    }

    #[test]
    fn rejecting_one_huge_write_does_not_affect_smaller_ones() {
        let admission = Admission::of(space(64 * MIB, 10 * MIB), false, 7 * MIB, 1);
        assert_eq!(admission, Admission { is_short: false, fits: false, credit_bytes: 0 });
    }

    #[test]
    fn copies_leave_space_for_producers_and_compaction_borrows_half_of_the_margin() {
        assert_eq!([6 * MIB - 1, 6 * MIB].map(|usable| space(64 * MIB, usable).admits_copy(MIB)), [false, true]);
        let admits = |usable, is_short| space(64 * MIB, usable).admits_compaction(is_short);
        assert_eq!([5 * MIB - 1, 5 * MIB].map(|usable| admits(usable, false)), [false, true]);
        assert_eq!([2 * MIB - 1, 2 * MIB].map(|usable| admits(usable, true)), [false, true]);
    }
}
