//! A node that cannot join its cluster says why, in `/ready` and when it gives up.

use crate::harness::fixture::*;
use crate::node::admin_listener::get;
use ottla_broker::boot::{Options, start};
use ottla_net::time::{MovableClock, thread_start};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

/// Starts node 2, whose other controller is configured at `other`. The node must eventually report `cause`.
fn waits_because(roles: &str, other: SocketAddr, cause: &str) {
    let (admin, own) = (reserved_address(), reserved_address());
    let (own_voter, own_listener) = match roles {
        "broker" => (String::new(), String::new()),
        _ => (format!(",2@{own}"), format!(",CONTROLLER://{own}")),
    };
    let clock = Arc::new(MovableClock::default());
    let options = Options {
        overrides: vec![
            "node.id=2".into(),
            format!("process.roles={roles}"),
            format!("listeners=PLAINTEXT://127.0.0.1:0{own_listener}"),
            format!("controller.quorum.voters=1@{other}{own_voter}"),
            "controller.listener.names=CONTROLLER".into(),
            "initial.broker.registration.timeout.ms=600000".into(),
        ],
        environment: vec![("CLUSTER_ID".into(), "b3R0bGEtY29tcGF0LXRlcw".into())],
        admin_listener: Some(admin.to_string()),
        ephemeral: true,
        clock: Some(Arc::clone(&clock)),
        ..Options::default()
    };
    let take_clock = thread_start(Some(Arc::clone(&clock)));
    let starting = std::thread::spawn(move || {
        take_clock();
        start(options).map(drop)
    });
    let cause = format!("the connection to {other} {cause}");
    wait_for(&cause, || get(admin, "/ready").contains(&cause));
    wait_for("the node to give up", || {
        clock.advance(Duration::from_secs(1));
        starting.is_finished()
    });
    let last = starting.join().unwrap().unwrap_err().message;
    assert!(
        last.starts_with("node 2 could not register within initial.broker.registration.timeout.ms=600000"),
        "{last}"
    );
    assert!(last.contains(&format!("the connection to {other} ")), "{last}");
}

#[test]
fn a_node_names_the_controller_that_is_not_there() {
    for roles in ["broker", "broker,controller"] {
        waits_because(roles, reserved_address(), "could not be established: Connection refused");
    }
}

#[test]
fn a_node_names_the_other_cluster_id() {
    let foreign = Broker::with(&[]);
    let id = &foreign.node().unwrap().node().cluster_id;
    let of_controller = format!("reaches a controller with the cluster id {id}, and this node has b3R0bGEt");
    waits_because("broker,controller", foreign.controller_address(), &of_controller);
    let of_broker = "reaches a controller whose cluster id is not this node's b3R0bGEt";
    waits_because("broker", foreign.controller_address(), of_broker);
}

#[test]
fn a_node_says_that_a_brokers_port_is_not_a_controllers() {
    let other = Broker::with(&[]);
    for roles in ["broker", "broker,controller"] {
        waits_because(roles, other.address, "reaches a broker's listener");
    }
}

#[test]
fn a_node_names_the_cluster_id_also_where_no_controller_has_metadata_yet() {
    let (other, absent) = (reserved_address(), reserved_address());
    let options = Options {
        overrides: vec![
            "process.roles=controller".into(),
            "node.id=1".into(),
            format!("listeners=CONTROLLER://{other}"),
            format!("controller.quorum.voters=1@{other},2@{absent}"),
            "controller.listener.names=CONTROLLER".into(),
        ],
        environment: vec![("CLUSTER_ID".into(), "YW5vdGhlci1jbHVzdGVyLQ".into())],
        ephemeral: true,
        ..Options::default()
    };
    let cause = "reaches a controller whose cluster id is not this node's b3R0bGEt";
    let lonely = start(options).unwrap();
    waits_because("broker,controller", other, cause);
    lonely.stop().unwrap();
}
