//! The initial rebalance delay of a development node.

use ottla_broker::boot::{Options, configuration};

#[test]
fn the_initial_rebalance_delay_is_kafkas_unless_it_is_set() {
    for (strict, set, wanted) in [("0", None, 0), ("1", None, 3000), ("1", Some(0), 0)] {
        let options = Options {
            environment: vec![("OTTLA_STRICT".into(), strict.into())],
            overrides: Vec::from_iter(set.map(|ms| format!("group.initial.rebalance.delay.ms={ms}"))),
            ..Options::default()
        };
        assert_eq!(configuration(&options).unwrap().groups.initial_rebalance_delay_ms, wanted);
    }
}
