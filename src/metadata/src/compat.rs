//! Released items that Ottla no longer uses. They keep their paths and signatures for other programs.

use crate::features::MetadataVersion;

impl MetadataVersion {
    /// Whether this level supports the ELR fields in partition records (4.0-IV1).
    #[deprecated(note = "compare with `MetadataVersion::ELR` instead")]
    #[doc(hidden)]
    pub fn is_elr_supported(self) -> bool {
        self >= MetadataVersion::ELR
    }
}
