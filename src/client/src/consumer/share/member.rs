//! The heartbeats of a member of a share group.
//!
//! Every heartbeat includes the subscription, so every response includes the assignment and a lost response is
//! harmless.

use crate::{Backoff, Client, Error, Result, StrBytes, To, text};
use ottla_base::errors::codes;
use ottla_base::ids::Uuid;
use ottla_net::time;
use ottla_protocol::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::sync::watch;

const JOIN_EPOCH: i32 = 0;
const LEAVE_EPOCH: i32 = -1;
const UNSUPPORTED: &str = "The cluster does not support the share group protocol. To use share groups, the cluster \
                           must have the share group protocol enabled.";

/// Pairs of a topic id and a partition index.
pub(super) type Assignment = BTreeSet<(Uuid, i32)>;

#[derive(Clone, Debug)]
pub(super) struct Member {
    pub group_id: StrBytes,
    pub id: StrBytes,
}

impl Member {
    /// Joins the group and publishes each assignment. Returns only with a fatal error.
    pub(super) async fn run(
        self,
        client: Client,
        topic: String,
        assignment: watch::Sender<Option<Assignment>>,
    ) -> Error {
        let mut request = self.request(JOIN_EPOCH).with_subscribed_topic_names(Some(vec![text(&topic).into()]));
        let (mut backoff, mut pauses) = (Backoff::new(client.config()), 0..8);
        loop {
            let response = match self.send(&client, &request).await {
                Ok(response) => response,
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
            request.member_epoch = response.member_epoch;
            if let Some(topics) = response.assignment.map(|it| it.topic_partitions) {
                let partitions = topics.iter().flat_map(|it| it.partitions.iter().map(|index| (it.topic_id, *index)));
                assignment.send_replace(Some(partitions.collect()));
            }
            let mut pause = Duration::from_millis(response.heartbeat_interval_ms.max(1).unsigned_abs().into());
            // A new group gets its assignment shortly after the first heartbeat, so do not wait for the full interval,
            // which is five seconds by default.
            if assignment.borrow().as_ref().is_none_or(Assignment::is_empty) && pauses.next().is_some() {
                pause = pause.min(backoff.pause());
            }
            time::sleep(pause).await;
        }
    }

    /// Leaves the group. If the request fails, the session timeout removes the member.
    pub(super) async fn leave(&self, client: &Client) {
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
        let response = call.send_with(&|_| request.clone(), &|response| response.error_code).await?;
        Error::check(response.error_code, response.error_message.as_deref()).map(|()| response)
    }
}
