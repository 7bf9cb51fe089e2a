//! Tests of configuration, version negotiation, routing and retries.

use super::brokers::{Brokers, Reply, oldest};
use super::{properties, with_timeout};
use crate::consumer::ConsumerConfig;
use crate::producer::ProducerConfig;
use crate::{Client, Config, Error, Isolation, To, TopicPartition};
use bytes::Bytes;
use ottla_base::errors::codes;
use ottla_protocol::messages::{HeartbeatRequest, HeartbeatResponse, MetadataRequest};
use std::time::Duration;
use tokio::net::TcpSocket;
use tokio::sync::Notify;

async fn client(brokers: &Brokers, more: &str) -> Client {
    Client::new(Config::admin(&brokers.properties(more)).unwrap()).await.unwrap()
}

#[test]
fn invalid_or_unsupported_properties_are_rejected_with_a_reason() {
    let with = |more: &str| properties(&format!("bootstrap.servers=localhost:1 {more}"));
    let admin = |more| Config::admin(&with(more)).unwrap_err();
    let producer = |more| ProducerConfig::new(&with(more)).unwrap_err();
    let consumer = |more| ConsumerConfig::new(&with(more)).unwrap_err();
    for (error, words) in [
        (admin("security.protocol=sasl_ssl"), "Could not find a 'KafkaClient' entry in the JAAS configuration"),
        (admin("bootstrap.controllers=localhost:2"), "You cannot set both"),
        (admin("bootstrap.servers=localhost:65536"), "Invalid port"),
        (admin("bootstrap.servers=u:pass,word@localhost:1"), "Invalid url in bootstrap.servers: [hidden]@localhost:1"),
        (admin("retries=-1"), "Value must be at least 0"),
        (admin("default.api.timeout.ms=1"), "no smaller than"),
        (producer("security.protocol=SSL ssl.truststore.location=absent.jks"), "absent.jks"),
        (producer("transactional.id=a transaction.two.phase.commit.enable=true"), "no two-phase commit"),
        (producer("enable.idempotence=true acks=1"), "Must set acks to all"),
        (producer("partitioner.class=my.Own"), "have only"),
        (
            consumer("group.protocol=consumer session.timeout.ms=9000"),
            "session.timeout.ms cannot be set when group.protocol=CONSUMER",
        ),
        (consumer("group.remote.assignor=range"), "cannot be set when group.protocol=CLASSIC"),
        (consumer("auto.offset.reset=soon"), "must be either 'earliest'"),
    ] {
        let Error { message, .. } = error;
        assert!(message.contains(words), "{message}");
    }
}

#[test]
fn every_client_type_resolves_config_providers() {
    let with = properties(
        "bootstrap.servers=localhost:1 config.providers=env client.id=${env:PATH} \
         config.providers.env.class=org.apache.kafka.common.config.provider.EnvVarConfigProvider",
    );
    let (producer, consumer) = (ProducerConfig::new(&with).unwrap(), ConsumerConfig::new(&with).unwrap());
    let sharing = ConsumerConfig::for_share_group(&with).unwrap();
    for config in [Config::admin(&with).unwrap(), producer.client, consumer.client, sharing.client] {
        assert_eq!(config.client_id, std::env::var("PATH").unwrap().trim());
    }
}

#[tokio::test]
async fn a_broker_that_does_not_listen_yet_is_waited_for_up_to_the_deadline() {
    static REFUSED: Notify = Notify::const_new();
    let (brokers, socket) = (Brokers::start(1, |_, _| Reply::Usual).await, TcpSocket::new_v4().unwrap());
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let config =
        Config::admin(&properties(&format!("bootstrap.servers={} retries=0", socket.local_addr().unwrap()))).unwrap();
    let hasty = Client::new(config.clone()).await.unwrap();
    let error = hasty.call("listTopics", To::Any).timeout(Duration::from_millis(30)).api_versions().await.unwrap_err();
    assert_eq!(error, Error::timeout("Timed out waiting for a node assignment. Call: listTopics"));
    tokio::spawn(async move {
        REFUSED.notified().await;
        brokers.listen(0, socket.listen(8).unwrap()).await;
    });
    let patient = Client::new(Config { warn: |_, _| REFUSED.notify_one(), ..config }).await.unwrap();
    assert_eq!(patient.nodes("listNodes").await.unwrap().len(), 2);
}

#[tokio::test]
async fn an_old_broker_gets_only_versions_that_it_supports() {
    let brokers = Brokers::start(1, oldest).await;
    let client = client(&brokers, "").await;
    assert_eq!(client.metadata("listTopics", None).await.unwrap().topics.len(), 1);
    assert!(brokers.cluster.lock().all("Metadata").iter().all(|received| received.version == 0));
    let mut offsets =
        client.list_offsets(&[(TopicPartition::new("t", 0), -3)].into(), Isolation::ReadUncommitted).await;
    assert_eq!(
        offsets.pop_first().unwrap().1.unwrap_err().message,
        "The node does not support LIST_OFFSETS with version in range [7,11]. The supported range is [0,1]."
    );
}

#[tokio::test]
async fn a_controller_or_coordinator_that_has_moved_is_followed() {
    for (to, code) in [(To::Controller, codes::NOT_CONTROLLER), (To::Coordinator("g"), codes::NOT_COORDINATOR)] {
        let brokers = Brokers::start(1, move |received, cluster| match (received.api, received.node) {
            ("Heartbeat", 0) => {
                cluster.controller = 1;
                received.reply(HeartbeatResponse::default().with_error_code(code))
            }
            _ => Reply::Usual,
        });
        let brokers = brokers.await;
        let client = client(&brokers, "").await;
        let response = client
            .call("test", to)
            .send_with(&|_| HeartbeatRequest::default(), &|it: &HeartbeatResponse| it.error_code);
        assert_eq!(response.await.unwrap().error_code, codes::NONE);
        assert_eq!(
            Vec::from_iter(brokers.cluster.lock().all("Heartbeat").iter().map(|received| received.node)),
            [0, 1]
        );
    }
}

#[tokio::test]
async fn a_partition_is_retried_after_a_leader_change() {
    let brokers = Brokers::start(2, |received, cluster| {
        cluster.partitions[1].leader |= i32::from(received.api == "ListOffsets");
        Reply::Usual
    });
    let times = [0, 1].map(|partition| (TopicPartition::new("t", partition), -2)).into();
    let offsets = client(&brokers.await, "").await.list_offsets(&times, Isolation::ReadUncommitted).await;
    assert_eq!(Vec::from_iter(offsets.into_values().map(|listed| listed.unwrap().offset)), [0, 0]);
}

#[tokio::test]
async fn a_broken_connection_costs_one_of_the_retries() {
    let brokers = Brokers::start(1, |received, _| match (received.api, received.number) {
        ("Heartbeat", 1) => Reply::Raw(b"HTTP/1.1 400 Bad Request\r\n\r\n"),
        ("Heartbeat", 2) => Reply::Raw(&[0, 0, 0, 5, 9, 9, 9, 9, 0]),
        ("Heartbeat", _) => Reply::Close,
        _ => Reply::Usual,
    });
    let brokers = brokers.await;
    let error =
        client(&brokers, "retries=2").await.call("test", To::Any).send(&HeartbeatRequest::default()).await.unwrap_err();
    assert_eq!((error.code, error.cause.unwrap().code), (codes::REQUEST_TIMED_OUT, codes::NETWORK_EXCEPTION));
    assert_eq!(brokers.cluster.lock().all("Heartbeat").len(), 3);
}

#[tokio::test]
async fn a_call_to_an_unresponsive_broker_times_out() {
    let client =
        client(&Brokers::start(1, |_, _| Reply::Nothing).await, "request.timeout.ms=10 default.api.timeout.ms=50")
            .await;
    assert_eq!(with_timeout(client.nodes("test")).await.unwrap_err().code, codes::REQUEST_TIMED_OUT);
}

#[tokio::test]
async fn a_response_with_an_oversized_array_length_is_not_decoded() {
    let brokers = Brokers::start(1, |received, _| match received.api {
        "Metadata" => Reply::Body(Bytes::from_static(&[0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff, 0x07])),
        _ => Reply::Usual,
    });
    let error =
        client(&brokers.await, "").await.call("test", To::Any).send(&MetadataRequest::default()).await.unwrap_err();
    assert_eq!(error.message, "Error reading the response to METADATA: at byte 9: 2147483646 bytes needed, 0 left");
}
