//! The heartbeats of a member of a share group.
//!
//! Every heartbeat names the subscription, so every answer has the assignment, and none that is lost matters.

use crate::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use crate::{Backoff, Client, Error, Result, StrBytes, To, codes, text};
use ottla_base::ids::Uuid;
use ottla_net::time;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::watch;

const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;
const UNSUPPORTED: &str = "The cluster does not support the share group protocol. To use share groups, the cluster \
                           must have the share group protocol enabled.";

/// Partitions, each with the id of its topic.
pub(super) type Assignment = BTreeSet<(Uuid, i32)>;

#[derive(Clone, Debug)]
pub(super) struct Member {
    pub group_id: StrBytes,
    pub id: StrBytes,
}

impl Member {
    /// Joins, and publishes each assignment. Returns why it cannot go on.
    pub async fn keep(self, client: Client, topic: String, assignment: watch::Sender<Option<Assignment>>) -> Error {
        let mut request = self.request(JOIN_EPOCH).with_subscribed_topic_names(Some(vec![text(&topic).into()]));
        let (mut backoff, mut pauses) = (Backoff::new(client.config()), 0..8);
        loop {
            let answer = match self.send(&client, &request).await {
                Ok(answer) => answer,
                Err(error) => {
                    match error.code {
                        codes::UNKNOWN_MEMBER_ID | codes::FENCED_MEMBER_EPOCH => request.member_epoch = JOIN_EPOCH,
                        codes::UNSUPPORTED_VERSION => return Error::with(error.code, UNSUPPORTED),
                        _ if error.is_retriable() => {}
                        _ => return error,
                    }
                    time::sleep(backoff.pause()).await;
                    continue;
                }
            };
            request.member_epoch = answer.member_epoch;
            if let Some(topics) = answer.assignment.map(|it| it.topic_partitions) {
                let partitions = topics.iter().flat_map(|it| it.partitions.iter().map(|index| (it.topic_id, *index)));
                assignment.send_replace(Some(partitions.collect()));
            }
            let mut pause = Duration::from_millis(answer.heartbeat_interval_ms.max(1).unsigned_abs().into());
            // A new group gets its partitions a moment after its first heartbeat. The interval is five seconds by
            // default.
            if assignment.borrow().as_ref().is_none_or(Assignment::is_empty) && pauses.next().is_some() {
                pause = pause.min(backoff.pause());
            }
            time::sleep(pause).await;
        }
    }

    /// If it fails, the session's end does the same.
    pub async fn leave(&self, client: &Client) {
        let call = client.call("shareGroupHeartbeat", To::Coordinator(&self.group_id));
        let _ = call.once().send(&self.request(LEAVE_EPOCH)).await;
    }

    fn request(&self, epoch: i32) -> ShareGroupHeartbeatRequest {
        ShareGroupHeartbeatRequest::default()
            .with_group_id(self.group_id.clone().into())
            .with_member_id(self.id.clone())
            .with_member_epoch(epoch)
    }

    async fn send(&self, client: &Client, request: &ShareGroupHeartbeatRequest) -> Result<ShareGroupHeartbeatResponse> {
        let call = client.call("shareGroupHeartbeat", To::Coordinator(&self.group_id));
        let answer = call.send_with(&|_| request.clone(), &|answer| answer.error_code).await?;
        Error::check(answer.error_code, answer.error_message.as_deref()).map(|()| answer)
    }
}
