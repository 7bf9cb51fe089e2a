//! Generates valid bodies for any request version by using the audit. Zeros are appended until the audit passes. Then
//! each length field is given a value in turn, and the bytes after it are regenerated.

use ottla_base::rng::Rng;
use ottla_protocol::audit::{AuditError, LengthField, LengthKind, body_length, length_fields};

/// DescribeAcls, CreateAcls and DeleteAcls.
const ACL_KEYS: [i16; 3] = [29, 30, 31];

/// A body with filled arrays, texts and tagged fields.
pub(crate) fn sample(key: i16, version: i16, seed: u64) -> Vec<u8> {
    let mut rng = Rng::from_seed(seed ^ (key as u64) << 32 ^ (version as u64) << 16);
    let mut body = Vec::new();
    complete(key, version, &mut body);
    for at in 0..200 {
        let fields = length_fields(key, version, &body).expect("complete");
        let Some(field) = fields.get(at) else { break };
        let before = body.clone();
        body.truncate(field.offset);
        let n = [1, 1, 2, 0, 1, 1, 0, 1][rng.below(8) as usize];
        let null = rng.below(6) == 0;
        match field.kind {
            LengthKind::ClassicI16 => body.extend(if null { -1i16 } else { n }.to_be_bytes()),
            LengthKind::ClassicI32 => body.extend(if null { -1i32 } else { i32::from(n) }.to_be_bytes()),
            LengthKind::Compact => body.push(if null { 0 } else { n as u8 + 1 }),
            LengthKind::TagCount => {
                body.push(n as u8);
                if n > 0 {
                    body.extend([[0, 1, 2, 99][rng.below(4) as usize], 0]);
                }
            }
            LengthKind::TagSize => body = before.clone(),
        }
        let valid = try_complete(key, version, &mut body);
        if !valid {
            // The field does not allow this value, for example null, so the change is undone.
            body = before;
        }
    }
    complete(key, version, &mut body);
    if ACL_KEYS.contains(&key) {
        replace_zeros(key, version, &mut body);
    }
    body
}

/// Changes zeros to ones, except in lengths. An ACL with the code 0 closes the connection, and reaches no handler.
fn replace_zeros(key: i16, version: i16, body: &mut [u8]) {
    let fields = length_fields(key, version, body).expect("complete");
    for at in 0..body.len() {
        if body[at] == 0 && !fields.iter().any(|field| (field.offset..field.offset + field.width).contains(&at)) {
            body[at] = 1;
            if body_length(key, version, body).is_err() {
                body[at] = 0;
            }
        }
    }
}

/// Splits the shortest valid body at each array. Returns the bytes before the array, its length field, one minimal
/// element, and the bytes after the array.
pub(crate) fn arrays(key: i16, version: i16) -> Vec<(Vec<u8>, LengthField, Vec<u8>, Vec<u8>)> {
    let mut body = Vec::new();
    complete(key, version, &mut body);
    let mut out = Vec::new();
    for field in length_fields(key, version, &body).expect("complete") {
        let head = body[..field.offset].to_vec();
        let with = |count: u8| -> Option<Vec<u8>> {
            let mut longer = head.clone();
            match field.kind {
                LengthKind::ClassicI32 => longer.extend([0, 0, 0, count]),
                LengthKind::Compact => longer.push(count + 1),
                _ => return None,
            }
            try_complete(key, version, &mut longer).then(|| longer[field.offset + field.width..].to_vec())
        };
        let (Some(none), Some(one), Some(two)) = (with(0), with(1), with(2)) else { continue };
        let size = one.len() - none.len();
        // Each further element must add the same number of bytes.
        assert_eq!(two.len(), one.len() + size, "{key} v{version} {field:?}");
        out.push((head, field, one[..size].to_vec(), one[size..].to_vec()));
    }
    out
}

/// Appends and corrects until the audit passes.
fn complete(key: i16, version: i16, body: &mut Vec<u8>) {
    assert!(try_complete(key, version, body), "{key} v{version} {body:x?}");
}

fn try_complete(key: i16, version: i16, body: &mut Vec<u8>) -> bool {
    for _ in 0..10_000 {
        match body_length(key, version, body) {
            Ok(length) => {
                body.truncate(length);
                return true;
            }
            Err(AuditError::Truncated { needed, left, .. }) => {
                body.resize(body.len() + needed as usize - left, 0);
            }
            // An appended zero means null here, which the field does not allow.
            Err(AuditError::BadLength { offset, length: -1 | 0 }) if body[offset] == 0 => body[offset] = 1,
            Err(AuditError::TagSize { offset, taken, .. }) if taken < 128 => body[offset - 1] = taken as u8,
            Err(AuditError::TagNotInVersion { offset, .. }) => body[offset] = 99,
            Err(_) => return false,
        }
    }
    false
}

#[test]
fn samples_fill_most_lengths() {
    let (mut lengths, mut filled) = (0, 0);
    for api in ottla_broker::apis::APIS {
        for version in api.min..=api.max {
            let body = sample(api.key, version, 1);
            for field in length_fields(api.key, version, &body).unwrap() {
                lengths += 1;
                let bytes = &body[field.offset..field.offset + field.width];
                filled += usize::from(bytes.iter().any(|b| !matches!(b, 0 | 0xff)) && bytes != [1]);
            }
        }
    }
    assert!(lengths > 700 && filled > lengths / 3, "{filled} of {lengths}");
}
