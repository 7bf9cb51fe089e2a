//! `memory.limit.bytes`: where it comes from, what it reports, and that a small limit rejects nothing.

use crate::harness::fixture::*;
use crate::node::admin_listener::assert_shown;
use bytes::BufMut;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::{DescribeConfigsRequest, FetchRequest};
use ottla_broker::boot::{Options, explain_config};

/// The smallest limit, which gives a request budget of 2 MiB.
const SMALLEST: &str = "memory.limit.bytes=16777216";

#[test]
fn the_limit_defaults_to_a_share_of_the_container_and_is_shown() {
    let root = tempfile::tempdir().unwrap();
    std::fs::create_dir_all(root.path().join("proc/self")).unwrap();
    let mounts = "2 1 0:2 / / rw - cgroup2 cgroup2 rw";
    for (path, text) in [("proc/self/cgroup", "0::/"), ("proc/self/mountinfo", mounts), ("memory.max", "402653184")] {
        std::fs::write(root.path().join(path), text).unwrap();
    }
    let shown = |variable: (&str, &str)| {
        let variables = [variable, ("OTTLA_TEST_CGROUP_ROOT", root.path().to_str().unwrap())];
        let environment = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        match explain_config(&Options { environment, ..Options::default() }) {
            Ok((values, _)) => Vec::from_iter(values.iter().map(ToString::to_string)).join("\n"),
            Err(error) => error.to_string(),
        }
    };
    let nodes = "OTTLA_NODES_IN_CONTAINER";
    for (variable, expected) in [
        ((nodes, ""), "memory.limit.bytes=402653184  # by default; the container's limit in "),
        ((nodes, "3"), "memory.max, divided among 3 nodes"),
        ((nodes, "3"), "queued.max.request.bytes=16777216  # by default; lowered to fit memory.limit.bytes"),
        ((nodes, "0"), "must be a number of nodes"),
        (("KAFKA_MEMORY_LIMIT_BYTES", "-1"), "memory.limit.bytes=-1  # by the environment variable"),
        (("KAFKA_MEMORY_LIMIT_BYTES", "-1"), "queued.max.request.bytes=268435456"),
        (("KAFKA_LOG_DIR_MARGIN_BYTES", "5"), "log.dir.margin.bytes=5  # by the environment variable"),
    ] {
        let shown = shown(variable);
        assert!(shown.contains(expected), "no {expected} in {shown}");
    }
}

#[test]
fn the_limit_is_the_machines_memory_unless_a_container_has_less() {
    let root = tempfile::tempdir().unwrap();
    std::fs::create_dir_all(root.path().join("proc/self")).unwrap();
    let mounts = "2 1 0:2 / / rw - cgroup2 cgroup2 rw";
    for (path, text) in
        [("proc/self/cgroup", "0::/"), ("proc/self/mountinfo", mounts), ("proc/meminfo", "MemTotal: 524288 kB")]
    {
        std::fs::write(root.path().join(path), text).unwrap();
    }
    let of_machine = "memory.limit.bytes=536870912  # by default; the machine's physical memory";
    for (cgroup_limit, expected) in [
        ("max", of_machine),
        ("max", "queued.max.request.bytes=67108864  # by default; lowered to fit"),
        ("1073741824", of_machine),
        ("268435456", "memory.limit.bytes=268435456  # by default; the container's limit in "),
    ] {
        std::fs::write(root.path().join("memory.max"), cgroup_limit).unwrap();
        let environment = vec![("OTTLA_TEST_CGROUP_ROOT".to_owned(), root.path().to_str().unwrap().to_owned())];
        let (values, _) = explain_config(&Options { environment, ..Options::default() }).unwrap();
        assert!(values.iter().any(|value| value.to_string().contains(expected)), "no {expected} with {cgroup_limit}");
    }
}

#[test]
fn a_request_of_the_largest_legal_size_works_under_the_smallest_limit() {
    let mut body = vec![2, b'a', 2, b'b', 1, 99, 0x80, 0x80, 0x80, 10];
    body.put_bytes(0, 20 << 20);
    // ApiVersions, with an unknown tagged field of 20 MiB.
    let frame = crate::harness::client::frame(18, 3, 7, &body);
    let broker = Broker::with(&[SMALLEST, &format!("socket.request.max.bytes={}", frame.len() - 4)]);
    let mut client = broker.connect();
    client.send_frame(&frame[4..]);
    assert_eq!(client.receive_frame().unwrap()[..6], [0, 0, 0, 7, 0, 0], "the correlation id, and no error");
}

#[test]
fn many_partitions_and_large_descriptions_are_not_rejected_under_a_limit() {
    let broker = Broker::with(&[SMALLEST, "socket.request.max.bytes=1048576"]);
    let mut client = broker.connect();
    create(&mut client, "t", 1, &[]);
    let partitions = Vec::from_iter((0..10_000).map(|index| ("t", index, 0)));
    let topics = client.call(&fetch_request(&partitions), 12).responses;
    assert_eq!(topics.iter().map(|topic| topic.partitions.len()).sum::<usize>(), partitions.len());

    let resource = DescribeConfigsResource::default().with_resource_type(4).with_resource_name(s("1"));
    let resources = vec![resource.with_configuration_keys(None); 15];
    let request = DescribeConfigsRequest::default().with_include_documentation(true).with_resources(resources);
    let errors = Vec::from_iter(client.call(&request, 4).results.iter().map(|result| result.error_code));
    assert_eq!(errors, [0; 15]);
}

#[test]
fn responses_that_are_not_read_stop_holding_cached_batches() {
    let (dir, address) = (tempfile::tempdir().unwrap(), reserved_address());
    let options = Broker::options(dir.path(), &["memory.limit.bytes=67108864", "socket.send.buffer.bytes=65536"]);
    let broker = Broker::of(Options { admin_listener: Some(address.to_string()), ..options });
    assert_shown(address, "ottla_memory_limit_bytes 67108864.0");
    assert_shown(address, r#"ottla_memory_budget_size_bytes{budget="responses"} 8388608.0"#);
    assert_shown(address, r#"ottla_memory_budget_used_bytes{budget="compaction"} 0.0"#);

    let mut producer = broker.connect();
    create(&mut producer, "t", 1, &[]);
    let value = "x".repeat(900_000);
    assert_eq!(produce(&mut producer, "t", batch(&[&value])).error_code, 0);
    let mut readers = Vec::from_iter((0..20).map(|_| broker.connect()));
    for reader in &mut readers {
        reader.send(&fetch_request(&[("t", 0, 0)]), 12);
        assert_eq!(reader.stream().peek(&mut [0]).unwrap(), 1);
    }
    let budget = &broker.node().unwrap().node().budget;
    assert!(budget.outgoing() <= budget.limit(), "responses hold {} bytes", budget.outgoing());
    for reader in &mut readers {
        let records = reader.receive::<FetchRequest>(12).responses.remove(0).partitions.remove(0).records.unwrap();
        assert!(values(&records) == [(0, value.clone())], "a reader got other records");
    }
}
