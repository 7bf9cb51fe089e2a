//! A node in a pod of Strimzi's operator, on a disk that is slow or full.

use super::*;
use crate::node::admin_listener::get;
use crate::node::strimzi::{METADATA, Place};

#[test]
fn the_operator_learns_of_a_recovery_while_it_lasts() {
    let (place, disk) = (Place::new(), Faulty::new());
    place.fill();
    std::fs::remove_file(place.volume(0).join(".kafka_cleanshutdown")).unwrap();
    let log = place.volume(0).join("t-0");
    disk.break_below(&log.join("00000000000000000000.log"), Fault::Shut);
    let state = || get(place.agent, "/v1/broker-state");
    let (recovering, node) = std::thread::scope(|scope| {
        let starting = scope.spawn(|| place.start_on(Arc::new(disk.clone()), &[]));
        wait_for("the recovery", || disk.has_met_fault(&log) || starting.is_finished());
        let recovering = state();
        disk.repair();
        (recovering, starting.join().unwrap().unwrap())
    });
    let reported = r#"{"brokerState":2,"recoveryState":{"remainingLogsToRecover":1,"remainingSegmentsToRecover":1}}"#;
    assert!(recovering.ends_with(reported), "{recovering}");
    assert!(state().ends_with(r#"{"brokerState":3}"#));
    node.stop().unwrap();
}

#[test]
fn the_metadata_log_stays_where_it_is_if_the_other_volume_is_full() {
    let (place, disk) = (Place::new(), Faulty::new());
    place.fill();
    place.configure(&[1, 0], "");
    disk.break_below(&place.volume(1).join(format!("{METADATA}.copy-delete/quorum-state")), Fault::Full);
    let rejection = place.start_on(Arc::new(disk), &[]).unwrap_err();
    assert!(rejection.starts_with("the metadata log cannot be moved"), "{rejection}");
    place.configure(&[0, 1], "");
    place.assert_filled();
    assert_eq!(moves::named(&place.volume(1), METADATA, ""), [""; 0]);
}
