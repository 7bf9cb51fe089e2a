//! Regression tests for ACL bypasses known from other implementations.

use super::*;
use Operation::{All, Read, Write};
use Permission::{Allow, Deny};
use ResourceType::Topic;

const TOPIC_DENIED: i16 = 29;

#[test]
fn a_client_does_not_become_a_follower_or_transactional_by_saying_so() {
    with_guarded(&[], |broker, _| {
        create(&mut connect_as(broker, "admin"), "t", 1, &[]);
        add(broker, &[acl(Allow, "alice", All, Topic, "t")]);
        let mut alice = connect_as(broker, "alice");
        assert_eq!(produce(&mut alice, "t", batch(&["a"])).error_code, 0);
        // CVE-2018-1288.
        let as_follower = alice.call(&fetch_request(&[("t", 0, 0)]).with_replica_id(BrokerId(2)), 12);
        assert_eq!(as_follower.responses[0].partitions[0].error_code, TOPIC_DENIED);
        // CVE-2018-17196.
        let mut transactional = sequenced(7, 0, 0, 1).to_vec();
        transactional[22] |= 0x10;
        for id in [None, Some(TransactionalId(s("of-bob")))] {
            let response =
                alice.call(&produce_request("t", 0, transactional.clone().into(), -1).with_transactional_id(id), 11);
            assert_eq!(response.responses[0].partition_responses[0].error_code, 53);
        }
        assert_eq!(end_offset(&mut alice, "t"), 1);
    });
}

#[test]
fn a_fetch_session_returns_nothing_to_an_unauthorized_user() {
    with_guarded(&[], |broker, _| {
        let mut admin = connect_as(broker, "admin");
        create(&mut admin, "t", 1, &[]);
        add(broker, &[acl(Allow, "alice", Read, Topic, "t")]);
        let (mut alice, mut bob) = (connect_as(broker, "alice"), connect_as(broker, "bob"));
        let session = alice.call(&fetch_request(&[("t", 0, 0)]).with_session_epoch(0), 12).session_id;
        produce(&mut admin, "t", batch(&["secret"]));
        let code = |client: &mut Client, epoch| {
            let response = client.call(&fetch_request(&[]).with_session_id(session).with_session_epoch(epoch), 12);
            let partition = &response.responses[0].partitions[0];
            assert_eq!(partition.records.as_ref().unwrap().is_empty(), partition.error_code != 0);
            partition.error_code
        };
        assert_eq!((code(&mut bob, 1), code(&mut alice, 2)), (TOPIC_DENIED, 0));
        add(broker, &[acl(Deny, "*", Read, Topic, "*")]);
        assert_eq!(code(&mut alice, 3), TOPIC_DENIED);
    });
}

#[test]
fn only_the_authorized_parts_of_a_request_are_applied() {
    with_guarded(&[], |broker, _| {
        let mut admin = connect_as(broker, "admin");
        let ids = ["mine", "theirs"].map(|topic| create(&mut admin, topic, 1, &[]));
        add(
            broker,
            &[acl(Allow, "alice", Write, Topic, "mine"), acl(Allow, "alice", Operation::Delete, Topic, "mine")],
        );
        let mut alice = connect_as(broker, "alice");
        let data = ids.map(|id| produce_request("", 0, batch(&["a"]), -1).topic_data.remove(0).with_topic_id(id));
        let response = alice.call(&produce_request("", 0, batch(&["a"]), -1).with_topic_data(data.into()), 13);
        assert_eq!(
            response.responses.iter().map(|topic| topic.partition_responses[0].error_code).collect::<Vec<_>>(),
            [0, TOPIC_DENIED]
        );
        assert_eq!(["mine", "theirs"].map(|topic| end_offset(&mut admin, topic)), [1, 0]);
        let topics = ids.map(|id| delete_topics_request::DeleteTopicState::default().with_topic_id(id));
        let response =
            alice.call(&DeleteTopicsRequest::default().with_topics(topics.into()).with_timeout_ms(60_000), 6);
        assert_eq!((response.responses[1].error_code, &response.responses[1].name), (TOPIC_DENIED, &None));
        assert_eq!(["mine", "theirs"].map(|topic| fetch(&mut admin, topic, 0).error_code), [3, 0]);
    });
}

#[test]
fn a_duplicate_name_lets_no_entry_past_the_authorizer() {
    const INVALID_REQUEST: i16 = 42;
    for strict in ["0", "1"] {
        let dir = tempfile::tempdir().unwrap();
        let mut options = Broker::options(dir.path(), SETTINGS);
        options.environment.push(("OTTLA_STRICT".into(), strict.into()));
        let broker = Broker::of(options);
        let (mut admin, mut alice) = (connect_as(&broker, "admin"), connect_as(&broker, "alice"));
        // Strict mode rejects the second entry, which must not leave the first as the only one of its name.
        let mut request = create_request("t", 1, &[]);
        request.topics.extend(create_request("t", 1, &[("confluent.value.schema.validation", "true")]).topics);
        for client in [&mut alice, &mut admin] {
            let codes: Vec<_> = client.call(&request, 7).topics.iter().map(|topic| topic.error_code).collect();
            assert_eq!(codes, [INVALID_REQUEST], "OTTLA_STRICT={strict}");
        }
        // This fails if the topic exists.
        create(&mut admin, "t", 1, &[]);
        let grow = |count| {
            let topic = create_partitions_request::CreatePartitionsTopic::default().with_name(name("t"));
            topic.with_count(count).with_assignments(None)
        };
        let request = CreatePartitionsRequest::default().with_timeout_ms(60_000);
        let codes = |client: &mut Client, topics| -> Vec<i16> {
            client.call(&request.clone().with_topics(topics), 3).results.iter().map(|it| it.error_code).collect()
        };
        assert_eq!(codes(&mut alice, vec![grow(2), grow(3)]), [INVALID_REQUEST]);
        assert_eq!(codes(&mut admin, vec![grow(2)]), [0], "the topic still had one partition");
    }
}

#[test]
fn requests_between_nodes_need_cluster_action() {
    with_guarded(&[], |broker, _| {
        let ask = || {
            let id = &broker.node().unwrap().node().cluster_id;
            let question = [&[1], &(id.len() as u16).to_be_bytes()[..], id.as_bytes(), b"\xaeDescribeQuorum"].concat();
            let mut client = Client::connect(broker.node().unwrap().addresses_of("CONTROLLER")[0]);
            client.send_body(ottla_protocol::api::PEER, 0, &question);
            !client.is_closed()
        };
        add(broker, &[acl(Allow, "ANONYMOUS", Operation::Alter, ResourceType::Cluster, "kafka-cluster")]);
        assert!(!ask());
        add(broker, &[acl(Allow, "ANONYMOUS", Operation::ClusterAction, ResourceType::Cluster, "kafka-cluster")]);
        assert!(ask());
    });
}

#[test]
fn a_controller_without_metadata_takes_messages_of_raft_from_super_users_only() {
    use ottla_config::{BrokerConfig, Settings};
    use ottla_metadata::acl::{Principal, Resource};
    use ottla_server::access::Security;
    use ottla_server::access::authorization::{Audit, Caller};
    let guarded = |super_users| {
        let settings = Settings::from_pairs([
            ("process.roles", "controller"),
            ("node.id", "1"),
            ("listeners", "CONTROLLER://localhost:9093"),
            ("controller.listener.names", "CONTROLLER"),
            ("controller.quorum.voters", "1@localhost:9093"),
            ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
            ("allow.everyone.if.no.acl.found", "true"),
            ("super.users", super_users),
        ]);
        let security = Security::new(&BrokerConfig::new(settings).unwrap(), &[]).unwrap();
        security.follow(&Default::default(), false);
        security
    };
    let serves = |security: &Security, user| {
        let (principal, address) = (Principal::user(user), [127, 0, 0, 1].into());
        let (caller, api) = (Caller { principal, address, has_delegation_token: false }, ottla_protocol::api::PEER);
        let authorization = security.authorization.as_ref().unwrap();
        authorization.authorize(&caller, api, Operation::ClusterAction, Resource::Cluster, Audit::Quiet).is_ok()
    };
    let controller = guarded("User:node");
    assert_eq!(["node", "alice", "ANONYMOUS"].map(|user| serves(&controller, user)), [true, false, true]);
    controller.follow(&Default::default(), true);
    assert!(serves(&controller, "alice") && serves(&guarded(""), "alice"));
}
