//! Startup: settings and their sources, startup errors, listeners and the ready file.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::clock::{advance_until_heard, with_clock};
use kafka_protocol::messages::*;
use ottla_base::clock::Now;
use ottla_base::ids::Uuid;
use ottla_broker::boot::{Options, configuration, run_until_signal, start};
use ottla_controller::activation::bootstrap_records;
use ottla_controller::raft::format::write_bootstrap;
use ottla_disk::{DiskStorage, SyncMode};
use ottla_metadata::VersionedRecord;
use ottla_record::generated::metadata::{AccessControlEntryRecord, MetadataRecord};
use ottla_storage::log_dirs::meta_properties::MetaProperties;
use std::io::ErrorKind;
use std::net::{SocketAddr, TcpListener};
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

/// Why a node with these settings does not start.
fn rejected(dir: &Path, settings: &[&str]) -> String {
    rejected_with(Broker::options(dir, settings))
}

fn rejected_with(options: Options) -> String {
    match start(options) {
        Ok(node) => {
            node.stop().unwrap();
            panic!("it started")
        }
        Err(error) => {
            let text = error.to_string();
            assert!(!text.is_empty() && text.lines().count() <= 2, "{text}");
            text
        }
    }
}

#[track_caller]
fn assert_says(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{part:?} is not in {text:?}");
    }
}

#[test]
fn a_bad_value_is_reported_with_its_name_and_source() {
    let dir = tempfile::tempdir().unwrap();
    let text = rejected(dir.path(), &["num.partitions=many"]);
    assert_says(&text, &["num.partitions", "many", "--override"]);
    let text = rejected(dir.path(), &["num.partitions=0"]);
    assert_says(&text, &["num.partitions", "0", "at least 1", "--override"]);

    let mut options = Broker::options(dir.path(), &[]);
    options.environment = vec![("KAFKA_NUM_PARTITIONS".into(), "many".into())];
    assert_says(&rejected_with(options), &["num.partitions", "many", "KAFKA_NUM_PARTITIONS"]);

    let options = Broker::options(dir.path(), &[]);
    let file = options.properties.clone().unwrap();
    let text = std::fs::read_to_string(&file).unwrap();
    std::fs::write(&file, format!("{text}\nnum.partitions=many\n")).unwrap();
    let line = format!("line {}", text.lines().count() + 2);
    assert_says(&rejected_with(options), &["num.partitions", "many", "server.properties", &line]);

    let mut options = Broker::options(dir.path(), &[]);
    options.overrides.push("no equals sign".into());
    assert_says(&rejected_with(options), &["no equals sign"]);

    let options = Options { properties: Some(dir.path().join("absent.properties")), ..Options::default() };
    assert_says(&rejected_with(options), &["absent.properties"]);
}

#[test]
fn the_command_line_wins_over_the_environment_and_that_over_the_file() {
    let dir = tempfile::tempdir().unwrap();
    let start_with = |file_value: &str, environment: Option<&str>, flag: Option<&str>| {
        let mut options = Broker::options(dir.path(), &[]);
        let file = options.properties.clone().unwrap();
        let text = std::fs::read_to_string(&file).unwrap();
        std::fs::write(&file, format!("{text}num.partitions={file_value}\nno.such.key=1\n")).unwrap();
        options.environment.extend([
            ("KAFKA_HOME".into(), "/opt/kafka".into()),
            ("KAFKA_PORT".into(), "tcp://10.0.0.1:9092".into()),
            ("KAFKA_HEAP_OPTS".into(), "-Xmx1G".into()),
            ("NUM_PARTITIONS".into(), "99".into()),
        ]);
        options.environment.extend(environment.map(|v| ("KAFKA_NUM_PARTITIONS".to_owned(), v.to_owned())));
        options.overrides.extend(flag.map(|v| format!("num.partitions={v}")));
        let node = start(options).unwrap();
        let mut client = Client::connect(node.address().unwrap());
        let request = create_request("t", -1, &[]).with_validate_only(true);
        let partitions = client.call(&request, 7).topics[0].num_partitions;
        node.stop().unwrap();
        partitions
    };
    assert_eq!(start_with("2", None, None), 2);
    assert_eq!(start_with("2", Some("3"), None), 3);
    assert_eq!(start_with("2", Some("3"), Some("4")), 4);
    assert_eq!(start_with("2", None, Some("4")), 4);
}

#[test]
fn a_directory_that_is_in_use_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), &[]);
    let data = dir.path().join("data");
    let text = rejected(dir.path(), &[]);
    assert_says(&text, &[&data.display().to_string()]);
    // The first node is unaffected.
    broker.connect().call(&ApiVersionsRequest::default(), 0);
    broker.stop();
    Broker::on(dir.path(), &[]).stop();
}

#[test]
fn a_directory_of_another_node_or_cluster_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    Broker::on(dir.path(), &[]).stop();
    let text = rejected(dir.path(), &["node.id=2"]);
    assert_says(&text, &["Stored node id 1 doesn't match previous node id 2 in", "meta.properties"]);

    // A second directory from another cluster.
    let other = tempfile::tempdir().unwrap();
    Broker::on(other.path(), &[]).stop();
    let both = format!("log.dirs={},{}", dir.path().join("data").display(), other.path().join("data").display());
    let text = rejected(dir.path(), &[&both]);
    assert_says(&text, &["cluster.id"]);
    let mut options = Broker::options(dir.path(), &[]);
    options.environment = vec![("CLUSTER_ID".into(), "of-another-cluster".into())];
    assert_says(&rejected_with(options), &["Invalid cluster.id in: ", "Expected of-another-cluster, but read "]);
    // Nothing is broken by these attempts; a directory that is named twice counts once.
    let one = dir.path().join("data").display().to_string();
    Broker::on(dir.path(), &[&format!("log.dirs={one},{one}")]).stop();
}

#[test]
fn a_directory_that_cannot_be_made_or_is_no_log_directory_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("file");
    std::fs::write(&file, "").unwrap();
    let below = file.join("data").display().to_string();
    assert_says(&rejected(dir.path(), &[&format!("log.dirs={below}")]), &[&below]);
    let empty = rejected(dir.path(), &["log.dirs="]);
    assert!(!empty.is_empty());

    let strange = tempfile::tempdir().unwrap();
    Broker::on(strange.path(), &[]).stop();
    std::fs::create_dir(strange.path().join("data/holiday photos")).unwrap();
    assert_says(&rejected(strange.path(), &[]), &["holiday photos"]);
}

#[test]
fn a_node_whose_cluster_has_other_controllers_has_to_be_formatted_first() {
    let dir = tempfile::tempdir().unwrap();
    let without_id = |settings| rejected_with(Options { environment: vec![], ..Broker::options(dir.path(), settings) });
    let only = ["process.roles=broker", "listeners=PLAINTEXT://127.0.0.1:0"];
    assert_says(&without_id(&only), &["meta.properties", "ottla format", "CLUSTER_ID"]);
    rejected(dir.path(), &["process.roles=king"]);
    let voters = ["controller.quorum.bootstrap.servers=", "controller.quorum.voters=1@127.0.0.1:1,2@127.0.0.1:2"];
    assert_says(&without_id(&voters), &["meta.properties", "ottla format"]);
    // A node with an empty volume must not bootstrap a second quorum.
    let dynamic = ["controller.quorum.bootstrap.servers=kafka-0.example:9093"];
    assert_says(&rejected(dir.path(), &dynamic), &["meta.properties", "ottla format"]);
    assert!(!rejected(dir.path(), &dynamic).contains("CLUSTER_ID"), "it does not say who votes");
    let joins = ["controller.quorum.auto.join.enable=true"];
    assert_says(&rejected(dir.path(), &joins), &["meta.properties", "ottla format"]);
}

#[test]
fn acls_that_a_directory_has_are_obeyed_from_the_first_request() {
    let dir = tempfile::tempdir().unwrap();
    let (disk, data) = (DiskStorage::new(SyncMode::Ephemeral), data(dir.path(), ""));
    let acl = AccessControlEntryRecord {
        id: Uuid::from_u128(7 << 64),
        resource_type: 2,
        resource_name: "guarded".into(),
        pattern_type: 3,
        principal: "User:alice".into(),
        host: "*".into(),
        operation: 2,
        permission_type: 3,
    };
    let mut records = bootstrap_records();
    records.push(VersionedRecord::new(MetadataRecord::AccessControlEntry(acl), 0));
    std::fs::create_dir_all(&data).unwrap();
    write_bootstrap(&disk, &data, &records, None, Now::default()).unwrap();
    MetaProperties::new("of-a-guarded-cluster", 1, Uuid::from_u128(8 << 64))
        .write(&disk, &data, Now::default())
        .unwrap();
    let voters = "controller.quorum.voters=1@127.0.0.1:1";
    let settings = ["controller.quorum.bootstrap.servers=", voters, "allow.everyone.if.no.acl.found=true"];
    let authorizer = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    for (more, code) in [(&[authorizer][..], 29), (&[authorizer, "super.users=User:ANONYMOUS"], 3), (&[], 3)] {
        let broker = Broker::on(dir.path(), &[&settings[..], more].concat());
        assert_eq!(fetch(&mut broker.connect(), "guarded", 0).error_code, code, "{more:?}");
        broker.stop();
    }
}

#[test]
fn a_port_that_is_taken_is_rejected() {
    let dir = tempfile::tempdir().unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    let listeners = format!("listeners=PLAINTEXT://127.0.0.1:{port},CONTROLLER://127.0.0.1:0");
    let text = rejected(dir.path(), &[&listeners]);
    assert_says(&text, &[&format!("127.0.0.1:{port}: Address already in use."), "--port", "PLAINTEXT in `listeners`"]);
    let listeners = format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:{port}");
    let quorum = format!("controller.quorum.bootstrap.servers=127.0.0.1:{port}");
    let text = rejected(tempfile::tempdir().unwrap().path(), &[&listeners, &quorum]);
    assert!(text.contains("choose another for CONTROLLER in `listeners`"), "{text}");
    let port = reserved_address().port();
    let mut options = Broker::options(dir.path(), &[]);
    options.port = Some(port);
    let node = start(options).unwrap();
    assert_eq!(node.address().unwrap(), SocketAddr::from(([127, 0, 0, 1], port)));
    node.stop().unwrap();
}

fn metadata(address: SocketAddr) -> MetadataResponse {
    Client::connect(address).call(&MetadataRequest::default().with_topics(Some(vec![])), 12)
}

#[test]
fn a_bound_port_is_the_one_that_is_advertised_on_every_listener() {
    let dir = tempfile::tempdir().unwrap();
    let settings = [
        "listeners=INSIDE://127.0.0.1:0,OUTSIDE://localhost:0,CONTROLLER://127.0.0.1:0",
        "advertised.listeners=INSIDE://127.0.0.1:0,OUTSIDE://example.org:0",
        "listener.security.protocol.map=INSIDE:PLAINTEXT,OUTSIDE:PLAINTEXT,CONTROLLER:PLAINTEXT",
        "inter.broker.listener.name=INSIDE",
    ];
    let node = start(Broker::options(dir.path(), &settings)).unwrap();
    let inside = node.address().unwrap();
    let brokers = metadata(inside).brokers;
    assert_eq!(brokers.len(), 1);
    assert_eq!((brokers[0].host.as_str(), brokers[0].port), ("127.0.0.1", i32::from(inside.port())));
    assert_eq!(node.bootstrap(), format!("127.0.0.1:{}", inside.port()));
    let outside: Vec<SocketAddr> = node.addresses_of("OUTSIDE");
    assert!(!outside.is_empty());
    for address in outside {
        let brokers = metadata(address).brokers;
        assert_eq!((brokers[0].host.as_str(), brokers[0].port), ("example.org", i32::from(address.port())));
    }
    // A controller listener serves no clients.
    let mut controller = Client::connect(node.addresses_of("CONTROLLER")[0]);
    controller.call(&ApiVersionsRequest::default(), 0);
    controller.send(&MetadataRequest::default().with_topics(Some(vec![])), 12);
    assert!(controller.is_closed());
    node.stop().unwrap();
}

#[test]
fn the_ready_file_is_there_while_the_node_serves() {
    let dir = tempfile::tempdir().unwrap();
    let ready = dir.path().join("ready");
    let mut options = Broker::options(dir.path(), &[]);
    options.ready_file = Some(ready.clone());
    let starting = std::thread::spawn(move || start(options).unwrap());
    let mut text = String::new();
    wait_for("the ready file", || {
        text = std::fs::read_to_string(&ready).unwrap_or_default();
        ready.exists()
    });
    let text = if text.is_empty() { std::fs::read_to_string(&ready).unwrap() } else { text };
    let bootstrap: SocketAddr = text.strip_suffix('\n').unwrap().parse().unwrap();
    assert_eq!(metadata(bootstrap).brokers.len(), 1);
    let node = starting.join().unwrap();
    assert_eq!(node.address(), Some(bootstrap));
    node.stop().unwrap();
    assert!(!ready.exists());

    // A node that fails to start writes no ready file.
    let mut options = Broker::options(dir.path(), &["node.id=9"]);
    options.ready_file = Some(ready.clone());
    rejected_with(options);
    assert!(!ready.exists());
}

#[test]
fn an_ephemeral_node_leaves_nothing_behind() {
    let options = Options {
        overrides: vec![
            "listeners=PLAINTEXT://127.0.0.1:0".into(),
            "advertised.listeners=PLAINTEXT://127.0.0.1:0".into(),
        ],
        ephemeral: true,
        ..Options::default()
    };
    let node = start(options).unwrap();
    let dirs = node.node().config.log_dirs.clone();
    assert_eq!(dirs.len(), 1);
    let mut client = Client::connect(node.address().unwrap());
    create(&mut client, "t", 1, &[]);
    assert_eq!(produce(&mut client, "t", batch(&["v"])).error_code, 0);
    assert!(Path::new(&dirs[0]).join("t-0").exists());
    node.stop().unwrap();
    assert!(!Path::new(&dirs[0]).exists());
}

#[test]
fn an_empty_directory_is_formatted_as_kafka_formats_it() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), &[]);
    let meta = std::fs::read_to_string(data(dir.path(), "meta.properties")).unwrap();
    for key in ["version=1", "node.id=1", "cluster.id=", "directory.id="] {
        assert!(meta.lines().any(|l| l.starts_with(key)), "{key} is not in {meta}");
    }
    let cluster = broker.connect().call(&DescribeClusterRequest::default(), 0).cluster_id;
    assert!(meta.contains(&format!("cluster.id={cluster}")));
    assert_eq!(cluster.len(), 22);
    for file in [
        "__cluster_metadata-0/00000000000000000000-0000000000.checkpoint",
        "__cluster_metadata-0/quorum-state",
        "__cluster_metadata-0/00000000000000000000.log",
    ] {
        assert!(data(dir.path(), file).exists(), "{file}");
    }
}

#[test]
fn connections_are_limited_by_address_and_reaped_when_idle() {
    with_clock(&["max.connections.per.ip=2", "connections.max.idle.ms=7200000"], |broker, clock| {
        let mut open = [broker.connect(), broker.connect()];
        open.iter_mut().for_each(|client| _ = client.call(&ApiVersionsRequest::default(), 0));
        let end = broker.connect().receive_frame().unwrap_err();
        assert_ne!(end.kind(), ErrorKind::WouldBlock, "the third is left open");
        // The default time-out of ten minutes would close them now.
        clock.advance(Duration::from_secs(3600));
        open.iter_mut().for_each(|client| _ = client.call(&ApiVersionsRequest::default(), 0));
        for client in &mut open {
            advance_until_heard(clock, client);
            assert!(client.is_closed(), "idle for too long");
        }
        wait_for("a free connection slot", || {
            let mut client = broker.connect();
            client.send_body(18, 0, &[]);
            !client.is_closed()
        });
    });
}

#[test]
fn startup_is_aborted_at_its_timeout() {
    let dir = tempfile::tempdir().unwrap();
    let text = rejected(dir.path(), &["server.max.startup.time.ms=0"]);
    assert_says(&text, &["server.max.startup.time.ms=0"]);
    Broker::on(dir.path(), &["server.max.startup.time.ms=30000"]).stop();
}

#[test]
fn shutdown_moves_leaderships_only_if_controlled_shutdown_is_enabled() {
    let grows = |settings: &[&str]| {
        let dir = tempfile::tempdir().unwrap();
        let broker = Broker::on(dir.path(), settings);
        create(&mut broker.connect(), "t", 1, &[]);
        let log = data(dir.path(), "__cluster_metadata-0/00000000000000000000.log");
        let before = std::fs::metadata(&log).unwrap().len();
        broker.stop();
        std::fs::metadata(&log).unwrap().len() > before
    };
    assert!(grows(&[]));
    assert!(!grows(&["controlled.shutdown.enable=false"]));
}

#[test]
fn values_are_looked_up_where_the_file_says() {
    let dir = tempfile::tempdir().unwrap();
    std::fs::write(dir.path().join("partitions"), "3").unwrap();
    let class = "config.providers.dir.class=org.apache.kafka.common.config.provider.DirectoryConfigProvider";
    let partitions = format!("num.partitions=${{dir:{}:partitions}}", dir.path().display());
    let broker = Broker::on(dir.path(), &["config.providers=dir", class, &partitions]);
    let mut request = create_request("t", -1, &[]);
    request.topics[0].replication_factor = -1;
    assert_eq!(broker.connect().call(&request, 7).topics[0].num_partitions, 3);
}

/// One of two controllers of a static quorum, which find each other by `CLUSTER_ID`.
fn one_of_two(id: usize, ports: [u16; 2], dir: &Path) -> Options {
    let settings = [
        format!("node.id={id}"),
        "controller.quorum.bootstrap.servers=".to_owned(),
        format!("controller.quorum.voters=1@127.0.0.1:{},2@127.0.0.1:{}", ports[0], ports[1]),
        format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:{}", ports[id - 1]),
    ];
    let mut options = Broker::options(dir, &settings.each_ref().map(String::as_str));
    options.environment = vec![("CLUSTER_ID".into(), "N0s_cluster_of_two_nodes".into())];
    options
}

#[test]
fn a_controller_without_a_majority_stays_and_registers_when_there_is_one() {
    let ports = reserved_ports();
    let dirs = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let start = |id: usize| {
        let mut options = one_of_two(id, ports, dirs[id - 1].path());
        options.overrides.extend([
            "process.roles=controller".to_owned(),
            format!("listeners=CONTROLLER://127.0.0.1:{}", ports[id - 1]),
            format!("advertised.listeners=CONTROLLER://127.0.0.1:{}", ports[id - 1]),
            "initial.broker.registration.timeout.ms=200".to_owned(),
        ]);
        start(options).unwrap()
    };
    let first = start(1);
    let second = start(2);
    wait_for("both are registered", || first.node().metadata.image().controllers().count() == 2);
    second.stop().unwrap();
    first.stop().unwrap();
}

#[test]
fn a_sole_controller_registers_although_nobody_asks_it() {
    let dir = tempfile::tempdir().unwrap();
    let [port] = reserved_ports();
    let mut options = one_of_two(1, [port, port], dir.path());
    options.overrides.extend([
        "process.roles=controller".to_owned(),
        format!("controller.quorum.voters=1@127.0.0.1:{port}"),
        format!("listeners=CONTROLLER://127.0.0.1:{port}"),
        format!("advertised.listeners=CONTROLLER://127.0.0.1:{port}"),
    ]);
    let controller = start(options).unwrap();
    wait_for("it is registered", || controller.node().metadata.image().controllers().count() == 1);
    controller.stop().unwrap();
}

const STARTING_IN: &str = "OTTLA_STARTING_IN";

/// Not a test: a node that waits for a majority, when the next test starts this binary as a child.
#[test]
#[ignore = "run by another test, as the node that it ends"]
fn a_node_that_does_not_come_up() {
    let Some(dir) = std::env::var_os(STARTING_IN) else { return };
    run_until_signal(one_of_two(1, reserved_ports(), Path::new(&dir))).unwrap();
}

#[test]
fn a_signal_ends_a_node_that_is_still_starting() {
    for (signal, code) in [("-TERM", 143), ("-INT", 130)] {
        let dir = tempfile::tempdir().unwrap();
        let mut command = Command::new(std::env::current_exe().unwrap());
        command.args(["node::startup::a_node_that_does_not_come_up", "--exact", "--ignored"]);
        let mut process = command.env(STARTING_IN, dir.path()).stdout(Stdio::null()).spawn().unwrap();
        wait_for("it has begun", || dir.path().join("data/meta.properties").exists());
        assert!(Command::new("kill").args([signal, &process.id().to_string()]).status().unwrap().success());
        // This exit code shows that the process handled the signal itself. Process 1 of a container has no default
        // handlers.
        assert_eq!(process.wait().unwrap().code(), Some(code));
    }
}

fn options_with_port(dir: &Path, port: u16) -> Options {
    Options {
        overrides: vec![
            format!("log.dirs={}", dir.join("logs").display()),
            format!("listeners=PLAINTEXT://127.0.0.1:{port}"),
        ],
        ready_file: Some(dir.join("node.ready")),
        ..Options::default()
    }
}

#[test]
fn the_ready_file_is_there_when_and_only_when_the_node_serves() {
    let dir = tempfile::tempdir().unwrap();
    let ready = dir.path().join("node.ready");
    let other = dir.path().join("node.tmp");
    std::fs::write(&other, "of another node").unwrap();
    std::fs::write(&ready, "of a process that was killed").unwrap();
    // This startup fails, because the port is in use.
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = taken.local_addr().unwrap().port();
    assert!(start(options_with_port(dir.path(), port)).is_err());
    assert!(!ready.exists());
    let node = start(options_with_port(dir.path(), 0)).unwrap();
    assert_eq!(std::fs::read_to_string(&ready).unwrap(), format!("{}\n", node.bootstrap()));
    assert_eq!(std::fs::read_to_string(&other).unwrap(), "of another node");
    node.stop().unwrap();
    assert!(!ready.exists());
}

#[test]
fn a_node_starts_once_its_first_file_has_the_suggested_settings() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("server.properties");
    let options = || Options { properties: Some(path.clone()), ephemeral: true, ..Options::default() };
    let file = "broker.id=0\nzookeeper.connect=localhost:2181\nlisteners=PLAINTEXT://127.0.0.1:0\n";
    std::fs::write(&path, file).unwrap();
    let of_script = configuration(&Options { ignores_variables: true, ..options() }).unwrap_err().message;
    assert!(of_script.ends_with("which has no default value."), "{of_script}");
    let message = start(options()).unwrap_err().message;
    assert!(message.starts_with(&of_script), "{message}");
    let lines: Vec<&str> = message.lines().filter(|line| line.starts_with("  ")).collect();
    // Replace the suggested port, because tests must not use fixed ports.
    std::fs::write(&path, format!("{file}{}", lines.join("\n").replace("localhost:9093", "127.0.0.1:0"))).unwrap();
    start(options()).unwrap().stop().unwrap();
}

#[test]
fn a_failed_startup_leaves_a_clean_directory_clean() {
    let dir = tempfile::tempdir().unwrap();
    let marker = dir.path().join("logs").join(".kafka_cleanshutdown");
    start(options_with_port(dir.path(), 0)).unwrap().stop().unwrap();
    assert!(marker.exists());
    let taken = TcpListener::bind("127.0.0.1:0").unwrap();
    assert!(start(options_with_port(dir.path(), taken.local_addr().unwrap().port())).is_err());
    assert!(marker.exists());
    let node = start(options_with_port(dir.path(), 0)).unwrap();
    assert!(!marker.exists());
    node.stop().unwrap();
}
