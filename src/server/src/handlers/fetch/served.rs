//! A segment file that is being sent to a client. Disk errors that occur after the handler has finished are still
//! reported to its replica.

use crate::node::Node;
use crate::replica::Replica;
use crate::request::output::Part;
use ottla_base::ids::Uuid;
use ottla_disk::File;
use ottla_storage::log::{FetchPlan, PlanPart, ReadError, StorageError};
use std::io::{self, IoSlice};
use std::sync::Arc;

/// Takes the parts out of a read of `replica`, as pieces of a response.
pub(in crate::handlers) fn take_parts(plan: &mut FetchPlan, node: &Arc<Node>, replica: &Arc<Replica>) -> Vec<Part> {
    let part = |part| match part {
        PlanPart::Bytes(bytes) => Part::Bytes(bytes),
        PlanPart::FileRange { file, position, len } => Part::FileRange {
            file: ServedFile::of(file, node, replica),
            position,
            len: usize::try_from(len).unwrap_or(0),
        },
    };
    plan.parts.drain(..).map(part).collect()
}

#[derive(Debug)]
pub(super) struct ServedFile {
    file: Arc<dyn File>,
    node: Arc<Node>,
    replica: Arc<Replica>,
    /// The file's log directory. The replica may have moved to another directory since the read was planned.
    directory: Uuid,
}

impl ServedFile {
    /// Wraps `file`, so that its read errors are reported for `replica`.
    pub(super) fn of(file: Arc<dyn File>, node: &Arc<Node>, replica: &Arc<Replica>) -> Arc<dyn File> {
        Arc::new(ServedFile {
            file,
            node: Arc::clone(node),
            replica: Arc::clone(replica),
            directory: replica.directory(),
        })
    }

    fn report_error<T>(&self, result: io::Result<T>) -> io::Result<T> {
        if let Err(error) = &result {
            let source = match error.raw_os_error() {
                Some(code) => io::Error::from_raw_os_error(code),
                None => io::Error::new(error.kind(), error.to_string()),
            };
            let replicas = &self.node.replicas;
            if self.replica.directory() == self.directory {
                let error = StorageError::new(replicas.path_of(&self.replica), source);
                replicas.report_read(&self.replica, &ReadError::Storage(error));
            } else {
                replicas.report_read_elsewhere(self.directory, source);
            }
        }
        result
    }
}

/// Turns a read at the end of the file into an error. Planned ranges lie within the file, so it must have been
/// truncated.
fn within_file(read: usize, buf: &[u8]) -> io::Result<usize> {
    if read == 0 && !buf.is_empty() { Err(io::ErrorKind::UnexpectedEof.into()) } else { Ok(read) }
}

impl File for ServedFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.report_error(self.file.read_at(buf, offset).and_then(|read| within_file(read, buf)))
    }

    fn read_at_now(&self, buf: &mut [u8], offset: u64) -> io::Result<Option<usize>> {
        let read = self.file.read_at_now(buf, offset);
        self.report_error(read.and_then(|read| read.map(|read| within_file(read, buf)).transpose()))
    }

    /// An error need not be the disk's. If it is, the read that follows reports it.
    fn cache(&self, offset: u64, len: usize) -> io::Result<()> {
        self.file.cache(offset, len)
    }

    fn write_vectored_at(&self, _: &[IoSlice<'_>], _: u64) -> io::Result<()> {
        Err(io::ErrorKind::PermissionDenied.into())
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, _: u64) -> io::Result<()> {
        Err(io::ErrorKind::PermissionDenied.into())
    }

    fn sync(&self) -> io::Result<()> {
        self.file.sync()
    }

    fn is_deleted(&self) -> bool {
        self.file.is_deleted()
    }

    fn as_std(&self) -> Option<&std::fs::File> {
        self.file.as_std()
    }
}
