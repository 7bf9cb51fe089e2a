//! The order of lists that Kafka does not sort.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use crate::node::{quotas, security};
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::*;
use ottla_metadata::acl::{Operation, Permission, ResourceType};

const TOPICS: [&str; 6] = ["audit", "customers", "invoices", "orders", "payments", "refunds"];

/// Runs `test` on a broker that has [`TOPICS`].
fn with_topics(test: impl Fn(&mut Client)) {
    let broker = Broker::with(security::SETTINGS);
    let mut client = security::connect_at(broker.address, "admin");
    for topic in TOPICS {
        create(&mut client, topic, if topic == "orders" { 11 } else { 1 }, &[]);
    }
    test(&mut client);
}

#[track_caller]
fn assert_lists_all<'a>(names: impl Iterator<Item = &'a str>) {
    let mut names = Vec::from_iter(names);
    assert!(!names.is_sorted(), "{names:?}");
    names.sort_unstable();
    assert_eq!(names, TOPICS);
}

fn metadata(client: &mut Client, topics: Option<&[&str]>) -> Vec<String> {
    let topic = |topic: &&str| MetadataRequestTopic::default().with_name(Some(name(topic)));
    let request = MetadataRequest::default().with_topics(topics.map(|all| all.iter().map(topic).collect()));
    let topics = client.call(&request.with_allow_auto_topic_creation(false), 12).topics;
    topics.iter().map(|topic| topic.name.as_ref().unwrap().to_string()).collect()
}

#[test]
fn topics_are_not_sorted() {
    with_topics(|client| {
        for asked in [None, Some(&TOPICS[..])] {
            assert_lists_all(metadata(client, asked).iter().map(String::as_str));
        }
        assert_eq!(metadata(client, Some(&["missing", "orders", "audit"])), ["orders", "audit", "missing"]);
        let described = client.call(&DescribeLogDirsRequest::default().with_topics(None), 4);
        assert_lists_all(described.results[0].topics.iter().map(|topic| topic.name.as_str()));
    });
}

#[test]
fn acls_are_not_sorted() {
    with_topics(|client| {
        let acls =
            TOPICS.map(|topic| security::acl(Permission::Allow, "bob", Operation::Read, ResourceType::Topic, topic));
        client.call(&CreateAclsRequest::default().with_creations(acls.into()), 3);
        let any = DescribeAclsRequest::default().with_resource_type_filter(1).with_pattern_type_filter(1);
        let any = any.with_resource_name_filter(None).with_principal_filter(None).with_host_filter(None);
        let described = client.call(&any.with_operation(1).with_permission_type(1), 3);
        assert_lists_all(described.resources.iter().map(|it| it.resource_name.as_str()));
    });
}

#[test]
fn config_resources_and_quotas_are_not_sorted() {
    with_topics(|client| {
        let listed = client.call(&ListConfigResourcesRequest::default().with_resource_types(vec![2]), 1);
        assert_lists_all(listed.config_resources.iter().map(|it| it.resource_name.as_str()));

        let user = ("user", Some("User1"));
        for entity in [&[user][..], &[("client-id", Some("Client1")), user]] {
            quotas::set(client, entity, &[("producer_byte_rate", Some(1e6))]);
        }
        let filter = ComponentData::default().with_entity_type(s("user")).with_match(Some(s("User1")));
        let entries = client.call(&DescribeClientQuotasRequest::default().with_components(vec![filter]), 1).entries;
        // This order is Kafka's.
        let sizes = Vec::from_iter(entries.unwrap().iter().map(|entry| entry.entity.len()));
        assert_eq!(sizes, [1, 2]);
    });
}

#[test]
fn all_offsets_of_a_group_are_not_sorted() {
    with_topics(|client| {
        let topics = TOPICS.map(|topic| {
            let partitions = (0..if topic == "orders" { 11 } else { 1 })
                .map(|index| OffsetCommitRequestPartition::default().with_partition_index(index));
            OffsetCommitRequestTopic::default().with_name(name(topic)).with_partitions(partitions.collect())
        });
        let commit = OffsetCommitRequest::default().with_group_id(group("g")).with_topics(topics.into());
        wait_for("the commit", || {
            client.call(&FindCoordinatorRequest::default().with_key(s("g")), 3);
            client.call(&commit, 8).topics[0].partitions[0].error_code == 0
        });
        let old = client.call(&OffsetFetchRequest::default().with_group_id(group("g")).with_topics(None), 7);
        assert_lists_all(old.topics.iter().map(|topic| topic.name.as_str()));
        let asked = OffsetFetchRequestGroup::default().with_group_id(group("g")).with_topics(None);
        let new = client.call(&OffsetFetchRequest::default().with_groups(vec![asked]), 8).groups.remove(0);
        assert_lists_all(new.topics.iter().map(|topic| topic.name.as_str()));
        let orders = new.topics.iter().find(|topic| topic.name.as_str() == "orders").unwrap();
        let first = Vec::from_iter(orders.partitions.iter().take(5).map(|it| it.partition_index));
        // This order was recorded on Kafka.
        assert_eq!(first, [0, 5, 10, 2, 7]);
    });
}
