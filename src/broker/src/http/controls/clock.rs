//! `/control/clock`: time is skipped, as if no client had said a word meanwhile.
//!
//! It counts for logs, coordinators and share partitions ([`ottla_base::clock::Skipped`]). Connections, logins and all that
//! nodes do with each other keep the machine's time, or a week would fence every broker.

use super::nodes::{Nodes, Step};
use super::{PATIENCE, wait_until};
use crate::http::fields::Fields;
use crate::http::{Answer, Refusal};
use crate::node::Node;
use crate::replica::cleaner;
use crate::time::Instant;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// A hundred years.
const AHEAD_MS_MAX: i64 = 100 * 366 * 24 * 3_600_000;
/// A step is at least this part of the time before it, so a week takes about a hundred, however many checks it has.
const STEP_DIVISOR: u64 = 8;
const CLEANING_TIME_MAX: Duration = Duration::from_secs(60);

pub fn read(node: &Node) -> Value {
    let now = node.data_time();
    json!({ "now_ms": now.wall_ms, "ahead_ms": now.ahead_ms })
}

pub async fn advance(nodes: &mut Nodes, body: Value) -> Answer {
    let fields = Fields::of(body, &["advance_ms"])?;
    nodes.check_known("moving the clock")?;
    // Each node goes on from where it is. If one that has been started again caught up, its new records would be old.
    let ms = fields.needed_number("advance_ms", 0..=AHEAD_MS_MAX - nodes.node.skipped.ahead_ms())?.unsigned_abs();
    let skipped = nodes.all(Step::Skip { ms }).await;
    // Logs come last: a transaction that has timed out holds back compaction until it has its markers.
    nodes.all(Step::CleanLogs).await.and(skipped)?;
    Ok(read(&nodes.node))
}

/// Goes from deadline to deadline, because one sets the next: offsets expire a week after the last session has ended.
pub async fn skip(node: &Arc<Node>, ms: u64) -> Answer<()> {
    let all_ms = ms.min((AHEAD_MS_MAX - node.skipped.ahead_ms()).unsigned_abs());
    let (deadline, mut done_ms) = (Instant::now() + PATIENCE, 0);
    tracing::info!("The clock is moved on by {all_ms} ms");
    settle(node, false, deadline).await;
    while done_ms < all_ms {
        let next = node.coordinators.iter().filter_map(|coordinators| coordinators.next_deadline()).min();
        let until_next_ms = next.map_or(u64::MAX, |at| at.saturating_sub(node.data_time().mono_ms));
        let step_ms = until_next_ms.max(done_ms / STEP_DIVISOR).clamp(1, all_ms - done_ms);
        node.skipped.skip(step_ms);
        done_ms += step_ms;
        settle(node, false, deadline).await;
    }
    crate::share::partitions::on_time_skipped(node);
    match settle(node, true, Instant::now() + PATIENCE).await {
        true => Ok(()),
        false => Err(Refusal::unavailable(
            "the clock is moved, but coordinators cannot write what became due: too few replicas are in sync",
        )),
    }
}

/// Fires what is due, and waits until each shard has been at rest once. All at once may never be, while clients commit.
async fn settle(node: &Node, checks: bool, deadline: Instant) -> bool {
    let mut is_settled = true;
    // Transactions first: their markers go to groups.
    for coordinators in node.coordinators.iter().rev() {
        coordinators.on_time_skipped(checks);
        let mut busy = coordinators.unsettled();
        let has_rested = || {
            if !busy.is_empty() {
                let still = coordinators.unsettled();
                busy.retain(|index| still.contains(index));
            }
            busy.is_empty()
        };
        is_settled &= wait_until(deadline, has_rested).await;
    }
    tokio::task::yield_now().await;
    is_settled
}

pub async fn clean_logs(node: &Arc<Node>) -> Answer<()> {
    let (replicas, deadline) = (Arc::clone(&node.replicas), Instant::now() + CLEANING_TIME_MAX);
    let cleaning = tokio::task::spawn_blocking(move || {
        replicas.roll_old_segments();
        replicas.remove_expired_producers();
        let is_clean = cleaner::clean_all(&replicas, deadline);
        // After compaction: a log that is being compacted loses no segment.
        replicas.enforce_retention();
        is_clean
    });
    match cleaning.await {
        Ok(true) => Ok(()),
        _ => Err(Refusal::unavailable(format!(
            "the clock is moved, but compaction takes longer than {CLEANING_TIME_MAX:?}; it goes on"
        ))),
    }
}
