//! The order service with rdkafka. compat-tests/chaos/count_orders.py describes the steps.

use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::message::BorrowedMessage;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{ClientConfig, Message};
use std::collections::BTreeSet;
use std::time::Duration;

const ORDERS: usize = 50;

fn main() {
    for step in std::env::args().skip(1) {
        eprintln!("step {step}");
        match &*step {
            "write" => write(),
            "glance" => glance(),
            "serve" => serve(),
            _ => panic!("{step} is not a step"),
        }
    }
}

fn write() {
    let producer: BaseProducer = config().create().unwrap();
    for order in (0..ORDERS).map(|order| order.to_string()) {
        producer.send(BaseRecord::to("orders").key(&order).payload(&order)).unwrap();
    }
    producer.flush(Duration::from_secs(240)).unwrap();
}

fn glance() {
    let (consumer, mut seen) = (subscribed("audit"), BTreeSet::new());
    while seen.len() < ORDERS {
        seen.extend(poll(&consumer).as_ref().map(order_of));
    }
}

fn serve() {
    let consumer = subscribed("billing");
    let input = std::thread::spawn(|| std::io::stdin().lines().count());
    while !input.is_finished() {
        if let Some(record) = poll(&consumer) {
            println!("processed {} {} {}", record.partition(), record.offset(), order_of(&record));
        }
    }
}

fn order_of(record: &BorrowedMessage<'_>) -> String {
    String::from_utf8_lossy(record.payload().unwrap()).into_owned()
}

fn poll(consumer: &BaseConsumer) -> Option<BorrowedMessage<'_>> {
    consumer.poll(Duration::from_millis(300))?.inspect_err(|error| eprintln!("A poll failed: {error}")).ok()
}

fn subscribed(group: &str) -> BaseConsumer {
    let consumer: BaseConsumer = config().set("group.id", group).set("auto.offset.reset", "earliest").create().unwrap();
    consumer.subscribe(&["orders"]).unwrap();
    consumer
}

fn config() -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", std::env::var("KAFKA_BOOTSTRAP_SERVERS").unwrap());
    config
}
