//! Converts JSON as people write it, and as `Language::decode` prints it, to Avro's binary encoding.
//!
//! A bare union value uses the first matching branch, and a value wrapped in a branch's name uses that branch. Dates,
//! times, decimals and UUIDs are strings. A missing field gets its default, and an unknown field is rejected.

use chrono::{DateTime, FixedOffset, NaiveDateTime};

use super::encode::{Encoder, bytes};
use super::encode_error::{EncodeError, Encoded};
use super::logical::{ExtraDigits, LogicalType, Unfit};
use super::types::{Id, Kind, Primitive, Type, Types};
use super::{clipped, excerpt};
use crate::json_text::{self, Dialect, Json, Members};
use crate::memory::Memory;
use crate::{DECODED_BYTES_MAX, DEPTH_MAX, Invalid, Work, unscaled};

/// Reading this many bytes of a name or a value counts as one step.
const BYTES_PER_STEP: usize = 8;
/// The cost of a failed attempt, which includes building its error.
const STEPS_PER_FAILURE: usize = 16;

/// Encodes a record. Returns `None` for a null, which serializers send as a record without a value.
pub(super) fn record(types: &Types, root: Id, text: &str, extra: ExtraDigits) -> Result<Option<Vec<u8>>, Invalid> {
    let memory = Memory::for_json(text)?;
    let json = json_text::parse(text, "the record", Dialect::Strict)?;
    let encoder = Encoder { types, path: Vec::new(), out: Vec::new() };
    let mut reader = Reader { encoder, work: Work::default(), memory, extra, is_in_default: false };
    let encoded = match types[root].kind {
        // Confluent's serializers write the bytes of this schema without their length.
        Kind::Primitive(Primitive::Bytes) => reader.bytes(&types[root], &json).map(|all| reader.encoder.out = all),
        _ => reader.value(root, &json, 0),
    };
    let Encoder { path, out, .. } = reader.encoder;
    match encoded {
        Ok(()) => Ok((json != Json::Null).then_some(out)),
        Err(error) => Err(error.at(&path)),
    }
}

/// The branch that a value of a union selects.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Branch {
    Bare(usize),
    /// The value is an object with the branch's name as its only key.
    Named(usize),
}

/// Returns the branch that [`record`] gives to the value `text`, or `None` if it has none or `work` runs out.
/// Only missing memory is an error.
pub(super) fn branch_of(
    types: &Types,
    branches: &[Id],
    text: &str,
    depth: usize,
    work: &mut Work,
) -> Result<Option<Branch>, Invalid> {
    if work.spend(text.len() / BYTES_PER_STEP).is_err() {
        return Ok(None);
    }
    let memory = Memory::for_json(text)?;
    let Ok(json) = json_text::parse(text, "the value", Dialect::Strict) else { return Ok(None) };
    let encoder = Encoder { types, path: Vec::new(), out: Vec::new() };
    // A branch that rejects a value with truncated times also rejects it with exact ones.
    let extra = ExtraDigits::Truncate;
    let mut reader = Reader { encoder, work: std::mem::take(work), memory, extra, is_in_default: false };
    let branch = reader.union(branches, &json, depth).ok();
    *work = reader.work;
    Ok(branch)
}

struct Reader<'a> {
    encoder: Encoder<'a>,
    /// The work budget. Without it, trying the branches of nested unions could take exponential time.
    work: Work,
    memory: Memory,
    extra: ExtraDigits,
    /// Whether a field's default is being encoded. In a default, a decimal is given as raw bytes instead of digits.
    is_in_default: bool,
}

impl<'a> Reader<'a> {
    fn spend(&mut self, steps: usize) -> Encoded {
        self.work.spend(steps).map_err(|_| EncodeError::TooManySteps.into())
    }

    fn value(&mut self, id: Id, json: &Json, depth: usize) -> Encoded {
        let types = self.encoder.types;
        let this = &types[id];
        let text_bytes = json.as_str().or(json.as_number()).map_or(0, str::len);
        self.spend(1 + (text_bytes + this.full_name().len()) / BYTES_PER_STEP)?;
        if depth > DEPTH_MAX {
            return Err(EncodeError::TooDeep.into());
        } else if self.encoder.out.len() > DECODED_BYTES_MAX {
            return Err(EncodeError::TooLarge.into());
        }
        self.memory.add_buffer(self.encoder.out.len() + text_bytes).map_err(EncodeError::Memory)?;
        match (&this.kind, json) {
            (Kind::Union(branches), _) => _ = self.union(branches, json, depth)?,
            (Kind::Record { .. }, Json::Object(members)) => self.fields(this, members, depth)?,
            (Kind::Array(inner), Json::Array(items)) => {
                self.encoder.block(items.len());
                items.iter().try_for_each(|item| self.value(*inner, item, depth + 1))?;
                self.encoder.long(0);
            }
            (Kind::Map(inner), Json::Object(members)) => {
                self.encoder.block(members.len());
                for (key, member) in members.iter() {
                    self.spend(key.len() / BYTES_PER_STEP)?;
                    self.encoder.sized(key.as_bytes());
                    self.value(*inner, member, depth + 1)?;
                }
                self.encoder.long(0);
            }
            (_, Json::Array(_) | Json::Object(_)) => {
                let (value, type_name) = (brief(json), clipped(this.full_name()));
                return Err(EncodeError::UnexpectedCollection { value, type_name }.into());
            }
            _ => self.scalar(this, json)?,
        }
        Ok(())
    }

    fn fields(&mut self, this: &'a Type, members: &Members, depth: usize) -> Encoded {
        let Kind::Record { fields, .. } = &this.kind else { return Ok(()) };
        for name in members.keys() {
            self.spend(1 + name.len() / BYTES_PER_STEP)?;
            if !fields.contains_key(name) {
                return Err(
                    EncodeError::UnknownField { record: clipped(this.full_name()), field: clipped(name) }.into()
                );
            }
        }
        let was_in_default = self.is_in_default;
        for (name, field) in fields {
            self.spend(name.len() / BYTES_PER_STEP)?;
            self.encoder.path.push(name);
            let member = members.get(name);
            let Some(given) = member.or(field.default.as_ref()) else {
                return Err(EncodeError::MissingFieldWithoutDefault.into());
            };
            self.is_in_default = was_in_default || member.is_none();
            let encoded = self.value(field.type_id, given, depth + 1);
            self.is_in_default = was_in_default;
            encoded?;
            self.encoder.path.pop();
        }
        Ok(())
    }

    fn union(&mut self, branches: &[Id], json: &Json, depth: usize) -> Encoded<Branch> {
        let types = self.encoder.types;
        self.spend(branches.len())?;
        let has_exponent = json.as_str().or(json.as_number()).is_some_and(|text| text.contains(['e', 'E']));
        let rank = |id: &Id| rank(&types[*id], json, has_exponent);
        let bare = branches.iter().enumerate().filter_map(|(index, id)| Some((rank(id)?, index, json)));
        let mut attempts = Vec::from_iter(bare);
        // Avro gives a default to the first branch that it fits.
        if !self.is_in_default {
            attempts.sort_by_key(|(rank, ..)| *rank);
        }
        if let Json::Object(members) = json
            && let Some((name, inner)) = members.first().filter(|_| members.len() == 1)
            && let Some(index) = branches.iter().position(|id| types[*id].full_name() == name)
        {
            attempts.push((0, index, inner));
        }
        let (written, outer) = (self.encoder.out.len(), self.encoder.path.len());
        let mut failure = None;
        for (_, index, value) in attempts {
            self.encoder.out.truncate(written);
            self.encoder.path.truncate(outer);
            self.encoder.long(index as i64);
            match self.value(branches[index], value, depth) {
                Ok(()) if std::ptr::eq(value, json) => return Ok(Branch::Bare(index)),
                Ok(()) => return Ok(Branch::Named(index)),
                Err(why) => failure = Some(why),
            }
            self.spend(STEPS_PER_FAILURE)?;
        }
        Err(failure.unwrap_or_else(|| {
            let branches = branches.iter().take(10).map(|id| clipped(types[*id].full_name())).collect();
            EncodeError::NoBranch { value: brief(json), branches }.into()
        }))
    }

    fn scalar(&mut self, this: &Type, json: &Json) -> Encoded {
        match (&this.kind, this.logical, json) {
            (Kind::Primitive(Primitive::Int | Primitive::Long), Some(logical), Json::String(text)) => {
                let number = logical.number_of(text, self.extra).ok_or_else(|| unfit(json, logical))?;
                self.encoder.scalar(this, &Json::Number(number.to_string()))
            }
            (Kind::Primitive(Primitive::Bytes) | Kind::Fixed(_), Some(_), _) => {
                let bytes = self.bytes(this, json)?;
                self.spend(bytes.len() / BYTES_PER_STEP)?;
                self.encoder.scalar(this, &Json::String(bytes.into_iter().map(char::from).collect()))
            }
            (Kind::Primitive(Primitive::String), Some(logical @ LogicalType::Uuid), Json::String(text))
                if !self.is_in_default && logical.bytes_of(text, None, &this.properties).is_err() =>
            {
                Err(unfit(json, logical))
            }
            (Kind::Primitive(Primitive::Float), _, Json::Number(text)) if text.parse().is_ok_and(f32::is_infinite) => {
                Err(EncodeError::FloatOverflow { value: brief(json) }.into())
            }
            (Kind::Primitive(Primitive::Double), _, Json::Number(text)) if text.parse().is_ok_and(f64::is_infinite) => {
                Err(EncodeError::DoubleOverflow { value: brief(json) }.into())
            }
            _ => self.encoder.scalar(this, json),
        }
    }

    fn bytes(&self, this: &Type, json: &Json) -> Encoded<Vec<u8>> {
        let Some(logical) = this.logical.filter(|it| *it != LogicalType::Other && !self.is_in_default) else {
            return bytes(json);
        };
        let size = if let Kind::Fixed(size) = this.kind { Some(size) } else { None };
        let text = json.as_str().or(json.as_number()).unwrap_or_default();
        logical.bytes_of(text, size, &this.properties).or_else(|why| match why {
            Unfit::Invalid => raw_decimal(logical, json).ok_or_else(|| unfit(json, logical)),
            Unfit::BeyondLimit => Err(EncodeError::DecimalTooLarge { value: brief(json) }.into()),
        })
    }
}

/// Reads a decimal of more than 128 bits or 100 places as raw bytes, which is how earlier releases print it.
fn raw_decimal(logical: LogicalType, json: &Json) -> Option<Vec<u8>> {
    let LogicalType::Decimal { scale } = logical else { return None };
    // Do not mistake a mistyped number for that form.
    let is_raw = json.as_str()?.chars().any(|letter| letter.is_control() && !letter.is_whitespace());
    bytes(json).ok().filter(|all| is_raw && (scale > 100 || unscaled::significant(all).len() > 16))
}

/// Ranks a union branch for this value: a lower rank loses less information. Returns `None` if the types do not match.
fn rank(branch: &Type, json: &Json, has_exponent: bool) -> Option<u8> {
    use Primitive::{Boolean, Bytes, Double, Float, Int, Long, Null};
    let is_decimal = matches!(branch.logical, Some(LogicalType::Decimal { .. }));
    // An id such as "12E3" reads as a decimal, and a text of the application as a time. Unless a value is spelled much
    // as it would be printed, the other branches come first.
    let is_loose = match (branch.logical, json) {
        _ if is_decimal => has_exponent,
        (Some(LogicalType::Timestamp { .. }), Json::String(text)) => text.parse::<DateTime<FixedOffset>>().is_err(),
        (Some(LogicalType::LocalTimestamp { .. }), Json::String(text)) => text.parse::<NaiveDateTime>().is_err(),
        _ => false,
    };
    Some(match (&branch.kind, json) {
        _ if is_loose => 4,
        (Kind::Primitive(Null), Json::Null) | (Kind::Primitive(Boolean), Json::Bool(_)) => 0,
        (Kind::Array(_), Json::Array(_)) | (Kind::Map(_) | Kind::Record { .. }, Json::Object(_)) => 0,
        (Kind::Primitive(Int | Long), Json::Number(text)) if text.parse::<i64>().is_ok() => 0,
        (Kind::Primitive(Double), Json::Number(_)) => 1,
        (Kind::Primitive(Float), Json::Number(_)) => 2,
        (Kind::Primitive(Int | Long), Json::Number(_)) => 3,
        (_, Json::Number(_)) if is_decimal => 3,
        (Kind::Enum { .. } | Kind::Primitive(Primitive::String), Json::String(_)) => 0,
        (_, Json::String(_)) if branch.logical.is_some() => 0,
        (Kind::Primitive(Bytes | Float | Double) | Kind::Fixed(_), Json::String(_)) => 1,
        _ => return None,
    })
}

/// Describes a value for an error message without traversing it.
fn brief(json: &Json) -> String {
    match json {
        Json::Array(_) => "an array".to_owned(),
        Json::Object(_) => "an object".to_owned(),
        _ => excerpt(json),
    }
}

fn unfit(json: &Json, logical: LogicalType) -> Box<EncodeError> {
    EncodeError::InvalidLogical { value: brief(json), logical }.into()
}

#[cfg(test)]
mod tests {
    use crate::avro::Schema;
    use crate::{Extent, Inexact, Language};

    fn with_field(kind: &str) -> Schema {
        Schema::parse(&format!(r#"{{"type":"record","name":"R","fields":[{{"name":"f","type":{kind}}}]}}"#), &[])
            .unwrap()
    }

    fn round_trip(kind: &str, value: &str) -> Result<String, String> {
        let schema = with_field(kind);
        let bytes = schema.encode_readable(&format!(r#"{{"f":{value}}}"#)).map_err(|why| why.0)?.unwrap();
        let shown = schema.decode(&bytes).unwrap();
        Ok(shown[5..shown.len() - 1].to_owned())
    }

    const DECIMAL: &str = r#"{"type":"bytes","logicalType":"decimal","precision":5,"scale":2}"#;
    const WIDE: &str = r#"{"type":"bytes","logicalType":"decimal","precision":76,"scale":38}"#;
    const FIXED: &str = r#"{"type":"fixed","name":"D","size":20,"logicalType":"decimal","precision":9,"scale":1}"#;
    const MILLIS: &str = r#"{"type":"long","logicalType":"timestamp-millis"}"#;
    const LOCAL: &str = r#"{"type":"long","logicalType":"local-timestamp-millis"}"#;
    const INNER: &str = r#"["null",{"type":"record","name":"I","fields":[{"name":"n","type":"int","default":7}]}]"#;

    #[test]
    fn decoded_json_and_the_template_can_be_encoded() {
        for (kind, value) in [
            (r#"["null","string"]"#, r#""a""#),
            (r#"["null","string"]"#, "null"),
            (r#"["float","double","long"]"#, "9007199254740993"),
            (r#"["int","float","double"]"#, "0.1234567890123"),
            (r#""double""#, r#""NaN""#),
            (r#"["null",{"type":"map","values":"string"},"string"]"#, r#"{"string":"a"}"#),
            (r#"{"type":"array","items":["null","R"]}"#, r#"[{"f":[null]}]"#),
            (r#"{"type":"enum","name":"E","symbols":["A","B"]}"#, r#""B""#),
            (DECIMAL, r#""-1.28""#),
            (DECIMAL, r#""1.28""#),
            (DECIMAL, r#""0.00""#),
            (FIXED, r#""-0.5""#),
            (MILLIS, r#""1969-12-31T23:59:59.999Z""#),
            (r#"{"type":"int","logicalType":"date"}"#, r#""1969-02-28""#),
            (r#"{"type":"long","logicalType":"time-micros"}"#, r#""23:59:59.000001""#),
            (r#"{"type":"long","logicalType":"local-timestamp-nanos"}"#, r#""2030-01-31T01:02:03.000000004""#),
            (
                r#"{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}"#,
                r#""00112233-4455-6677-8899-aabbccddeeff""#,
            ),
        ] {
            assert_eq!(round_trip(kind, value).as_deref(), Ok(value), "{kind}");
            let schema = with_field(kind);
            assert!(schema.encode_readable(&schema.example()).is_ok(), "{}", schema.example());
        }
    }

    #[test]
    fn a_branch_is_named_only_if_the_first_match_would_be_another() {
        let event = |name: &str, field: &str| {
            format!(r#"{{"type":"record","name":"n.{name}","fields":[{{"name":"{field}","type":"long"}}]}}"#)
        };
        let events = format!("[{},{},{}]", event("Created", "id"), event("Cancelled", "id"), event("Paid", "cents"));
        let symbol = r#"["string",{"type":"enum","name":"E","symbols":["A"]}]"#;
        let time_or_text = format!(r#"[{MILLIS},"string"]"#);
        for (kind, values) in [
            (events.as_str(), &[r#"{"id":7}"#, r#"{"n.Cancelled":{"id":7}}"#, r#"{"cents":7}"#][..]),
            (r#"["int","long"]"#, &["7", r#"{"long":7}"#, "2147483648"]),
            (r#"["float","double"]"#, &["0.5", r#"{"float":0.5}"#, "-0.0"]),
            (r#"["long","double"]"#, &["1", "1.5", r#"{"double":1.0}"#, r#"{"double":-0.0}"#]),
            (r#"["double","string"]"#, &[r#""NaN""#, r#"{"double":"NaN"}"#]),
            (symbol, &[r#""A""#, r#"{"E":"A"}"#]),
            (time_or_text.as_str(), &[r#""soon""#, r#"{"string":"2030-01-31T00:00:00.000001Z"}"#]),
        ] {
            for value in values {
                assert_eq!(round_trip(kind, value).as_deref(), Ok(*value), "{kind}");
            }
        }
    }

    #[test]
    fn a_record_that_json_cannot_express_is_inexact() {
        let inexact = |schema: Schema, payload: &[u8]| schema.decode_to(payload, Extent::ALL).unwrap().inexact;
        assert_eq!(inexact(with_field(r#""string""#), b"\x02\xff"), Some(Inexact::NotUtf8));
        let shadowed = r#"[{"type":"map","values":"int"},"int","long"]"#;
        assert_eq!(inexact(with_field(shadowed), b"\x04\x02"), Some(Inexact::Branch));
        assert_eq!(inexact(with_field(shadowed), b"\x02\x02"), None);
        assert_eq!(inexact(Schema::parse(r#"["null","int"]"#, &[]).unwrap(), b"\x00"), Some(Inexact::Null));
    }

    #[test]
    fn shorter_and_wrapped_forms_are_read() {
        for (kind, value, shown) in [
            (INNER, "{}", r#"{"n":7}"#),
            (INNER, r#"{"I":{"n":1}}"#, r#"{"n":1}"#),
            (DECIMAL, r#""0E-8""#, r#""0.00""#),
            (DECIMAL, r#""+01.25e2""#, r#""125.00""#),
            (WIDE, "0.00000025", r#""0.00000025000000000000000000000000000000""#),
            (WIDE, "19.99", r#""19.99000000000000000000000000000000000000""#),
            (DECIMAL, "1.5", r#""1.50""#),
            (MILLIS, r#""1970-01-01T01:00+01:00[Europe/Prague]""#, r#""1970-01-01T00:00:00Z""#),
            (LOCAL, r#""2030-01-31 01:02""#, r#""2030-01-31T01:02:00""#),
            (MILLIS, "1000", r#""1970-01-01T00:00:01Z""#),
            (MILLIS, r#""1970-01-01T02:00:00+02:00""#, r#""1970-01-01T00:00:00Z""#),
        ] {
            assert_eq!(round_trip(kind, value).as_deref(), Ok(shown));
        }
    }

    #[test]
    fn a_decimal_has_up_to_2000_digits_and_says_so_beyond() {
        let decimal = |base: &str, precision: usize, scale: usize| {
            format!(r#"{{{base},"logicalType":"decimal","precision":{precision},"scale":{scale}}}"#)
        };
        let value = format!(r#""-{0}.{0}""#, "1234567890".repeat(100));
        for base in [r#""type":"bytes""#, r#""type":"fixed","name":"D","size":900"#] {
            assert_eq!(round_trip(&decimal(base, 2100, 1000), &value).as_ref(), Ok(&value));
            for (scale, value) in [(1001, value.as_str()), (2001, "0")] {
                let why = round_trip(&decimal(base, 2100, scale), value).unwrap_err();
                assert!(why.contains("up to 2000 digits"), "{why}");
            }
        }
        let root = Schema::parse(&decimal(r#""type":"bytes""#, 9000, 0), &[]).unwrap();
        assert!(root.decode(&[1; 1000]).unwrap().contains("more than 2000 digits"));
    }

    #[test]
    fn only_a_wide_decimal_may_be_given_as_raw_bytes() {
        let raw = |zeros: usize| format!(r#""\u0001{}""#, r"\u0000".repeat(zeros));
        assert_eq!(round_trip(WIDE, &raw(16)).unwrap(), r#""3.40282366920938463463374607431768211456""#);
        assert!(round_trip(WIDE, &raw(15)).is_err());
    }

    #[test]
    fn a_loose_spelling_is_a_string_if_the_union_has_one() {
        for (kind, value) in
            [(DECIMAL, r#""1E2""#), (MILLIS, r#""2030-01-31T01:02Z""#), (LOCAL, r#""2030-01-31 01:02""#)]
        {
            assert_eq!(round_trip(&format!(r#"[{kind},"string"]"#), value).as_deref(), Ok(value));
            assert_ne!(round_trip(&format!(r#"["null",{kind}]"#), value).unwrap(), value);
        }
    }

    #[test]
    fn a_default_goes_to_the_first_branch_that_it_fits() {
        for (field, bytes) in
            [(r#"["double","long"],"default":0"#, &[0; 9][..]), (r#"["bytes","string"],"default":"a""#, b"\0\x02a")]
        {
            assert_eq!(with_field(field).encode_readable("{}").unwrap().unwrap(), bytes, "{field}");
        }
    }

    #[test]
    fn a_lossy_value_is_rejected_with_its_field_name() {
        for (kind, value, said) in [
            (INNER, r#"{"m":1}"#, "in the field 'f': 'I' has no field 'm'"),
            (INNER, r#"{"n":"1"}"#, "in the field 'f.n': \"1\" is not a valid value of type int"),
            (INNER, "true", "true does not match any of the types 'null', 'I'"),
            (DECIMAL, r#""1.234""#, "at most 2 places"),
            (DECIMAL, r#""1234""#, "is not a valid decimal"),
            (DECIMAL, r#""1E-3""#, "at most 2 places"),
            (DECIMAL, r#""1E+2000000000""#, "is not a valid decimal"),
            (DECIMAL, r#""one""#, "is not a valid decimal"),
            (DECIMAL, r#""1 234 567 890 123,50\u00a0\n""#, "is not a valid decimal"),
            (MILLIS, r#""2030-01-31T00:00:00.0001Z""#, "is not a valid time"),
            (r#"{"type":"string","logicalType":"uuid"}"#, r#""0011""#, "is not a valid UUID"),
            (r#""float""#, "1e40", "too large for a float"),
            (r#""double""#, "-1e400", "too large for a double"),
        ] {
            let why = round_trip(kind, value).unwrap_err();
            assert!(why.contains(said), "{why}");
        }
    }

    #[test]
    fn unions_that_fail_late_take_bounded_work() {
        let twin = r#"{"type":"record","name":"S","fields":[{"name":"f","type":["R","S"]}]}"#;
        let value = format!("{}1{}", r#"{"f":"#.repeat(90), "}".repeat(90));
        crate::on_small_stack(move || {
            assert!(round_trip(&format!(r#"["R",{twin}]"#), &value).unwrap_err().ends_with("steps"));
        });
    }
}
