//! SCRAM credentials: set, described, removed, and still there after a restart.

use crate::harness::client::Client;
use crate::harness::fixture::*;
use bytes::Bytes;
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::describe_user_scram_credentials_request::UserName;
use kafka_protocol::messages::*;

const SHA_256: i8 = 1;
const SHA_512: i8 = 2;

fn upsertion(user: &str, mechanism: i8, iterations: i32) -> ScramCredentialUpsertion {
    ScramCredentialUpsertion::default()
        .with_name(s(user))
        .with_mechanism(mechanism)
        .with_iterations(iterations)
        .with_salt(Bytes::from_static(b"salt"))
        .with_salted_password(Bytes::from_static(b"salted password"))
}

fn deletion(user: &str, mechanism: i8) -> ScramCredentialDeletion {
    ScramCredentialDeletion::default().with_name(s(user)).with_mechanism(mechanism)
}

/// Alters credentials, and returns (user, error code, message), sorted by user.
fn alter(
    client: &mut Client,
    deletions: Vec<ScramCredentialDeletion>,
    upsertions: Vec<ScramCredentialUpsertion>,
) -> Vec<(String, i16, String)> {
    let request = AlterUserScramCredentialsRequest::default().with_deletions(deletions).with_upsertions(upsertions);
    let result = |r: alter_user_scram_credentials_response::AlterUserScramCredentialsResult| {
        (r.user.to_string(), r.error_code, r.error_message.map(|text| text.to_string()).unwrap_or_default())
    };
    let mut results: Vec<_> = client.call(&request, 0).results.into_iter().map(result).collect();
    results.sort();
    results
}

/// Returns each user's error code and (mechanism, iterations) pairs, sorted by user. An empty list asks for all users.
fn describe(client: &mut Client, users: &[&str]) -> Vec<(String, i16, Vec<(i8, i32)>)> {
    let users = users.iter().map(|user| UserName::default().with_name(s(user))).collect();
    let response = client.call(&DescribeUserScramCredentialsRequest::default().with_users(Some(users)), 0);
    assert_eq!((response.error_code, response.error_message.as_deref()), (0, Some("")));
    let mut results: Vec<_> = response
        .results
        .into_iter()
        .map(|r| {
            let mut infos: Vec<_> = r.credential_infos.iter().map(|info| (info.mechanism, info.iterations)).collect();
            infos.sort_unstable();
            assert_eq!(r.error_code == 0, r.error_message.as_deref() == Some(""));
            (r.user.to_string(), r.error_code, infos)
        })
        .collect();
    results.sort();
    results
}

fn of(user: &str, known: &[(i8, i32)]) -> (String, i16, Vec<(i8, i32)>) {
    (user.to_owned(), 0, known.to_vec())
}

fn done(user: &str) -> (String, i16, String) {
    (user.to_owned(), 0, String::new())
}

fn outcome(user: &str, code: i16, text: &str) -> (String, i16, String) {
    (user.to_owned(), code, text.to_owned())
}

#[test]
fn credentials_are_set_changed_and_removed() {
    let broker = Broker::with(&[]);
    let mut client = broker.connect();
    let (ann, bob) = (&unique("ann"), &unique("bob"));
    let set = vec![upsertion(ann, SHA_256, 4096), upsertion(bob, SHA_512, 16384)];
    assert_eq!(alter(&mut client, vec![], set), [done(ann), done(bob)]);
    assert_eq!(alter(&mut client, vec![], vec![upsertion(ann, SHA_512, 5000)]), [done(ann)]);
    assert_eq!(describe(&mut client, &[ann]), [of(ann, &[(SHA_256, 4096), (SHA_512, 5000)])]);
    assert_eq!(alter(&mut client, vec![], vec![upsertion(ann, SHA_512, 6000)]), [done(ann)]);
    let everybody = describe(&mut client, &[]);
    assert!(everybody.contains(&of(ann, &[(SHA_256, 4096), (SHA_512, 6000)])), "{everybody:?}");
    assert!(everybody.contains(&of(bob, &[(SHA_512, 16384)])), "{everybody:?}");
    let gone = vec![deletion(ann, SHA_256), deletion(bob, SHA_512)];
    assert_eq!(alter(&mut client, gone, vec![]), [done(ann), done(bob)]);
    assert_eq!(describe(&mut client, &[ann, bob]), [of(ann, &[(SHA_512, 6000)]), (bob.clone(), 91, vec![])]);
    assert_eq!(describe(&mut client, &[ann, ann]), [(ann.clone(), 92, vec![])]);
    let mut controller = broker.connect_to_controller();
    assert_eq!(alter(&mut controller, vec![deletion(ann, SHA_512)], vec![]), [done(ann)]);
    assert_eq!(describe(&mut client, &[ann]), [(ann.clone(), 91, vec![])]);
    // Kafka's controller advertises DescribeUserScramCredentials, but fails it with UNKNOWN_SERVER_ERROR.
    let users = vec![UserName::default().with_name(s(ann))];
    let rejected = controller.call(&DescribeUserScramCredentialsRequest::default().with_users(Some(users)), 0);
    let results: Vec<_> = rejected.results.iter().map(|r| (r.user.as_str(), r.error_code)).collect();
    assert_eq!((rejected.error_code, results), (-1, vec![("", -1)]));
}

#[test]
fn an_error_for_one_user_does_not_affect_another() {
    let broker = Broker::with(&[]);
    let mut client = broker.connect();
    let good = &unique("good");
    let wrong = vec![
        upsertion("", SHA_256, 4096),
        upsertion("few", SHA_256, 4095),
        upsertion(good, SHA_256, 4096),
        upsertion("many", SHA_512, 16385),
        upsertion("none", SHA_256, 4096).with_salted_password(Bytes::new()),
        upsertion("odd", 3, 4096),
        upsertion("twice", SHA_256, 4096),
        upsertion("twice", SHA_512, 4096),
    ];
    let twice = "A user credential cannot be altered twice in the same request";
    let expected = [
        outcome("", 93, "Username must not be empty"),
        outcome("few", 93, "Too few iterations"),
        done(good),
        outcome("many", 93, "Too many iterations"),
        outcome("none", -1, ""),
        outcome("odd", 33, "Unknown SCRAM mechanism"),
        outcome("twice", 92, twice),
    ];
    assert_eq!(alter(&mut client, vec![], wrong), expected);
    assert_eq!(describe(&mut client, &[good, "twice"]), [of(good, &[(SHA_256, 4096)]), ("twice".into(), 91, vec![])]);
    let missing = "Attempt to delete a user credential that does not exist";
    assert_eq!(alter(&mut client, vec![deletion(good, SHA_512)], vec![]), [outcome(good, 91, missing)]);
    let both = alter(&mut client, vec![deletion(good, SHA_256)], vec![upsertion(good, SHA_256, 5000)]);
    assert_eq!(both, [outcome(good, 92, twice)]);
    assert_eq!(describe(&mut client, &[good]), [of(good, &[(SHA_256, 4096)])]);
    // Only the first error for each user is returned.
    let faults = alter(&mut client, vec![deletion(good, SHA_512)], vec![upsertion(good, SHA_256, 5000)]);
    assert_eq!(faults, [outcome(good, 91, missing)]);
    assert_eq!(alter(&mut client, vec![], vec![]), []);
    assert_eq!(alter(&mut client, vec![deletion(good, SHA_256)], vec![]), [done(good)]);
}

#[test]
fn credentials_are_kept_by_snapshots_and_by_the_log() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::on(dir.path(), &["metadata.log.max.record.bytes.between.snapshots=1"]);
    let mut client = broker.connect();
    let set = vec![upsertion("ann", SHA_256, 4096), upsertion("bob", SHA_512, 8192), upsertion("eve", SHA_256, 4096)];
    assert_eq!(alter(&mut client, vec![], set).len(), 3);
    assert_eq!(alter(&mut client, vec![deletion("eve", SHA_256)], vec![]), [done("eve")]);
    let kept = [of("ann", &[(SHA_256, 4096)]), of("bob", &[(SHA_512, 8192)])];
    assert_eq!(describe(&mut client, &[]), kept);
    let record = |broker: &Broker| {
        let image = broker.node().unwrap().node().metadata.image();
        (**image.scram_credential(SHA_512, "bob").unwrap()).clone()
    };
    let before = record(&broker);
    assert_eq!((&before.salt[..], before.stored_key.len(), before.server_key.len()), (&b"salt"[..], 64, 64));
    drop(client);
    broker.stop();
    let broker = Broker::on(dir.path(), &[]);
    let mut client = broker.connect();
    assert_eq!(describe(&mut client, &[]), kept);
    assert_eq!(record(&broker), before);
    assert_eq!(alter(&mut client, vec![deletion("ann", SHA_256)], vec![]), [done("ann")]);
    let crashed = crashed_copy(dir.path());
    drop(client);
    broker.stop();
    let broker = Broker::on(crashed.path(), &[]);
    assert_eq!(describe(&mut broker.connect(), &[]), kept[1..]);
    assert_eq!(record(&broker), before);
}

#[test]
fn authenticating_on_a_listener_without_sasl_returns_an_error() {
    let broker = Broker::start();
    let mut client = broker.connect();
    for version in 0..=1 {
        let returned = client.call(&SaslHandshakeRequest::default().with_mechanism(s("PLAIN")), version);
        assert_eq!((returned.error_code, returned.mechanisms.len()), (34, 0));
    }
    for version in 0..=2 {
        let returned = client.call(&SaslAuthenticateRequest::default(), version);
        assert_eq!(returned.error_code, 34);
        assert_eq!(
            returned.error_message.unwrap().as_str(),
            "SaslAuthenticate request received after successful authentication"
        );
    }
}
