//! The names under which deleted and replaced files are kept until their last handle is closed.
//!
//! A crash leaves such files behind. Kafka deletes them in a partition's directory because of their suffix, and ignores
//! them in a log directory. Here a listing notes them and a later rename or removal deletes them, so that a process
//! that only reads changes nothing.

use super::Volume;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

const PREFIX: &str = "ottla-open-";
const SUFFIX: &str = ".deleted";

#[derive(Debug, Default)]
pub(super) struct Tombstones(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    last_number: u64,
    in_use: BTreeSet<u64>,
    leftovers: BTreeSet<PathBuf>,
}

fn number_of(path: &Path) -> Option<u64> {
    path.file_name()?.to_str()?.strip_prefix(PREFIX)?.strip_suffix(SUFFIX)?.parse().ok()
}

pub(crate) fn is_tombstone(path: impl AsRef<Path>) -> bool {
    number_of(path.as_ref()).is_some()
}

impl Tombstones {
    /// Reserves an unused name in the directory that contains `sibling`.
    pub(super) fn reserve(&self, volume: &dyn Volume, sibling: &Path) -> PathBuf {
        loop {
            let mut state = self.0.lock();
            let number = state.last_number.wrapping_add(1);
            state.last_number = number;
            state.in_use.insert(number);
            drop(state);
            let path = sibling.with_file_name(format!("{PREFIX}{number}{SUFFIX}"));
            if !volume.exists(&path) {
                return path;
            }
            self.discard(volume, &path);
        }
    }

    /// Removes a tombstone without waiting. After a failure, [`Tombstones::sweep`] tries again.
    pub(super) fn discard(&self, volume: &dyn Volume, path: &Path) {
        let Some(number) = number_of(path) else { return };
        let remains = volume.discard(path).is_err_and(|error| error.kind() != ErrorKind::NotFound);
        let mut state = self.0.lock();
        state.in_use.remove(&number);
        state.leftovers.extend(remains.then(|| path.to_owned()));
    }

    /// Schedules a listed tombstone for removal, unless it is in use.
    pub(super) fn note(&self, path: PathBuf) {
        let mut state = self.0.lock();
        if let Some(number) = number_of(&path).filter(|number| !state.in_use.contains(number)) {
            // If the number were used again, the sweep could remove a file that is open.
            state.last_number = state.last_number.max(number);
            state.leftovers.insert(path);
        }
    }

    /// Removes the known leftovers below `dir`.
    pub(super) fn sweep(&self, volume: &dyn Volume, dir: &Path) {
        let due = Vec::from_iter(self.0.lock().leftovers.iter().filter(|path| path.starts_with(dir)).cloned());
        for path in due {
            self.0.lock().leftovers.remove(&path);
            self.discard(volume, &path);
        }
    }
}
