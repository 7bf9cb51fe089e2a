//! The options of a start, and the life of a broker.

use crate::{has_ui, leaders, send, stored};
use ottla_test::{Broker, Options, Result};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::{fs, thread};

fn file(name: &str, text: &str) -> PathBuf {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(name);
    fs::write(&path, text).unwrap();
    path
}

#[test]
fn topics_and_a_seed_are_there_once_after_a_start_a_restart_and_a_reset() -> Result {
    let seed = file("a seed.yaml", "topics: [{name: prices, records: [{key: a, value: b}]}]");
    let options = Options::new().topic("orders:3").topic("refunds").seed(seed);
    let check = |servers| {
        let partitions = leaders(servers).into_iter().map(|(topic, leaders)| format!("{topic}:{}", leaders.len()));
        assert_eq!(Vec::from_iter(partitions), ["orders:3", "prices:1", "refunds:1"]);
        assert_eq!(stored(servers, "prices"), 1);
    };
    let (broker, cluster) = (options.start()?, options.start_cluster(3)?);
    check(cluster.bootstrap_servers());
    check(broker.bootstrap_servers());
    broker.restart()?;
    check(broker.bootstrap_servers());
    send(broker.bootstrap_servers(), "prices");
    broker.reset()?;
    check(broker.bootstrap_servers());
    Ok(())
}

#[test]
fn a_wrong_seed_is_named() {
    let error = Options::new().seed(file("wrong.yaml", "topics: [{nam: prices}]")).start().unwrap_err();
    assert!(error.to_string().contains("wrong.yaml"), "{error}");
}

#[test]
fn the_ui_is_an_option() -> Result {
    assert!(!has_ui(Broker::start()?.admin_url()));
    assert!(has_ui(Options::new().ui().start()?.admin_url()));
    assert!(has_ui(&Options::new().ui().start_cluster(1)?.admin_urls()[0]));
    Ok(())
}

#[test]
fn a_broker_in_a_static_outlives_the_threads_that_start_and_restart_it() {
    static KAFKA: LazyLock<Broker> = LazyLock::new(|| Broker::start().unwrap());
    let servers = thread::spawn(|| KAFKA.bootstrap_servers()).join().unwrap();
    send(servers, "orders");
    thread::spawn(|| KAFKA.restart().unwrap()).join().unwrap();
    send(servers, "orders");
    assert_eq!(stored(servers, "orders"), 2);
}

#[test]
fn dropping_a_broker_closes_its_connections() -> Result {
    let broker = Broker::start()?;
    let connection = TcpStream::connect(broker.bootstrap_servers()).unwrap();
    connection.set_read_timeout(Some(crate::PATIENCE)).unwrap();
    drop(broker);
    let end = connection.peek(&mut [0]).map_err(|error| error.kind());
    assert!(matches!(end, Ok(0) | Err(std::io::ErrorKind::ConnectionReset)), "{end:?}");
    Ok(())
}
