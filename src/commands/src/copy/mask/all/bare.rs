//! Recognizes the values that `--keep @value` keeps. In doubt, a value has fields.

use ottla_record::schema_id::Side;
use ottla_schema::rewrite::Rewriter;

use super::super::values::Values;
use super::super::visitor::Visitor as Recorder;
use super::super::{Part, may_be_long, rewrite_encoded};

/// Whether `value` has no fields, also not in JSON inside its strings.
pub(super) fn is_bare(value: Part<'_>, headers: &[(&[u8], Option<&[u8]>)]) -> bool {
    let mut values = Values::default();
    let mut trial = Recorder::recording(&mut values);
    let is_read = match value.encoding {
        Some(encoding) => rewrite_encoded(value.bytes, encoding, &mut trial).is_ok(),
        None => !names_schema(value.bytes, headers) && trial.bytes(value.bytes).is_ok(),
    };
    let has_fields = trial.has_fields;
    drop(trial);
    is_read && !value.bytes.is_empty() && !has_fields && !values.iter().any(may_have_object)
}

/// Such a value is most likely a record, unless it can be from `LongSerializer`.
fn names_schema(value: &[u8], headers: &[(&[u8], Option<&[u8]>)]) -> bool {
    Side::Value.framing_in(value, headers.iter().copied()).is_some_and(|it| !may_be_long(value, it.prefix_bytes))
}

/// Whether `text` could be broken JSON with an object in it.
fn may_have_object(text: &[u8]) -> bool {
    let text = text.strip_prefix("\u{feff}".as_bytes()).unwrap_or(text).trim_ascii_start();
    matches!(text.first(), Some(b'{' | b'[' | b'"')) && text.contains(&b'{')
}
