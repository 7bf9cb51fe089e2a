//! The chaos options, and the controls `evict` and `wait`.

use crate::{config, wait_until};
use ottla_test::{Options, Result, Until};
use rdkafka::consumer::{BaseConsumer, Consumer};
use std::time::Duration;

#[test]
fn wait_and_evict_follow_a_group() -> Result {
    let broker = Options::new().topic("orders").start()?;
    let consumer: BaseConsumer = config(broker.bootstrap_servers()).set("group.id", "billing").create().unwrap();
    consumer.subscribe(&["orders"]).unwrap();
    wait_until(|| consumer.poll(Duration::from_millis(10)).is_none() && consumer.assignment().unwrap().count() == 1);
    broker.wait("billing", Until::new().members(1).caught_up().topics(&["orders"]))?;
    assert!(broker.wait("billing", Until::new().members(0).timeout(Duration::from_millis(100))).is_err());
    assert!(broker.evict_member("billing", "nobody").is_err());
    assert_eq!(broker.evict("billing")?.len(), 1);
    Ok(())
}

#[test]
fn the_report_has_the_seed_after_a_restart() -> Result {
    let options = Options::new().chaos_seed(7).chaos_only(&["evict"]);
    let (broker, cluster) = (options.start()?, options.start_cluster(1)?);
    broker.restart()?;
    for report in [broker.failure_report(), cluster.failure_report()] {
        assert!(report.contains("seed 7") && report.ends_with("OTTLA_CHAOS=7 OTTLA_CHAOS_ONLY=evict\n"), "{report}");
    }
    assert!(!options.without_chaos().start()?.failure_report().contains("chaos"));
    Ok(())
}
