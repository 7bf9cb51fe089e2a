//! Client quotas: altered and described.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::*;

type Entity<'a> = &'a [(&'a str, Option<&'a str>)];
type Ops<'a> = &'a [(&'a str, Option<f64>)];

pub(crate) fn entry(entity: Entity<'_>, ops: Ops<'_>) -> EntryData {
    let entity =
        entity.iter().map(|(kind, name)| EntityData::default().with_entity_type(s(kind)).with_entity_name(name.map(s)));
    let ops = ops.iter().map(|(key, value)| {
        OpData::default().with_key(s(key)).with_value(value.unwrap_or(0.0)).with_remove(value.is_none())
    });
    EntryData::default().with_entity(entity.collect()).with_ops(ops.collect())
}

/// Sends AlterClientQuotas, and returns the error code and message of each entry.
pub(crate) fn alter(client: &mut Client, entries: Vec<EntryData>, validate_only: bool) -> Vec<(i16, String)> {
    let request = AlterClientQuotasRequest::default().with_entries(entries).with_validate_only(validate_only);
    let response = client.call(&request, 1);
    let results = response
        .entries
        .iter()
        .map(|e| (e.error_code, e.error_message.as_ref().map(|m| m.to_string()).unwrap_or_default()));
    results.collect()
}

pub(crate) fn set(client: &mut Client, entity: Entity<'_>, ops: Ops<'_>) {
    assert_eq!(alter(client, vec![entry(entity, ops)], false), [(0, String::new())]);
}

/// Describes the quotas that match (type, match type, name) filters. Returns each as `type=name,type=name: key=value
/// key=value`, or the error code and message.
fn describe(
    client: &mut Client,
    components: &[(&str, i8, Option<&str>)],
    strict: bool,
) -> Result<Vec<String>, (i16, String)> {
    let components = components.iter().map(|(kind, match_type, name)| {
        let mut out = ComponentData::default().with_entity_type(s(kind)).with_match_type(*match_type);
        out._match = name.map(s);
        out
    });
    let request = DescribeClientQuotasRequest::default().with_components(components.collect()).with_strict(strict);
    let response = client.call(&request, 1);
    let Some(entries) = response.entries else {
        return Err((response.error_code, response.error_message.unwrap().to_string()));
    };
    let mut found: Vec<String> = entries
        .iter()
        .map(|e| {
            let name =
                |n: &Option<kafka_protocol::protocol::StrBytes>| n.as_ref().map_or("-".into(), |n| n.to_string());
            let entity: Vec<String> =
                e.entity.iter().map(|e| format!("{}={}", e.entity_type, name(&e.entity_name))).collect();
            let values: Vec<String> = e.values.iter().map(|v| format!("{}={}", v.key, v.value)).collect();
            format!("{}: {}", entity.join(","), values.join(" "))
        })
        .collect();
    found.sort();
    Ok(found)
}

#[test]
fn quotas_are_stored_changed_and_found() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), &[]);
    let mut client = broker.connect();
    set(
        &mut client,
        &[("user", Some("ann"))],
        &[("producer_byte_rate", Some(1024.0)), ("request_percentage", Some(12.5))],
    );
    set(&mut client, &[("user", Some("ann")), ("client-id", Some("app"))], &[("consumer_byte_rate", Some(2048.0))]);
    set(&mut client, &[("user", None)], &[("controller_mutation_rate", Some(0.5))]);
    set(&mut client, &[("client-id", None)], &[("producer_byte_rate", Some(1.0))]);
    set(&mut client, &[("ip", Some("10.0.0.1"))], &[("connection_creation_rate", Some(7.0))]);
    set(&mut client, &[("ip", None)], &[("connection_creation_rate", Some(9.0))]);
    let ann = "user=ann: request_percentage=12.5 producer_byte_rate=1024".to_owned();
    let ann_app = "client-id=app,user=ann: consumer_byte_rate=2048".to_owned();
    let any_user = "user=-: controller_mutation_rate=0.5".to_owned();
    let check = |client: &mut Client| {
        assert_eq!(describe(client, &[], false).unwrap().len(), 6);
        assert_eq!(describe(client, &[], true).unwrap(), [""; 0]);
        assert_eq!(describe(client, &[("user", 0, Some("ann"))], false).unwrap(), [ann_app.clone(), ann.clone()]);
        assert_eq!(describe(client, &[("user", 0, Some("ann"))], true).unwrap(), std::slice::from_ref(&ann));
        assert_eq!(describe(client, &[("user", 1, None)], true).unwrap(), std::slice::from_ref(&any_user));
        assert_eq!(describe(client, &[("user", 2, None)], true).unwrap(), [any_user.clone(), ann.clone()]);
        assert_eq!(
            describe(client, &[("client-id", 2, None), ("user", 2, None)], true).unwrap(),
            std::slice::from_ref(&ann_app)
        );
        let ips = ["ip=-: connection_creation_rate=9", "ip=10.0.0.1: connection_creation_rate=7"];
        assert_eq!(describe(client, &[("ip", 2, None)], false).unwrap(), ips);
    };
    check(&mut client);
    // Validate-only requests, removals of missing quotas, and rejected requests change nothing.
    assert_eq!(
        alter(&mut client, vec![entry(&[("user", Some("bob"))], &[("producer_byte_rate", Some(1.0))])], true),
        [(0, String::new())]
    );
    set(&mut client, &[("user", Some("bob"))], &[("producer_byte_rate", None)]);
    broker.stop();
    let broker = Broker::on(dir.path(), &[]);
    let mut client = broker.connect();
    check(&mut client);
    set(&mut client, &[("user", None)], &[("controller_mutation_rate", None)]);
    assert_eq!(describe(&mut client, &[("user", 1, None)], false).unwrap(), [""; 0]);
}

#[test]
fn the_values_of_an_entity_are_in_the_order_of_javas_map() {
    let broker = Broker::with(&[]);
    let mut client = broker.connect();
    let three = ["consumer_byte_rate", "request_percentage", "producer_byte_rate"];
    let four = ["producer_byte_rate", "consumer_byte_rate", "controller_mutation_rate", "request_percentage"];
    for (user, keys) in [("ann", &three[..]), ("bob", &four[..])] {
        set(&mut client, &[("user", Some(user))], &Vec::from_iter(keys.iter().rev().map(|key| (*key, Some(9e5)))));
        let expected = format!("user={user}: {}=900000", keys.join("=900000 "));
        assert_eq!(describe(&mut client, &[("user", 0, Some(user))], true).unwrap(), [expected]);
    }
}

#[test]
fn invalid_quota_changes_get_kafkas_messages() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let rate: Ops<'_> = &[("producer_byte_rate", Some(1.0))];
    let cases: &[(Entity<'_>, Ops<'_>, &str)] = &[
        (&[], rate, "Invalid empty client quota entity"),
        (&[("user", Some(""))], rate, "Empty user not supported"),
        (&[("group", Some("g"))], rate, "Unhandled client quota entity type: group"),
        (
            &[("user", Some("a")), ("ip", None)],
            rate,
            "Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId",
        ),
        (&[("ip", None)], rate, "Invalid configuration key producer_byte_rate"),
        (
            &[("ip", Some("no.such.host.invalid"))],
            &[("connection_creation_rate", Some(1.0))],
            "no.such.host.invalid is not a valid IP or resolvable host.",
        ),
        (
            &[("user", None)],
            &[("connection_creation_rate", Some(1.0))],
            "Invalid configuration key connection_creation_rate",
        ),
        (&[("user", None)], &[("producer_byte_rate", Some(0.0))], "Quota producer_byte_rate must be greater than 0"),
        (&[("user", None)], &[("request_percentage", Some(-1.0))], "Quota request_percentage must be greater than 0"),
        (&[("user", None)], &[("producer_byte_rate", Some(1.5))], "producer_byte_rate cannot be a fractional value."),
        (
            &[("user", None)],
            &[("producer_byte_rate", Some(1e19))],
            "Proposed value for producer_byte_rate is too large for a LONG.",
        ),
        (
            &[("ip", None)],
            &[("connection_creation_rate", Some(2147483648.0))],
            "Proposed value for connection_creation_rate is too large for an INT.",
        ),
        (
            &[("user", None), ("client-id", Some("c"))],
            &[("producer_byte_rate", Some(1.0)), ("producer_byte_rate", Some(2.0))],
            "Ignoring duplicate entity ClientQuotaEntity(entries={client-id=c, user=null})",
        ),
    ];
    for (entity, ops, text) in cases {
        assert_eq!(alter(&mut client, vec![entry(entity, ops)], false), [(42, (*text).to_owned())]);
    }
    // Each entity succeeds or fails independently. If one occurs twice, its first entry is applied although an error is
    // returned.
    let results = alter(
        &mut client,
        vec![
            entry(&[("user", Some("a"))], rate),
            entry(&[("user", Some(""))], rate),
            entry(&[("user", Some("a"))], rate),
        ],
        false,
    );
    assert_eq!(
        results,
        [
            (42, "Ignoring duplicate entity ClientQuotaEntity(entries={user=a})".to_owned()),
            (42, "Empty user not supported".to_owned())
        ]
    );
    assert_eq!(describe(&mut client, &[], false).unwrap(), ["user=a: producer_byte_rate=1"]);
}

#[test]
fn invalid_quota_filters_get_kafkas_messages() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let cases: &[(&[(&str, i8, Option<&str>)], i16, &str)] = &[
        (&[("", 2, None)], 42, "Invalid empty entity type."),
        (&[("user", 2, None), ("user", 1, None)], 42, "Entity type user cannot appear more than once in the filter."),
        (&[("group", 2, None)], 35, "Unsupported entity type group"),
        (&[("user", 0, None)], 42, "Request specified MATCH_TYPE_EXACT, but set match string to null."),
        (&[("user", 1, Some("a"))], 42, "Request specified MATCH_TYPE_DEFAULT, but also specified a match string."),
        (&[("user", 2, Some("a"))], 42, "Request specified MATCH_TYPE_SPECIFIED, but also specified a match string."),
        (&[("user", 3, None)], 42, "Unknown match type 3"),
        (
            &[("ip", 2, None), ("user", 2, None)],
            42,
            "Invalid entity filter component combination. IP filter component should not be used with user or clientId filter component.",
        ),
    ];
    for (components, code, text) in cases {
        assert_eq!(describe(&mut client, components, false), Err((*code, (*text).to_owned())));
    }
}

/// The throttle time that Kafka's `Rate` gives for `bytes` that came at once: (rate - limit) / limit × window, with ten
/// whole windows of a second.
fn throttle_of(bytes: usize, limit: f64) -> i32 {
    let rate = bytes as f64 / 10.0;
    ((rate - limit) / limit * 10_000.0).round() as i32
}

#[test]
fn a_producer_above_its_quota_gets_a_response_and_is_then_not_read() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let topic = unique("quota");
    create(&mut client, &topic, 1, &[]);
    let request = produce_request(&topic, 0, batch(&["x".repeat(10_000).as_str()]), 1);
    let frame_bytes = {
        let mut body = bytes::BytesMut::new();
        kafka_protocol::protocol::Encodable::encode(&request, &mut body, 9).unwrap();
        // Add the header: key, version, correlation id, client id and tagged fields.
        body.len() + 2 + 2 + 4 + 2 + "test".len() + 1
    };
    assert_eq!(client.call(&request, 9).throttle_time_ms, 0);
    let limit = (frame_bytes / 10 - 140) as f64;
    set(&mut client, &[("client-id", Some("test"))], &[("producer_byte_rate", Some(limit))]);

    let started = std::time::Instant::now();
    let response = client.call(&request, 9);
    let (throttle_ms, expected) = (response.throttle_time_ms, throttle_of(frame_bytes, limit));
    assert_eq!(response.responses[0].partition_responses[0].error_code, 0, "a throttled batch is still appended");
    assert_eq!(throttle_ms, expected);
    assert!(throttle_ms > 1_500);
    // Other connections are still read. This one is read after its throttle time.
    assert_eq!(end_offset(&mut broker.connect(), &topic), 2);
    assert_eq!(end_offset(&mut client, &topic), 2);
    assert!(started.elapsed().as_millis() >= throttle_ms as u128);

    // The response does not wait for the throttle time, which is longer here than the client's read timeout.
    set(&mut client, &[("client-id", Some("test"))], &[("producer_byte_rate", Some(10.0))]);
    assert!(client.call(&request, 9).throttle_time_ms > 600_000);
}

#[test]
fn a_fetch_above_its_quota_gets_an_empty_response() {
    let broker = Broker::start();
    let mut client = broker.connect();
    let topic = unique("quota");
    create(&mut client, &topic, 1, &[]);
    for _ in 0..3 {
        produce(&mut client, &topic, batch(&["x".repeat(1_000).as_str()]));
    }
    let request = fetch_request(&[(&topic, 0, 0)]);
    let response = client.call(&request, 11);
    assert_eq!(response.throttle_time_ms, 0);
    let bytes = 4 + kafka_protocol::protocol::Encodable::compute_size(&response, 11).unwrap();
    // One batch is returned regardless of the limit, so that the consumer makes progress.
    let limit = 330.0;
    set(&mut client, &[("user", None)], &[("consumer_byte_rate", Some(limit))]);
    let first = client.call(&request, 11);
    let records =
        |r: &FetchResponse| r.responses.first().map_or(0, |t| t.partitions[0].records.as_ref().unwrap().len());
    assert_eq!((first.throttle_time_ms, records(&first)), (0, records(&response)));
    assert!((3_000..=3_300).contains(&bytes), "{bytes}");
    let second = client.call(&request, 11);
    assert_eq!((second.error_code, records(&second)), (0, 0));
    assert!(second.throttle_time_ms > 0);
    set(&mut broker.connect(), &[("user", None)], &[("consumer_byte_rate", None)]);
    let third = broker.connect().call(&request, 11);
    assert_eq!((third.throttle_time_ms, records(&third)), (0, records(&response)));
}

#[test]
fn mutations_above_their_quota_are_rejected_or_throttled() {
    let broker = Broker::with(&["controller.quota.window.num=2"]);
    let mut client = broker.connect();
    // With two one-second windows, the token bucket holds 0.2 tokens.
    set(&mut client, &[("user", None), ("client-id", Some("test"))], &[("controller_mutation_rate", Some(0.1))]);
    let (first, second) = (unique("mutated"), unique("mutated"));
    let mut request = create_request(&first, 10, &[]);
    request.topics.extend(create_request(&second, 1, &[]).topics);
    let response = client.call(&request, 7);
    let of = |topic: &str| {
        let result = response.topics.iter().find(|t| t.name.as_str() == topic).unwrap();
        (result.error_code, result.error_message.as_ref().map(|m| m.to_string()))
    };
    assert_eq!(of(&first).0, 0, "the first mutation may exceed the quota");
    assert_eq!(of(&second), (89, Some("The throttling quota has been exceeded.".to_owned())));
    let sizes = Vec::from_iter(response.topics.iter().map(|t| (t.error_code, t.num_partitions, t.replication_factor)));
    assert_eq!(sizes, [(0, 10, 1), (89, -1, -1)]);
    // The bucket is 9.8 tokens in debt, and each token takes ten seconds to refill.
    assert!((93_000..=98_000).contains(&response.throttle_time_ms), "{}", response.throttle_time_ms);
    // Other clients with the same name share the debt, and their requests are not counted.
    let mut other = broker.connect();
    let deletion = DeleteTopicsRequest::default().with_topic_names(vec![name(&first)]).with_timeout_ms(10_000);
    let response = other.call(&deletion, 5);
    assert_eq!(response.responses[0].error_code, 89);
    assert!((88_000..=98_000).contains(&response.throttle_time_ms), "{}", response.throttle_time_ms);
    // Old versions do not have this error, so the mutation is applied and counted, and the client is throttled.
    let response = broker.connect().call(&deletion, 3);
    assert_eq!(response.responses[0].error_code, 0);
    assert!((183_000..=198_000).contains(&response.throttle_time_ms), "{}", response.throttle_time_ms);
}

#[test]
fn connections_of_an_address_above_its_quota_are_closed() {
    let broker = Broker::with(&["quota.window.num=2"]);
    let mut client = broker.connect();
    set(&mut client, &[("ip", Some("127.0.0.1"))], &[("connection_creation_rate", Some(1.0))]);
    let mut connections: Vec<Client> = (0..12).map(|_| broker.connect()).collect();
    for connection in &mut connections {
        connection.send(&ApiVersionsRequest::default(), 0);
    }
    let closed = connections.iter_mut().filter_map(|c| c.is_closed().then_some(())).count();
    assert!((1..12).contains(&closed), "{closed}");
    set(&mut client, &[("ip", Some("127.0.0.1"))], &[("connection_creation_rate", None)]);
    assert_eq!(broker.connect().call(&ApiVersionsRequest::default(), 0).error_code, 0);
}

#[test]
fn requests_that_take_more_than_their_share_of_time_are_throttled() {
    let broker = Broker::with(&["quota.window.num=2"]);
    let mut client = broker.connect();
    let request = MetadataRequest::default().with_topics(None);
    assert_eq!(client.call(&request, 12).throttle_time_ms, 0);
    // The quota is so low that any request exceeds it. The throttle time is at most one window of one second.
    set(&mut client, &[("client-id", None)], &[("request_percentage", Some(1e-9))]);
    let mut other = broker.connect();
    let started = std::time::Instant::now();
    assert_eq!(other.call(&request, 12).throttle_time_ms, 1_000);
    assert_eq!(broker.connect().call(&HeartbeatRequest::default(), 4).throttle_time_ms, 1_000);
    other.call(&request, 12);
    assert!(started.elapsed().as_millis() >= 1_000);
    set(&mut broker.connect(), &[("client-id", None)], &[("request_percentage", None)]);
    assert_eq!(broker.connect().call(&request, 12).throttle_time_ms, 0);
}

#[test]
fn a_fetch_that_takes_more_than_its_share_of_time_gets_an_empty_response() {
    let broker = Broker::with(&["quota.window.num=2"]);
    let mut client = broker.connect();
    let topic = unique("quota");
    create(&mut client, &topic, 1, &[]);
    produce(&mut client, &topic, batch(&["x"]));
    let request = fetch_request(&[(&topic, 0, 0)]);
    set(&mut client, &[("client-id", None)], &[("request_percentage", Some(1e-9))]);
    let response = broker.connect().call(&request, 11);
    assert_eq!((response.error_code, response.throttle_time_ms), (0, 1_000));
    assert!(response.responses.is_empty(), "{response:?}");
    // Replication is not throttled by this quota.
    let response = broker.connect().call(&request.clone().with_replica_id(BrokerId(2)), 11);
    assert_eq!(response.throttle_time_ms, 0);
    set(&mut broker.connect(), &[("client-id", None)], &[("request_percentage", None)]);
    let response = broker.connect().call(&request, 11);
    assert_eq!((response.throttle_time_ms, response.responses.len()), (0, 1));
}

#[test]
fn auto_created_topics_count_as_mutations() {
    let broker = Broker::with(&["controller.quota.window.num=2", "num.partitions=10"]);
    let mut client = broker.connect();
    set(&mut client, &[("user", None), ("client-id", Some("test"))], &[("controller_mutation_rate", Some(0.1))]);
    let (first, second) = (unique("used"), unique("used"));
    let used = |client: &mut Client, topic: &str| {
        let asked = metadata_request::MetadataRequestTopic::default().with_name(Some(name(topic)));
        let request = MetadataRequest::default().with_topics(Some(vec![asked])).with_allow_auto_topic_creation(true);
        let response = client.call(&request, 9);
        (response.topics[0].error_code, response.throttle_time_ms)
    };
    // The first mutation may exceed the quota.
    assert_eq!(used(&mut client, &first), (3, 0));
    wait_for("the first topic", || used(&mut client, &first) == (0, 0));
    // The error cannot be reported. The topic is not created, and the client is not throttled.
    assert_eq!(used(&mut client, &second), (3, 0));
    assert_eq!(used(&mut client, &first), (0, 0));
    assert_eq!(client.call(&create_request(&second, 1, &[]), 7).topics[0].error_code, 89);
    // `client` is now throttled, so new connections are used.
    set(&mut broker.connect(), &[("user", None), ("client-id", Some("test"))], &[("controller_mutation_rate", None)]);
    let mut client = broker.connect();
    wait_for("the second topic", || used(&mut client, &second) == (0, 0));
}
