//! Compares the ACL indexes with a scan of all entries. `tests/node/security/oracle.rs` compares with Kafka's authorizer.

use super::host::{Hosts, java_text};
use super::*;
use crate::{Changes, MetadataImage};
use ottla_base::ids::Uuid;
use ottla_base::rng::Rng;
use ottla_record::generated::metadata::{MetadataRecord, RemoveAccessControlEntryRecord};
use std::net::IpAddr;
use std::sync::Arc;

fn pick<T: Copy>(rng: &mut Rng, from: &[T]) -> T {
    from[rng.below(from.len() as u64) as usize]
}

fn name(rng: &mut Rng) -> String {
    (0..=rng.below(3)).map(|_| pick(rng, &['a', 'b', '*', 'ä', 'ö'])).collect()
}

#[test]
fn decisions_match_a_full_scan_as_acls_are_added_and_removed() {
    let (rng, alice, address) = (&mut Rng::from_seed(7), Principal::user("alice"), IpAddr::from([10, 0, 0, 1]));
    let (mut image, mut authorizer) = (MetadataImage::empty(), Authorizer::new([], true));
    let mut outcomes = [0, 0];
    for _ in 0..3000 {
        let id = Uuid::from_u128(rng.below(24).into());
        let record = AccessControlEntryRecord {
            id,
            resource_type: ResourceType::Topic.code(),
            resource_name: name(rng),
            pattern_type: pick(rng, &[PatternType::Literal, PatternType::Prefixed]).code(),
            principal: pick(rng, &["User:alice", "User:bob", "User:*"]).into(),
            host: WILDCARD.into(),
            operation: Operation::Read.code(),
            permission_type: pick(rng, &[Permission::Allow, Permission::Deny]).code(),
        };
        if rng.one_in(2) {
            image.acls.remove(&id)
        } else {
            image.acls.insert(id, Arc::new(record))
        };
        authorizer.follow(&image);
        let asked = name(rng);
        let filter = Filter { name: Some(asked.clone()), pattern_type: PatternType::Match, ..Filter::ANY };
        let mut matching: Vec<_> =
            image.acls().map(|record| Acl::of(record)).filter(|acl| filter.matches(acl)).collect();
        if asked.starts_with(WILDCARD) {
            // In Kafka's authorizer, the wildcard does not match a longer name that begins with `*`.
            matching.retain(|acl| acl.pattern_type == PatternType::Prefixed || acl.name == asked);
        }
        let has = |permission| matching.iter().any(|acl| acl.principal != "User:bob" && acl.permission == permission);
        let expected = matching.is_empty() || has(Permission::Allow) && !has(Permission::Deny);
        let rule = authorizer.decide(&alice, address, Operation::Read, Resource::Topic(&asked));
        assert_eq!(rule.allows(), expected, "{asked} {matching:?}");
        outcomes[usize::from(expected)] += 1;
    }
    assert!(outcomes.iter().all(|count| *count > 300), "{outcomes:?}");
}

#[test]
fn the_operations_on_a_resource_are_those_that_are_allowed_one_by_one() {
    let (rng, alice, address) = (&mut Rng::from_seed(8), Principal::user("alice"), IpAddr::from([10, 0, 0, 1]));
    let (mut image, mut seen) = (MetadataImage::empty(), std::collections::BTreeSet::new());
    let mut authorizers =
        [Authorizer::new([], true), Authorizer::new([], false), Authorizer::new([alice.clone()], false)];
    for _ in 0..2000 {
        let id = Uuid::from_u128(rng.below(40).into());
        let record = AccessControlEntryRecord {
            id,
            resource_type: ResourceType::Topic.code(),
            resource_name: name(rng),
            pattern_type: pick(rng, &[PatternType::Literal, PatternType::Prefixed]).code(),
            principal: pick(rng, &["User:alice", "User:bob", "User:*"]).into(),
            host: pick(rng, &[WILDCARD, "10.0.0.1", "10.0.0.2"]).into(),
            operation: pick(rng, Operation::VALUES).code(),
            permission_type: pick(rng, &[Permission::Allow, Permission::Allow, Permission::Deny]).code(),
        };
        image.acls.insert(id, Arc::new(record));
        let asked = name(rng);
        for authorizer in &mut authorizers {
            authorizer.follow(&image);
            let allows = |operation| authorizer.decide(&alice, address, operation, Resource::Topic(&asked)).allows();
            let expected = ResourceType::Topic.operation_bits(allows);
            assert_eq!(authorizer.allowed_operations(&alice, address, Resource::Topic(&asked)), expected);
            seen.insert(expected);
        }
    }
    assert!(seen.len() > 20, "{seen:?}");
}

#[test]
fn hosts_are_texts_in_the_form_of_java_or_ranges() {
    for (pattern, address, contains) in [
        ("10.0.0.1", "10.0.0.1", true),
        ("10.0.0.0/31", "10.0.0.1", true),
        ("10.0.0.0/31", "10.0.0.2", false),
        ("0.0.0.0/0", "::1", false),
        ("::/0", "::1", true),
        ("0:0:0:0:0:0:0:1", "::1", true),
        ("::1", "::1", false),
        ("localhost", "127.0.0.1", false),
    ] {
        assert_eq!(Hosts::of(pattern).contains(address.parse().unwrap()), contains, "{pattern} {address}");
    }
    assert_eq!(java_text("::ffff:10.0.0.1".parse().unwrap()), "10.0.0.1");
    assert_eq!(Hosts::range("10.0.0.0/33"), Err("Value [33] not in range [0,32]".into()));
}

fn allow_read(id: u64, topic: &str, user: &str) -> AccessControlEntryRecord {
    AccessControlEntryRecord {
        id: Uuid::from_u128(id.into()),
        resource_type: ResourceType::Topic.code(),
        resource_name: topic.into(),
        pattern_type: PatternType::Literal.code(),
        principal: user.into(),
        host: WILDCARD.into(),
        operation: Operation::Read.code(),
        permission_type: Permission::Allow.code(),
    }
}

#[test]
fn an_exact_filter_visits_one_entry_however_many_there_are() {
    for count in [100, 1_000] {
        let mut image = MetadataImage::empty();
        for id in 0..count {
            let record = allow_read(id, &format!("t{}", id % 3), &format!("User:{id}"));
            image.apply(&MetadataRecord::AccessControlEntry(record), 0, &mut Changes::default()).unwrap();
        }
        let known = allow_read(0, "t1", "User:7");
        let filter = Acl::of(&known).map(|text| Some((*text).to_owned()));
        assert_eq!(image.acl_candidates(&filter).unwrap().count(), 1);
        assert!(image.has_acl(&Acl::of(&known)));
        assert!(!image.has_acl(&Acl { permission: Permission::Deny, ..Acl::of(&known) }));
    }
}

#[test]
fn the_candidates_of_a_filter_include_everything_that_it_matches() {
    use PatternType::{Any, Literal, Match, Prefixed};
    let (rng, mut image, mut matched) = (&mut Rng::from_seed(7), MetadataImage::empty(), 0);
    let text = |rng: &mut Rng| pick(rng, &["a", "ab", "*"]).to_owned();
    for _ in 0..3000 {
        let mut entry = allow_read(rng.below(100), &text(rng), &text(rng));
        entry.resource_type = pick(rng, &[ResourceType::Topic, ResourceType::Group]).code();
        entry.pattern_type = pick(rng, &[Literal, Prefixed]).code();
        entry.host = text(rng);
        let record = match image.acls.contains_key(&entry.id) && rng.one_in(2) {
            true => MetadataRecord::RemoveAccessControlEntry(RemoveAccessControlEntryRecord { id: entry.id }),
            false => MetadataRecord::AccessControlEntry(entry),
        };
        image.apply(&record, 0, &mut Changes::default()).unwrap();

        let [name, principal, host] = [(); 3].map(|()| (!rng.one_in(3)).then(|| text(rng)));
        let resource_type = pick(rng, &[ResourceType::Any, ResourceType::Topic, ResourceType::Group]);
        let pattern_type = pick(rng, &[Any, Match, Literal, Prefixed]);
        let filter = Filter { resource_type, name, pattern_type, principal, host, ..Filter::ANY };
        let mut found = image.acls_matching(&filter);
        assert!(found.is_sorted_by_key(|it| Acl::of(it)), "{filter:?}");
        found.sort_by_key(|it| it.id);
        let scanned = image.acls().map(|it| &**it).filter(|it| filter.matches(&Acl::of(it)));
        assert_eq!(found, Vec::from_iter(scanned), "{filter:?}");
        matched += image.acl_candidates(&filter).map_or(0, |_| found.len());
    }
    assert!(matched > 500, "{matched}");
}
