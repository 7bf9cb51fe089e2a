//! A listener's keytab, which is reloaded when its file changes.
//!
//! Owner: a dedicated thread reads the file, since that may hang. It sleeps until a login begins.
//!
//! Invariants
//! - Valid keys are never replaced by a file that is missing, is truncated within an entry, or has no key for the
//!   listener.
//! - Concurrent logins share one check of the file, and an unchanged file is read at most once per second.

use super::keytab::{Keytab, KeytabError};
use ottla_config::ConfigError;
use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::{Duration, Instant, SystemTime};
use tokio::sync::watch;

/// How long a file with the same size and modification time is assumed unchanged. Copying a file may preserve both.
const STAMP_LIFETIME: Duration = Duration::from_secs(1);

/// Checks that a keytab has the keys that the listener needs.
type Check = Box<dyn Fn(&Keytab) -> Result<(), KeytabError> + Send>;

pub(crate) struct WatchedKeytab {
    shared: Arc<Shared>,
    /// Wakes the thread, which exits when this is dropped.
    wake: SyncSender<()>,
    /// The value of `Shared::requested` when the last completed check began.
    completed: watch::Receiver<u64>,
}

struct Shared {
    keytab: Mutex<Arc<Keytab>>,
    requested: AtomicU64,
}

/// The thread's cached state of the file.
struct File {
    path: String,
    check: Check,
    stamp: Option<(u64, SystemTime)>,
    read_at: Instant,
    /// The result of the last read, kept so that nothing is logged twice.
    last: Result<Vec<u8>, KeytabError>,
}

impl WatchedKeytab {
    /// Reads the keytab, which may block, and starts the thread.
    pub(crate) fn new(path: &str, check: Check) -> Result<WatchedKeytab, ConfigError> {
        let mut file = File { path: path.into(), check, stamp: stamp(path), read_at: Instant::now(), last: read(path) };
        let keytab = file.keytab().map_err(|why| ConfigError(format!("The keytab {path} {why}")))?;
        let shared = Arc::new(Shared { keytab: Mutex::new(Arc::new(keytab)), requested: AtomicU64::new(0) });
        let (wake, wakes) = sync_channel(1);
        let (completion, completed) = watch::channel(0);
        let own = Arc::clone(&shared);
        let follow = move || {
            for () in wakes {
                let requested = own.requested.load(Ordering::Acquire);
                if let Some(keytab) = file.changed() {
                    *own.keytab.lock() = Arc::new(keytab);
                }
                completion.send_replace(requested);
            }
        };
        let thread = std::thread::Builder::new().name("keytab".into()).spawn(follow);
        thread.map_err(|error| ConfigError(format!("The keytab {path} cannot be watched for changes: {error}")))?;
        Ok(WatchedKeytab { shared, wake, completed })
    }

    pub(crate) fn current(&self) -> Arc<Keytab> {
        Arc::clone(&self.shared.keytab.lock())
    }

    /// Requests a check of the file. The future completes when a check that began after this call has finished.
    pub(crate) fn refresh(&self) -> impl Future<Output = ()> + Send + use<> {
        let requested = self.shared.requested.fetch_add(1, Ordering::AcqRel) + 1;
        // If a wake-up is already pending, it covers this call too.
        let _ = self.wake.try_send(());
        let mut completed = self.completed.clone();
        async move {
            let _ = completed.wait_for(|completed| *completed >= requested).await;
        }
    }
}

impl File {
    fn changed(&mut self) -> Option<Keytab> {
        let stamp = stamp(&self.path);
        if stamp == self.stamp && self.read_at.elapsed() < STAMP_LIFETIME {
            return None;
        }
        self.stamp = stamp;
        self.read_at = Instant::now();
        let before = std::mem::replace(&mut self.last, read(&self.path));
        if before == self.last {
            return None;
        }
        let keytab = self.keytab();
        match &keytab {
            Ok(_) => tracing::info!("The keytab {} has changed, and its keys are now in use", self.path),
            Err(why) => tracing::warn!(
                "The keytab {} {why}. The listener keeps using the keys that it read before. Fix the file: it is \
                 reloaded without a restart.",
                self.path
            ),
        }
        keytab.ok()
    }

    fn keytab(&self) -> Result<Keytab, KeytabError> {
        let bytes = self.last.as_ref().map_err(KeytabError::clone)?;
        let keytab = Keytab::parse(bytes).map_err(KeytabError::Malformed)?;
        (self.check)(&keytab)?;
        Ok(keytab)
    }
}

fn stamp(path: &str) -> Option<(u64, SystemTime)> {
    let metadata = std::fs::metadata(path).ok()?;
    Some((metadata.len(), metadata.modified().ok()?))
}

fn read(path: &str) -> Result<Vec<u8>, KeytabError> {
    crate::read_file(path).map_err(|error| KeytabError::Unreadable(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kerberos::keytab::file;
    use crate::kerberos::name::Principal;

    #[test]
    fn new_keys_apply_at_the_next_login_and_an_invalid_file_is_ignored() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("keytab");
        let kafka = || Principal::new(&["kafka", "host"], "R");
        let with = |versions: &[u32]| {
            let name = kafka();
            file(&Vec::from_iter(versions.iter().map(|kvno| (&name, *kvno, 17, &[1_u8; 16][..]))))
        };
        std::fs::write(&path, with(&[1])).unwrap();
        let check = Box::new(move |keytab: &Keytab| keytab.require(&kafka()));
        let watched = WatchedKeytab::new(path.to_str().unwrap(), check).unwrap();
        let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
        let versions = || {
            runtime.block_on(watched.refresh());
            Vec::from_iter(watched.current().entries.iter().map(|entry| entry.kvno))
        };
        let rotated = with(&[1, 2]);
        std::fs::write(&path, &rotated).unwrap();
        assert_eq!(versions(), [1, 2]);
        for len in [0, 2, rotated.len() - 1] {
            std::fs::write(&path, &rotated[..len]).unwrap();
            assert_eq!(versions(), [1, 2], "{len}");
        }
        std::fs::remove_file(&path).unwrap();
        assert_eq!(versions(), [1, 2]);
        std::fs::write(&path, with(&[3])).unwrap();
        assert_eq!(versions(), [3]);
    }
}
