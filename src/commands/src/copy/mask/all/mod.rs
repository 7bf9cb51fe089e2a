//! `--mask-all`: replaces everything in a record that `--keep` does not name. Pure.
//!
//! `keeps` follows the position in a record, `visitor` replaces the values there, `windows` splits the keys of
//! Kafka Streams, `bare` finds values without fields, and `keys` ensures that different keys stay different.
//!
//! Invariant: a byte of a record reaches the result only if it is kept, or is one of these:
//! - a schema id that the registry has, on a key or value that the schema decodes;
//! - the name of a header, or a name that a registered schema or an option declares;
//! - the types in a schema of Kafka Connect, with their scales and lengths;
//! - shape: nulls, empty values, zeros, the branches of unions, the scales of decimals, and JSON's spacing.
//!
//! Bytes that a schema does not explain are removed. A key or value that cannot be decoded is masked as a whole.

mod bare;
mod keeps;
mod keys;
#[cfg(test)]
mod property_tests;
#[cfg(test)]
mod tests;
mod visitor;
mod windows;

use std::collections::BTreeSet;

use ottla_record::schema_id::Side;
use ottla_schema::rewrite::{Rewriter, Unreadable};

use self::keeps::Keeps;
use self::keys::{Claim, Keys};
use self::visitor::{Recent, Visitor};
use super::error::Place;
use super::names::Naming;
use super::selection::Selection;
use super::{
    Encoding, KEY, MaskError, Masked, Masker, Part, Schema, header_masks, json_schema_violation, may_be_long,
    partition_keys, pseudonyms, rewrite_encoded,
};

/// A key almost surely finds a free time within this many salts, while up to half of all times are taken.
const SALTS_MAX: u8 = 64;

/// The state that all topics share. Each thread has its own, and only the first compares keys.
pub(crate) struct MaskAll {
    keeps: Keeps,
    keys: Keys,
    recent: Recent,
}

/// The masks of `--mask` that have matched in one record.
type Named = BTreeSet<String>;

/// A part of a record, as options name it.
#[derive(Clone, Copy, PartialEq)]
enum Root<'a> {
    Key,
    Value,
    /// A value that `--keep @value` selects.
    BareValue,
    Header(&'a str),
}

impl MaskAll {
    /// `options` are the values of `--keep`.
    pub(crate) fn new(options: &[impl AsRef<str>]) -> Result<MaskAll, MaskError> {
        Ok(MaskAll { keeps: Keeps::new(options)?, keys: Keys::default(), recent: Recent::default() })
    }

    pub(crate) fn fork(&self) -> MaskAll {
        MaskAll { keeps: self.keeps.clone(), keys: Keys::default(), recent: Recent::default() }
    }

    /// Returns the values of `--keep` that no record has matched.
    pub(crate) fn unmatched(&self) -> impl Iterator<Item = &str> {
        self.keeps.unmatched()
    }

    /// Like [`Masker::record`]. The masks of `masker` win over `--keep`, and only their values are added to its `replaced`.
    /// Precondition: the maskers of all calls have the same secret.
    pub(crate) fn record(
        &mut self,
        masker: &mut Masker,
        [key, value]: [Option<Part<'_>>; 2],
        headers: &[(&[u8], Option<&[u8]>)],
    ) -> Result<Masked, MaskError> {
        let mut named = Named::default();
        let (mut payloads, mut ids) = ([None, None], [None, None]);
        let (inner_key, window) = key.map(windows::split).unzip();
        for (side, part) in [(Side::Key, inner_key), (Side::Value, value)] {
            let Some(part) = part else { continue };
            let (masked, is_decoded) = match side {
                Side::Key => self.part(masker, Root::Key, part, &mut named)?,
                Side::Value if self.keeps.has_bare_values() && bare::is_bare(part, headers) => {
                    self.part(masker, Root::BareValue, part, &mut named)?
                }
                Side::Value => self.part(masker, Root::Value, part, &mut named)?,
            };
            if is_decoded {
                ids[side as usize] = part.encoding.and_then(|encoding| id_header(side, encoding, headers));
            }
            payloads[side as usize] = Some(masked);
        }
        let [mut new_key, value] = payloads;
        if let Some((new_key, window)) = new_key.as_mut().zip(window.flatten()) {
            new_key.extend(self.visit(masker, Root::Key, &mut named, |visitor| {
                if visitor.is_selected() {
                    return window.masked(|number| visitor.fixed(number));
                }
                visitor.skipped();
                window.masked(<[u8]>::to_vec)
            }));
        }
        let header = |(index, (name, bytes)): (usize, &(&[u8], Option<&[u8]>))| {
            if let Some((_, id)) = ids.iter().flatten().find(|(at, _)| *at == index) {
                return Some(id.to_vec());
            }
            // A null header is visited too, so that an option which names it has a match.
            let root = Root::Header(&String::from_utf8_lossy(name));
            let masked = self.plain(masker, root, bytes.unwrap_or_default(), &mut named);
            bytes.map(|_| masked)
        };
        let headers = headers.iter().enumerate().map(header).collect();
        for mask in named {
            *masker.tally.matches.entry(mask).or_default() += 1;
        }
        let window_bytes = key.zip(inner_key).map_or(0, |(key, inner)| key.bytes.len() - inner.bytes.len());
        Ok(Masked { key: new_key, window_bytes, value, headers })
    }

    /// If another key of the topic has got `masked`, returns a replacement with salted times. `key` is the original.
    /// Windows are not compared, so a key gets the same result in all of them.
    pub(crate) fn separate_key(
        &mut self,
        topic: &str,
        masker: &mut Masker,
        key: Part<'_>,
        masked: Option<&[u8]>,
        window_bytes: usize,
    ) -> Result<Option<Vec<u8>>, MaskError> {
        let claim = |all: &mut MaskAll, masked: Option<&[u8]>| {
            let [original, new] =
                partition_keys([Some(key.bytes), masked], window_bytes).map(Option::unwrap_or_default);
            all.keys.claim(topic, original, new)
        };
        if claim(self, masked) != Claim::Taken {
            return Ok(None);
        }
        // The first attempt has counted the key, so this tally is dropped.
        let mut salter = masker.fork();
        for salt in 1..=SALTS_MAX {
            salter.pseudonyms.salt = salt;
            let salted = self.record(&mut salter, [Some(key), None], &[])?.key;
            let claim = claim(self, salted.as_deref());
            masker.tally.salted_keys += u64::from(claim == Claim::New);
            if claim != Claim::Taken {
                return Ok(salted);
            }
        }
        Err(MaskError::KeysMerge)
    }

    /// Returns a masked key or value, and whether its schema has decoded it.
    fn part(
        &mut self,
        masker: &mut Masker,
        root: Root<'_>,
        part: Part<'_>,
        named: &mut Named,
    ) -> Result<(Vec<u8>, bool), MaskError> {
        Ok(match self.decoded(masker, root, part, named)? {
            Some(masked) => (masked, true),
            None => (self.plain(masker, root, part.bytes, named), false),
        })
    }

    /// Masks a key or value under its schema. Returns `None` if it has none, or does not fit it.
    fn decoded(
        &mut self,
        masker: &mut Masker,
        root: Root<'_>,
        part: Part<'_>,
        named: &mut Named,
    ) -> Result<Option<Vec<u8>>, MaskError> {
        let Some(encoding) = part.encoding else { return Ok(None) };
        let (masked, has_removed) = self.visit(masker, root, named, |visitor| {
            if let Schema::Json(schema) = encoding.schema {
                visitor.use_vocabulary(schema.vocabulary());
            }
            let masked = rewrite_encoded(part.bytes, encoding, visitor);
            if visitor.keeps_all() {
                return (masked.map(|_| part.bytes.to_vec()), false);
            }
            (masked, visitor.has_removed)
        });
        let (tally, may_be_long) = (&mut masker.tally, may_be_long(part.bytes, encoding.prefix_bytes));
        match masked {
            Ok(masked) if !(may_be_long && has_removed) => {
                tally.decoded_keys += u64::from(may_be_long && root == Root::Key && masked != part.bytes);
                tally.shortened += u64::from(has_removed);
                if tally.violation.is_none() {
                    // The rest of the message could quote a kept value.
                    let place = |why: String| why.split(": ").next().unwrap_or_default().to_owned();
                    tally.violation = json_schema_violation(part, &masked).map(|why| place(why.0));
                }
                return Ok(Some(masked));
            }
            _ if may_be_long => tally.numeric_keys += u64::from(root == Root::Key),
            Ok(_) | Err(Unreadable::Malformed | Unreadable::NotJson(_)) => tally.undecoded += 1,
            Err(why) => {
                return Err(MaskError::Unsupported(if root == Root::Key { Place::Key } else { Place::Value }, why));
            }
        }
        Ok(None)
    }

    /// Masks a key, value or header without a schema.
    fn plain(&mut self, masker: &mut Masker, root: Root<'_>, bytes: &[u8], named: &mut Named) -> Vec<u8> {
        let masked = self.visit(masker, root, named, |visitor| match root {
            Root::Value | Root::BareValue => visitor.document(bytes),
            Root::Key | Root::Header(_) => visitor.any_bytes(bytes),
        });
        if root == Root::Key && masked.is_some() && matches!(bytes.len(), 4 | 8) {
            masker.tally.short_keys[bytes.len() / 8][usize::from(pseudonyms::is_text(bytes))] = true;
        }
        masked.unwrap_or_else(|| bytes.to_vec())
    }

    fn visit<'m, T>(
        &'m mut self,
        masker: &'m mut Masker,
        root: Root<'_>,
        named: &mut Named,
        walk: impl FnOnce(&mut Visitor<'m>) -> T,
    ) -> T {
        let whole = match root {
            Root::Key => masker.masks_key.then_some(KEY),
            Root::Value | Root::BareValue => None,
            Root::Header(name) => {
                let mut masks = header_masks(&masker.headers, name);
                let first = masks.next();
                named.extend(masks.map(str::to_owned));
                first
            }
        };
        self.keeps.start(root);
        let masks = (whole.is_some() || !masker.fields.is_empty()).then(|| Selection::new(&masker.fields, whole));
        let naming = Naming { names: &masker.names, masks: &masker.fields, vocabulary: None };
        let mut visitor = Visitor::new(
            &masker.pseudonyms,
            naming,
            &mut self.recent,
            &mut self.keeps,
            masks,
            &mut masker.tally,
            &mut masker.replaced,
        );
        let result = walk(&mut visitor);
        named.extend(visitor.finish().map(str::to_owned));
        result
    }
}

/// Returns the position of the header that names the schema of a decoded key or value, and the part of it that stays.
fn id_header<'a>(
    side: Side,
    encoding: Encoding<'_>,
    headers: &[(&[u8], Option<&'a [u8]>)],
) -> Option<(usize, &'a [u8])> {
    let index = headers.iter().rposition(|(name, _)| *name == side.header().as_bytes())?;
    let header = headers[index].1.filter(|_| encoding.prefix_bytes == 0)?;
    // Only Protobuf has indexes after the id, and decoding has checked that nothing follows them.
    let surplus = if let Schema::Protobuf(_) = encoding.schema { 0 } else { encoding.header_indexes.len() };
    Some((index, header.get(..header.len().checked_sub(surplus)?)?))
}
