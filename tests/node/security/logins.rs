//! What a connection may do before, during and after its login.

use super::*;
use ottla_broker::apis::APIS;
use std::io::Write;
use std::time::Duration;

#[test]
fn nothing_but_one_api_versions_is_served_before_the_login() {
    with_guarded(&["allow.everyone.if.no.acl.found=true"], |broker, _| {
        for api in APIS.iter().filter(|api| ![17, 18].contains(&api.key)) {
            for has_shaken_hands in [false, true].into_iter().filter(|has| !has || ![10, 36].contains(&api.key)) {
                let mut client = broker.connect();
                if has_shaken_hands {
                    handshake(&mut client, "PLAIN", 1);
                }
                // Most APIs accept nulls and empty lists as a valid request.
                client.send_body(api.key, api.min, &[0; 64]);
                assert!(client.is_closed(), "{api:?}");
            }
        }
        let mut client = broker.connect();
        assert_eq!(client.call(&ApiVersionsRequest::default(), 0).error_code, 0);
        client.send(&ApiVersionsRequest::default(), 0);
        assert!(client.is_closed());
        assert!(!is_served(&mut broker.connect()) && is_served(&mut connect_as(broker, "alice")));
    });
}

#[test]
fn a_malformed_sasl_extension_is_rejected() {
    const SASL_AUTHENTICATION_FAILED: i16 = 58;
    let broker = Broker::with(SETTINGS);
    for (name, expected) in [("traceId", 0), ("trace_id", SASL_AUTHENTICATION_FAILED)] {
        let options = format!("unsecuredLoginStringClaim_sub=alice unsecuredLoginExtension_{name}=x");
        assert_eq!(log_in(&mut broker.connect(), "OAUTHBEARER", &options).error_code, expected);
    }
}

#[test]
fn a_request_in_the_middle_of_a_login_gets_an_error_and_ends_it() {
    with_guarded(&[], |broker, _| {
        let requests: [fn(&mut Client) -> i16; 5] = [
            |client| client.call(&ApiVersionsRequest::default(), 0).error_code,
            |client| client.call(&ApiVersionsRequest::default(), 3).error_code,
            |client| handshake(client, "PLAIN", 1).error_code,
            |client| client.call(&FindCoordinatorRequest::default().with_key(s("g")), 0).error_code,
            |client| {
                let request = FindCoordinatorRequest::default().with_coordinator_keys(vec![s("g")]);
                client.call(&request, 4).coordinators[0].error_code
            },
        ];
        for request in requests {
            let mut client = broker.connect();
            handshake(&mut client, "PLAIN", 1);
            assert_eq!((request(&mut client), client.is_closed()), (34, true));
        }
    });
}

#[test]
fn logins_are_counted_by_listener() {
    let (dir, address) = (tempfile::tempdir().unwrap(), reserved_address());
    let mut options = Broker::options(dir.path(), &[SETTINGS, &["connections.max.reauth.ms=3600000"]].concat());
    options.admin_listener = Some(address.to_string());
    let broker = Broker::of(options);
    assert_eq!(plain(&mut connect_as(&broker, "alice"), "alice").error_code, 0);
    assert_eq!(plain(&mut connect_as(&broker, "alice"), "bob").error_code, 58);
    assert_eq!(plain(&mut broker.connect(), "nobody").error_code, 58);
    // The node's own logins count too, so the number of successful ones is not checked.
    for (name, count) in [
        ("successful_authentication", ""),
        ("successful_reauthentication", "1"),
        ("failed_reauthentication", "1"),
        ("failed_authentication", "1"),
    ] {
        let line = format!("kafka_server_socket_server_metrics_{name}_total{{listener=\"PLAINTEXT\"}} {count}");
        wait_for(&line, || crate::node::admin_listener::get(address, "/metrics").contains(&line));
    }
}

#[test]
fn a_failed_login_closes_the_connection_despite_pipelined_requests() {
    with_guarded(&[], |broker, _| {
        let mut client = broker.connect();
        let rejected = handshake(&mut client, "GSSAPI", 1);
        assert_eq!((rejected.error_code, rejected.mechanisms.len(), client.is_closed()), (33, 3, true));
        let mut client = broker.connect();
        handshake(&mut client, "PLAIN", 1);
        let try_with = |password: &str| {
            let request = SaslAuthenticateRequest::default().with_auth_bytes(format!("\0admin\0{password}").into());
            let mut body = Vec::new();
            kafka_protocol::protocol::Encodable::encode(&request, &mut body, 1).unwrap();
            crate::harness::client::frame(36, 1, 1, &body)
        };
        client.stream().write_all(&[try_with("wrong"), try_with("admin")].concat()).unwrap();
        assert_eq!(client.receive::<SaslAuthenticateRequest>(1).error_code, 58);
        assert!(client.is_closed());
    });
}

#[test]
fn after_a_handshake_of_version_0_messages_have_no_kafka_header() {
    with_guarded(&[], |broker, _| {
        for (password, is_right) in [("alice", true), ("bob", false)] {
            let mut client = broker.connect();
            assert_eq!(handshake(&mut client, "PLAIN", 0).error_code, 0);
            client.send_frame(format!("\0alice\0{password}").as_bytes());
            assert_eq!(!client.is_closed() && is_served(&mut client), is_right);
        }
    });
}

#[test]
fn a_frame_above_the_limit_of_logins_is_accepted_only_afterwards() {
    with_guarded(&["sasl.server.max.receive.size=1000"], |broker, _| {
        let mut client = broker.connect();
        client.stream().write_all(&1001_i32.to_be_bytes()).unwrap();
        assert!(client.is_closed());
        let mut admin = connect_as(broker, "admin");
        create(&mut admin, "t", 1, &[]);
        assert_eq!(produce(&mut admin, "t", batch(&[&"x".repeat(100_000)])).error_code, 0);
    });
}

#[test]
fn a_session_ends_unless_the_same_user_logs_in_again_in_the_same_way() {
    with_guarded(&["connections.max.reauth.ms=3600000"], |broker, clock| {
        let mut clients = [(); 5].map(|()| connect_as(broker, "alice"));
        let [late, again, other_user, other_way, meanwhile] = &mut clients;
        handshake(meanwhile, "PLAIN", 1);
        assert!(!is_served(meanwhile) && is_served(late));
        clock.advance(Duration::from_secs(3600));
        assert!(!is_served(late));
        assert_eq!(plain(again, "alice").session_lifetime_ms, 3_600_000);
        assert!(is_served(again));
        let rejected = plain(other_user, "admin");
        assert!(rejected.error_message.unwrap().starts_with("Cannot change principals") && other_user.is_closed());
        let rejected = log_in(other_way, "OAUTHBEARER", "unsecuredLoginStringClaim_sub=alice");
        assert!(
            rejected.error_message.unwrap().contains("not supported for re-authentication") && other_way.is_closed()
        );
    });
}

#[test]
fn a_session_ends_with_its_token() {
    with_guarded(&[], |broker, clock| {
        let (mut client, options) =
            (broker.connect(), "unsecuredLoginStringClaim_sub=alice unsecuredLoginLifetimeSeconds=3600");
        assert!((1..=3_601_000).contains(&log_in(&mut client, "OAUTHBEARER", options).session_lifetime_ms));
        assert!(is_served(&mut client));
        clock.advance(Duration::from_secs(7200));
        assert!(!is_served(&mut client));
        assert_eq!(
            log_in(&mut broker.connect(), "OAUTHBEARER", options).error_message.unwrap().as_str(),
            r#"{"status":"invalid_token"}"#
        );
    });
}

#[test]
fn a_client_that_does_not_log_in_within_a_minute_is_disconnected() {
    with_guarded(&[], |broker, clock| {
        let (mut slow, mut known) = (broker.connect(), connect_as(broker, "alice"));
        handshake(&mut slow, "PLAIN", 1);
        crate::node::clock::advance_until_heard(clock, &mut slow);
        assert!(slow.is_closed() && is_served(&mut known));
    });
}
