//! `/control/clock`: skips time, as if all clients had been silent meanwhile.
//!
//! Skipped time counts for logs, coordinators and share partitions ([`ottla_base::clock::Skipped`]). Connections,
//! logins and traffic between nodes keep the machine's time, or skipping a week would fence every broker.

use super::nodes::{Nodes, Step};
use super::support::{TIMEOUT, wait_until};
use crate::http::{Fields, HttpResult, Rejection};
use ottla_net::time::Instant;
use ottla_server::node::Node;
use ottla_server::replica::cleaner;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// The maximum total skipped time, about a hundred years.
const AHEAD_MS_MAX: i64 = 100 * 366 * 24 * 3_600_000;
/// Each jump is at least the time skipped so far divided by this. Skipping a week therefore takes about 100 jumps,
/// however many timers are due.
const JUMP_DIVISOR: u64 = 8;
const CLEANING_TIME_MAX: Duration = Duration::from_secs(60);

pub(super) fn read(node: &Node) -> Value {
    let now = node.data_time();
    json!({ "now_ms": now.wall_ms, "ahead_ms": now.ahead_ms })
}

pub(super) async fn advance(nodes: &mut Nodes, body: Value) -> HttpResult {
    let fields = Fields::parse(body, &["advance_ms"])?;
    nodes.check_known("moving the clock")?;
    // Each node advances from its own clock. If a restarted node caught up instead, its new records would be old.
    let ms =
        fields.required_number("advance_ms", 0..=AHEAD_MS_MAX - nodes.node.testing.skipped.ahead_ms())?.unsigned_abs();
    let skipped = nodes.all(Step::Skip { ms }).await;
    // Logs come last: a transaction that has timed out holds back compaction until it has its markers.
    nodes.all(Step::CleanLogs).await.and(skipped)?;
    Ok(read(&nodes.node))
}

/// Advances from one timer to the next, because a timer can schedule another. For example, offsets expire a week after
/// the last session has timed out.
pub(crate) async fn skip_locally(node: &Arc<Node>, ms: u64) -> HttpResult<()> {
    let total_ms = ms.min((AHEAD_MS_MAX - node.testing.skipped.ahead_ms()).unsigned_abs());
    let deadline = Instant::now() + TIMEOUT;
    let mut done_ms = 0;
    tracing::info!("Advanced the clock by {total_ms} ms");
    settle(node, false, deadline).await;
    while done_ms < total_ms {
        let next = node.coordinators.iter().filter_map(|coordinators| coordinators.next_deadline()).min();
        let until_next_ms = next.map_or(u64::MAX, |at| at.saturating_sub(node.data_time().mono_ms));
        let jump_ms = until_next_ms.max(done_ms / JUMP_DIVISOR).clamp(1, total_ms - done_ms);
        node.testing.skipped.skip(jump_ms);
        done_ms += jump_ms;
        settle(node, false, deadline).await;
    }
    ottla_server::share::partitions::on_time_skipped(node);
    let why =
        "the clock was advanced, but coordinators cannot write the resulting changes: too few replicas are in sync";
    if settle(node, true, Instant::now() + TIMEOUT).await { Ok(()) } else { Err(Rejection::unavailable(why)) }
}

/// Fires due timers, and waits until each shard has been idle once. While clients commit, the shards may never all be
/// idle at the same time.
async fn settle(node: &Node, with_periodic_checks: bool, deadline: Instant) -> bool {
    let mut is_settled = true;
    // The reverse order handles transactions first, because their markers create work for the group coordinators.
    for coordinators in node.coordinators.iter().rev() {
        coordinators.on_time_skipped(with_periodic_checks);
        let mut busy = coordinators.unsettled();
        let has_been_idle = || {
            if !busy.is_empty() {
                let still = coordinators.unsettled();
                busy.retain(|index| still.contains(index));
            }
            busy.is_empty()
        };
        is_settled &= wait_until(deadline, has_been_idle).await;
    }
    tokio::task::yield_now().await;
    is_settled
}

pub(crate) async fn clean_logs_locally(node: &Arc<Node>) -> HttpResult<()> {
    let replicas = Arc::clone(&node.replicas);
    let deadline = Instant::now() + CLEANING_TIME_MAX;
    let cleaning = tokio::task::spawn_blocking(move || {
        replicas.roll_old_segments();
        replicas.remove_expired_producers();
        let is_clean = cleaner::clean_all(&replicas, deadline);
        // Retention runs after compaction, because it does not delete segments of a log that is being compacted.
        replicas.enforce_retention();
        is_clean
    });
    let why = format!(
        "the clock was advanced, but compaction takes longer than {CLEANING_TIME_MAX:?}; it continues in the background"
    );
    if cleaning.await.unwrap_or(false) { Ok(()) } else { Err(Rejection::unavailable(why)) }
}
