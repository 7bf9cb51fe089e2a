//! A cursor over ASN.1, for key stores, names and the values of extensions. x509-parser decodes tags and lengths.
//!
//! The cursor reads BER, because Java does, and some writers of PKCS #12 leave lengths indefinite.

use x509_parser::asn1_rs::{Any, FromBer};

pub(crate) const BOOLEAN: u8 = 1;
pub(crate) const INTEGER: u8 = 2;
pub(crate) const BITS: u8 = 3;
pub(crate) const OCTETS: u8 = 4;
pub(crate) const OID: u8 = 6;
pub(crate) const SEQUENCE: u8 = 0x30;
pub(super) const SET: u8 = 0x31;
/// `[0]`, constructed.
pub(crate) const CONTEXT: u8 = 0xa0;

const DEPTH_MAX: u8 = 16;

/// A cursor over the remaining input.
#[derive(Clone, Copy, Default)]
pub(super) struct Der<'a>(pub &'a [u8]);

#[derive(Clone, Copy)]
pub(super) struct Element<'a> {
    pub tag: u8,
    pub content: &'a [u8],
    /// The complete encoding, including tag and length.
    pub raw: &'a [u8],
}

impl<'a> Iterator for Der<'a> {
    type Item = Element<'a>;

    /// Iteration stops at the first malformed element.
    fn next(&mut self) -> Option<Element<'a>> {
        let (rest, any) = Any::from_ber(self.0).ok()?;
        let raw = &self.0[..self.0.len() - rest.len()];
        // The library also ends an indefinite length at an empty `[0]`, which would hide what follows it.
        if !any.header.length().is_definite() && !raw.ends_with(&[0, 0]) {
            return None;
        }
        self.0 = rest;
        Some(Element { tag: raw[0], content: any.data, raw })
    }
}

impl Element<'_> {
    pub(crate) fn is_constructed(&self) -> bool {
        self.tag & 0x20 != 0
    }
}

impl<'a> Der<'a> {
    /// The next element, if it has this tag. Otherwise nothing is read.
    pub(super) fn element(&mut self, tag: u8) -> Option<Element<'a>> {
        if self.0.first() == Some(&tag) { self.next() } else { None }
    }

    pub(super) fn bytes(&mut self, tag: u8) -> Option<&'a [u8]> {
        self.element(tag).map(|element| element.content)
    }

    pub(super) fn enter(&mut self, tag: u8) -> Option<Der<'a>> {
        self.bytes(tag).map(Der)
    }

    /// The elements that follow, as long as they are sequences.
    pub(crate) fn sequences(mut self) -> impl Iterator<Item = Der<'a>> {
        std::iter::from_fn(move || self.enter(SEQUENCE))
    }

    /// Reads an OCTET STRING in primitive or constructed form.
    pub(super) fn octets(&mut self) -> Option<Vec<u8>> {
        let element = self.next()?;
        Some(if element.is_constructed() {
            Der(element.content).flat_map(|piece| piece.content).copied().collect()
        } else {
            element.content.to_vec()
        })
    }

    pub(super) fn number(&mut self) -> Option<u32> {
        self.tagged_number(INTEGER)
    }

    pub(crate) fn tagged_number(&mut self, tag: u8) -> Option<u32> {
        self.bytes(tag)?.iter().try_fold(0_u32, |number, digit| number.checked_mul(256)?.checked_add((*digit).into()))
    }

    /// Reads an object identifier in dotted notation.
    pub(crate) fn oid(&mut self) -> Option<String> {
        self.bytes(OID).and_then(dotted)
    }
}

/// Formats an OID in dotted notation. x509-parser misformats OIDs from 2.40 upwards, which can occur in principal
/// names.
pub(super) fn dotted(content: &[u8]) -> Option<String> {
    let mut arcs = Vec::new();
    let mut arc = 0_u128;
    for byte in content {
        arc = arc.checked_mul(128)? | u128::from(byte & 0x7f);
        if byte & 0x80 == 0 {
            if arcs.is_empty() {
                let root = (arc / 40).min(2);
                arcs.push(root.to_string());
                arc -= 40 * root;
            }
            arcs.push(std::mem::take(&mut arc).to_string());
        }
    }
    Some(arcs.join("."))
}

/// Whether the bytes consist of complete elements at every level. Otherwise a cursor would stop early and miss data.
pub(crate) fn is_well_formed(bytes: &[u8]) -> bool {
    fn check(bytes: &[u8], depth: u8) -> bool {
        let mut elements = Der(bytes);
        elements.all(|it| !it.is_constructed() || depth > 0 && check(it.content, depth - 1)) && elements.0.is_empty()
    }
    check(bytes, DEPTH_MAX)
}

/// Encodes an element with a definite length.
pub(super) fn write(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let content = parts.concat();
    let length = content.len().to_be_bytes();
    let digits = &length[content.len().leading_zeros() as usize / 8..];
    match content.len() {
        short @ ..0x80 => [&[tag, short as u8], &content[..]].concat(),
        _ => [&[tag, 0x80 | digits.len() as u8], digits, &content[..]].concat(),
    }
}
