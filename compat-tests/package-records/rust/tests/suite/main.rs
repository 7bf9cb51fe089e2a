mod calls;

use ottla_test::{NewRecord, Options, RecordQuery, Until, json};
use std::process::{Command, Stdio};

const LONG: i64 = 9_007_199_254_740_993;

#[test]
fn checkout() {
    let broker = Options::new().topic("carts").topic("orders").topic("orders.dlq").start().unwrap();
    let mut service = Command::new(std::env::var("CHECKOUT").unwrap());
    let mut service = service.arg(broker.bootstrap_servers()).stdin(Stdio::piped()).spawn().unwrap();

    broker.produce("carts", NewRecord::new().key("c1").value(json!({"id": LONG, "cents": 1999}))).unwrap();
    let orders = broker.records("orders", RecordQuery::new().count(1)).unwrap();
    assert_eq!(orders[0].key().unwrap(), "c1");
    assert_eq!(orders[0].value().unwrap(), json!({"cart": LONG, "total": "19.99"}));
    broker.wait("checkout", Until::new().caught_up()).unwrap();
    assert_eq!(broker.records("orders", RecordQuery::new()).unwrap().len(), 1);
    assert_eq!(broker.records("orders.dlq", RecordQuery::new()).unwrap(), []);
    service.wait().unwrap();
}
