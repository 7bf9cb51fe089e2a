//! Locks on paths, so that a slow operation delays only those on the same file or directory.
//!
//! Invariant: a thread has at most one claim, and waits only for earlier claims. So none deadlocks or starves.

use super::path_table::fold;
use parking_lot::{Condvar, Mutex};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

#[derive(Debug, Default)]
pub(super) struct Claims {
    /// The granted and the waiting requests, in order of arrival.
    queue: Mutex<BTreeMap<u64, Request>>,
    released: Condvar,
}

#[derive(Debug)]
struct Request {
    paths: Vec<PathBuf>,
    is_exclusive: bool,
}

impl Request {
    fn excludes(&self, other: &Request) -> bool {
        self.is_exclusive && self.paths.iter().any(|root| other.paths.iter().any(|path| path.starts_with(root)))
    }
}

#[must_use]
pub(super) struct Claim<'a> {
    claims: &'a Claims,
    ticket: u64,
}

impl Claims {
    /// Keeps `path` and its ancestors from being renamed or removed.
    pub(super) fn shared(&self, path: &Path) -> Claim<'_> {
        self.acquire(Request { paths: vec![fold(path)], is_exclusive: false })
    }

    /// As [`Claims::shared`], and also excludes all other claims at or below `paths`.
    pub(crate) fn exclusive(&self, paths: &[&Path]) -> Claim<'_> {
        self.acquire(Request { paths: paths.iter().copied().map(fold).collect(), is_exclusive: true })
    }

    fn acquire(&self, request: Request) -> Claim<'_> {
        let mut queue = self.queue.lock();
        let ticket = queue.last_key_value().map_or(0, |(last, _)| last + 1);
        queue.insert(ticket, request);
        self.released.wait_while(&mut queue, |queue| {
            let own = &queue[&ticket];
            queue.range(..ticket).any(|(_, earlier)| earlier.excludes(own) || own.excludes(earlier))
        });
        Claim { claims: self, ticket }
    }
}

impl Drop for Claim<'_> {
    fn drop(&mut self) {
        self.claims.queue.lock().remove(&self.ticket);
        self.claims.released.notify_all();
    }
}
