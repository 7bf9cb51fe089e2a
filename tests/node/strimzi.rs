//! A node with the files of Strimzi's operator: its agent, its volumes, and what it rejects. The suite `strimzi` has
//! the image on Kubernetes, and a real Kafka.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::admin_listener::get;
use crate::node::{features, moves};
use bytes::{BufMut, BytesMut};
use kafka_protocol::messages::api_versions_response::ApiVersion;
use kafka_protocol::messages::broker_registration_request::{Feature, Listener};
use kafka_protocol::messages::{ApiVersionsResponse, BrokerRegistrationRequest};
use kafka_protocol::protocol::Encodable;
use ottla_base::ids::Uuid;
use ottla_broker::boot::{Options, Pod, RunningNode, start_in_pod};
use ottla_disk::{DiskStorage, Storage, SyncMode};
use ottla_security::{JavaOptions, Keys, tls};
use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::sync::Arc;

const CLUSTER_ID: &str = "-3R0bGEtY29tcGF0LXRlcw";
pub(crate) const METADATA: &str = "__cluster_metadata-0";
const STATE: &str = "/v1/broker-state/";

/// The pod of node 0, which is a cluster by itself unless it is told of other voters.
pub(crate) struct Place {
    dir: tempfile::TempDir,
    pub agent: SocketAddr,
    metrics: SocketAddr,
    controller: SocketAddr,
}

impl Place {
    pub(crate) fn new() -> Place {
        let [agent, metrics, controller] = [(); 3].map(|()| reserved_address());
        let place = Place { dir: tempfile::tempdir().unwrap(), agent, metrics, controller };
        place.give("cluster.id", CLUSTER_ID);
        place.give("metadata.version", "4.3-IV0");
        place.configure(&[0], "");
        place
    }

    fn give(&self, file: &str, content: &str) {
        std::fs::write(self.dir.path().join(file), content).unwrap();
    }

    pub(crate) fn volume(&self, id: u8) -> PathBuf {
        self.dir.path().join(format!("data-{id}/kafka-log0"))
    }

    /// Writes the node's configuration. The first of `volumes` has the metadata log, and `more` overrides other lines.
    pub(crate) fn configure(&self, volumes: &[u8], more: &str) {
        let dirs: Vec<String> = volumes.iter().map(|id| self.volume(*id).display().to_string()).collect();
        let (controller, first, all) = (self.controller, &dirs[0], dirs.join(","));
        let config = format!(
            "node.id=0\nprocess.roles=broker,controller\ncontroller.listener.names=CONTROLPLANE-9090\n\
             controller.quorum.voters=0@{controller}\nmetadata.log.dir={first}\nlog.dirs={all}\n\
             listener.security.protocol.map=CONTROLPLANE-9090:PLAINTEXT,PLAIN-9092:PLAINTEXT\n\
             listeners=CONTROLPLANE-9090://{controller},PLAIN-9092://127.0.0.1:0\n\
             inter.broker.listener.name=PLAIN-9092\nsasl.enabled.mechanisms=\n{more}"
        );
        self.give("server.config", &config);
    }

    pub(crate) fn start_on(
        &self,
        storage: Arc<dyn Storage>,
        variables: &[(&str, &str)],
    ) -> Result<RunningNode, String> {
        let pod = Pod {
            config_dir: self.dir.path().to_owned(),
            agent_listener: self.agent.to_string(),
            metrics_listener: self.metrics.to_string(),
        };
        let environment = variables.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        start_in_pod(Options { environment, ..Options::default() }, &pod, storage).map_err(|error| error.message)
    }

    fn start_with(&self, variables: &[(&str, &str)]) -> Result<RunningNode, String> {
        self.start_on(Arc::new(DiskStorage::new(SyncMode::Ephemeral)), variables)
    }

    /// Starts the node, lets `work` use it, and stops it.
    pub(crate) fn run(&self, work: impl FnOnce(&mut Client)) {
        let node = self.start_with(&[]).unwrap();
        work(&mut Client::connect(node.address().unwrap()));
        node.stop().unwrap();
    }

    /// Runs the node once, and leaves a record in the topic `t`.
    pub(crate) fn fill(&self) {
        self.run(|client| {
            create(client, "t", 1, &[]);
            assert_eq!(produce(client, "t", batch(&["kept"])).error_code, 0);
        });
    }

    pub(crate) fn assert_filled(&self) {
        self.run(|client| assert_eq!(read(client, "t", 0), [(0, "kept".to_owned())]));
    }

    fn assert_rejected(&self, sentence: &str) {
        let before = files(self.dir.path());
        let rejection = self.start_with(&[]).unwrap_err();
        assert!(rejection.contains(sentence), "{rejection}");
        assert!(files(self.dir.path()) == before, "files were changed before: {rejection}");
    }

    /// Makes the volume look like Kafka's by removing `quorum-state`, which identifies Ottla as the writer. Strimzi's
    /// script removes that file too.
    fn pass_for_kafkas(&self) {
        std::fs::remove_file(self.volume(0).join(METADATA).join("quorum-state")).unwrap();
    }
}

fn files(path: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    match std::fs::read_dir(path) {
        Ok(entries) => entries.flat_map(|entry| files(&entry.unwrap().path())).collect(),
        Err(_) => BTreeMap::from([(path.to_owned(), std::fs::read(path).unwrap())]),
    }
}

/// Returns the key store settings for a new self-signed certificate.
fn identity() -> [(String, String); 3] {
    let own = rcgen::generate_simple_self_signed(["localhost".to_owned()]).unwrap();
    [("type", "PEM".to_owned()), ("certificate.chain", own.cert.pem()), ("key", own.signing_key.serialize_pem())]
        .map(|(key, value)| (format!("ssl.keystore.{key}"), value))
}

fn get_secured(address: SocketAddr, keys: BTreeMap<String, String>) -> io::Result<String> {
    let config = tls::Client::new(&Keys::new(keys, JavaOptions::default())).unwrap().config();
    let session = rustls::ClientConnection::new(config, tls::server_name("localhost").unwrap()).unwrap();
    let mut stream = rustls::StreamOwned::new(session, TcpStream::connect(address)?);
    stream.write_all(format!("GET {STATE} HTTP/1.1\r\nHost: c-p-0.c-kafka-brokers\r\n\r\n").as_bytes())?;
    let mut response = String::new();
    stream.read_to_string(&mut response).map(|_| response)
}

#[test]
fn the_broker_state_is_reported_only_to_clients_of_the_clusters_authority() {
    let (place, own) = (Place::new(), identity());
    let trust = [
        ("ssl.truststore.type".to_owned(), "PEM".to_owned()),
        ("ssl.truststore.certificates".into(), own[1].1.clone()),
    ];
    let line = |(key, value): &(String, String)| {
        format!("listener.name.controlplane-9090.{key}={}\n", value.replace('\n', "\\n"))
    };
    let keys: String = own.iter().chain(&trust).map(line).collect();
    let secured = "listener.security.protocol.map=CONTROLPLANE-9090:SSL,PLAIN-9092:PLAINTEXT\n\
                   listener.name.controlplane-9090.ssl.client.auth=required\nssl.endpoint.identification.algorithm=";
    place.configure(&[0], &(keys + secured));
    place.run(|_| {
        let _silent: Vec<TcpStream> = (0..100).map(|_| TcpStream::connect(place.agent).unwrap()).collect();
        let ask =
            |identity: &[(String, String)]| get_secured(place.agent, trust.iter().chain(identity).cloned().collect());
        let response = ask(&own).unwrap();
        assert!(response.starts_with("HTTP/1.1 200") && response.ends_with(r#"{"brokerState":3}"#), "{response}");
        assert!(ask(&[]).is_err());
        assert!(ask(&identity()).is_err());
        assert!(!get(place.agent, STATE).contains("brokerState"));
    });
}

#[test]
fn a_controller_starts_without_its_majority_and_has_no_broker_state() {
    let place = Place::new();
    let (own, absent) = (place.controller, reserved_address());
    let more = format!(
        "process.roles=controller\nlisteners=CONTROLPLANE-9090://{own}\ncontroller.quorum.voters=0@{own},1@{absent}"
    );
    place.configure(&[0], &more);
    let node = place.start_with(&[]).unwrap();
    assert!(get(place.agent, STATE).starts_with("HTTP/1.1 404"));
    node.stop().unwrap();
}

#[test]
fn metrics_are_served_if_the_resource_asks_for_them() {
    let place = Place::new();
    let has_metrics = |exporter: &str| {
        let node = place.start_with(&[("KAFKA_JMX_EXPORTER_ENABLED", exporter), ("KAFKA_NODE_ID", "7")]).unwrap();
        let page = get(place.metrics, "/metrics");
        assert_eq!((node.node().id, &*node.node().cluster_id), (0, CLUSTER_ID));
        assert_eq!(node.node().metadata.image().metadata_version().unwrap().version(), "4.3-IV0");
        node.stop().unwrap();
        page.contains("\nkafka_server_kafkaserver_brokerstate 3")
    };
    assert!(has_metrics("true"));
    assert!(!has_metrics("false"));
    let reporter = "metric.reporters=io.strimzi.kafka.metrics.prometheus.ServerKafkaMetricsReporter\n\
                    kafka.metrics.reporters=io.strimzi.kafka.metrics.prometheus.ServerYammerMetricsReporter\n\
                    prometheus.metrics.reporter.listener=http://:9404\ncordoned.log.dirs=*";
    place.configure(&[0], reporter);
    assert!(has_metrics("false"));
}

#[test]
fn a_secured_pod_shows_names_without_a_login_only_at_the_port_of_the_resource() {
    let place = Place::new();
    place.fill();
    let listeners = format!(
        "listeners=CONTROLPLANE-9090://{},PLAIN-9092://127.0.0.1:0,SCRAM-9093://{}\n\
         listener.security.protocol.map=CONTROLPLANE-9090:PLAINTEXT,PLAIN-9092:PLAINTEXT,SCRAM-9093:SASL_PLAINTEXT\n\
         listener.name.scram-9093.sasl.enabled.mechanisms=SCRAM-SHA-512\n\
         listener.name.scram-9093.scram-sha-512.sasl.jaas.config=\
         org.apache.kafka.common.security.scram.ScramLoginModule required;",
        place.controller,
        reserved_address()
    );
    place.configure(&[0], &listeners);
    let shows_names = |variables: &[(&str, &str)]| {
        let node = place.start_with(variables).unwrap();
        let is_complete = |page: &str| page.contains("\nottla_metrics_hidden_series 0.0\n");
        let mut page = String::new();
        wait_for("the replica's series", || {
            page = get(place.metrics, "/metrics");
            page.contains("\nkafka_server_replicamanager_partitioncount 1.0\n")
        });
        node.stop().unwrap();
        assert_eq!(page.contains(r#"topic="t""#), is_complete(&page), "{page}");
        is_complete(&page)
    };
    let exporter = ("KAFKA_JMX_EXPORTER_ENABLED", "true");
    assert!(shows_names(&[exporter]));
    assert!(!shows_names(&[("OTTLA_ADMIN_LISTENER", &place.metrics.to_string())]));
    place.give("token", "a-token-for-prometheus");
    assert!(!shows_names(&[exporter, ("OTTLA_METRICS_TOKEN_FILE", place.dir.path().join("token").to_str().unwrap())]));
}

#[test]
fn a_taken_metrics_port_is_reported_with_the_option_of_this_command() {
    let place = Place::new();
    let _taken = TcpListener::bind(place.metrics).unwrap();
    let text = place.start_with(&[("KAFKA_JMX_EXPORTER_ENABLED", "true")]).unwrap_err();
    assert!(text.ends_with("choose another with --metrics-listener."), "{text}");
}

#[test]
fn java_plugins_and_wrong_files_fail_startup_before_it_formats() {
    let place = Place::new();
    for (line, sentence) in [
        (
            "metric.reporters=a.B, com.linkedin.kafka.cruisecontrol.metricsreporter.Reporter",
            "remove spec.cruiseControl",
        ),
        ("client.quota.callback.class=io.strimzi.kafka.quotas.StaticQuotaCallback", "spec.kafka.quotas"),
        ("authorizer.class.name=io.strimzi.kafka.oauth.server.authorizer.KeycloakAuthorizer", "the type simple"),
        ("authorizer.class.name=com.example.Authorizer", "the type simple"),
    ] {
        place.configure(&[0], line);
        place.assert_rejected(sentence);
    }
    place.configure(&[0], "");
    place.give("metadata.version", "9.9");
    place.assert_rejected("9.9");
    place.give("cluster.id", "\n");
    place.assert_rejected("cluster.id is empty");
}

#[test]
fn volumes_come_and_go_and_one_with_the_only_copy_must_stay() {
    let place = Place::new();
    place.fill();
    // The metadata log moves to a volume that is new.
    place.configure(&[1, 0], "");
    place.assert_filled();
    assert_eq!(moves::named(&place.volume(0), METADATA, ""), [""; 0]);
    place.configure(&[0], "");
    place.assert_rejected("the metadata log was on a volume that was removed");
    place.configure(&[1], "");
    place.assert_rejected("no other broker is in sync with t-0");
    place.configure(&[1, 0], "");
    let node = place.start_with(&[]).unwrap();
    let client = &mut Client::connect(node.address().unwrap());
    let assigned = || {
        let image = node.node().metadata.image();
        image.topic("t").unwrap().partitions.values().next().unwrap().directory(0)
    };
    let before = assigned();
    assert_eq!(moves::alter(client, &place.volume(1), "t", 0), 0);
    moves::wait_until_in(client, "t", &place.volume(1));
    // Startup relies on the metadata, and the controller learns of a move only after it completes.
    wait_for("the assignment", || assigned() != before);
    node.stop().unwrap();
    place.configure(&[1], "");
    place.assert_filled();
    place.give("cluster.id", "b3R0bGEtY29tcGF0LXRlcw");
    place.assert_rejected("Invalid cluster.id");
}

#[test]
fn a_move_of_the_metadata_log_is_completed_after_a_crash_between_its_renames() {
    let place = Place::new();
    place.fill();
    let (original, copy) = (format!("{METADATA}.original-stray"), format!("{METADATA}.copy-delete"));
    std::fs::rename(place.volume(0).join(METADATA), place.volume(0).join(original)).unwrap();
    std::fs::create_dir_all(place.volume(1).join(copy)).unwrap();
    place.configure(&[1, 0], "");
    place.assert_filled();
    assert_eq!([0, 1].map(|id| moves::named(&place.volume(id), METADATA, "").len()), [0, 1]);
}

#[test]
fn the_only_controller_does_not_start_over_beside_its_partitions() {
    let place = Place::new();
    place.fill();
    place.configure(&[1, 0], "");
    place.assert_filled();
    std::fs::remove_dir_all(place.volume(1)).unwrap();
    place.assert_rejected("would begin without topics");
}

#[test]
fn a_controller_does_not_choose_between_two_metadata_logs() {
    let place = Place::new();
    place.fill();
    // All volumes are replaced by mistake, and the old one is put back.
    place.configure(&[1], "");
    place.run(|_| ());
    for volumes in [[1, 0], [0, 1]] {
        place.configure(&volumes, "");
        place.assert_rejected("have a metadata log");
    }
    place.configure(&[0], "");
    place.assert_filled();
}

#[test]
fn a_metadata_log_that_begins_with_a_snapshot_moves_to_a_new_volume() {
    let place = Place::new();
    place.give("metadata.version", "4.4");
    place.fill();
    place.configure(&[1, 0], "");
    place.assert_filled();
}

#[test]
fn the_metadata_log_of_a_dynamic_quorum_stays_where_it_is() {
    let place = Place::new();
    place.fill();
    place.run(|client| wait_for("kraft.version 1", || features::update(client, &[("kraft.version", 1, 1)]).0 == 0));
    place.configure(&[1, 0], "");
    place.assert_rejected("with kraft.version 1");
    place.configure(&[0, 1], "");
    place.assert_filled();
}

#[test]
fn a_broker_that_was_killed_before_it_knew_a_leader_does_not_pass_for_a_killed_kafka() {
    let place = Place::new();
    place.fill();
    place.pass_for_kafkas();
    let absent = reserved_address();
    let alone = format!(
        "process.roles=broker\nlisteners=PLAIN-9092://127.0.0.1:0\ncontroller.quorum.voters=1@{absent}\n\
         initial.broker.registration.timeout.ms=100"
    );
    place.configure(&[0], &alone);
    let first = place.start_with(&[]).unwrap_err();
    assert!(first.contains("regist"), "{first}");
    let _ = std::fs::remove_file(place.volume(0).join(".kafka_cleanshutdown"));
    let second = place.start_with(&[]).unwrap_err();
    assert!(second.contains("regist"), "{second}");
}

#[test]
fn the_volumes_of_a_kafka_before_4_3_are_rejected() {
    let place = Place::new();
    place.give("metadata.version", "4.2-IV1");
    place.configure(&[0], &format!("process.roles=controller\nlisteners=CONTROLPLANE-9090://{}", place.controller));
    let node = place.start_with(&[]).unwrap();
    let range = |(name, max)| {
        Feature::default().with_name(s(name)).with_min_supported_version(0).with_max_supported_version(max)
    };
    let features = ["group", "eligible.leader.replicas", "share", "streams", "kraft"].map(|it| format!("{it}.version"));
    let others = features.iter().map(|name| (name.as_str(), 1));
    let listener = Listener::default().with_name(s("PLAIN-9092")).with_host(s("127.0.0.1")).with_port(1);
    let request = BrokerRegistrationRequest::default()
        .with_cluster_id(s(CLUSTER_ID))
        .with_listeners(vec![listener])
        .with_log_dirs(vec![Uuid::from_u128(1 << 100)])
        .with_incarnation_id(Uuid::from_u128(1))
        .with_features(others.chain([("metadata.version", 29), ("transaction.version", 2)]).map(range).collect());
    let mut client = Client::connect(place.controller);
    wait_for("the registration of broker 0", || client.call(&request, 4).error_code == 0);
    node.stop().unwrap();
    place.pass_for_kafkas();
    place.configure(&[0], "");
    place.assert_rejected("node 0 last ran a Kafka before 4.3");
}

/// Responds to one ApiVersions request like an Apache Kafka controller, which advertises the Vote API.
fn respond_as_kafka(listener: &TcpListener) {
    let mut peer = Client::on(listener.accept().unwrap().0);
    let request = peer.receive_frame().unwrap();
    let mut body = BytesMut::from(&request[4..8]);
    let response = ApiVersionsResponse::default().with_api_keys(vec![ApiVersion::default().with_api_key(52)]);
    response.encode(&mut body, i16::from_be_bytes([request[2], request[3]])).unwrap();
    let mut frame = BytesMut::new();
    frame.put_u32(body.len().try_into().unwrap());
    frame.put(body);
    peer.stream().write_all(&frame).unwrap();
}

#[test]
fn a_controller_does_not_start_beside_one_of_kafka_neither_on_its_volume_nor_on_a_new_one() {
    let (used, new) = (Place::new(), Place::new());
    used.fill();
    used.pass_for_kafkas();
    for place in [used, new] {
        let kafka = TcpListener::bind("127.0.0.1:0").unwrap();
        let (own, absent, other) = (place.controller, reserved_address(), kafka.local_addr().unwrap());
        place.configure(&[0], &format!("controller.quorum.voters=0@{own},1@{absent},2@{other}"));
        std::thread::spawn(move || {
            // The first connection fails, as under a network policy that does not know the pod yet.
            drop(kafka.accept());
            respond_as_kafka(&kafka);
        });
        place.assert_rejected(&format!("controller 2 at {other} runs Apache Kafka"));
    }
}

#[test]
fn kafkas_volumes_are_taken_over_as_they_are_and_after_a_clean_stop() {
    let place = Place::new();
    place.fill();
    place.pass_for_kafkas();
    place.configure(&[0, 1], "");
    place.assert_rejected("cannot be taken over");
    place.configure(&[0], "");
    place.assert_filled();
    place.pass_for_kafkas();
    std::fs::remove_file(place.volume(0).join(".kafka_cleanshutdown")).unwrap();
    place.assert_rejected("was not stopped cleanly");
    place.start_with(&[("OTTLA_ACCEPT_KILLED_KAFKA", "true")]).unwrap().stop().unwrap();
    // If Ottla itself was killed, startup needs no confirmation.
    std::fs::remove_file(place.volume(0).join(".kafka_cleanshutdown")).unwrap();
    place.assert_filled();
    // The same applies after a power failure, which can leave `quorum-state` empty.
    std::fs::remove_file(place.volume(0).join(".kafka_cleanshutdown")).unwrap();
    std::fs::write(place.volume(0).join(METADATA).join("quorum-state"), "").unwrap();
    place.assert_filled();
}
