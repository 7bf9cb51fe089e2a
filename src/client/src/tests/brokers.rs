//! Mock brokers 0 and 1 with a topic `t`. They respond as Kafka does, unless a test's script overrides the response.

use crate::{Properties, Request, text};
use bytes::{BufMut, Bytes, BytesMut};
use kafka_protocol::protocol::{Decodable, Encodable};
use ottla_base::errors::codes;
use ottla_protocol::api::{APIS, Api};
use ottla_protocol::frame::finish_frame;
use ottla_protocol::messages::api_versions_response::ApiVersion;
use ottla_protocol::messages::fetch_response::{AbortedTransaction, FetchableTopicResponse, PartitionData};
use ottla_protocol::messages::join_group_response::JoinGroupResponseMember;
use ottla_protocol::messages::list_offsets_response::{ListOffsetsPartitionResponse, ListOffsetsTopicResponse};
use ottla_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use ottla_protocol::messages::offset_fetch_response::{OffsetFetchResponsePartition, OffsetFetchResponseTopic};
use ottla_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use ottla_protocol::messages::*;
use ottla_record::batch::{BatchHeader, BatchPatch, RECORDS_OFFSET, records};
use ottla_record::compression::decompress;
use parking_lot::Mutex;
use std::io;
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

pub(super) struct Received {
    pub node: i32,
    pub api: &'static str,
    pub version: i16,
    /// The position of this request among those of the same API, starting at 1.
    pub number: usize,
    body: Bytes,
}

pub(super) enum Reply {
    Usual,
    Body(Bytes),
    /// Bytes that are sent without a size prefix or header.
    Raw(&'static [u8]),
    Nothing,
    Close,
}

impl Received {
    pub(super) fn request<R: Request>(&self) -> R {
        R::decode(&mut self.body.clone(), self.version).unwrap()
    }

    pub(super) fn reply(&self, response: impl Encodable) -> Reply {
        let mut body = BytesMut::new();
        response.encode(&mut body, self.version).unwrap();
        Reply::Body(body.freeze())
    }

    /// Builds a Produce response with the error code that `append` returns for each partition and batch.
    pub(super) fn produced(&self, mut append: impl FnMut(usize, &Bytes) -> i16) -> Reply {
        let request: ProduceRequest = self.request();
        let results = request.topic_data[0].partition_data.iter().map(|data| {
            let code = append(data.index as usize, data.records.as_ref().unwrap());
            PartitionProduceResponse::default().with_index(data.index).with_error_code(code)
        });
        let topic = TopicProduceResponse::default().with_partition_responses(results.collect());
        if request.acks == 0 {
            Reply::Nothing
        } else {
            self.reply(ProduceResponse::default().with_responses(vec![topic]))
        }
    }
}

#[derive(Clone, Default)]
pub(super) struct Partition {
    pub leader: i32,
    pub batches: Vec<(BatchHeader, Bytes)>,
    pub aborted: Vec<AbortedTransaction>,
    pub committed: Option<i64>,
}

impl Partition {
    pub(super) fn push(&mut self, batch: &[u8]) {
        let end = self.batches.last().map_or(0, |(header, _)| header.next_offset());
        let batch = BatchPatch::new(batch).unwrap().base_offset(end).apply(batch);
        self.batches.push((BatchHeader::parse(&batch).unwrap(), batch));
    }

    /// Appends a batch with Kafka's sequence checks for a single idempotent producer.
    pub(super) fn append(&mut self, node: i32, batch: &[u8]) -> i16 {
        let new = BatchHeader::parse(batch).unwrap();
        let numbers = |it: &BatchHeader| (it.producer_epoch, it.base_sequence, it.last_sequence());
        let expected =
            |last: &BatchHeader| if last.producer_epoch == new.producer_epoch { last.last_sequence() + 1 } else { 0 };
        match self.batches.last().filter(|_| new.has_producer_id()) {
            _ if node != self.leader => return codes::NOT_LEADER_OR_FOLLOWER,
            Some((last, _)) if new.producer_epoch < last.producer_epoch => return codes::INVALID_PRODUCER_EPOCH,
            Some(_) if self.batches.iter().rev().take(5).any(|(old, _)| numbers(old) == numbers(&new)) => {}
            Some((last, _)) if new.base_sequence != expected(last) => return codes::OUT_OF_ORDER_SEQUENCE_NUMBER,
            _ => self.push(batch),
        }
        codes::NONE
    }

    /// Returns the record values, decoded as numbers.
    pub(super) fn values(&self) -> Vec<u64> {
        let mut values = Vec::new();
        for (header, batch) in &self.batches {
            let payload = decompress(header.compression().unwrap(), &batch[RECORDS_OFFSET..], 1 << 20).unwrap();
            values.extend(
                records(header, &payload)
                    .map(|record| u64::from_be_bytes(record.unwrap().value.unwrap().try_into().unwrap())),
            );
        }
        values
    }
}

#[derive(Default)]
pub(super) struct MockCluster {
    ports: Vec<i32>,
    pub partitions: Vec<Partition>,
    /// The broker that acts as both controller and coordinator.
    pub controller: i32,
    pub received: Vec<Received>,
}

impl MockCluster {
    pub(super) fn all(&self, api: &str) -> Vec<&Received> {
        self.received.iter().filter(|received| received.api == api).collect()
    }

    pub(super) fn usual(&mut self, received: &Received) -> Reply {
        match received.api {
            "ApiVersions" => received.reply(api_versions(|api| api.max_version)),
            "Metadata" => received.reply(self.metadata()),
            "InitProducerId" => received.reply(InitProducerIdResponse::default().with_producer_id(7.into())),
            "Produce" => received.produced(|partition, batch| self.partitions[partition].append(received.node, batch)),
            "Fetch" => received.reply(self.fetch(received)),
            "ListOffsets" => received.reply(self.list_offsets(received)),
            "FindCoordinator" => {
                let response = FindCoordinatorResponse::default()
                    .with_node_id(self.controller.into())
                    .with_host(text("127.0.0.1"));
                received.reply(response.with_port(self.ports[self.controller as usize]))
            }
            "JoinGroup" => received.reply(joined(received)),
            "SyncGroup" => {
                let own = received
                    .request::<SyncGroupRequest>()
                    .assignments
                    .into_iter()
                    .find(|it| it.member_id == text("me"));
                received.reply(SyncGroupResponse::default().with_assignment(own.unwrap().assignment))
            }
            "Heartbeat" => received.reply(HeartbeatResponse::default()),
            "LeaveGroup" => received.reply(LeaveGroupResponse::default()),
            "OffsetFetch" => received.reply(self.committed()),
            "OffsetCommit" => {
                for it in &received.request::<OffsetCommitRequest>().topics[0].partitions {
                    self.partitions[it.partition_index as usize].committed = Some(it.committed_offset);
                }
                received.reply(OffsetCommitResponse::default())
            }
            other => panic!("the mock has no default response for {other}"),
        }
    }

    pub(super) fn metadata(&self) -> MetadataResponse {
        let broker = |(port, id): (&i32, i32)| {
            MetadataResponseBroker::default().with_node_id(id.into()).with_host(text("127.0.0.1")).with_port(*port)
        };
        let partition = |(it, index): (&Partition, i32)| {
            MetadataResponsePartition::default().with_partition_index(index).with_leader_id(it.leader.into())
        };
        let topic = MetadataResponseTopic::default().with_name(Some(text("t").into()));
        MetadataResponse::default()
            .with_brokers(self.ports.iter().zip(0..).map(broker).collect())
            .with_controller_id(self.controller.into())
            .with_topics(vec![topic.with_partitions(self.partitions.iter().zip(0..).map(partition).collect())])
    }

    fn code(&self, received: &Received, partition: i32) -> i16 {
        if self.partitions[partition as usize].leader == received.node {
            codes::NONE
        } else {
            codes::NOT_LEADER_OR_FOLLOWER
        }
    }

    /// Builds a Fetch response. Truncates the records at the partition's byte limit, even within a batch.
    fn fetch(&self, received: &Received) -> FetchResponse {
        let partitions =
            received.request::<FetchRequest>().topics.into_iter().flat_map(|topic| topic.partitions).map(|it| {
                let Partition { batches, aborted, .. } = &self.partitions[it.partition as usize];
                let bytes = batches
                    .iter()
                    .filter(|(header, _)| header.last_offset() >= it.fetch_offset)
                    .flat_map(|(_, batch)| batch.to_vec());
                PartitionData::default()
                    .with_partition_index(it.partition)
                    .with_error_code(self.code(received, it.partition))
                    .with_aborted_transactions(Some(aborted.clone()))
                    .with_records(Some(bytes.take(it.partition_max_bytes as usize).collect()))
            });
        let topic =
            FetchableTopicResponse::default().with_topic(text("t").into()).with_partitions(partitions.collect());
        FetchResponse::default().with_responses(vec![topic])
    }

    /// Builds a ListOffsets response in which every offset is 0.
    fn list_offsets(&self, received: &Received) -> ListOffsetsResponse {
        let partitions = received.request::<ListOffsetsRequest>().topics.remove(0).partitions.into_iter().map(|it| {
            let (partition_index, error_code) = (it.partition_index, self.code(received, it.partition_index));
            ListOffsetsPartitionResponse::default()
                .with_partition_index(partition_index)
                .with_error_code(error_code)
                .with_offset(0)
        });
        ListOffsetsResponse::default().with_topics(vec![
            ListOffsetsTopicResponse::default().with_name(text("t").into()).with_partitions(partitions.collect()),
        ])
    }

    fn committed(&self) -> OffsetFetchResponse {
        let partitions = self.partitions.iter().zip(0..).map(|(it, partition_index)| {
            OffsetFetchResponsePartition::default()
                .with_partition_index(partition_index)
                .with_committed_offset(it.committed.unwrap_or(-1))
        });
        OffsetFetchResponse::default().with_topics(vec![
            OffsetFetchResponseTopic::default().with_name(text("t").into()).with_partitions(partitions.collect()),
        ])
    }
}

pub(super) fn api_versions(max: fn(&Api) -> i16) -> ApiVersionsResponse {
    let api_keys =
        APIS.iter().map(|api| ApiVersion::default().with_api_key(api.key).with_max_version(max(api))).collect();
    ApiVersionsResponse::default().with_api_keys(api_keys)
}

/// Builds a response that makes the caller the only member, with the id `me`.
pub(super) fn joined(received: &Received) -> JoinGroupResponse {
    let mut request: JoinGroupRequest = received.request();
    let protocol = request.protocols.remove(0);
    JoinGroupResponse::default()
        .with_error_code(if request.member_id.is_empty() && received.version >= 4 {
            codes::MEMBER_ID_REQUIRED
        } else {
            codes::NONE
        })
        .with_generation_id(received.number as i32)
        .with_protocol_name(Some(protocol.name))
        .with_leader(text("me"))
        .with_member_id(text("me"))
        .with_members(vec![
            JoinGroupResponseMember::default().with_member_id(text("me")).with_metadata(protocol.metadata),
        ])
}

/// Scripts a broker that supports only Kafka 4's minimum versions, and rejects a newer ApiVersions without listing
/// them.
pub(super) fn oldest(received: &Received, _: &mut MockCluster) -> Reply {
    match (received.api, received.version) {
        ("ApiVersions", 0) => received.reply(api_versions(|api| api.min_version)),
        ("ApiVersions", _) => Reply::Body(Bytes::from_static(&[0, 35, 0, 0, 0, 0])),
        _ => Reply::Usual,
    }
}

#[derive(Clone)]
pub(super) struct Brokers {
    pub cluster: Arc<Mutex<MockCluster>>,
    script: Arc<Mutex<dyn FnMut(&Received, &mut MockCluster) -> Reply + Send>>,
}

impl Brokers {
    /// Starts the brokers, which stop with the test's runtime.
    pub(super) async fn start(
        partitions: usize,
        script: impl FnMut(&Received, &mut MockCluster) -> Reply + Send + 'static,
    ) -> Brokers {
        let cluster = MockCluster { partitions: vec![Partition::default(); partitions], ..MockCluster::default() };
        let brokers = Brokers { cluster: Arc::new(Mutex::new(cluster)), script: Arc::new(Mutex::new(script)) };
        for node in 0..2 {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            brokers.cluster.lock().ports.push(listener.local_addr().unwrap().port().into());
            tokio::spawn(brokers.clone().listen(node, listener));
        }
        brokers
    }

    pub(super) fn properties(&self, more: &str) -> Properties {
        super::properties(&format!(
            "bootstrap.servers=127.0.0.1:{} retry.backoff.max.ms=1 {more}",
            self.cluster.lock().ports[0]
        ))
    }

    pub(super) async fn listen(self, node: i32, listener: TcpListener) {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(self.clone().serve(node, stream));
        }
    }

    async fn serve(self, node: i32, mut stream: TcpStream) -> io::Result<()> {
        stream.set_nodelay(true)?;
        loop {
            let mut frame = vec![0; stream.read_u32().await? as usize];
            stream.read_exact(&mut frame).await?;
            let Some(response) = self.response(node, frame.into()) else { return Ok(()) };
            stream.write_all(&response).await?;
        }
    }

    fn response(&self, node: i32, mut body: Bytes) -> Option<Bytes> {
        let [key, version] = [0, 2].map(|at| i16::from_be_bytes([body[at], body[at + 1]]));
        let (api, cluster) = (Api::of(key).unwrap(), &mut *self.cluster.lock());
        let header = RequestHeader::decode(&mut body, api.request_header_version(version)).unwrap();
        let received = Received { node, api: api.name, version, number: cluster.all(api.name).len() + 1, body };
        let reply = match self.script.lock()(&received, cluster) {
            Reply::Usual => cluster.usual(&received),
            reply => reply,
        };
        cluster.received.push(received);
        match reply {
            Reply::Body(body) => {
                let mut frame = BytesMut::zeroed(4);
                frame.put_i32(header.correlation_id);
                frame.put_bytes(0, api.response_header_version(version) as usize);
                frame.put(body);
                finish_frame(frame)
            }
            Reply::Raw(bytes) => Some(Bytes::from_static(bytes)),
            Reply::Usual | Reply::Nothing => Some(Bytes::new()),
            Reply::Close => None,
        }
    }
}
