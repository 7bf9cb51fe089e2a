//! What the leader of a partition does for transactions: it asks the coordinator before their first batch
//! (`shards::verification`), and appends batches, offsets and markers (`shards::markers`).

use super::super::bugs::Bug;
use super::super::clients::leader_of;
use super::super::coordinators::{commit_request, fetch_request};
use super::super::network::{Key, Reply};
use super::super::replication::{Token, code_of};
use super::super::world::World;
use super::super::{Load, Run};
use super::ledger::{Attempt, label};
use super::{Asked, Asker, OFFSETS, Request, SOURCE, STATE};
use crate::model::{Batch, Promise, key_of};
use ottla_base::errors::KafkaError;
use ottla_base::ids::{Uuid, ZERO_UUID};
use ottla_coordinator::entries::Marker;
use ottla_coordinator::group::{GroupCoordinator, GroupRequest, GroupResponse};
use ottla_coordinator::runtime::{RequestToken, TransactionResult};
use ottla_coordinator::transaction::api::{
    EPOCH_BUMP_VERSION, Operation, OperationOutcome, TransactionResponse, partition_errors,
};
use ottla_replication::partition::{Acks, PartitionAppend};
use ottla_storage::log::{AppendBatch, AppendOrigin, ProducerStateEntry, TxnCheck};

impl World {
    /// The partition of a topic, if this machine believes that it leads it.
    pub(super) fn led(&mut self, id: i32, topic: &str) -> Option<Key> {
        let mut replicas = self.machine(id).process.as_ref()?.replicas.iter();
        replicas.find(|(_, replica)| replica.name.0 == topic && replica.partition.is_leader()).map(|(key, _)| *key)
    }

    pub(super) fn verify(&mut self, id: i32, key: Key, attempt: usize, asked: Asked) -> Run {
        let Attempt { name, producer, version, .. } = self.txn.ledger.attempts[attempt];
        let adds = version >= EPOCH_BUMP_VERSION;
        let (sequence, unverified) = match &asked.request {
            Request::Produce(_, _, batch) => (Batch::parse(batch)?.first_seq, Bug::WriteUnverified),
            _ => (0, Bug::OffsetsUnverified),
        };
        if !adds && self.bug == Some(unverified) {
            return self.carry_out_request(id, key, asked, TxnCheck::None);
        }
        let check = self.with(id, key, |partition, now| {
            Ok((Vec::new(), partition.start_verification(producer, sequence, adds, now)))
        })?;
        match (check, leader_of(&self.process(id)?.image, STATE)) {
            (Err(failure), _) => self.reject(id, &asked, code_of(failure)?),
            (Ok(TxnCheck::Guarded(_)), None) => self.reject(id, &asked, KafkaError::CoordinatorNotAvailable),
            (Ok(check @ TxnCheck::Guarded(_)), Some((_, coordinator))) => {
                let partitions = vec![(asked.request.topic().into(), 0)];
                let operation = match adds {
                    true => Operation::AddPartitions { producer, partitions, version },
                    false => Operation::Verify { producer, partitions },
                };
                self.ask(
                    id,
                    coordinator,
                    Request::Coordinate(name, operation, Some(attempt)),
                    Asker::Leader(asked, check),
                );
                Ok(())
            }
            (Ok(check), _) => self.carry_out_request(id, key, asked, check),
        }
    }

    pub(super) fn verified(&mut self, id: i32, asked: Asked, check: TxnCheck, response: TransactionResponse) -> Run {
        let check = if self.bug == Some(Bug::GuardIgnored) { TxnCheck::None } else { check };
        match (partition_errors(response, 1)[0], self.led(id, asked.request.topic())) {
            (_, None) => self.reject(id, &asked, KafkaError::NotLeaderOrFollower),
            (KafkaError::None, Some(key)) => self.carry_out_request(id, key, asked, check),
            (error, _) => {
                if error == KafkaError::TransactionAbortable {
                    self.saw("write not verified");
                }
                self.reject(id, &asked, error)
            }
        }
    }

    pub(super) fn carry_out_request(&mut self, id: i32, key: Key, asked: Asked, check: TxnCheck) -> Run {
        if let Some(limit) = self.limit_of_protocol(id, key, &asked.request) {
            self.note(id, || format!("#{} is left out: {limit}", asked.token));
            self.saw("request left out");
            return Ok(());
        }
        match asked.request.clone() {
            Request::Coordinate(name, operation, _) => self.operate(id, asked, name, operation),
            Request::Produce(_, _, batch) => {
                let token = Token { to: asked.from, call: asked.token, payload: key_of(&batch), promise: Promise::All };
                let batches = vec![AppendBatch::new(&batch).map_err(|error| error.to_string())?];
                self.append(
                    id,
                    key,
                    PartitionAppend {
                        batches: batches.into(),
                        origin: AppendOrigin::Client,
                        txn: check,
                        acks: Acks::All,
                        token,
                    },
                )
            }
            Request::CommitOffset(attempt) => {
                let Some(topic_id) = self.source_id(id)? else {
                    return self.reject(id, &asked, KafkaError::UnknownTopicOrPartition);
                };
                let Attempt { producer, copies, .. } = &self.txn.ledger.attempts[attempt];
                let offset = copies.as_ref().map_or(0, |copies| copies.end);
                let (context, request) = commit_request(SOURCE, topic_id, offset, Some(label(attempt, 0)));
                self.submit::<GroupCoordinator>(
                    id,
                    asked,
                    GroupRequest::TxnOffsetCommit(context, request, *producer, check),
                )
            }
            Request::FetchOffset => self.fetch_offset(id, asked),
            Request::Mark(call, _) => self.write_marker(id, key, asked, call.marker),
        }
    }

    /// Returns the topic id for the copier's offsets, or `None` while its input is deleted and it has no assignment.
    fn source_id(&mut self, id: i32) -> Run<Option<Uuid>> {
        Ok(if self.load == Load::Undelete { self.process(id)?.image.topic_id(SOURCE) } else { Some(ZERO_UUID) })
    }

    fn fetch_offset(&mut self, id: i32, asked: Asked) -> Run {
        let Some(topic_id) = self.source_id(id)? else {
            return self.reject(id, &asked, KafkaError::UnknownTopicOrPartition);
        };
        let request = fetch_request(SOURCE, topic_id);
        if self.bug == Some(Bug::UnstableOffsetTold)
            && let Some(coordinator) = self.coordinator::<GroupCoordinator>(id)
        {
            let response = GroupResponse::OffsetFetch(coordinator.shard.state().offset_fetch(&request));
            return self.respond_for_group(id, &asked, &response);
        }
        self.submit::<GroupCoordinator>(id, asked, GroupRequest::OffsetFetchStable(request))
    }

    pub(super) fn producer_state(&mut self, id: i32, key: Key, producer_id: i64) -> Option<&ProducerStateEntry> {
        self.machine(id).replica(key)?.partition.log().producer(producer_id)
    }

    fn write_marker(&mut self, id: i32, key: Key, asked: Asked, mut marker: Marker) -> Run {
        let known = self.producer_state(id, key, marker.producer.id).cloned();
        let newest = known.as_ref().map_or(-1, |known| known.coordinator_epoch);
        if newest > marker.coordinator_epoch {
            self.saw("marker of an older coordinator");
        }
        let is_next_open = |known: ProducerStateEntry| {
            known.current_txn_first_offset.is_some() && known.producer_epoch == marker.producer.epoch
        };
        if marker.transaction_version >= EPOCH_BUMP_VERSION && known.is_some_and(is_next_open) {
            self.saw("marker amid the next transaction");
        }
        let mut acks = Acks::All;
        match self.bug {
            Some(Bug::OlderCoordinatorHeard) => marker.coordinator_epoch = marker.coordinator_epoch.max(newest),
            Some(Bug::RepeatedMarkerTaken) => marker.transaction_version = 0,
            Some(Bug::MarkerUnreplicated) => acks = Acks::Leader,
            _ => {}
        }
        if asked.request.topic() == OFFSETS.name && self.bug != Some(Bug::MarkerPassesGroups) {
            if self.bug == Some(Bug::AbortedOffsetsCount) {
                self.count_offsets(id, marker.producer.id);
            }
            return self.submit::<GroupCoordinator>(id, asked, GroupRequest::CompleteTransaction(marker));
        }
        let (batch, txn) = marker.batch(self.clock(id).wall_ms).map_err(|error| error.to_string())?;
        // The ledger checks that markers are not lost, so the usual acks=all check is not needed.
        let token = Token { to: asked.from, call: asked.token, payload: 0, promise: Promise::Leader };
        self.maybe_crash_soon(id, 400);
        self.append(
            id,
            key,
            PartitionAppend { batches: [batch].into(), origin: AppendOrigin::Coordinator, txn, acks, token },
        )
    }

    /// Commits a producer's pending offsets regardless of the transaction's outcome. Only a planted bug uses this.
    fn count_offsets(&mut self, id: i32, producer_id: i64) {
        if let Some(shard) = self.coordinator::<GroupCoordinator>(id).map(|coordinator| &mut coordinator.shard) {
            shard.replay_end_transaction_marker(shard.end_offset() - 1, producer_id, TransactionResult::Commit);
        }
    }

    /// Sends the group coordinator's response if the request was part of a transaction.
    pub(crate) fn on_offsets_response(&mut self, id: i32, token: RequestToken, response: &GroupResponse) -> Run {
        self.txn.asked.remove(&token).map_or(Ok(()), |asked| self.respond_for_group(id, &asked, response))
    }

    fn respond_for_group(&mut self, id: i32, asked: &Asked, response: &GroupResponse) -> Run {
        let (error, offset) = match response {
            GroupResponse::CompleteTransaction(error) => (*error, None),
            GroupResponse::OffsetCommit(response) => (response.topics[0].partitions[0].1, None),
            GroupResponse::OffsetFetch(response) => match response.topics.first() {
                Some(topic) => (topic.partitions[0].error, Some(topic.partitions[0].offset)),
                None => (response.error, None),
            },
            other => return Err(format!("{asked:?} is answered with {other:?}").into()),
        };
        let reply = match (error, offset) {
            (KafkaError::None, None) => Reply::Transacted(Ok(OperationOutcome::Done)),
            (KafkaError::None, Some(offset)) => {
                self.txn.ledger.is_returned_offset(offset).map(|()| Reply::Offset(offset))?
            }
            (error, _) => Reply::Transacted(Err(error)),
        };
        if error == KafkaError::UnstableOffsetCommit {
            self.saw("offset unstable");
        }
        self.reply(id, asked.from, asked.token, reply);
        Ok(())
    }
}
