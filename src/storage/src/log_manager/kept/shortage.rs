//! Decides how much of a volume the kept logs have to free.

use super::KeptLog;
use crate::log_dirs::space::Volume;
use ottla_disk::{Space, Storage};

/// An amount of disk space and inodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Shortage {
    pub bytes: u64,
    pub inodes: u64,
}

impl Shortage {
    /// Returns what a volume is missing. Kept logs leave `free_percent` of its space and of its inodes free, and at least
    /// twice its margin and 2 % of its inodes.
    pub fn of(space: Space, margin_bytes: Option<u64>, free_percent: u8) -> Shortage {
        let share = |total: u64, percent: u8| (total / 100).saturating_mul(percent.into());
        let margin_bytes = Volume::of(space, margin_bytes).margin_bytes.saturating_mul(2);
        Shortage {
            bytes: share(space.total_bytes, free_percent).max(margin_bytes).saturating_sub(space.usable_bytes),
            inodes: share(space.total_inodes, free_percent.max(2)).saturating_sub(space.usable_inodes),
        }
    }

    pub fn is_zero(self) -> bool {
        self == Shortage::default()
    }

    /// Returns what is still missing after logs of these sizes were removed, and the volume was `measured` again. Blocks
    /// make files larger than they seem, and some file systems free space late, so the lower of the two counts.
    pub fn after(self, removed: &[Shortage], measured: Shortage) -> Shortage {
        let sum = |part: fn(&Shortage) -> u64| removed.iter().map(part).sum();
        Shortage {
            bytes: self.bytes.saturating_sub(sum(|it| it.bytes)).min(measured.bytes),
            inodes: self.inodes.saturating_sub(sum(|it| it.inodes)).min(measured.inodes),
        }
    }
}

impl KeptLog {
    /// Returns the least that removing the log frees.
    pub fn footprint(&self, storage: &dyn Storage) -> Shortage {
        let files = storage.read_dir(&self.path).unwrap_or_default();
        Shortage { bytes: files.iter().map(|file| file.len).sum(), inodes: files.len() as u64 + 1 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kept_logs_leave_their_share_of_the_volume_and_twice_its_margin_free() {
        let space = |usable_bytes| Space { total_bytes: 1000, usable_bytes, ..Space::default() };
        let over = |usable_bytes, percent| Shortage::of(space(usable_bytes), Some(10), percent);
        let expected = [0, 50, 0, 15].map(|bytes| Shortage { bytes, inodes: 0 });
        assert_eq!([over(150, 15), over(100, 15), over(20, 0), over(5, 0)], expected);
    }

    #[test]
    fn kept_logs_leave_the_same_share_of_the_inodes_free() {
        let space = |usable_inodes| Space { total_bytes: 1000, usable_bytes: 1000, total_inodes: 3000, usable_inodes };
        let over = |usable_inodes, percent| Shortage::of(space(usable_inodes), None, percent).inodes;
        assert_eq!([over(450, 15), over(400, 15), over(60, 0), over(0, 0)], [0, 50, 0, 60]);
    }

    #[test]
    fn a_shortage_ends_when_the_volume_or_the_removed_files_say_so() {
        let bytes = |bytes| Shortage { bytes, inodes: 0 };
        assert_eq!(bytes(100).after(&[bytes(1)], bytes(0)), bytes(0));
        assert_eq!(bytes(100).after(&[bytes(60), bytes(40)], bytes(100)), bytes(0));
        assert_eq!(bytes(100).after(&[bytes(10)], bytes(70)), bytes(70));
    }
}
