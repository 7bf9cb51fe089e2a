//! Certificates that violate DER or RFC 5280, but are still accepted.

use super::*;
use crate::tls::der::Der;
use crate::tls::path::Requirements;
use crate::tls::trust::Trust;

const CLIENT: Requirements<'static> = Requirements { role: Role::Client, host: None, now: 1_800_000_000 };
const VERSION: usize = 0;
const SERIAL: usize = 1;
const VALIDITY: usize = 4;
const SUBJECT: usize = 5;
const EXTENSIONS: usize = 7;

/// Signs `plan` with `field` in the place of its field number `at`.
fn with_field(plan: &Plan, issuer: &Plan, at: usize, field: &[u8]) -> CertificateDer<'static> {
    let usual = plan.signed_by(issuer);
    let signed = Der(&usual).enter(SEQUENCE).unwrap().enter(SEQUENCE).unwrap();
    let mut fields = Vec::from_iter(signed.map(|field| field.raw.to_vec()));
    fields[at] = field.to_vec();
    issuer.sign(sequence(&fields), fields[2].clone())
}

fn indefinite(tag: u8, content: &[u8]) -> Vec<u8> {
    [&[tag, 0x80], content, &[0, 0]].concat()
}

fn dates(tag: u8, from: &str, until: &str) -> Vec<u8> {
    sequence(&[write(tag, &[from.as_bytes()]), write(tag, &[until.as_bytes()])])
}

#[test]
fn nonstandard_fields_are_accepted() {
    let root = authority("CN=root");
    let client = leaf("CN=a").purpose(CLIENT_AUTH);
    let trust = Trust::new(&[root.self_signed()], true);
    let extension = |rest: &[u8]| write(CONTEXT | 3, &[&sequence(&[sequence(&[oid("2.999.1"), rest.to_vec()])])]);
    let open = |id| {
        let extension = [oid(EXTENDED_KEY_USAGE), write(OCTETS, &[&indefinite(SEQUENCE, &oid(id))])].concat();
        indefinite(CONTEXT | 3, &indefinite(SEQUENCE, &indefinite(SEQUENCE, &extension)))
    };
    for (at, field) in [
        (VERSION, write(CONTEXT, &[&[INTEGER, 2, 0, 2]])),
        (SERIAL, number(INTEGER, 0xff)),
        (SERIAL, write(INTEGER, &[&[0; 40]])),
        (SERIAL, vec![INTEGER, 0x82, 0, 1, 7]),
        (VALIDITY, dates(0x17, "500101000000Z", "491231235959Z")),
        (VALIDITY, dates(0x18, "00010101000000Z", "99991231235959Z")),
        (SUBJECT, indefinite(SEQUENCE, &name("CN=a"))),
        (EXTENSIONS, vec![0x81, 2, 4, 0xff, 0x82, 1, 0]),
        (EXTENSIONS, write(CONTEXT | 3, &[&sequence(&[])])),
        (EXTENSIONS, extension(&[BOOLEAN, 1, 0, OCTETS, 1, 0xff])),
        (EXTENSIONS, extension(&[0x24, 3, OCTETS, 1, 0])),
        (EXTENSIONS, open(CLIENT_AUTH)),
    ] {
        assert_eq!(trust.verify(&with_field(&client, &root, at, &field), &[], CLIENT), Ok(()), "{field:x?}");
    }
    for (field, why) in
        [(extension(&[BOOLEAN, 1, 1, OCTETS, 0]), "critical"), (open(SERVER_AUTH), "is missing clientAuth")]
    {
        let rejection = trust.verify(&with_field(&client, &root, EXTENSIONS, &field), &[], CLIENT).unwrap_err();
        assert!(rejection.to_string().contains(why), "{rejection}");
    }
    let odd_root = with_field(&root, &root, VALIDITY, &dates(0x18, "20200101000000+0100", "29990101000000.12345Z"));
    assert_eq!(Trust::new(&[odd_root], true).verify(&client.signed_by(&root), &[], CLIENT), Ok(()));
}

#[test]
fn an_empty_field_does_not_end_a_sequence_of_indefinite_length() {
    let truncated = indefinite(SEQUENCE, &[CONTEXT, 0, BOOLEAN, 1, 0xff]);
    assert!(!crate::tls::der::is_well_formed(&truncated));
    assert!(!crate::tls::der::is_well_formed(&indefinite(SEQUENCE, &truncated)));
}

#[test]
fn an_anchor_with_malformed_name_constraints_validates_no_chain() {
    let excluded = write(CONTEXT | 1, &[&sequence(&[write(0xa4, &[&sequence(&[name("CN=a")])])])]);
    let hidden = indefinite(SEQUENCE, &[&[CONTEXT, 0], &excluded[..]].concat());
    let root = authority("CN=root").critical(NAME_CONSTRAINTS, hidden);
    let client = leaf("CN=a").purpose(CLIENT_AUTH).signed_by(&root);
    let rejection = Trust::new(&[root.self_signed()], true).verify(&client, &[], CLIENT).unwrap_err();
    assert!(rejection.to_string().contains("name constraints that cannot be read"), "{rejection}");
}

#[test]
fn a_subject_is_formatted_completely_and_in_its_own_order() {
    let attribute = |id, value: &[u8]| sequence(&[oid(id), value.to_vec()]);
    let common = |value: &[u8]| attribute("2.5.4.3", value);
    let plan = leaf("");
    for (attributes, expected) in [
        (vec![attribute("2.5.4.10", b"\x0c\x01z"), common(b"\x0c\x01a")], "O=z+CN=a"),
        (vec![], ""),
        (vec![common(b"\x14\x01\xfc")], "CN=ü"),
        (vec![common(b"\x1e\x02\0\xfc")], "CN=ü"),
        (vec![common(b"\x13\x02a_")], "CN=a_"),
        (vec![common(b"\x1c\x04\0\0\0a")], "CN=#1c0400000061"),
        (vec![common(b"\x17\x01a")], "CN=#170161"),
        (vec![attribute("2.999.1", b"\x0c\x81\x01a")], "2.999.1=#0c810161"),
    ] {
        let subject = [name("O=Acme"), write(SET, &[&attributes.concat()]), name("CN=last")].concat();
        let der = Plan { subject, ..plan.clone() }.self_signed();
        assert_eq!(Certificate::parse(&der).unwrap().distinguished_name(), format!("CN=last,{expected},O=Acme"));
    }
}
