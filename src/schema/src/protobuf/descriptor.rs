//! Decodes and encodes a `FileDescriptorProto`.
//!
//! prost's types cannot hold custom options. In memory, every option is therefore an `UninterpretedOption`, as the
//! parser produces it, and the bytes are rewritten during decoding and encoding. That pass also enforces limits on
//! prost's input.

use prost::Message;
use prost_types::{FileDescriptorProto, UninterpretedOption};

use super::pool::{Pool, joined};
use super::wire::{self, Raw};
use super::{DECLARATIONS_MAX, NAME_BYTES_MAX, NESTING_MAX, options};
use crate::{Invalid, Work};

/// The number of `uninterpreted_option` in each message of options.
pub(crate) const UNINTERPRETED: i32 = 999;

/// The treatment of options that cannot be encoded.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Unresolved {
    Keep,
    Drop,
}

/// Decodes a descriptor. Only the custom options that `pool` declares are kept.
pub(super) fn read(bytes: &[u8], pool: &Pool) -> Result<FileDescriptorProto, Invalid> {
    read_with(bytes, pool, |options| options)
}

/// Like [`read`], but passes the options of each declaration through `adapt`.
pub(crate) fn read_with(
    bytes: &[u8],
    pool: &Pool,
    adapt: fn(Vec<UninterpretedOption>) -> Vec<UninterpretedOption>,
) -> Result<FileDescriptorProto, Invalid> {
    let mut work = Work::default();
    let mut as_written = |holder: &str, _: &str, mut bytes: &[u8]| {
        let mut out = Vec::new();
        for option in adapt(options::decode(pool, holder, bytes, &mut work)?) {
            wire::put(&mut out, UNINTERPRETED, Raw::Bytes(&option.encode_to_vec()));
        }
        while !bytes.is_empty() {
            if let (UNINTERPRETED, raw) = wire::field(&mut bytes)? {
                wire::put(&mut out, UNINTERPRETED, raw);
            }
        }
        Ok(out)
    };
    let rewritten = Walk { options: &mut as_written, declarations: 0 }.rewrite(Part::File, "", bytes, 0);
    rewritten
        .and_then(|bytes| FileDescriptorProto::decode(&bytes[..]).map_err(malformed))
        .map_err(|why| Invalid(format!("the schema is read as a FileDescriptorProto, and that fails: {why}")))
}

/// Encodes a descriptor. Precondition: `file` is the last file that was linked into `pool`.
pub(super) fn write(file: &FileDescriptorProto, pool: &Pool, unresolved: Unresolved) -> Result<Vec<u8>, Invalid> {
    let mut encoded = |holder: &str, scope: &str, mut bytes: &[u8]| {
        let mut out = Vec::new();
        while !bytes.is_empty() {
            let (number, raw) = wire::field(&mut bytes)?;
            let (UNINTERPRETED, Raw::Bytes(option)) = (number, raw) else {
                wire::put(&mut out, number, raw);
                continue;
            };
            match options::encode(pool, holder, scope, &UninterpretedOption::decode(option).map_err(malformed)?) {
                Some(field) => out.extend(field),
                None if unresolved == Unresolved::Keep => wire::put(&mut out, UNINTERPRETED, raw),
                None => {}
            }
        }
        Ok(out)
    };
    Walk { options: &mut encoded, declarations: 0 }.rewrite(Part::File, file.package(), &file.encode_to_vec(), 0)
}

fn malformed(error: prost::DecodeError) -> Invalid {
    Invalid(format!("{:.300}", error.to_string()))
}

#[derive(Clone, Copy, PartialEq)]
enum Part {
    File,
    Message,
    Field,
    Oneof,
    ExtensionRange,
    Enum,
    Constant,
    Service,
    Method,
}

impl Part {
    /// Returns the kind of declaration in field `number` of this one, as defined in descriptor.proto.
    fn inner(self, number: i32) -> Option<Part> {
        Some(match (self, number) {
            (Part::File, 4) | (Part::Message, 3) => Part::Message,
            (Part::File, 5) | (Part::Message, 4) => Part::Enum,
            (Part::File, 6) => Part::Service,
            (Part::File, 7) | (Part::Message, 2 | 6) => Part::Field,
            (Part::Message, 5) => Part::ExtensionRange,
            (Part::Message, 8) => Part::Oneof,
            (Part::Enum, 2) => Part::Constant,
            (Part::Service, 2) => Part::Method,
            _ => return None,
        })
    }

    fn options(self) -> (i32, &'static str) {
        match self {
            Part::File => (8, "google.protobuf.FileOptions"),
            Part::Message => (7, "google.protobuf.MessageOptions"),
            Part::Field => (8, "google.protobuf.FieldOptions"),
            Part::Oneof => (2, "google.protobuf.OneofOptions"),
            Part::ExtensionRange => (3, "google.protobuf.ExtensionRangeOptions"),
            Part::Enum => (3, "google.protobuf.EnumOptions"),
            Part::Constant => (3, "google.protobuf.EnumValueOptions"),
            Part::Service => (3, "google.protobuf.ServiceOptions"),
            Part::Method => (4, "google.protobuf.MethodOptions"),
        }
    }
}

struct Walk<'a> {
    /// Rewrites a declaration's options, given the name of their message type, the enclosing scope, and their bytes.
    options: &'a mut dyn FnMut(&str, &str, &[u8]) -> Result<Vec<u8>, Invalid>,
    declarations: usize,
}

impl Walk<'_> {
    fn rewrite(&mut self, part: Part, scope: &str, mut bytes: &[u8], depth: usize) -> Result<Vec<u8>, Invalid> {
        const SOURCE_CODE_INFO: i32 = 9;
        self.declarations += 1;
        // Allow two more levels for a map entry and its fields in the innermost message.
        if depth > NESTING_MAX + 2 {
            return Err(Invalid(format!("messages are nested more than {NESTING_MAX} deep")));
        }
        if self.declarations > DECLARATIONS_MAX {
            return Err(Invalid(format!("the schema has more than {DECLARATIONS_MAX} declarations")));
        }
        let mut out = Vec::new();
        let mut inner_scope = None;
        let (options_number, holder) = part.options();
        while !bytes.is_empty() {
            let (number, raw) = wire::field(&mut bytes)?;
            let rewritten = match raw {
                Raw::Bytes(_) if (part, number) == (Part::File, SOURCE_CODE_INFO) => continue,
                Raw::Bytes(options) if number == options_number => (self.options)(holder, scope, options)?,
                Raw::Bytes(inside) if let Some(inner) = part.inner(number) => {
                    self.rewrite(inner, inner_scope.as_deref().unwrap_or(scope), inside, depth + 1)?
                }
                Raw::Group(_) => continue,
                _ => {
                    // prost encodes a message's name first, so the scope is known before its nested declarations.
                    if let (Part::Message, 1, Raw::Bytes(name @ [_, ..])) = (part, number, raw)
                        && scope.len() + name.len() <= NAME_BYTES_MAX
                    {
                        inner_scope = Some(joined(scope, &String::from_utf8_lossy(name)));
                    }
                    wire::put(&mut out, number, raw);
                    continue;
                }
            };
            wire::put(&mut out, number, Raw::Bytes(&rewritten));
        }
        Ok(out)
    }
}
