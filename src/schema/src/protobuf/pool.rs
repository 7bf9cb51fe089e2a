//! The types of a schema and of its imports, with names resolved to positions. `link` fills the pool.

use std::collections::{BTreeMap, BTreeSet, HashMap};

pub(super) use prost_types::field_descriptor_proto::{Label, Type};

#[derive(Debug, Default)]
pub(super) struct Pool {
    pub messages: Vec<Message>,
    pub enums: Vec<Enum>,
    /// The declarations by full name, without a leading dot.
    pub symbols: HashMap<String, Symbol>,
    /// The file that was linked last, which in the end is the schema's own.
    pub file: File,
    /// The imports that are neither among the references nor well known.
    pub missing_imports: BTreeSet<String>,
}

#[derive(Debug, Default)]
pub(super) struct File {
    pub index: usize,
    pub package: String,
    /// The top-level messages.
    pub messages: Vec<usize>,
    /// The files whose names this file may use.
    pub visible: Files,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Symbol {
    pub kind: Kind,
    pub file: usize,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Kind {
    Package,
    Message(usize),
    Enum(usize),
    /// The extended message, and the field's number.
    Extension(usize, i32),
    Other,
}

#[derive(Debug, Default)]
pub(super) struct Message {
    pub name: String,
    /// The length of the package at the start of `name`.
    pub package_bytes: usize,
    pub file: usize,
    /// The fields and extensions, by number.
    pub fields: BTreeMap<i32, Field>,
    pub numbers: HashMap<String, i32>,
    pub oneofs: Vec<String>,
    pub nested: Vec<usize>,
    /// Sorted ranges with exclusive ends.
    pub extension_ranges: Vec<(i64, i64)>,
    /// Whether this is a map entry, which always has the fields 1 and 2.
    pub is_map_entry: bool,
    /// Whether this entry comes from a `map<…>` field. Java's client omits such entries from message indexes.
    pub is_implied_entry: bool,
    /// Whether this is the type of a proto2 `group`, which Java's client also omits from message indexes.
    pub is_group: bool,
}

#[derive(Debug)]
pub(super) struct Field {
    /// The field's name. For an extension, this and `json_name` are its full name in brackets.
    pub name: String,
    pub json_name: String,
    pub label: Label,
    pub kind: Type,
    /// The position of the field's message or enum type, if it has one.
    pub target: usize,
    /// The index of the field's oneof. The synthetic oneof of a proto3 `optional` field does not count.
    pub oneof: Option<usize>,
    /// Whether being set to the default differs from not being set.
    pub has_presence: bool,
    pub is_proto3: bool,
    pub is_packed: bool,
    /// The default in a descriptor's spelling.
    pub default: Option<String>,
}

#[derive(Debug, Default)]
pub(super) struct Enum {
    pub name: String,
    /// The first name of each number.
    pub names: BTreeMap<i32, String>,
    pub numbers: HashMap<String, i32>,
    pub first: i32,
    pub is_proto3: bool,
}

/// A set of the positions of files.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Files([u64; Files::MAX / 64]);

impl Files {
    pub(super) const MAX: usize = 1024;

    pub(super) fn of(index: usize) -> Files {
        let mut files = Files::default();
        files.0[index / 64] = 1 << (index % 64);
        files
    }

    pub(super) fn add(&mut self, other: &Files) {
        self.0.iter_mut().zip(other.0).for_each(|(own, other)| *own |= other);
    }

    fn has(&self, index: usize) -> bool {
        self.0[index / 64] >> (index % 64) & 1 == 1
    }
}

impl Message {
    /// Returns the name without the package, such as `Order.Line`.
    pub(crate) fn local_name(&self) -> &str {
        self.name[self.package_bytes..].trim_start_matches('.')
    }
}

impl Field {
    pub(crate) fn is_message(&self) -> bool {
        matches!(self.kind, Type::Message | Type::Group)
    }

    pub(super) fn is_number(&self) -> bool {
        !self.is_message() && !matches!(self.kind, Type::String | Type::Bytes)
    }
}

impl Pool {
    pub(super) fn message(&self, name: &str) -> Option<&Message> {
        match self.symbols.get(name)?.kind {
            Kind::Message(index) => Some(&self.messages[index]),
            _ => None,
        }
    }

    /// Returns the key and the value, if the field is a map.
    pub(super) fn map(&self, field: &Field) -> Option<(&Field, &Field)> {
        let is_list = field.kind == Type::Message && field.label == Label::Repeated;
        let entry = self.messages.get(field.target).filter(|entry| is_list && entry.is_map_entry)?;
        Some((entry.fields.get(&1)?, entry.fields.get(&2)?))
    }

    /// Resolves a name by protoc's rule: the innermost scope that has the first part of `name` must have all of it.
    pub(super) fn resolve(&self, mut scope: &str, name: &str, fits: fn(Kind) -> bool) -> Option<Kind> {
        let seen = |name: &str| {
            let symbol = self.symbols.get(name)?;
            (symbol.kind == Kind::Package || self.file.visible.has(symbol.file)).then_some(symbol.kind)
        };
        if let Some(full) = name.strip_prefix('.') {
            return seen(full).filter(|kind| fits(*kind));
        }
        let first = name.split('.').next()?;
        loop {
            match seen(&joined(scope, first)) {
                Some(kind) if first == name && fits(kind) => return Some(kind),
                Some(Kind::Package | Kind::Message(_) | Kind::Enum(_)) if first != name => {
                    return seen(&joined(scope, name)).filter(|kind| fits(*kind));
                }
                _ if scope.is_empty() => return None,
                _ => scope = scope.rsplit_once('.').map_or("", |(outer, _)| outer),
            }
        }
    }
}

pub(super) fn joined(scope: &str, name: &str) -> String {
    if scope.is_empty() { name.into() } else { [scope, ".", name].concat() }
}

/// Returns the type's keyword in `.proto` text, such as `sint32`.
pub(super) fn keyword(kind: Type) -> String {
    kind.as_str_name().trim_start_matches("TYPE_").to_ascii_lowercase()
}

/// Returns a field's default JSON name.
pub(crate) fn camel_case(name: &str) -> String {
    let mut parts = name.split('_');
    let first = parts.next().unwrap_or_default().to_string();
    parts.fold(first, |name, part| name + &capitalized(part))
}

/// Reverses [`camel_case`] for a name in the usual style.
pub(super) fn snake_case(name: &str) -> String {
    let spelled = |letter: char| letter.is_ascii_uppercase().then_some('_').into_iter().chain([letter]);
    String::from_iter(name.chars().flat_map(spelled)).to_ascii_lowercase()
}

pub(super) fn capitalized(word: &str) -> String {
    let mut letters = word.chars();
    letters.next().map(|first| first.to_ascii_uppercase()).into_iter().chain(letters).collect()
}
