//! Hands each request to the offsets or to the kind of group that it is for.

use super::GroupCoordinator;
use crate::entries::Entries;
use crate::group::api::{
    GroupRequest, GroupResponse, HeartbeatRequest, JoinGroupResponse, LeaveGroupRequest, LeaveGroupResponse,
    LeavingMember, LeftMember, OffsetDeleteResponse, SyncGroupRequest, SyncGroupResponse, UNKNOWN_MEMBER_ID,
};
use crate::group::classic::Join;
use crate::group::consumer::Consumer;
use crate::group::modern::Existing;
use crate::group::offsets::View;
use crate::group::records::empty_group_metadata;
use crate::group::registry::Group;
use crate::group::{AppendCompletion, GroupCx, consumer, share, streams};
use crate::memory::Held;
use crate::runtime::{Replay, RequestToken};
use ottla_base::errors::KafkaError;
use ottla_record::generated::group::CoordinatorRecordKey;

impl GroupCoordinator {
    pub(super) fn dispatch(&mut self, token: RequestToken, request: GroupRequest, cx: &mut GroupCx<'_>) {
        match request {
            GroupRequest::JoinGroup(context, request) => {
                self.join_group(Join { token, context, request, memory: Held::default() }, cx)
            }
            GroupRequest::SyncGroup(request) => self.sync_group(token, request, cx),
            GroupRequest::Heartbeat(request) => self.classic_heartbeat(token, &request, cx),
            GroupRequest::LeaveGroup(request) => {
                let response = self.leave_group(request, cx);
                cx.reply_when_committed(token, GroupResponse::LeaveGroup(response));
            }
            GroupRequest::ConsumerHeartbeat(sender, request) => {
                let (existing, mut env) = self.modern(&request.group_id, cx);
                let result = consumer::heartbeat(existing, &sender, *request, &mut env);
                reply(token, result, GroupResponse::ConsumerHeartbeat, cx);
            }
            GroupRequest::Share(request) => {
                let (existing, mut env) = self.modern(&request.group_id, cx);
                let result = share::handle(existing, &request, &mut env);
                reply(token, result, GroupResponse::Share, cx);
            }
            GroupRequest::StreamsHeartbeat(sender, request) => {
                let (existing, mut env) = self.modern(&request.group_id, cx);
                let result = streams::heartbeat(existing, &sender, *request, &mut env);
                reply(token, result.map(Box::new), GroupResponse::StreamsHeartbeat, cx);
            }
            GroupRequest::ResolvedRegexes(resolved) => {
                if let (Existing::Own(group), mut env) = self.modern::<Consumer>(&resolved.group_id, cx) {
                    group.on_regexes_resolved(resolved, &mut env);
                }
                cx.reply_when_committed(token, GroupResponse::Done(KafkaError::None));
            }
            GroupRequest::OffsetCommit(context, request) => {
                self.offset_manager().commit_offsets(token, &context, &request, None, cx)
            }
            GroupRequest::TxnOffsetCommit(context, request, producer, check) => {
                self.offset_manager().commit_offsets(token, &context, &request, Some((producer, check)), cx);
            }
            GroupRequest::CompleteTransaction(marker) => {
                cx.write_entries(Entries::Marker(marker), Replay::Yes, None);
                if self.kept.has_transaction(marker.producer.id) {
                    self.offset_manager().schedule_review(cx);
                }
                cx.reply_when_committed(token, GroupResponse::CompleteTransaction(KafkaError::None));
            }
            GroupRequest::OffsetFetchStable(request) => {
                let response = self.offset_manager().fetch_offsets(&request, View::Latest);
                cx.reply_when_committed(token, GroupResponse::OffsetFetch(response));
            }
            GroupRequest::OffsetDelete(request) => match self.offset_manager().delete_offsets(&request) {
                Ok((records, response)) => {
                    cx.write(records, Replay::Yes, None);
                    cx.reply_when_committed(token, GroupResponse::OffsetDelete(response));
                }
                Err(error) => {
                    let response = OffsetDeleteResponse { error, topics: Vec::new() };
                    cx.reply(token, GroupResponse::OffsetDelete(response));
                }
            },
            GroupRequest::DeleteGroups(group_ids) => {
                let (records, results) = self.offset_manager().delete_groups(group_ids);
                // The write may be split at any offset tombstone: after a partial write the group still exists, so the
                // deletion can be retried.
                let is_offset = |at: &usize| matches!(records[*at].key, CoordinatorRecordKey::OffsetCommit(_));
                let split_points = (1..records.len()).filter(is_offset).collect();
                cx.write_entries(Entries::Divisible(records, split_points), Replay::Yes, None);
                cx.reply_when_committed(token, GroupResponse::DeleteGroups(results));
            }
            GroupRequest::TopicsDeleted(topics) => {
                topics.iter().for_each(|topic| self.topics.forget(topic.topic_id));
                self.offset_manager().topics_deleted(&topics, cx);
                cx.reply_when_committed(token, GroupResponse::Done(KafkaError::None));
            }
            GroupRequest::Rebalance(group_id) => {
                let result = self.rebalance(&group_id, cx);
                reply(token, result, |result| GroupResponse::Done(result.err().unwrap_or(KafkaError::None)), cx);
            }
        }
    }

    fn rebalance(&mut self, group_id: &str, cx: &mut GroupCx<'_>) -> Result<(), KafkaError> {
        if self.groups.latest(group_id).ok_or(KafkaError::GroupIdNotFound)?.is_empty() {
            return Err(KafkaError::UnknownMemberId);
        }
        match self.modern::<Consumer>(group_id, cx) {
            (Existing::Own(group), mut env) => group.revoke_all(&mut env),
            (Existing::Classic(group), mut env) => group.checked(&mut env.classic(), |group, env| {
                group.maybe_prepare_rebalance_or_complete_join("requested by a test", env);
            }),
            _ => return Err(KafkaError::InconsistentGroupProtocol),
        }
        Ok(())
    }

    pub(super) fn join_group(&mut self, mut join: Join, cx: &mut GroupCx<'_>) {
        if join.context.api_version == 0 {
            join.request.rebalance_timeout_ms = join.request.session_timeout_ms;
        }
        let token = join.token;
        let group_id = join.request.group_id.clone();
        let rejection = |error, member_id: &str| GroupResponse::JoinGroup(JoinGroupResponse::error(error, member_id));
        let group = self.groups.latest(&group_id);
        let is_replaceable =
            |group: &Group| matches!(group, Group::Consumer(_) | Group::Streams(_)) && group.is_empty();
        if group.is_none_or(is_replaceable) && join.request.member_id != UNKNOWN_MEMBER_ID {
            return cx.reply(token, rejection(KafkaError::UnknownMemberId, &join.request.member_id));
        }
        let is_new = group.is_none();
        match group {
            None => self.groups.create_unwritten(&group_id, cx.now.wall_ms),
            Some(Group::Classic(_)) => {}
            Some(group) if is_replaceable(group) => {
                let records = [group.tombstones(), vec![empty_group_metadata(&group_id, cx.now.wall_ms)]].concat();
                return cx.write(records, Replay::Yes, Some(AppendCompletion::Join(Box::new(join))));
            }
            Some(_) => {
                return match self.modern::<Consumer>(&group_id, cx) {
                    (Existing::Own(group), mut env) => group.classic_join(join, &mut env),
                    (_, env) => {
                        env.cx.reply(token, rejection(KafkaError::InconsistentGroupProtocol, UNKNOWN_MEMBER_ID))
                    }
                };
            }
        }
        self.with_classic(&group_id, cx, |group, env| group.join(join, env));
        if is_new && !cx.has_writes() {
            let record = empty_group_metadata(&group_id, cx.now.wall_ms);
            cx.write(vec![record], Replay::No, Some(AppendCompletion::NewGroup(group_id.into())));
        }
    }

    fn sync_group(&mut self, token: RequestToken, request: SyncGroupRequest, cx: &mut GroupCx<'_>) {
        let result = match self.modern::<Consumer>(&request.group_id, cx) {
            (Existing::Own(group), mut env) => group.classic_sync(request, &mut env),
            (Existing::Classic(group), mut env) => {
                return group.checked(&mut env.classic(), |group, env| group.sync(token, request, env));
            }
            _ => Err(KafkaError::UnknownMemberId),
        };
        reply(token, result, |result| GroupResponse::SyncGroup(result.unwrap_or_else(SyncGroupResponse::error)), cx);
    }

    fn classic_heartbeat(&mut self, token: RequestToken, request: &HeartbeatRequest, cx: &mut GroupCx<'_>) {
        let result = match self.modern::<Consumer>(&request.group_id, cx) {
            (Existing::Own(group), mut env) => group.classic_heartbeat(request, &mut env),
            (Existing::Classic(group), mut env) => {
                group.checked(&mut env.classic(), |group, env| group.heartbeat(request, env)).map(|()| KafkaError::None)
            }
            _ => Err(KafkaError::UnknownMemberId),
        };
        reply(token, result, |(Ok(error) | Err(error))| GroupResponse::Heartbeat(error), cx);
    }

    fn leave_group(&mut self, request: LeaveGroupRequest, cx: &mut GroupCx<'_>) -> LeaveGroupResponse {
        match self.modern::<Consumer>(&request.group_id, cx) {
            (Existing::Own(group), mut env) => group.classic_leave(request, &mut env),
            (Existing::Classic(group), mut env) => {
                group.checked(&mut env.classic(), |group, env| group.leave(request, env))
            }
            _ => {
                let unknown = |LeavingMember { member_id, group_instance_id, .. }| LeftMember {
                    member_id,
                    group_instance_id,
                    error: KafkaError::UnknownMemberId,
                };
                LeaveGroupResponse {
                    error: KafkaError::None,
                    members: request.members.into_iter().map(unknown).collect(),
                }
            }
        }
    }
}

/// Sends a rejection immediately, and any other response once the records that it depends on are committed.
fn reply<T, E>(
    token: RequestToken,
    result: Result<T, E>,
    response: impl FnOnce(Result<T, E>) -> GroupResponse,
    cx: &mut GroupCx<'_>,
) {
    if result.is_ok() {
        cx.reply_when_committed(token, response(result));
    } else {
        cx.reply(token, response(result));
    }
}
