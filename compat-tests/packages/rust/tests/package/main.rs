//! The crate's tests, as far as compat/holders.py does not have them. This file has what they share.

mod chaos;
mod controls;
mod failure;
mod start;

use rdkafka::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use std::collections::BTreeMap;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

const PATIENCE: Duration = Duration::from_secs(120);

fn config(servers: &str) -> ClientConfig {
    ClientConfig::new().set("bootstrap.servers", servers).clone()
}

fn send(servers: &str, topic: &str) {
    send_with(&config(servers), topic);
}

fn send_with(config: &ClientConfig, topic: &str) {
    let producer: BaseProducer = config.create().unwrap();
    producer.send(BaseRecord::<(), _>::to(topic).partition(0).payload("paid")).unwrap();
    producer.flush(PATIENCE).unwrap();
}

/// The leaders of each topic's partitions.
fn leaders(servers: &str) -> BTreeMap<String, Vec<i32>> {
    let consumer: BaseConsumer = config(servers).create().unwrap();
    let metadata = consumer.fetch_metadata(None, PATIENCE).unwrap();
    let topics = metadata.topics().iter().filter(|topic| !topic.name().starts_with('_'));
    topics.map(|topic| (topic.name().to_owned(), topic.partitions().iter().map(|it| it.leader()).collect())).collect()
}

/// How many records the first partition of a topic has.
fn stored(servers: &str, topic: &str) -> i64 {
    let consumer: BaseConsumer = config(servers).create().unwrap();
    let (start, end) = consumer.fetch_watermarks(topic, 0, PATIENCE).unwrap();
    end - start
}

/// The body of the answer.
fn get(url: &str, path: &str) -> String {
    let host = url.trim_start_matches("http://").trim_end_matches('/');
    let mut stream = TcpStream::connect(host).unwrap();
    stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: {host}\r\n\r\n").as_bytes()).unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).unwrap();
    answer.split_once("\r\n\r\n").unwrap().1.to_owned()
}

fn has_ui(url: &str) -> bool {
    get(url, "/").contains("<html")
}

fn wait_until(mut is_so: impl FnMut() -> bool) {
    let deadline = Instant::now() + PATIENCE;
    while !is_so() {
        assert!(Instant::now() < deadline, "the condition did not come true");
        std::thread::sleep(Duration::from_millis(10));
    }
}
