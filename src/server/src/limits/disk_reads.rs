//! Limits how many threads read from disks for fetches under a memory limit, because each has a stack and a buffer.
//!
//! The runtime's blocking pool must not be limited instead. A worker that waits for a disk hands its tasks to that
//! pool, so a hung disk that filled it would stop the entire node.

use ottla_net::time;
use std::io;
use std::sync::OnceLock;
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::task::{JoinHandle, spawn_blocking};

/// A read that takes longer than this passes its turn on, so that a hung disk does not block the other disks.
const TURN_MAX: Duration = Duration::from_secs(1);

static TURNS: OnceLock<Semaphore> = OnceLock::new();

/// Sets the number of concurrent reads for the whole process. Only the first call counts.
pub fn limit(reads_max: usize) {
    TURNS.get_or_init(|| Semaphore::new(reads_max));
}

/// Runs `read` on the blocking pool, when it is its turn.
pub(crate) fn spawn<T: Send + 'static>(
    read: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> JoinHandle<io::Result<T>> {
    match TURNS.get() {
        Some(turns) => tokio::spawn(in_turn(turns, read)),
        None => spawn_blocking(read),
    }
}

async fn in_turn<T: Send + 'static>(
    turns: &Semaphore,
    read: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let turn = turns.acquire().await;
    let mut reading = spawn_blocking(read);
    if let Ok(result) = time::timeout(TURN_MAX, &mut reading).await {
        return result?;
    }
    drop(turn);
    reading.await?
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_hung_read_delays_the_next_one_but_does_not_block_it() {
        let (turns, start) = (Semaphore::new(1), time::Instant::now());
        let (send, sent) = std::sync::mpsc::channel();
        let hung = in_turn(&turns, move || sent.recv_timeout(Duration::from_secs(120)).map_err(io::Error::other));
        let next = in_turn(&turns, move || send.send(start.elapsed()).map_err(io::Error::other));
        let (delay, _) = tokio::join!(hung, next);
        assert!(delay.unwrap() >= TURN_MAX);
    }
}
