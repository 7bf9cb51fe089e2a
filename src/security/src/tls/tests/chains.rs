//! Tests of chain validation. Java 17's trust manager has given the same results, except in `stricter_than_java`, for
//! old algorithms, and at the limits.

use super::*;
use crate::tls::der::Der;
use crate::tls::path::Requirements;
use crate::tls::trust::Trust;
use ottla_base::rng::Rng;
use ottla_seed_runner::fuzz::{cases, index, mutate};

const CLIENT: Requirements<'static> = Requirements { role: Role::Client, host: None, now: 1_800_000_000 };
const ACCEPTED: &str = "taken";
const OUTSIDE: &str = "outside the name constraints";
const NO_POLICY: &str = "none of the certificate policies";
const ANY_POLICY: &str = "2.5.29.32.0";

/// Asserts the result of validating `sent`. `expected` is [`ACCEPTED`], or a part of the error message.
#[track_caller]
fn assert_validation(
    trusted: &[CertificateDer<'static>],
    sent: &[CertificateDer<'static>],
    wanted: Requirements<'_>,
    expected: &str,
) {
    let verdict = Trust::new(trusted, true).verify(&sent[0], &sent[1..], wanted);
    let verdict = verdict.map_or_else(|why| why.to_string(), |()| ACCEPTED.into());
    assert!(verdict.contains(expected), "{verdict}");
}

/// Validates a chain in which each of `plans` signs the next. The first is in the trust store, and the others are sent.
#[track_caller]
fn check_as(wanted: Requirements<'_>, plans: &[Plan], expected: &str) {
    let sent: Vec<_> = plans.windows(2).rev().map(|pair| pair[1].signed_by(&pair[0])).collect();
    assert_validation(&[plans[0].self_signed()], &sent, wanted, expected);
}

/// Validates `plans` as a client's chain below an unconstrained root.
#[track_caller]
fn check(plans: &[Plan], expected: &str) {
    check_as(CLIENT, &[&[root()][..], plans].concat(), expected);
}

fn root() -> Plan {
    authority("CN=root")
}

/// Returns a CA whose name does not look like a host, so that DNS constraints do not apply to it.
fn team() -> Plan {
    authority("O=Acme/CN=the team")
}

fn client() -> Plan {
    leaf("O=Acme/CN=a client")
}

fn version_1(plan: Plan) -> Plan {
    Plan { extensions: None, ..plan }
}

fn bits(first: u8) -> Vec<u8> {
    write(BITS, &[&[0, first]])
}

/// Encodes a `GeneralName` from text such as `DNS:a.example`.
fn general(text: &str) -> Vec<u8> {
    match text.split_once(':').unwrap() {
        ("DNS", host) => write(DNS_NAME, &[host.as_bytes()]),
        ("mail", address) => write(0x81, &[address.as_bytes()]),
        ("URI", uri) => write(0x86, &[uri.as_bytes()]),
        ("dir", subject) => write(0xa4, &[&write(SEQUENCE, &[&name(subject)])]),
        ("IP", bytes) => {
            write(IP_ADDRESS, &[&bytes.split(['.', '/']).map(|it| it.parse().unwrap()).collect::<Vec<u8>>()])
        }
        (_, id) => [&[0x88][..], &oid(id)[1..]].concat(),
    }
}

impl Plan {
    fn named(self, other_name: &str) -> Plan {
        self.with(SUBJECT_ALT_NAMES, sequence(&[general(other_name)]))
    }

    fn permitting(self, base: &str) -> Plan {
        self.critical(NAME_CONSTRAINTS, sequence(&[write(CONTEXT, &[&sequence(&[general(base)])])]))
    }

    fn excluding(self, base: &str) -> Plan {
        self.critical(NAME_CONSTRAINTS, sequence(&[write(CONTEXT | 1, &[&sequence(&[general(base)])])]))
    }

    fn policy(self, id: &str) -> Plan {
        self.critical(POLICIES, sequence(&[sequence(&[oid(id)])]))
    }

    fn requiring_policy_after(self, count: u8) -> Plan {
        self.critical(POLICY_CONSTRAINTS, sequence(&[number(0x80, count)]))
    }

    fn mapping(self, from: &str, to: &str) -> Plan {
        self.critical(POLICY_MAPPINGS, sequence(&[sequence(&[oid(from), oid(to)])]))
    }
}

#[test]
fn only_cas_may_issue_certificates() {
    let allowing = |count| {
        leaf("CN=limited").critical(BASIC_CONSTRAINTS, sequence(&[number(BOOLEAN, 0xff), number(INTEGER, count)]))
    };
    check(&[client()], ACCEPTED);
    check(&[team(), client()], ACCEPTED);
    check(&[team(), version_1(client())], ACCEPTED);
    check(&[team(), authority("CN=client")], ACCEPTED);
    check(&[leaf("CN=other"), client()], "is not a certificate authority");
    check(&[leaf("CN=other").with(BASIC_CONSTRAINTS, sequence(&[])), client()], "is not a certificate authority");
    check(&[version_1(team()), client()], "is not a certificate authority");
    check(&[team(), version_1(team()), client()], "is not a certificate authority");
    check(&[team().critical(KEY_USAGE, bits(KEY_CERT_SIGN)), client()], ACCEPTED);
    check(&[team().critical(KEY_USAGE, bits(DIGITAL_SIGNATURE)), client()], "is missing keyCertSign");
    check(&[allowing(0), authority("CN=client")], ACCEPTED);
    check(&[allowing(0), authority("CN=limited"), client()], ACCEPTED);
    check(&[allowing(0), team(), client()], "allows only 0");
    check(&[allowing(1), team(), client()], ACCEPTED);
    check(&[allowing(1), authority("CN=more"), team(), client()], "allows only 1");
    check_as(CLIENT, &[version_1(root()), client()], ACCEPTED);
    check_as(CLIENT, &[leaf("CN=pinned"), client()], "is not a certificate authority");
    check_as(CLIENT, &[root().with(KEY_USAGE, bits(DIGITAL_SIGNATURE)), client()], "is missing keyCertSign");
}

#[test]
fn validity_periods_are_checked_except_for_trust_anchors() {
    let within = |years, plan| Plan { years, ..plan };
    check(&[within((2020, 2021), client())], "has expired");
    check(&[within((2900, 2901), client())], "not valid yet");
    check(&[within((2020, 2021), team()), client()], "the team,O=Acme\" has expired");
    check_as(CLIENT, &[within((2020, 2021), root()), client()], ACCEPTED);
    let pinned =
        [within((2020, 2021), client()).purpose(SERVER_AUTH).with(KEY_USAGE, bits(KEY_CERT_SIGN)).self_signed()];
    assert_validation(&pinned, &pinned, CLIENT, ACCEPTED);
}

#[test]
fn key_usages_are_checked_on_the_leaf_certificate() {
    let server = Requirements { role: Role::Server, ..CLIENT };
    check(&[client().purpose(CLIENT_AUTH)], ACCEPTED);
    check(&[client().purpose(ANY_PURPOSE)], ACCEPTED);
    check(&[client().purpose(SERVER_AUTH)], "is missing clientAuth");
    check(&[team().purpose(ANY_PURPOSE), client()], ACCEPTED);
    check(&[team().purpose(SERVER_AUTH), client()], ACCEPTED);
    check(&[client().critical(KEY_USAGE, bits(DIGITAL_SIGNATURE))], ACCEPTED);
    check(&[client().critical(KEY_USAGE, bits(0x20))], "is missing digitalSignature");
    check(&[client().with(NETSCAPE_TYPE, bits(0x80))], ACCEPTED);
    check(&[client().with(NETSCAPE_TYPE, bits(0x40))], "Netscape");
    check_as(server, &[root(), client().purpose(SERVER_AUTH).with(NETSCAPE_TYPE, bits(0x40))], ACCEPTED);
    check_as(server, &[root(), client().purpose(CLIENT_AUTH)], "is missing serverAuth");
    check_as(server, &[root(), client().with(KEY_USAGE, bits(0x20))], "is missing digitalSignature");
}

#[test]
fn unknown_critical_or_malformed_extensions_are_rejected() {
    check(&[client().with("2.999.1", vec![5, 0])], ACCEPTED);
    check(&[client().with(POLICIES, oid("2.999.1"))], ACCEPTED);
    check(&[client().critical(POLICIES, oid("2.999.1"))], "cannot be read");
    check(&[client().critical("2.999.1", vec![5, 0])], "critical extension 2.999.1");
    check(&[team().critical("2.999.1", vec![5, 0]), client()], "critical extension 2.999.1");
    check(&[client().purpose(CLIENT_AUTH).purpose(SERVER_AUTH)], "twice");
    check(&[team().critical(NAME_CONSTRAINTS, vec![5, 0]), client()], "cannot be read");
    check(&[team().critical(NAME_CONSTRAINTS, vec![0x30, 2, 0xa0, 9]), client()], "cannot be read");
    check(&[team().extended(vec![5, 0]).permitting("dir:O=Other"), client()], "malformed");
    check(&[leaf("").critical(SUBJECT_ALT_NAMES, sequence(&[general("DNS:a.example")]))], ACCEPTED);
    check(&[leaf("").named("DNS:a.example")], "neither a subject");
}

#[test]
fn name_constraints_apply_to_every_type_of_name() {
    for (base, inside, outside) in [
        ("DNS:team.example", "DNS:A.Team.example", "DNS:myteam.example"),
        ("DNS:team.example", "DNS:team.example", "DNS:example"),
        ("DNS:team.example", "DNS:*.team.example", "DNS:team.example.org"),
        ("mail:example.org", "mail:a@example.org", "mail:a@sub.example.org"),
        ("mail:.example.org", "mail:a@sub.example.org", "mail:a@example.org"),
        ("mail:a@example.org", "mail:a@example.org", "mail:aa@example.org"),
        ("URI:example.org", "URI:spiffe://example.org/a", "URI:spiffe://sub.example.org/a"),
        ("URI:example.org", "URI:https://a@example.org:1/", "URI:https://example.org@other.org/"),
        ("URI:.example.org", "URI:spiffe://sub.example.org", "URI:spiffe://example.org"),
        ("IP:10.0.0.0/255.0.0.0", "IP:10.1.2.3", "IP:11.1.2.3"),
    ] {
        check(&[team().permitting(base), client().named(inside)], ACCEPTED);
        check(&[team().permitting(base), client().named(outside)], OUTSIDE);
        check(&[team().excluding(base), client().named(inside)], OUTSIDE);
        check(&[team().excluding(base), client().named(outside)], ACCEPTED);
        check(&[team().permitting(base), authority("CN=one more"), client().named(outside)], OUTSIDE);
        check(&[team().permitting(base), authority("CN=one more").named(outside), client()], OUTSIDE);
    }
    check(&[team().permitting("dir:O=Acme"), leaf("O=!ACME/CN=a")], ACCEPTED);
    check(&[team().permitting("dir:O=Acme"), leaf("CN=a/O=Acme")], OUTSIDE);
    check(&[team().permitting("dir:O=Acme"), version_1(leaf("O=Other/CN=a"))], OUTSIDE);
    check(&[team().permitting("dir:O=Acme"), client().named("dir:O=Other")], OUTSIDE);
    check(&[team().excluding("dir:O=Other"), leaf("O=Acme/CN=Müller")], ACCEPTED);
    check(&[team().excluding("dir:O=Other"), leaf("O= other /CN=a")], OUTSIDE);
    check(&[team().excluding("dir:O=Other"), leaf("O=Ｏther/CN=a")], OUTSIDE);
    check(&[team().permitting("URI:example.org"), client().named("URI:urn:example.org")], OUTSIDE);
    check(&[team().permitting("id:2.999.1"), client().named("id:2.999.2")], OUTSIDE);
    check(&[team().permitting("id:2.999.1"), client().named("DNS:a.example")], ACCEPTED);
}

#[test]
fn name_constraints_apply_to_the_subject_if_alternative_names_are_missing() {
    let hosts = || team().permitting("DNS:team.example");
    check(&[hosts(), leaf("CN=broker.team.example")], ACCEPTED);
    check(&[hosts(), leaf("CN=broker.other.example")], OUTSIDE);
    check(&[hosts(), version_1(leaf("CN=localhost"))], OUTSIDE);
    check(&[hosts(), leaf("CN=localhost").named("IP:127.0.0.1")], OUTSIDE);
    check(&[hosts(), leaf("CN=localhost").named("DNS:team.example")], ACCEPTED);
    check(&[hosts(), leaf("CN=1234")], ACCEPTED);
    check(&[hosts(), authority("CN=issuing"), client()], OUTSIDE);
    check(&[team().permitting("IP:10.0.0.0/255.0.0.0"), leaf("CN=10.0.0.1")], ACCEPTED);
    check(&[team().permitting("IP:10.0.0.0/255.0.0.0"), leaf("CN=11.0.0.1")], OUTSIDE);
    check(&[team().permitting("IP:10.0.0.0/255.0.0.0"), leaf("CN=11.1")], OUTSIDE);
    check(&[team().permitting("mail:example.org"), leaf("CN=a/mail=a@example.org")], ACCEPTED);
    check(&[team().permitting("mail:example.org"), leaf("CN=a/mail=a@other.org")], OUTSIDE);
    check_as(CLIENT, &[root().permitting("DNS:team.example"), leaf("CN=alice")], ACCEPTED);
}

#[test]
fn a_range_may_have_host_bits_and_an_empty_domain_covers_all() {
    for (base, inside) in [("IP:10.1.1.1/255.0.0.0", "IP:10.1.2.3"), ("DNS:", "DNS:a.example")] {
        check_as(CLIENT, &[root().permitting(base), client().named(inside)], ACCEPTED);
        check_as(CLIENT, &[root().excluding(base), client().named(inside)], OUTSIDE);
    }
}

#[test]
fn policies_are_enforced_if_an_intermediate_requires_them() {
    let (one, two) = ("2.999.1", "2.999.2");
    let requiring = |id| team().policy(id).requiring_policy_after(0);
    let no_any = |plan: Plan| plan.critical(INHIBIT_ANY_POLICY, number(INTEGER, 0));
    check(&[client().policy(one)], ACCEPTED);
    check(&[no_any(team().policy(one)), client().policy(two)], ACCEPTED);
    check(&[requiring(one), client().policy(one)], ACCEPTED);
    check(&[requiring(one), client().policy(two)], NO_POLICY);
    check(&[requiring(one), client()], NO_POLICY);
    check(&[requiring(ANY_POLICY), client().policy(two)], ACCEPTED);
    check(&[requiring(one), client().policy(ANY_POLICY)], ACCEPTED);
    check(&[no_any(requiring(one)), client().policy(ANY_POLICY)], NO_POLICY);
    check(&[team().requiring_policy_after(0), client().policy(one)], NO_POLICY);
    check(&[team().requiring_policy_after(1), client()], NO_POLICY);
    check(&[team().requiring_policy_after(2), client()], ACCEPTED);
    check(&[team().requiring_policy_after(2), authority("CN=more"), client()], NO_POLICY);
    check(&[client().requiring_policy_after(0)], NO_POLICY);
    check(&[requiring(one).mapping(one, two), client().policy(two)], ACCEPTED);
    check(&[requiring(one).mapping(one, two), client().policy(one)], NO_POLICY);
    check(&[requiring(one).mapping(one, ANY_POLICY), client().policy(one)], "mapping");
    let no_mapping = team().policy(one).critical(POLICY_CONSTRAINTS, sequence(&[number(0x80, 0), number(0x81, 0)]));
    check(&[no_mapping.clone(), client().policy(one)], ACCEPTED);
    check(&[no_mapping, authority("CN=more").policy(one).mapping(one, two), client().policy(two)], NO_POLICY);
    let statement = sequence(&[oid("1.3.6.1.5.5.7.2.1"), write(22, &[b"https://example.org"])]);
    let qualified = sequence(&[sequence(&[oid(one), sequence(&[statement])])]);
    check(&[client().with(POLICIES, qualified.clone())], ACCEPTED);
    check(&[client().critical(POLICIES, qualified)], "qualifiers");
}

#[test]
fn the_issuer_is_found_by_name_and_key() {
    let (root, team, more) = (root(), team(), authority("CN=more"));
    let trusted = [root.self_signed()];
    let (own, middle, top) = (client().signed_by(&more), more.signed_by(&team), team.signed_by(&root));
    assert_validation(&trusted, &[own.clone(), top.clone(), middle.clone()], CLIENT, ACCEPTED);
    assert_validation(&trusted, &[own.clone(), middle.clone(), top.clone(), root.self_signed()], CLIENT, ACCEPTED);
    assert_validation(&trusted, &[own.clone(), top.clone()], CLIENT, "no authority of the trust store vouches");
    assert_validation(std::slice::from_ref(&middle), std::slice::from_ref(&own), CLIENT, ACCEPTED);
    let expired = Plan { years: (2020, 2021), ..more.clone() }.signed_by(&team);
    assert_validation(&trusted, &[own, expired, middle, top], CLIENT, ACCEPTED);

    let by_root = [client().signed_by(&root)];
    let namesake = authority("CN=root");
    assert_validation(&[namesake.self_signed()], &by_root, CLIENT, "is not signed by the key of");
    assert_validation(&[namesake.self_signed(), root.self_signed()], &by_root, CLIENT, ACCEPTED);
    assert_validation(
        &trusted,
        &[client().signed_by(&namesake), namesake.self_signed()],
        CLIENT,
        "is not signed by the key of",
    );
    let forged = authority("O=Acme/CN=the team");
    assert_validation(
        &trusted,
        &[client().signed_by(&forged), team.signed_by(&root)],
        CLIENT,
        "is not signed by the key of",
    );
    assert_validation(&[Plan { subject: name("CN=!Root"), ..root.clone() }.self_signed()], &by_root, CLIENT, ACCEPTED);

    let naming = |tag, value| client().with(AUTHORITY_KEY_ID, sequence(&[number(tag, value)]));
    let identified = root.with(SUBJECT_KEY_ID, number(OCTETS, 7));
    check_as(CLIENT, &[identified.clone(), naming(0x80, 7)], ACCEPTED);
    check_as(CLIENT, &[identified, naming(0x80, 8)], "authority key identifier");
    check(&[naming(0x82, 1)], ACCEPTED);
    check(&[naming(0x82, 2)], "authority key identifier");
}

#[test]
fn stricter_than_java() {
    let to = |host| Requirements { role: Role::Server, host: Some(host), ..CLIENT };
    let hosts = |plan: Plan| plan.permitting("DNS:team.example");
    check_as(CLIENT, &[hosts(root()), client().named("DNS:other.example")], OUTSIDE);
    check_as(to("a.team.example."), &[hosts(root()), leaf("CN=a.team.example")], ACCEPTED);
    check_as(to("localhost"), &[hosts(root()), leaf("CN=localhost")], OUTSIDE);
    check_as(to("a.other.example"), &[root(), hosts(team()), leaf("CN=*.other.example")], OUTSIDE);
    check_as(to("a.example"), &[root(), team().excluding("DNS:a.example"), client().named("DNS:*.example")], OUTSIDE);
}

#[test]
fn signatures_with_sha_512_on_any_curve_and_with_any_salt_are_checked() {
    let all = crate::tls::pem::read(include_str!("stores/signatures.pem"), None).unwrap().trusted;
    assert_eq!(all.len(), 8);
    for pair in all.chunks(2) {
        assert_validation(&pair[..1], &pair[1..], CLIENT, ACCEPTED);
        let mut forged = pair[1].to_vec();
        *forged.last_mut().unwrap() ^= 1;
        assert_validation(&pair[..1], &[forged.into()], CLIENT, "is not signed by the key of");
    }
}

#[test]
fn errors_name_obsolete_algorithms() {
    let sha_1 = Some(sequence(&[oid("1.2.840.113549.1.1.5"), vec![5, 0]]));
    check(&[Plan { stated_algorithm: sha_1, ..client() }], "is signed with SHA-1 and RSA, which is not supported");
    let short = |plan| Plan { stated_key: Some(rsa_key(1024)), ..plan };
    check_as(CLIENT, &[short(root()), client()], "\"CN=root\" has a key that is not supported: RSA with 1024 bits");
    check(&[short(client())], "RSA with 1024 bits");
}

#[test]
fn missing_system_cas_are_reported() {
    assert_validation(&[], &[client().signed_by(&root())], CLIENT, "no authority is trusted at all");
}

#[test]
fn the_work_for_a_chain_is_bounded() {
    // These CAs all have the root's name, so each is a candidate issuer of every other.
    let tangle = (0..8).map(|_| authority("CN=root").self_signed());
    let mut sent: Vec<_> = [client().signed_by(&root()), team().self_signed()].into_iter().chain(tangle).collect();
    let trusted = [root().self_signed()];
    assert_validation(&trusted, &sent, CLIENT, "within 100 signatures");
    sent.push(team().self_signed());
    assert_validation(&trusted, &sent, CLIENT, "more than 10 certificates");

    // No path ends at the trust store, so no signature is checked.
    assert_validation(&trusted, &vec![authority("CN=loop").self_signed(); 10], CLIENT, "within 100 tries");

    let (base, names) = (sequence(&[general("DNS:a")]), vec![general("DNS:a"); 600]);
    let many = team().critical(NAME_CONSTRAINTS, sequence(&[write(CONTEXT, &[&base.repeat(600)])]));
    check(&[many, client().with(SUBJECT_ALT_NAMES, sequence(&names))], "too many names");
}

/// Corrupts one element inside `bytes`, and fixes the enclosing lengths so that the parser reaches it.
fn corrupted(rng: &mut Rng, bytes: &[u8]) -> Vec<u8> {
    let elements = Vec::from_iter(Der(bytes));
    if elements.is_empty() || rng.one_in(12) {
        let mut corrupted = bytes.to_vec();
        mutate(rng, &mut corrupted, bytes);
        return corrupted;
    }
    let at = index(rng, elements.len());
    let mut parts = Vec::from_iter(elements.iter().map(|element| element.raw.to_vec()));
    parts[at] = write(elements[at].tag, &[&corrupted(rng, elements[at].content)]);
    parts.concat()
}

#[test]
fn fuzz_chains() {
    let names = ["DNS:a.example", "mail:a@example", "URI:spiffe://a@example:1/a", "IP:10.0.0.1", "dir:O=Acme"];
    let bases = ["DNS:example", "mail:example", "URI:example", "IP:10.0.0.0/255.0.0.0", "dir:O=Acme"];
    let subtrees = bases.map(|base| sequence(&[general(base)])).concat();
    let team = team().critical(NAME_CONSTRAINTS, sequence(&[write(CONTEXT, &[&subtrees])]));
    let team = team.policy("2.999.1").requiring_policy_after(0).mapping("2.999.1", "2.999.2");
    let own = leaf("O=Acme/mail=a@example/CN=a.example").with(SUBJECT_ALT_NAMES, sequence(&names.map(general)));
    let own = own.policy("2.999.2").purpose(CLIENT_AUTH).with(KEY_USAGE, bits(DIGITAL_SIGNATURE));
    let root = root();
    let trust = Trust::new(&[root.self_signed()], true);
    let issuers = [&team, &root];
    let good = [own.signed_by(&team), team.signed_by(&root)];
    assert_eq!(trust.verify(&good[0], &good[1..], CLIENT), Ok(()));
    cases("chains", 600, |rng| {
        let at = index(rng, good.len());
        let certificate = Certificate::parse(&good[at]).unwrap();
        let mut fields = Vec::from_iter(Der(certificate.signed).enter(SEQUENCE).unwrap().map(|it| it.raw.to_vec()));
        // Half of the cases corrupt the extensions, which come last.
        let field = index(rng, 2 * fields.len()).min(fields.len() - 1);
        fields[field] = corrupted(rng, &fields[field]);
        let signed = sequence(&fields);
        let algorithm = write(SEQUENCE, &[certificate.signature_algorithm]);
        let mut chain = good.clone();
        // Sign it again, so that the corruption reaches the checks after the signature's.
        chain[at] = issuers[at].sign(signed.clone(), algorithm.clone());
        if let Err(rejection) = trust.verify(&chain[0], &chain[1..], CLIENT) {
            assert!(rejection.to_string().len() < 8192, "{rejection}");
        }
        if let Some(parsed) = Certificate::parse(&chain[at]) {
            assert!(!parsed.to_string().contains('\n') && !parsed.names_host("other.test"));
        }
        chain[at] = sequence(&[signed.clone(), algorithm, write(BITS, &[&[0], certificate.signature])]).into();
        assert_eq!(trust.verify(&chain[0], &chain[1..], CLIENT).is_ok(), signed == certificate.signed);
    });
}
