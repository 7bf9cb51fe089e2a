//! Each test control arrives, and has its effect on librdkafka.

use crate::{PATIENCE, config, get, leaders, send, stored, wait_until};
use ottla_test::{Broker, Cluster, Options, Result};
use rdkafka::TopicPartitionList;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use serde_json::{Value, json};
use std::time::Duration;

const AWKWARD: &str = r#"a "b" \ {ü}"#;

fn listed(broker: &Broker) -> Vec<Value> {
    let answer: Value = serde_json::from_str(&get(broker.admin_url(), "/control/faults")).unwrap();
    answer["faults"].as_array().unwrap().clone()
}

#[test]
fn every_field_of_a_fault_arrives() -> Result {
    let broker = Options::new().set("node.id", 7).start()?;
    let fetch = broker.fault("Fetch").topic("orders").partition(0).client_id(AWKWARD);
    let _faults = [
        fetch.times(3).delay(Duration::from_secs(2))?,
        broker.fault("Heartbeat").group("billing").duration(Duration::from_secs(3600)).disconnect()?,
        broker.fault("EndTxn").transactional_id("till").lose_reply()?,
        broker.fault("Produce").node(7).error("NOT_ENOUGH_REPLICAS")?,
    ];
    let expected = [
        json!({"api": "Fetch", "topic": "orders", "partition": 0, "client_id": AWKWARD, "delay_ms": 2000, "times": 3}),
        json!({"api": "Heartbeat", "group": "billing", "disconnect": true, "for_ms": 3_600_000}),
        json!({"api": "EndTxn", "transactional_id": "till", "lose_reply": true}),
        json!({"api": "Produce", "node": 7, "error": "NOT_ENOUGH_REPLICAS"}),
    ];
    let faults = listed(&broker);
    assert_eq!(faults.len(), expected.len());
    for (fault, fields) in faults.iter().zip(expected) {
        assert!(fields.as_object().unwrap().iter().all(|(key, value)| fault[key] == *value), "{fault}");
    }
    broker.clear_faults()?;
    assert!(listed(&broker).is_empty());
    Ok(())
}

#[test]
fn a_fault_ends_alone_when_it_is_removed_or_dropped() -> Result {
    let broker = Broker::start()?;
    let other = broker.fault("Fetch").disconnect()?;
    let mut fault = broker.fault("Produce").delay(Duration::from_micros(1))?;
    send(broker.bootstrap_servers(), "orders");
    fault.remove()?;
    send(broker.bootstrap_servers(), "orders");
    fault.remove()?;
    assert_eq!((fault.hits()?, other.hits()?, listed(&broker).len()), (1, 0, 1));
    drop(other);
    assert!(listed(&broker).is_empty());
    Ok(())
}

#[test]
fn a_fault_that_is_gone_has_no_hits_and_needs_no_removal() -> Result {
    let ends: [fn(&Broker) -> Result; 4] = [|it| it.clear_faults(), |it| it.reset(), Broker::restart, Broker::kill];
    let broker = Broker::start()?;
    for end in ends {
        let mut fault = broker.fault("Produce").disconnect()?;
        end(&broker)?;
        fault.remove()?;
        assert!(fault.hits().unwrap_err().to_string().contains("are gone"));
    }
    Ok(())
}

#[test]
fn a_handle_from_before_a_restart_leaves_new_faults_alone() -> Result {
    let broker = Broker::start()?;
    let older = broker.fault("Produce").disconnect()?;
    broker.restart()?;
    let _newer = broker.fault("Produce").disconnect()?;
    drop(older);
    assert_eq!(listed(&broker).len(), 1);
    Ok(())
}

#[test]
fn a_refusal_has_the_reason() -> Result {
    let broker = Broker::start()?;
    assert!(broker.fault("Produse").disconnect().unwrap_err().to_string().contains("Produce"));
    assert!(broker.restore("absent").unwrap_err().to_string().contains("absent"));
    Ok(())
}

#[test]
fn resets_and_restores_delete_topics_or_keep_them() -> Result {
    let broker = Broker::start()?;
    let servers = broker.bootstrap_servers();
    send(servers, "orders");
    broker.snapshot("one-order")?;
    send(servers, "orders");
    send(servers, "refunds");
    broker.restore_keeping_topics("one-order")?;
    assert!(leaders(servers).keys().eq(["orders", "refunds"]));
    assert_eq!((stored(servers, "orders"), stored(servers, "refunds")), (1, 0));
    broker.restore("one-order")?;
    assert!(leaders(servers).keys().eq(["orders"]));
    broker.reset_keeping_topics()?;
    assert!(leaders(servers).keys().eq(["orders"]));
    assert_eq!(stored(servers, "orders"), 0);
    broker.reset()?;
    assert!(leaders(servers).is_empty());
    Ok(())
}

#[test]
fn retention_follows_the_clock() -> Result {
    let broker = Broker::start()?;
    send(broker.bootstrap_servers(), "orders");
    assert_eq!(stored(broker.bootstrap_servers(), "orders"), 1);
    broker.advance(Duration::from_secs(8 * 24 * 3600))?;
    assert_eq!(stored(broker.bootstrap_servers(), "orders"), 0);
    Ok(())
}

#[test]
fn a_rebalance_makes_a_member_join_again() -> Result {
    let broker = Broker::start()?;
    send(broker.bootstrap_servers(), "orders");
    let mut config = config(broker.bootstrap_servers());
    let consumer: BaseConsumer =
        config.set("group.id", "billing").set("heartbeat.interval.ms", "100").create().unwrap();
    consumer.subscribe(&["orders"]).unwrap();
    wait_until(|| consumer.poll(Duration::ZERO).is_none() && consumer.assignment().unwrap().count() == 1);
    let joins = broker.fault("JoinGroup").delay(Duration::ZERO)?;
    broker.rebalance("billing")?;
    wait_until(|| consumer.poll(Duration::ZERO).is_none() && joins.hits().unwrap() > 0);
    Ok(())
}

#[test]
fn a_fenced_producer_cannot_commit() -> Result {
    let broker = Broker::start()?;
    let producer: BaseProducer = config(broker.bootstrap_servers()).set("transactional.id", "till").create().unwrap();
    producer.init_transactions(PATIENCE).unwrap();
    producer.begin_transaction().unwrap();
    producer.send(BaseRecord::<(), _>::to("orders").payload("paid")).unwrap();
    producer.flush(PATIENCE).unwrap();
    broker.fence("till")?;
    let error = producer.commit_transaction(PATIENCE).unwrap_err();
    assert!(error.to_string().contains("fenced"), "{error}");
    Ok(())
}

#[test]
fn a_broker_with_sasl_needs_a_login() -> Result {
    // Base64 pads each of these lengths in another way.
    let logins = [("ann", "s:ü"), ("bob", "s:ü?"), ("cy", "s:ü")];
    let users = logins.map(|(user, password)| format!(r#"user_{user}="{password}""#)).join(" ");
    let module = "org.apache.kafka.common.security.plain.PlainLoginModule";
    let jaas = format!(r#"{module} required username="ann" password="s:ü" {users};"#);
    let broker = Options::new()
        .set("listeners", "SASL_PLAINTEXT://127.0.0.1:0")
        .set("inter.broker.listener.name", "SASL_PLAINTEXT")
        .set("sasl.enabled.mechanisms", "PLAIN")
        .set("sasl.mechanism.inter.broker.protocol", "PLAIN")
        .set("listener.name.sasl_plaintext.plain.sasl.jaas.config", jaas)
        .start()?;
    assert!(broker.clear_faults().is_err());
    for (user, password) in logins {
        broker.login(user, password);
        assert_eq!(broker.fault("Produce").disconnect()?.hits()?, 0);
    }
    assert!(!format!("{broker:?} {:?}", *broker).contains("s:ü"));
    Ok(())
}

#[test]
fn leaders_and_coordinators_move() -> Result {
    let cluster = Cluster::start(3)?;
    let servers = cluster.bootstrap_servers();
    send(servers, "orders");
    let producer: BaseProducer = config(servers).set("transactional.id", "till").create().unwrap();
    producer.init_transactions(PATIENCE).unwrap();
    let consumer: BaseConsumer = config(servers).set("group.id", "billing").create().unwrap();
    let mut partitions = TopicPartitionList::new();
    partitions.add_partition("orders", 0);
    consumer.committed_offsets(partitions, PATIENCE).unwrap();

    let moved = cluster.move_leader("orders", 0, None)?;
    wait_until(|| leaders(servers)["orders"] == [i32::from(moved)]);
    let to = moved % 3 + 1;
    assert_eq!(cluster.move_leader("orders", 0, Some(to))?, to);
    let to = cluster.move_group_coordinator("billing", None)? % 3 + 1;
    assert_eq!(cluster.move_group_coordinator("billing", Some(to))?, to);
    let to = cluster.move_transaction_coordinator("till", None)? % 3 + 1;
    assert_eq!(cluster.move_transaction_coordinator("till", Some(to))?, to);
    Ok(())
}
