//! The last requests of clients, for the page of `--ui`.

use parking_lot::Mutex;
use smallvec::SmallVec;
use std::collections::VecDeque;
use std::net::SocketAddr;

const KEPT: usize = 1000;
/// The most that is kept of a client id or a user's name, which may have 32 KiB.
const NAME_CHARS_MAX: usize = 200;

#[derive(Debug, Default)]
pub struct RequestLog(Mutex<VecDeque<(u64, Logged)>>);

/// A request that was answered.
#[derive(Clone, Debug)]
pub struct Logged {
    pub received_ms: i64,
    pub duration_ms: u64,
    pub api: &'static str,
    pub version: i16,
    pub client_id: String,
    pub address: SocketAddr,
    pub user: Option<String>,
    /// Each once, and without NONE.
    pub errors: SmallVec<[i16; 4]>,
    pub fault: Option<u64>,
}

pub fn shortened(name: &str) -> String {
    name.chars().take(NAME_CHARS_MAX).collect()
}

impl RequestLog {
    pub fn add(&self, request: Logged) {
        let mut kept = self.0.lock();
        let number = kept.back().map_or(1, |(last, _)| last + 1);
        if kept.len() == KEPT {
            kept.pop_front();
        }
        kept.push_back((number, request));
    }

    /// Returns the requests with their numbers, the newest first.
    pub fn all(&self) -> Vec<(u64, Logged)> {
        self.0.lock().iter().rev().cloned().collect()
    }
}
