//! How the types of RFC 4120 map to ASN.1. The crate `der` reads and writes tags, lengths and times.
//!
//! Real peers do not follow the schema everywhere, so the readers accept what MIT's do: signed or unsigned 32-bit
//! integers, flags of any length, and fields that later RFCs have added. No type is recursive, so the input cannot
//! choose the depth of the stack.

use der::asn1::{AnyRef, GeneralizedTime};
use der::{DateTime, Decode, Encode, Reader, SliceReader, Tag, TagNumber, Tagged};
use std::time::Duration;

/// The maximum length of a SEQUENCE OF. Real ones are short, and an empty item needs far more memory than input bytes.
const ITEMS_MAX: usize = 256;

/// A type with an encoding in DER.
pub(crate) trait Asn1: Sized {
    fn read(element: AnyRef) -> Option<Self>;

    fn encode(&self) -> Vec<u8>;

    /// Decodes a value and ignores trailing bytes, because some peers pad what they encrypt.
    fn decode(bytes: &[u8]) -> Option<Self> {
        Self::read(AnyRef::decode(&mut SliceReader::new(bytes).ok()?).ok()?)
    }
}

/// Declares a SEQUENCE whose fields have explicit tags. With `application(…)`, any of the listed tags is accepted, and
/// the first is written. Fields with a constant value, such as the protocol's version, come before the braces.
macro_rules! sequence {
    (
        $(#[$attribute:meta])*
        $name:ident $(application($($application:literal),+))? $([$constant_tag:literal] == $constant:literal)* {
            $($(#[$field_attribute:meta])* [$tag:literal] $field:ident: $type:ty,)*
        }
    ) => {
        $(#[$attribute])*
        #[derive(Clone)]
        pub(crate) struct $name {
            $($(#[$field_attribute])* pub $field: $type,)*
        }

        impl $crate::kerberos::asn1::Asn1 for $name {
            fn read(element: der::asn1::AnyRef) -> Option<Self> {
                use $crate::kerberos::asn1::Fields;
                let fields = Fields::read(element, &[$($($application),+)?])?;
                $(fields.get::<i32>($constant_tag).filter(|value| *value == $constant)?;)*
                Some($name { $($field: fields.get($tag)?,)* })
            }

            fn encode(&self) -> Vec<u8> {
                use $crate::kerberos::asn1::{Field, write_fields};
                let fields = vec![
                    $(($constant_tag, <i32 as Field>::write_field(&$constant)),)*
                    $(($tag, self.$field.write_field()),)*
                ];
                write_fields(&[$($($application),+)?], fields)
            }
        }
    };
}
pub(super) use sequence;

/// The elements of a SEQUENCE, by their tags. No message has a tag above 12.
#[derive(Debug)]
pub(crate) struct Fields<'a>([Option<AnyRef<'a>>; 13]);

impl<'a> Fields<'a> {
    pub(crate) fn read(mut element: AnyRef<'a>, applications: &[u32]) -> Option<Fields<'a>> {
        if !applications.is_empty() {
            applications.iter().find(|number| element.tag() == application(**number))?;
            element = AnyRef::from_der(element.value()).ok()?;
        }
        let mut reader = SliceReader::new(content(element, Tag::Sequence)?).ok()?;
        let mut fields = Fields(Default::default());
        let mut previous = None;
        while !reader.is_finished() {
            let field = AnyRef::decode(&mut reader).ok()?;
            let number = field.tag().number().0;
            if field.tag() != context(number) || previous.replace(number) >= Some(number) {
                return None;
            }
            if let Some(place) = fields.0.get_mut(number as usize) {
                *place = Some(AnyRef::from_der(field.value()).ok()?);
            }
        }
        Some(fields)
    }

    pub(crate) fn get<T: Field>(&self, tag: usize) -> Option<T> {
        T::read_field(self.0[tag])
    }
}

pub(crate) fn write_fields(applications: &[u32], mut fields: Vec<(u32, Option<Vec<u8>>)>) -> Vec<u8> {
    fields.sort_by_key(|(tag, _)| *tag);
    let present = fields.into_iter().filter_map(|(tag, value)| Some(write(context(tag), &value?)));
    let sequence = write(Tag::Sequence, &present.collect::<Vec<_>>().concat());
    match applications.first() {
        Some(number) => write(application(*number), &sequence),
        None => sequence,
    }
}

/// A field of a SEQUENCE. An `Option` is OPTIONAL.
pub(crate) trait Field: Sized {
    fn read_field(element: Option<AnyRef>) -> Option<Self>;

    fn write_field(&self) -> Option<Vec<u8>>;
}

impl<T: Asn1> Field for T {
    fn read_field(element: Option<AnyRef>) -> Option<T> {
        T::read(element?)
    }

    fn write_field(&self) -> Option<Vec<u8>> {
        Some(self.encode())
    }
}

impl<T: Asn1> Field for Option<T> {
    fn read_field(element: Option<AnyRef>) -> Option<Option<T>> {
        element.map_or(Some(None), |element| T::read(element).map(Some))
    }

    fn write_field(&self) -> Option<Vec<u8>> {
        self.as_ref().map(T::encode)
    }
}

/// SEQUENCE OF.
impl<T: Asn1> Asn1 for Vec<T> {
    fn read(element: AnyRef) -> Option<Vec<T>> {
        let mut reader = SliceReader::new(content(element, Tag::Sequence)?).ok()?;
        let mut items = Vec::new();
        while !reader.is_finished() {
            if items.len() == ITEMS_MAX {
                return None;
            }
            items.push(T::read(AnyRef::decode(&mut reader).ok()?)?);
        }
        Some(items)
    }

    fn encode(&self) -> Vec<u8> {
        write(Tag::Sequence, &self.iter().map(T::encode).collect::<Vec<_>>().concat())
    }
}

/// OCTET STRING.
impl Asn1 for Vec<u8> {
    fn read(element: AnyRef) -> Option<Vec<u8>> {
        content(element, Tag::OctetString).map(<[u8]>::to_vec)
    }

    fn encode(&self) -> Vec<u8> {
        write(Tag::OctetString, self)
    }
}

/// KerberosString, which is used only for names. Invalid UTF-8 is rejected, because lossy decoding could give two
/// principals the same name.
impl Asn1 for String {
    fn read(element: AnyRef) -> Option<String> {
        String::from_utf8(content(element, Tag::GeneralString)?.to_vec()).ok()
    }

    fn encode(&self) -> Vec<u8> {
        write(Tag::GeneralString, self.as_bytes())
    }
}

impl Asn1 for u32 {
    fn read(element: AnyRef) -> Option<u32> {
        let digits = content(element, Tag::Integer).filter(|digits| digits.len() <= 8)?;
        let (first, rest) = digits.split_first()?;
        let number = rest.iter().fold(i64::from(first.cast_signed()), |number, digit| number << 8 | i64::from(*digit));
        u32::try_from(number).or(i32::try_from(number).map(i32::cast_unsigned)).ok()
    }

    fn encode(&self) -> Vec<u8> {
        to_der(self)
    }
}

impl Asn1 for i32 {
    fn read(element: AnyRef) -> Option<i32> {
        u32::read(element).map(u32::cast_signed)
    }

    fn encode(&self) -> Vec<u8> {
        to_der(self)
    }
}

/// KerberosTime: seconds since 1970.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Time(pub i64);

impl Time {
    /// Splits a timestamp into seconds and the remaining microseconds.
    pub(crate) fn from_micros(micros: i64) -> (Time, u32) {
        (Time(micros.div_euclid(1_000_000)), micros.rem_euclid(1_000_000) as u32)
    }

    pub(crate) fn ms(self) -> i64 {
        self.0.saturating_mul(1000)
    }
}

impl Asn1 for Time {
    fn read(element: AnyRef) -> Option<Time> {
        let time: GeneralizedTime = element.decode_as().ok()?;
        time.to_unix_duration().as_secs().try_into().ok().map(Time)
    }

    /// Clamps the time to the years 1970 to 9999.
    fn encode(&self) -> Vec<u8> {
        let time = DateTime::from_unix_duration(Duration::from_secs(self.0.try_into().unwrap_or(0)));
        to_der(&GeneralizedTime::from_date_time(time.unwrap_or(DateTime::INFINITY)))
    }
}

/// KerberosFlags. The RFC's bit 0 is the highest, as in a credential cache.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Flags(pub u32);

impl Flags {
    pub(crate) const fn bit(number: u32) -> Flags {
        Flags(1 << (31 - number))
    }

    pub(crate) fn has(self, flag: Flags) -> bool {
        self.0 & flag.0 != 0
    }
}

impl std::ops::BitOr for Flags {
    type Output = Flags;

    fn bitor(self, other: Flags) -> Flags {
        Flags(self.0 | other.0)
    }
}

impl Asn1 for Flags {
    fn read(element: AnyRef) -> Option<Flags> {
        let (_unused_bits, bytes) = content(element, Tag::BitString)?.split_first()?;
        Some(Flags(u32::from_be_bytes(std::array::from_fn(|at| bytes.get(at).copied().unwrap_or(0)))))
    }

    fn encode(&self) -> Vec<u8> {
        write(Tag::BitString, &[&[0][..], &self.0.to_be_bytes()].concat())
    }
}

pub(crate) fn application(number: u32) -> Tag {
    Tag::Application { constructed: true, number: TagNumber(number) }
}

fn context(number: u32) -> Tag {
    Tag::ContextSpecific { constructed: true, number: TagNumber(number) }
}

pub(crate) fn content(element: AnyRef<'_>, tag: Tag) -> Option<&[u8]> {
    (element.tag() == tag).then(|| element.value())
}

pub(crate) fn write(tag: Tag, content: &[u8]) -> Vec<u8> {
    to_der(&AnyRef::new(tag, content).expect("frames and files are far smaller than the largest length"))
}

fn to_der(value: &impl Encode) -> Vec<u8> {
    value.to_der().expect("frames and files are far smaller than the largest length")
}

#[cfg(test)]
mod tests {
    use super::{Asn1, Flags, Tag, Time, context, write};

    sequence! {
        Example application(26, 25) [0] == 5 {
            [1] number: u32,
            [3] name: Option<String>,
        }
    }

    fn example(application: u32, fields: &[(u32, &[u8])]) -> Option<(u32, Option<String>)> {
        let fields: Vec<u8> = fields.iter().flat_map(|(tag, value)| write(context(*tag), value)).collect();
        let bytes = write(super::application(application), &write(Tag::Sequence, &fields));
        Example::decode(&[&bytes[..], &[0; 3]].concat()).map(|example| (example.number, example.name))
    }

    #[test]
    fn numbers_are_read_with_or_without_a_sign() {
        for bytes in [&[2, 1, 0xfe][..], &[2, 4, 0xff, 0xff, 0xff, 0xfe], &[2, 5, 0, 0xff, 0xff, 0xff, 0xfe]] {
            assert_eq!((u32::decode(bytes), i32::decode(bytes)), (Some(u32::MAX - 1), Some(-2)));
        }
        assert_eq!(u32::decode(&[2, 5, 1, 0, 0, 0, 0]), None);
        assert_eq!(u32::decode(&[2, 0]), None);
    }

    #[test]
    fn flags_are_read_in_any_length_and_written_in_32_bits() {
        assert_eq!(Flags::decode(&[3, 2, 5, 0x20]), Some(Flags::bit(2)));
        assert_eq!(Flags::decode(&[3, 6, 0, 0, 0, 0, 1, 0xff]), Some(Flags::bit(31)));
        assert_eq!(Flags::bit(2).encode(), [3, 5, 0, 0x20, 0, 0, 0]);
    }

    #[test]
    fn times_go_beyond_2038_and_end_with_9999() {
        assert_eq!(Time::decode(b"\x18\x0f21000913024805Z"), Some(Time(4_124_486_885)));
        assert_eq!(Time(-1).encode(), b"\x18\x0f19700101000000Z");
        assert_eq!(Time(i64::MAX).encode(), b"\x18\x0f99991231235959Z");
    }

    #[test]
    fn unknown_fields_are_skipped_and_known_ones_are_checked() {
        let (version, number): (&[u8], &[u8]) = (&[2, 1, 5], &[2, 1, 7]);
        let extended = [(0, version), (1, number), (2, number), (3, b"\x1b\x02\xc3\xa9"), (40, number)];
        assert_eq!(example(25, &extended), Some((7, Some("é".into()))));
        assert_eq!(example(26, &[(0, version), (1, number)]), Some((7, None)));
        assert_eq!(example(27, &[(0, version), (1, number)]), None);
        assert_eq!(example(26, &[(0, number), (1, number)]), None);
        assert_eq!(example(26, &[(0, version)]), None);
        assert_eq!(example(26, &[(0, version), (1, number), (1, number)]), None);
        assert_eq!(example(26, &[(0, version), (1, number), (3, b"\x1b\x01\xe9")]), None);
    }
}
