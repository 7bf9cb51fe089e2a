//! CreateTopics, DeleteTopics and CreatePartitions.

use super::*;

#[test]
fn created_topics_have_leaders_directories_and_defaults() {
    let mut fixture = Fixture::with_brokers(&[1, 2]);
    let result = fixture.create(topic("a", -1, 2));
    assert_eq!((result.error, result.num_partitions, result.replication_factor), (ApiError::NONE, 3, 2));
    let image = fixture.image();
    let created = image.topic("a").unwrap();
    assert_eq!(created.id, result.topic_id);
    for partition in created.partitions.values() {
        assert_eq!(partition.isr, partition.replicas);
        assert_eq!(partition.leader, partition.replicas[0]);
        assert_eq!((partition.leader_epoch, partition.partition_epoch), (0, 0));
        for (replica, directory) in partition.replicas.iter().zip(&partition.directories) {
            assert_eq!(*directory, Uuid::from_u128(0xd0 + *replica as u128));
        }
    }
}

#[test]
fn invalid_topic_names_are_rejected_with_kafkas_messages() {
    let mut fixture = Fixture::with_brokers(&[1]);
    let invalid = |text: &str| api(KafkaError::InvalidTopicException, text);
    let long = "x".repeat(250);
    for (name, text) in [
        ("", "Topic name is invalid: the empty string is not allowed".to_owned()),
        (".", "Topic name is invalid: '.' is not allowed".to_owned()),
        ("..", "Topic name is invalid: '..' is not allowed".to_owned()),
        (&long, format!("Topic name is invalid: the length of '{long}' is longer than the max allowed length 249")),
        (
            "a b",
            "Topic name is invalid: 'a b' contains one or more characters other than ASCII alphanumerics, '.', '_' and \
             '-'"
                .to_owned(),
        ),
    ] {
        assert_eq!(fixture.create_error(topic(name, 1, 1)), invalid(&text));
    }
    assert!(!fixture.create(topic("a.b", 1, 1)).error.is_failure());
    assert_eq!(fixture.create_error(topic("a_b", 1, 1)), invalid("Topic 'a_b' collides with existing topic: a.b"));
    assert_eq!(
        fixture.create_error(topic("a.b", 1, 1)),
        api(KafkaError::TopicAlreadyExists, "Topic 'a.b' already exists.")
    );
    assert_eq!(
        fixture.create_error(topic("__cluster_metadata", 1, 1)),
        api(KafkaError::InvalidRequest, "Creation of internal topic __cluster_metadata is prohibited.")
    );
}

#[test]
fn invalid_partition_and_replica_counts_are_rejected_with_kafkas_messages() {
    let mut fixture = Fixture::with_brokers(&[1]);
    let factor = "Replication factor must be larger than 0, or -1 to use the default value.";
    let partitions = "Number of partitions was set to an invalid non-positive value.";
    for (n, r, error) in [
        (1, 0, api(KafkaError::InvalidReplicationFactor, factor)),
        (0, -2, api(KafkaError::InvalidReplicationFactor, factor)),
        (0, 1, api(KafkaError::InvalidPartitions, partitions)),
        (-2, 1, api(KafkaError::InvalidPartitions, partitions)),
        (
            1,
            2,
            api(
                KafkaError::InvalidReplicationFactor,
                "Unable to replicate the partition 2 time(s): The target replication factor of 2 cannot be reached because \
                 only 1 broker(s) are registered or some brokers have all their log directories cordoned.",
            ),
        ),
    ] {
        assert_eq!(fixture.create_error(topic("t", n, r)), error);
    }
    let too_many = CreateTopics { topics: vec![topic("t", 10_001, 1)], validate_only: false };
    assert_eq!(
        fixture.submit(Request::CreateTopics(too_many)).unwrap_err(),
        api(KafkaError::PolicyViolation, "Excessively large number of partitions per request.")
    );
    let too_large = CreateTopics { topics: vec![topic("t", 10_000, 1)], validate_only: false };
    assert_eq!(
        fixture.submit(Request::CreateTopics(too_large)).unwrap_err(),
        api(KafkaError::PolicyViolation, "Unable to perform excessively large batch operation.")
    );
}

#[test]
fn without_an_unfenced_broker_nothing_is_placed() {
    let mut fixture = Fixture::empty();
    fixture.submit(Request::RegisterBroker(registration(1, 7))).unwrap();
    assert_eq!(
        fixture.create_error(topic("t", 1, 1)),
        api(
            KafkaError::InvalidReplicationFactor,
            "Unable to replicate the partition 1 time(s): All brokers are currently fenced, or have all their log \
             directories cordoned."
        )
    );
}

#[test]
fn assignments_are_checked_in_kafkas_order() {
    let mut fixture = Fixture::with_brokers(&[1, 2]);
    let assigned = |assignments: &[(i32, &[i32])]| CreatableTopic {
        assignments: assignments.iter().map(|(i, r)| (*i, r.to_vec())).collect(),
        ..topic("t", -1, -1)
    };
    let bad = |text: &str| api(KafkaError::InvalidReplicaAssignment, text);
    for (topic, error) in [
        (
            CreatableTopic { replication_factor: 1, ..assigned(&[(0, &[1])]) },
            api(
                KafkaError::InvalidRequest,
                "A manual partition assignment was specified, but replication factor was not set to -1.",
            ),
        ),
        (
            CreatableTopic { num_partitions: 1, ..assigned(&[(0, &[1])]) },
            api(
                KafkaError::InvalidRequest,
                "A manual partition assignment was specified, but numPartitions was not set to -1.",
            ),
        ),
        (assigned(&[(0, &[1]), (0, &[1])]), bad("Found multiple manual partition assignments for partition 0")),
        (assigned(&[(0, &[])]), bad("The manual partition assignment includes an empty replica list.")),
        (
            assigned(&[(0, &[3])]),
            bad("The manual partition assignment includes broker 3, but no such broker is registered."),
        ),
        (assigned(&[(0, &[1, 1])]), bad("The manual partition assignment includes the broker 1 more than once.")),
        (
            assigned(&[(0, &[1]), (1, &[1, 2])]),
            bad(
                "The manual partition assignment includes a partition with 2 replica(s), but this is not consistent with \
                 previous partitions, which have 1 replica(s).",
            ),
        ),
        (assigned(&[(1, &[1])]), bad("partitions should be a consecutive 0-based integer sequence")),
    ] {
        assert_eq!(fixture.create_error(topic), error);
    }
    let result = fixture.create(assigned(&[(1, &[2, 1]), (0, &[1, 2])]));
    assert_eq!((result.error, result.num_partitions, result.replication_factor), (ApiError::NONE, 2, 2));
    assert_eq!(fixture.image().topic("t").unwrap().partition(1).unwrap().leader, 2);
}

#[test]
fn configurations_of_a_new_topic_are_checked_and_kept() {
    let mut fixture = Fixture::with_brokers(&[1]);
    let with = |configs: &[(&str, Option<&str>)]| CreatableTopic {
        configs: configs.iter().map(|(k, v)| ((*k).to_owned(), v.map(str::to_owned))).collect(),
        ..topic("t", 1, 1)
    };
    assert_eq!(
        fixture.create_error(with(&[("retention.ms", None), ("x", None)])),
        api(KafkaError::InvalidConfig, "Null value not supported for topic configs: retention.ms,x")
    );
    assert_eq!(
        fixture.create_error(with(&[("nope", Some("1"))])),
        api(KafkaError::InvalidConfig, "Unknown topic config name: nope")
    );
    let bad = fixture.create_error(with(&[("retention.ms", Some("x"))]));
    assert_eq!(bad.error, KafkaError::InvalidConfig);
    assert_eq!(
        bad.message.as_deref(),
        Some("Invalid value x for configuration retention.ms: Not a number of type LONG")
    );
    assert!(!fixture.create(with(&[("retention.ms", Some("5"))])).error.is_failure());
    assert_eq!(fixture.image().config(&ConfigResource::topic("t"), "retention.ms"), Some("5"));
}

#[test]
fn validate_only_checks_and_keeps_nothing() {
    let mut fixture = Fixture::with_brokers(&[1]);
    let before = fixture.image().clone();
    let request = CreateTopics { topics: vec![topic("t", 1, 1), topic("", 1, 1)], validate_only: true };
    let Response::CreateTopics(results) = fixture.submit(Request::CreateTopics(request)).unwrap() else { panic!() };
    assert_eq!(results.len(), 2);
    assert!(!results[0].error.is_failure() && results[1].error.is_failure());
    assert_eq!(*fixture.image(), before);
}

#[test]
fn duplicate_topic_name_is_rejected_once_and_other_topics_are_created() {
    let mut fixture = Fixture::with_brokers(&[1]);
    let request =
        CreateTopics { topics: vec![topic("a", 1, 1), topic("b", 1, 1), topic("a", 2, 1)], validate_only: false };
    let Response::CreateTopics(results) = fixture.submit(Request::CreateTopics(request)).unwrap() else { panic!() };
    let names: Vec<_> = results.iter().map(|r| (r.name.as_str(), r.error.error)).collect();
    assert_eq!(names, [("b", KafkaError::None), ("a", KafkaError::InvalidRequest)]);
    assert_eq!(results[1].error.message.as_deref(), Some("Duplicate topic name."));
}

#[test]
fn topics_are_deleted_by_name_and_by_id() {
    let mut fixture = Fixture::with_brokers(&[1]);
    let a = fixture.create(topic("a", 1, 1)).topic_id;
    let b = fixture.create(topic("b", 1, 1)).topic_id;
    let unknown = Uuid::from_u128(0x99);
    let by_name = |n: &str| (Some(n.to_owned()), ZERO_UUID);
    let request = DeleteTopics {
        deleted_by: None,
        readable: Vec::new(),
        topics: vec![
            by_name("a"),
            (None, b),
            by_name("none"),
            (None, unknown),
            (None, ZERO_UUID),
            (Some("x".into()), unknown),
            by_name("twice"),
            by_name("twice"),
        ],
    };
    let Response::DeleteTopics(results) = fixture.submit(Request::DeleteTopics(request)).unwrap() else { panic!() };
    let find = |name: Option<&str>, id: Uuid| {
        results.iter().find(|r| r.name.as_deref() == name && r.topic_id == id).unwrap().error.clone()
    };
    assert_eq!(find(Some("a"), a), ApiError::NONE);
    assert_eq!(find(Some("b"), b), ApiError::NONE);
    assert_eq!(
        find(Some("none"), ZERO_UUID),
        api(KafkaError::UnknownTopicOrPartition, "This server does not host this topic-partition.")
    );
    assert_eq!(find(None, unknown), api(KafkaError::UnknownTopicId, "This server does not host this topic ID."));
    assert_eq!(find(None, ZERO_UUID), api(KafkaError::InvalidRequest, "Neither topic name nor id were specified."));
    assert_eq!(
        find(Some("x"), unknown),
        api(KafkaError::InvalidRequest, "You may not specify both topic name and topic id.")
    );
    assert_eq!(find(Some("twice"), ZERO_UUID), api(KafkaError::InvalidRequest, "Duplicate topic name."));
    assert_eq!(results.len(), 7);
    assert_eq!(fixture.image().topic_count(), 0);
}

#[test]
fn delete_topic_enable_is_read_from_the_active_controller() {
    let mut fixture = Fixture::with_brokers(&[1]);
    fixture.create(topic("a", 1, 1));
    let mut config = config();
    let settings = Settings::from_pairs([
        ("process.roles", "controller"),
        ("node.id", "1"),
        ("controller.quorum.voters", "1@localhost:9093"),
        ("listeners", "CONTROLLER://localhost:9093"),
        ("controller.listener.names", "CONTROLLER"),
        ("delete.topic.enable", "false"),
    ]);
    config.configs = ConfigSchema::of(&BrokerConfig::new(settings).unwrap());
    fixture.controller = Controller::new(config);
    let request = DeleteTopics { deleted_by: None, readable: Vec::new(), topics: vec![(Some("a".into()), ZERO_UUID)] };
    assert_eq!(fixture.submit(Request::DeleteTopics(request)), Err(ApiError::bare(KafkaError::TopicDeletionDisabled)));
    assert_eq!(fixture.image().topic_count(), 1);
}

#[test]
fn a_topic_given_by_name_and_by_id_is_not_deleted() {
    let mut fixture = Fixture::with_brokers(&[1]);
    let id = fixture.create(topic("a", 1, 1)).topic_id;
    let request = DeleteTopics {
        deleted_by: None,
        readable: Vec::new(),
        topics: vec![(Some("a".into()), ZERO_UUID), (None, id)],
    };
    let Response::DeleteTopics(results) = fixture.submit(Request::DeleteTopics(request)).unwrap() else { panic!() };
    assert_eq!(results.len(), 1);
    assert_eq!(
        results[0].error,
        api(KafkaError::InvalidRequest, "The provided topic name maps to an ID that was already supplied.")
    );
    assert_eq!(fixture.image().topic_count(), 1);
}

#[test]
fn create_partitions_adds_partitions_or_returns_kafkas_messages() {
    let mut fixture = Fixture::with_brokers(&[1]);
    fixture.create(topic("t", 2, 1));
    let mut add = |name: &str, count: i32, assignments: Option<Vec<Vec<i32>>>| {
        let topics = vec![CreatePartitionsTopic { name: name.into(), count, assignments }];
        let request = CreatePartitions { topics, validate_only: false };
        let Response::CreatePartitions(mut r) = fixture.submit(Request::CreatePartitions(request)).unwrap() else {
            panic!()
        };
        r.remove(0).1
    };
    assert_eq!(add("none", 3, None), ApiError::bare(KafkaError::UnknownTopicOrPartition));
    assert_eq!(add("t", 2, None), api(KafkaError::InvalidPartitions, "Topic already has 2 partition(s)."));
    assert_eq!(
        add("t", 1, None),
        api(KafkaError::InvalidPartitions, "The topic t currently has 2 partition(s); 1 would not be an increase.")
    );
    assert_eq!(
        add("t", 4, Some(vec![vec![1]])),
        api(
            KafkaError::InvalidReplicaAssignment,
            "Attempted to add 2 additional partition(s), but only 1 assignment(s) were specified."
        )
    );
    assert_eq!(
        add("t", 3, Some(vec![vec![9]])),
        api(
            KafkaError::InvalidReplicaAssignment,
            "The manual partition assignment includes broker 9, but no such broker is registered."
        )
    );
    assert_eq!(add("t", 3, Some(vec![vec![1]])), ApiError::NONE);
    assert_eq!(add("t", 5, None), ApiError::NONE);
    let topics = vec![CreatePartitionsTopic { name: "t".into(), count: i32::MAX, assignments: None }];
    let rejected = fixture.submit(Request::CreatePartitions(CreatePartitions { topics, validate_only: false }));
    assert_eq!(rejected.unwrap_err().error, KafkaError::PolicyViolation);
    assert_eq!(fixture.image().topic("t").unwrap().partition_count(), 5);
}
