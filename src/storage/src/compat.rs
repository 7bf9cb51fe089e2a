//! Released items that Ottla no longer uses. They keep their paths and signatures for other programs.

use crate::log_dirs::space::Volume;
use ottla_base::storage::Space;

/// Returns the default margin of a volume.
#[deprecated(note = "use `Volume::of(space, None).margin_bytes`")]
#[doc(hidden)]
pub fn margin_bytes(space: Space) -> u64 {
    Volume::of(space, None).margin_bytes
}

/// [`Volume::resume_bytes`] with the default margin.
#[deprecated(note = "use `Volume::resume_bytes`")]
#[doc(hidden)]
pub fn resume_bytes(space: Space) -> u64 {
    Volume::of(space, None).resume_bytes()
}

/// [`Volume::admits_copy`] with the default margin.
#[deprecated(note = "use `Volume::admits_copy`")]
#[doc(hidden)]
pub fn admits_copy(space: Space, bytes: u64) -> bool {
    Volume::of(space, None).admits_copy(bytes)
}

/// [`Volume::admits_compaction`] with the default margin.
#[deprecated(note = "use `Volume::admits_compaction`")]
#[doc(hidden)]
pub fn admits_compaction(space: Space, is_short: bool) -> bool {
    Volume::of(space, None).admits_compaction(is_short)
}
