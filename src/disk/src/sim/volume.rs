//! The file system calls of a simulated disk, with POSIX behaviour.
//!
//! Each call holds the disk's lock throughout. A call that changes something counts as an operation that a test can fail.

use super::state::{DirNode, DirOp, Disk, FileNode, FileOp, Node, StepOutcome, apply_write, resize, stopped};
use crate::windows::Volume;
use crate::{DirEntry, File, FileId, Identity, OpenMode, Storage, sync_error};
use std::io::{self, IoSlice};
use std::path::{Component, Path};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The disk with POSIX behaviour.
#[derive(Clone, Debug)]
pub(super) struct SimVolume {
    pub(super) disk: Arc<Mutex<Disk>>,
    /// If set, this view fails after a crash or kill.
    pub(super) generation: Option<u64>,
    /// The directory at which paths begin.
    pub(super) root: u64,
}

impl SimVolume {
    pub(super) fn lock(&self) -> MutexGuard<'_, Disk> {
        self.disk.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn open_node(&self, disk: &mut Disk, node: u64, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let writable = mode != OpenMode::Read;
        if writable {
            disk.file(node)?;
            disk.check_writable(node)?;
        }
        disk.open += 1;
        *disk.handles.entry(node).or_default() += 1;
        Ok(Arc::new(SimFile { disk: self.clone(), node, generation: disk.generation, writable }))
    }

    fn run<T>(&self, action: impl FnOnce(&mut Disk) -> io::Result<T>) -> io::Result<T> {
        let mut disk = self.lock();
        disk.check_running()?;
        if self.generation.is_some_and(|generation| generation != disk.generation) {
            return Err(stopped());
        }
        action(&mut disk)
    }
}

#[derive(Debug)]
struct SimFile {
    disk: SimVolume,
    node: u64,
    generation: u64,
    writable: bool,
}

impl Drop for SimFile {
    fn drop(&mut self) {
        let mut disk = self.disk.lock();
        disk.open = disk.open.saturating_sub(1);
        if let Some(count @ 2..) = disk.handles.remove(&self.node) {
            disk.handles.insert(self.node, count - 1);
        }
    }
}

impl SimFile {
    fn run<T>(&self, action: impl FnOnce(&mut Disk) -> io::Result<T>) -> io::Result<T> {
        self.disk.run(|disk| {
            if disk.generation != self.generation {
                return Err(io::Error::other("a handle from before the crash"));
            }
            action(disk)
        })
    }
}

impl File for SimFile {
    fn read_at(&self, buf: &mut [u8], offset: u64) -> io::Result<usize> {
        self.run(|disk| {
            let content = &disk.file(self.node)?.content;
            let rest = usize::try_from(offset).ok().and_then(|o| content.get(o..)).unwrap_or(&[]);
            let n = rest.len().min(buf.len());
            buf[..n].copy_from_slice(&rest[..n]);
            disk.bytes_read += n as u64;
            Ok(n)
        })
    }

    fn write_vectored_at(&self, parts: &[IoSlice<'_>], offset: u64) -> io::Result<()> {
        if !self.writable {
            return Err(io::ErrorKind::PermissionDenied.into());
        }
        self.run(|disk| {
            let mut data = Vec::new();
            parts.iter().for_each(|part| data.extend_from_slice(part));
            disk.bytes_written += data.len() as u64;
            let mut outcome = Ok(());
            if let StepOutcome::Stop = disk.step()? {
                // Write a pseudo-random prefix, whose length is determined by the operation's number.
                let part = disk.ops.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32;
                data.truncate((part % (data.len() as u64 + 1)) as usize);
                outcome = Err(stopped());
            }
            let now = disk.clock_ms;
            let capacity = disk.bounds.capacity;
            let used = if capacity.is_some() { disk.used() } else { 0 };
            let file = disk.file(self.node)?;
            if let Some(capacity) = capacity {
                let fits = file.content.len() as u64 + capacity.saturating_sub(used);
                let space = fits.saturating_sub(offset);
                if (data.len() as u64) > space {
                    data.truncate(space as usize);
                    outcome = outcome.and(Err(io::ErrorKind::StorageFull.into()));
                }
            }
            if !data.is_empty() {
                apply_write(&mut file.content, offset, &data);
                file.pending.push(FileOp::Write { offset, data });
                file.modified_ms = now;
                file.changes += 1;
            }
            outcome
        })
    }

    fn len(&self) -> io::Result<u64> {
        self.run(|disk| Ok(disk.file(self.node)?.content.len() as u64))
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.run(|disk| {
            disk.step_atomic()?;
            let now = disk.clock_ms;
            let file = disk.file(self.node)?;
            resize(&mut file.content, len as usize);
            file.pending.push(FileOp::SetLen(len));
            file.modified_ms = now;
            file.changes += 1;
            Ok(())
        })
    }

    fn sync(&self) -> io::Result<()> {
        self.run(|disk| {
            disk.step_atomic().map_err(sync_error)?;
            disk.sync(self.node)
        })
    }
}

impl Storage for SimVolume {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        self.run(|disk| {
            disk.take_descriptor()?;
            let node = match (disk.node_of(self.root, path), mode) {
                (Ok(_), OpenMode::CreateNew) => return Err(io::ErrorKind::AlreadyExists.into()),
                (Ok(node), _) => node,
                (Err(e), OpenMode::Create | OpenMode::CreateNew) if e.kind() == io::ErrorKind::NotFound => {
                    let (parent, name) = disk.parent_of(self.root, path)?;
                    disk.step_atomic()?;
                    let modified_ms = disk.clock_ms;
                    let node = disk.add(Node::File(FileNode { modified_ms, ..FileNode::default() }));
                    disk.change_dir(parent, DirOp::Link(name, node))?;
                    node
                }
                (Err(e), _) => return Err(e),
            };
            self.open_node(disk, node, mode)
        })
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        self.run(|disk| {
            disk.take_descriptor()?;
            let node = disk.node_of(self.root, path)?;
            let entries = disk.dir(node)?.entries.clone();
            Ok(entries.into_iter().map(|(name, node)| disk.entry(name, node)).collect())
        })
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.run(|disk| {
            let mut at = self.root;
            for part in path.components() {
                let Component::Normal(name) = part else { continue };
                let name = name.to_string_lossy().into_owned();
                at = match disk.dir(at)?.entries.get(&name) {
                    Some(node) => *node,
                    None => {
                        disk.step_atomic()?;
                        let node = disk.add(Node::Dir(DirNode::default()));
                        disk.change_dir(at, DirOp::Link(name, node))?;
                        node
                    }
                };
            }
            disk.dir(at).map(|_| ())
        })
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.run(|disk| {
            let node = disk.node_of(self.root, path)?;
            disk.file(node)?;
            let (parent, name) = disk.parent_of(self.root, path)?;
            disk.step_atomic()?;
            disk.change_dir(parent, DirOp::Unlink(name))
        })
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.run(|disk| {
            disk.take_descriptor()?;
            let node = disk.node_of(self.root, path)?;
            disk.dir(node)?;
            let (parent, name) = disk.parent_of(self.root, path)?;
            disk.step_atomic()?;
            disk.change_dir(parent, DirOp::Unlink(name))
        })
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.run(|disk| {
            let node = disk.node_of(self.root, from)?;
            let ((parent, old), (new_parent, new)) = (disk.parent_of(self.root, from)?, disk.parent_of(self.root, to)?);
            disk.dir(new_parent)?;
            if disk.lower_layer.contains(&node) && disk.dir(node).is_ok() {
                return Err(io::ErrorKind::CrossesDevices.into());
            }
            disk.step_atomic()?;
            if parent == new_parent {
                return disk.change_dir(parent, DirOp::Rename(old, new, node));
            }
            disk.change_dir(new_parent, DirOp::Link(new, node))?;
            disk.change_dir(parent, DirOp::Unlink(old))
        })
    }

    fn hard_link(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.run(|disk| {
            let (node, (parent, name)) = (disk.node_of(self.root, from)?, disk.parent_of(self.root, to)?);
            disk.file(node)?;
            disk.step_atomic()?;
            disk.change_dir(parent, DirOp::Link(name, node))
        })
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.run(|disk| {
            disk.take_descriptor()?;
            let node = disk.node_of(self.root, path)?;
            disk.dir(node)?;
            disk.step_atomic().map_err(sync_error)?;
            disk.sync(node)
        })
    }

    fn sync_all(&self, _: &Path) -> io::Result<()> {
        self.run(|disk| {
            disk.take_descriptor()?;
            disk.step_atomic()?;
            disk.nodes.values_mut().for_each(Node::sync);
            Ok(())
        })
    }

    fn exists(&self, path: &Path) -> bool {
        self.run(|disk| disk.node_of(self.root, path)).is_ok()
    }

    fn create_private(&self, path: &Path) -> io::Result<()> {
        self.open(path, OpenMode::CreateNew).map(drop)
    }

    fn open_dir(&self, path: &Path) -> io::Result<Arc<dyn Storage>> {
        self.run(|disk| {
            let root = disk.node_of(self.root, path)?;
            disk.dir(root)?;
            Ok(Arc::new(SimVolume { disk: self.disk.clone(), generation: Some(disk.generation), root }) as _)
        })
    }

    fn identity(&self, path: &Path) -> io::Result<Identity> {
        self.run(|disk| {
            let inode = disk.node_of(self.root, path)?;
            let changes = disk.file(inode).map_or(0, |file| file.changes);
            Ok(Identity { id: FileId { device: 0, inode }, changed_ns: changes.into() })
        })
    }

    fn seems_writable(&self, path: &Path) -> bool {
        self.run(|disk| disk.check_writable(disk.node_of(self.root, path)?)).is_ok()
    }
}

impl Volume for SimVolume {
    fn describe(&self, path: &Path) -> io::Result<DirEntry> {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        self.run(|disk| Ok(disk.entry(name, disk.node_of(self.root, path)?)))
    }

    fn is_same(&self, first: &Path, second: &Path) -> bool {
        first == second
    }

    fn reopen(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        self.run(|disk| {
            let node = disk.node_of(self.root, path)?;
            self.open_node(disk, node, mode)
        })
    }

    fn link(&self, path: &Path, tombstone: &Path) -> io::Result<()> {
        self.run(|disk| {
            let (node, (parent, name)) = (disk.node_of(self.root, path)?, disk.parent_of(self.root, tombstone)?);
            disk.change_dir(parent, DirOp::Link(name, node))
        })
    }

    fn discard(&self, tombstone: &Path) -> io::Result<()> {
        self.run(|disk| {
            disk.node_of(self.root, tombstone)?;
            let (parent, name) = disk.parent_of(self.root, tombstone)?;
            disk.change_dir(parent, DirOp::Unlink(name))
        })
    }

    fn pause(&self, _: Duration) {}
}
