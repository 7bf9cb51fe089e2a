//! Classifies operating system errors, for both files and sockets.

use std::io;

/// The source of a failure, which determines whether a retry may succeed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Failure {
    /// The process: it has no descriptor or no memory left, was interrupted, or must wait for another program to
    /// close a file. Nothing was done.
    Process,
    /// The device is full, or a disk quota is exhausted.
    Space,
    /// One file is missing, has the wrong type or an unexpected length, cannot be renamed, or access to it is denied.
    File,
    /// The device has failed. As in Kafka, any unrecognised error is classified this way.
    Device,
}

impl Failure {
    /// Classifies `error`. A sync that failed because the process ran out of a resource is [`Failure::Device`]: see
    /// `sync_error`. A sync that failed on a full disk is classified like a failed write, but its caller must not treat
    /// it as one.
    pub fn of(error: &io::Error) -> Failure {
        use io::ErrorKind as Kind;
        match error.kind() {
            _ if ottla_os::limits::is_exhausted(error) || is_busy(error) => Failure::Process,
            Kind::OutOfMemory | Kind::Interrupted => Failure::Process,
            Kind::StorageFull | Kind::QuotaExceeded => Failure::Space,
            Kind::NotFound
            | Kind::AlreadyExists
            | Kind::IsADirectory
            | Kind::NotADirectory
            | Kind::DirectoryNotEmpty
            | Kind::CrossesDevices
            | Kind::PermissionDenied
            | Kind::InvalidFilename
            | Kind::InvalidInput
            | Kind::InvalidData
            | Kind::UnexpectedEof => Failure::File,
            _ => Failure::Device,
        }
    }

    /// Whether the failure is transient, so that this process should retry the operation.
    pub fn passes(self) -> bool {
        matches!(self, Failure::Process | Failure::Space)
    }
}

/// Whether another program holds the file. The `EBUSY` of Unix, which has an error code, means something else.
pub(super) fn is_busy(error: &io::Error) -> bool {
    ottla_os::file::is_busy(error) || (error.kind() == io::ErrorKind::ResourceBusy && error.raw_os_error().is_none())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resource_exhaustion_and_a_full_disk_are_transient() {
        let codes = [(24, Failure::Process), (12, Failure::Process), (28, Failure::Space), (2, Failure::File)];
        for (code, failure) in
            codes.into_iter().chain([(13, Failure::File), (5, Failure::Device), (30, Failure::Device)])
        {
            assert_eq!(Failure::of(&io::Error::from_raw_os_error(code)), failure, "{code}");
        }
        assert_eq!(Failure::of(&io::ErrorKind::CrossesDevices.into()), Failure::File);
        assert!(Failure::Process.passes() && Failure::Space.passes());
        assert!(!Failure::File.passes() && !Failure::Device.passes());
        let of_a_sync = super::super::sync_error(io::Error::from_raw_os_error(12));
        assert_eq!(Failure::of(&of_a_sync), Failure::Device);
    }
}
