//! `/control/reset`: deletes every topic, the coordinators' too, and recreates those that are kept, declared or in a
//! snapshot. With tiered storage `__remote_log_metadata` stays, because it drives the deletion of the other topics'
//! remote segments.
//!
//! Every change goes through the controller, and no file is restored. Running clients continue with their cached state:
//!
//! | a client caches | after a reset | where |
//! |---|---|---|
//! | topic ids, leaders, epochs | the next topic of a name has the same id and leaders, and higher epochs | [`deletion`] |
//! | partition counts | kept, also by a topic that is created on first use | [`kept`], `node/topics.rs` |
//! | membership, positions, fetched records | members are notified, and have new positions | [`members`] |
//! | positions without a group | the log continues at its end, or was truncated under a higher epoch | [`kept`] |
//! | producer ids and sequences | no id is reused, and a log accepts any first sequence | |
//! | transactional ids and epochs | they come back with the next transaction | [`deletion`] |
//! | schema ids | each keeps its schema | [`deletion`] |
//!
//! The groups of running members outlast the reset. With a snapshot, `keep_topics` keeps the topics that are not in
//! it. A kept partition without a running replica moves to another node, and starts at offset 0.
//! `delete.topic.enable=false` does not prevent a reset. The history of ids survives a restart, even one without the
//! controls.
//!
//! Invariant: client requests wait meanwhile, so none creates a topic or writes a record in between.

mod deletion;
mod kept;
mod members;
mod starts;

use self::kept::KeptTopics;
use self::members::RunningGroups;
use super::nodes::{Nodes, ResetStep, Step};
use super::settings;
use super::snapshots::{self, LocalSnapshots, Snapshot};
use super::start::Start;
use super::support::{TIMEOUT, wait_until};
use crate::http::{Fields, HttpResult, Rejection, User};
use ottla_base::sync::Mutex;
use ottla_net::time::Instant;
use ottla_server::node::Node;
use ottla_server::testing::state::controls::Controls;
use serde_json::{Value, json};
use std::sync::Arc;
use std::time::Duration;

/// Fetches resume after this time, in case the node that runs the reset has died.
const PAUSE_TIME_MAX: Duration = Duration::from_secs(60);

pub(super) async fn reset(nodes: &mut Nodes, user: &User, local: &Mutex<LocalSnapshots>, body: Value) -> HttpResult {
    let fields = Fields::parse(body, &["snapshot", "keep_topics"])?;
    let keeps_topics = fields.flag("keep_topics")?;
    nodes.check_known("a reset")?;
    let snapshot = match fields.name("snapshot")? {
        Some(name) => Some(snapshots::find(nodes, local, name).await?),
        None => None,
    };
    let replaced = Box::pin(replace_topics(nodes, snapshot.as_ref(), keeps_topics)).await;
    if replaced.is_err() {
        let _ = nodes.all(Step::Reset(ResetStep::Resume)).await;
    }
    // Clients are still held, so whatever they write after the reset is after this start.
    let start = if replaced.is_ok() { Box::pin(Start::now(&nodes.node, user)).await } else { Start::default() };
    let released = nodes.all(Step::Release).await;
    Box::pin(replaced?.wait(nodes)).await.and(released)?;
    // Settings come last: restoring them may remove the user whose password the other nodes check.
    let first_image = nodes.node.testing.controls.as_ref().and_then(|state| state.first_image.get());
    if let Some(wanted) = snapshot.as_ref().map(|it| &it.image).or(first_image)
        && settings::restore(&nodes.node, wanted).await?
    {
        let _ = nodes.catch_up().await;
    }
    match &snapshot {
        Some(snapshot) => tracing::info!("Reset the cluster to the snapshot {}", snapshot.name),
        None => tracing::info!("Reset the cluster"),
    }
    Ok(json!({ "start": start.to_text() }))
}

/// Holds client requests, and performs the steps whose intermediate states clients must not see.
async fn replace_topics(
    nodes: &mut Nodes,
    snapshot: Option<&Snapshot>,
    keeps_topics: bool,
) -> HttpResult<RunningGroups> {
    nodes.all(Step::Hold).await?;
    // A node that has just died still leads partitions and coordinates groups, until the controller fences it.
    let is_fenced = |id: &i32| nodes.node.metadata.image().broker(*id).is_none_or(|broker| broker.fenced);
    wait_until(Instant::now() + TIMEOUT, || nodes.unreached.iter().all(is_fenced)).await;
    nodes.catch_up().await?;
    let mut groups = RunningGroups::pause(nodes).await?;
    let kept = if keeps_topics { KeptTopics::read(&nodes.node, snapshot).await } else { KeptTopics::default() };
    let before = nodes.node.metadata.image_full();
    deletion::delete_all(nodes).await?;
    nodes.all(Step::Forget).await?;
    groups.create_coordinators(nodes).await?;
    kept.create(nodes).await?;
    match snapshot {
        Some(snapshot) => snapshots::restore(nodes, snapshot).await?,
        None => {
            crate::seed::after_reset(&nodes.node)
                .await
                .map_err(|failure| Rejection::unavailable(failure.to_string()))?;
            nodes.catch_up().await?;
        }
    }
    let carried = Box::pin(crate::seed::carry_notes(&nodes.node, &before, snapshot.map(|it| &*it.image))).await;
    carried.map_err(|failure| Rejection::unavailable(failure.to_string()))?;
    groups.commit_starts(nodes).await?;
    Ok(groups)
}

pub(crate) async fn run_locally(node: &Arc<Node>, state: &Controls, step: ResetStep) -> HttpResult {
    match step {
        ResetStep::Answered => return Ok(json!(state.consumers.responded_to())),
        ResetStep::Pause => state.consumers.pause(PAUSE_TIME_MAX),
        ResetStep::NoteCoordinators => deletion::note_coordinators_locally(node).await?,
        ResetStep::TakeHasLeftLogs => return Ok(json!(node.replicas.take_has_left_logs())),
        ResetStep::StartAt { offsets } => kept::start_locally(node, offsets).await?,
        ResetStep::Commit { group, offsets } => starts::set_locally(node, state, group, &offsets).await?,
        ResetStep::ExpectMembers { counts } => members::expect_locally(node, state, counts),
        ResetStep::ShowErrors => state.consumers.show_errors(),
        ResetStep::TakeFetched => return Ok(json!(state.consumers.take_fetched())),
        ResetStep::Resume => {
            node.groups.expected_members().set(Default::default());
            state.consumers.resume();
        }
    }
    Ok(Value::Null)
}
