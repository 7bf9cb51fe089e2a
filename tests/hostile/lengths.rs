//! Every length of every version of every advertised API, with hostile values.
//!
//! The request audit (`audit_request`), whose own tests compare it with the decoders, says which bodies cannot be
//! decoded: those must close the connection without a response. The others must get a response, or be rejected like a
//! Produce without acknowledgement or an ACL with the code UNKNOWN.

use super::child::Node;
use super::samples::sample;
use super::{Attacker, Outcome, size};
use crate::harness::fixture::Broker;
use kafka_protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};
use kafka_protocol::protocol::Decodable;
use ottla_base::rng::Rng;
use ottla_broker::apis::APIS;
use ottla_protocol::api::Listener;
use ottla_protocol::audit::{LengthField, LengthKind, audit_request, length_fields};
use ottla_seed_runner::is_full_size;
use ottla_server::request::context::Api;

/// Encodings of hostile values for a field; `remaining` bytes follow it.
fn lies(field: &LengthField, remaining: usize) -> Vec<Vec<u8>> {
    let remaining = remaining as u32;
    match field.kind {
        LengthKind::ClassicI16 => [-2, -1, 0, remaining.wrapping_add(1) as i16, i16::MAX, i16::MIN]
            .iter()
            .map(|n| n.to_be_bytes().to_vec())
            .collect(),
        LengthKind::ClassicI32 => [-2, -1, 0, remaining as i32 + 1, i32::MAX, i32::MAX - 1, 1 << 20, i32::MIN]
            .iter()
            .map(|n| n.to_be_bytes().to_vec())
            .collect(),
        LengthKind::Compact | LengthKind::TagCount | LengthKind::TagSize => {
            let values = [0, 1, remaining + 1, remaining + 2, 1 << 20, i32::MAX as u32, 1 << 31, u32::MAX];
            let mut all: Vec<Vec<u8>> = values.iter().map(|n| uvarint(*n)).collect();
            // Overlong zero, 33 to 35 bits, six bytes, ten bytes, no end.
            all.push(vec![0x80, 0x80, 0x80, 0x80, 0]);
            all.push(vec![0xff, 0xff, 0xff, 0xff, 0x1f]);
            all.push(vec![0xff, 0xff, 0xff, 0xff, 0x7f]);
            all.push(vec![0x80, 0x80, 0x80, 0x80, 0x80, 1]);
            all.push(vec![0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1]);
            all.push(vec![0xff; 12]);
            all
        }
    }
}

fn uvarint(mut n: u32) -> Vec<u8> {
    let mut out = Vec::new();
    while n >= 0x80 {
        out.push(n as u8 | 0x80);
        n >>= 7;
    }
    out.push(n as u8);
    out
}

/// `body` must have passed the audit.
fn has_unknown_acl_code(key: i16, version: i16, mut body: &[u8]) -> bool {
    let codes = match key {
        29 => {
            let it = DescribeAclsRequest::decode(&mut body, version).unwrap();
            vec![[it.resource_type_filter, it.pattern_type_filter, it.operation, it.permission_type]]
        }
        30 => {
            let all = CreateAclsRequest::decode(&mut body, version).unwrap().creations.into_iter();
            all.map(|it| [it.resource_type, it.resource_pattern_type, it.operation, it.permission_type]).collect()
        }
        31 => {
            let all = DeleteAclsRequest::decode(&mut body, version).unwrap().filters.into_iter();
            all.map(|it| [it.resource_type_filter, it.pattern_type_filter, it.operation, it.permission_type]).collect()
        }
        _ => Vec::new(),
    };
    codes.as_flattened().contains(&0)
}

/// Counts the outcomes of requests with invalid lengths.
#[derive(Debug, Default)]
struct Outcomes {
    closed: usize,
    responded: usize,
    silent: usize,
}

/// Sends each hostile value of each length of some bodies of an API.
///
/// The gate does that for the first body of the newest version. Each other length gets one of the values.
fn lie_about(attacker: &mut Attacker, api: &Api, version: i16, seeds: usize, outcomes: &mut Outcomes) {
    let mut rng = Rng::from_seed((api.key as u64) << 16 | version as u64);
    for seed in 0..seeds as u64 {
        let gets_all = is_full_size() || (version, seed) == (api.max, 0);
        let body = sample(api.key, version, seed);
        for field in length_fields(api.key, version, &body).unwrap() {
            let end = field.offset + field.width;
            let mut lies = lies(&field, body.len() - end);
            if !gets_all {
                lies = vec![lies.swap_remove(rng.below(lies.len() as u64) as usize)];
            }
            for lie in lies {
                let bad = [&body[..field.offset], &lie, &body[end..]].concat();
                let outcome = attacker.ask(api.key, version, &bad);
                let what = || format!("{api:?} v{version}: {field:?} says {lie:02x?} in {body:02x?}: {outcome:?}");
                match (audit_request(api.key, version, &bad), &outcome) {
                    (_, Outcome::Closed) => outcomes.closed += 1,
                    (Ok(_), Outcome::Responded(_)) => outcomes.responded += 1,
                    // A successful Produce with acks=0 gets no response.
                    (Ok(_), Outcome::Silent) if api.key == 0 => outcomes.silent += 1,
                    _ => panic!("{}", what()),
                }
                let may_close = audit_request(api.key, version, &bad).is_err()
                    || api.key == 0
                    || has_unknown_acl_code(api.key, version, &bad);
                assert!(may_close || outcome != Outcome::Closed, "{}", what());
            }
        }
    }
}

#[test]
fn every_length_that_lies_is_rejected_or_gets_a_response_and_the_node_serves_on() {
    let mut node = Node::start(&[]);
    let mut attacker = Attacker::new(node.address);
    let mut outcomes = Outcomes::default();
    for api in APIS.iter().filter(|api| api.is_served_on(Listener::Broker)) {
        for version in api.min..=api.max {
            lie_about(&mut attacker, api, version, size(6, 100), &mut outcomes);
            node.check(&format!("{} v{version}", api.name));
        }
    }
    println!("{outcomes:?}");
    assert!(outcomes.closed > size(8_000, 40_000) && outcomes.responded > size(1_000, 5_000), "{outcomes:?}");
    node.stop();
}

#[test]
fn the_controller_listener_survives_invalid_lengths() {
    let broker = Broker::with(&[]);
    let mut attacker = Attacker::new(broker.controller_address());
    let mut outcomes = Outcomes::default();
    for api in APIS.iter().filter(|api| api.is_served_on(Listener::Controller)) {
        for version in api.min..=api.max {
            lie_about(&mut attacker, api, version, size(2, 100), &mut outcomes);
        }
    }
    assert!(outcomes.closed > 2_000 && outcomes.responded > 200, "{outcomes:?}");
    super::probe(broker.address);
}

#[test]
fn a_truncated_body_closes_the_connection_and_trailing_bytes_are_ignored() {
    let mut node = Node::start(&[]);
    let mut attacker = Attacker::new(node.address);
    for api in APIS.iter().filter(|api| api.is_served_on(Listener::Broker)) {
        for version in api.min..=api.max {
            let body = sample(api.key, version, 7);
            let step = if is_full_size() { 1 } else { body.len().div_ceil(6).max(1) };
            for end in (0..body.len()).step_by(step) {
                let outcome = attacker.ask(api.key, version, &body[..end]);
                assert_eq!(outcome, Outcome::Closed, "{} v{version} cut at {end}: {body:02x?}", api.name);
            }
            let intact = attacker.ask(api.key, version, &body);
            let longer = attacker.ask(api.key, version, &[&body[..], &[0xff; 100]].concat());
            assert_eq!(
                std::mem::discriminant(&intact),
                std::mem::discriminant(&longer),
                "{} v{version}: {body:02x?}",
                api.name
            );
        }
        node.check(api.name);
    }
    node.stop();
}

#[test]
fn invalid_lengths_in_headers_do_no_harm() {
    let mut node = Node::start(&[]);
    let mut attacker = Attacker::new(node.address);
    let probe = crate::harness::client::frame(18, 0, 2, &[]);
    let mut ask = |header: &[u8], body: &[u8]| {
        let len = (header.len() + body.len()) as i32;
        let bytes = [&len.to_be_bytes()[..], header, body, &probe].concat();
        attacker.outcome(&bytes, 1)
    };
    // Metadata v1 and v12; an empty list of topics.
    let classic = |length: i16| [&[0, 3, 0, 1, 0, 0, 0, 1][..], &length.to_be_bytes()].concat();
    for length in [-2, -1, i16::MIN] {
        assert!(matches!(ask(&classic(length), &[0; 4]), Outcome::Responded(_)), "{length} is null");
    }
    for length in [1, 4, 5, i16::MAX] {
        assert_eq!(ask(&classic(length), &[0; 4]), Outcome::Closed, "client id of {length}");
    }
    let v12 = [0, 3, 0, 12, 0, 0, 0, 1, 0xff, 0xff];
    let body = [1, 0, 0, 0];
    for (tags, is_read) in [
        (vec![0], true),
        (vec![1, 0, 0], true),
        (vec![2, 9, 1, 7, 3, 0], true),
        (vec![2, 9, 0, 9, 0], true),
        (vec![0x80, 0x80, 0x80, 0x80, 0], true),
        (vec![1, 9, 200], false),
        (vec![9], false),
        (vec![0xff, 0xff, 0xff, 0xff, 0x0f], false),
        (vec![0xff, 0xff, 0xff, 0xff, 0xff, 1], false),
        (vec![1, 9, 0xff, 0xff, 0xff, 0xff, 0x0f], false),
        (vec![1, 9, 0xff, 0xff, 0xff, 0xff, 0x7f], false),
    ] {
        let outcome = ask(&[&v12[..], &tags].concat(), &body);
        assert_eq!(matches!(outcome, Outcome::Responded(_)), is_read, "{tags:02x?}: {outcome:?}");
    }
    node.check("headers");
    node.stop();
}
