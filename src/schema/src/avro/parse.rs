//! Parses schemas by the rules of Java's `Schema.Parser`: a name may be used before its definition in the same text,
//! and may be defined again if both definitions are equal.

use std::collections::{HashMap, HashSet};
use std::fmt::Display;

use indexmap::{IndexMap, IndexSet};

use super::logical::LogicalType;
use super::types::{Field, Id, Kind, Name, Named, Primitive, Type, Types};
use super::{excerpt, quoted};
use crate::json_text::{self, Dialect, Json, Members};
use crate::memory::Memory;
use crate::{DEPTH_MAX, Invalid, TEXT_BYTES_MAX};

/// Bounds the sum of all uses of full names. A long namespace is written once, but is copied into every name in it.
const NAME_BYTES_MAX: usize = 32 * TEXT_BYTES_MAX;
/// The largest array of a JVM.
const FIXED_BYTES_MAX: i32 = i32::MAX - 8;
const RESERVED: [&str; 10] =
    ["type", "name", "namespace", "doc", "aliases", "fields", "symbols", "items", "values", "size"];

#[derive(Default)]
pub(super) struct Parser {
    types: Types,
    /// The first definition of each full name. A record is here only once its definition has ended.
    defined: HashMap<String, Id>,
    name_bytes: usize,
    memory: Memory,
}

/// The location of a type, for error messages and the enclosing namespace.
#[derive(Clone, Copy, Default)]
struct Location<'a> {
    owner: Option<&'a Name>,
    field: Option<&'a str>,
    depth: usize,
}

impl Parser {
    /// Parses `text`, which may use the names of earlier texts, and returns its outermost type.
    pub(super) fn add(&mut self, text: &str) -> Result<Id, Invalid> {
        let first = self.types.len();
        self.memory.add_json(text)?;
        let root = self.any(json_text::parse(text, "the schema", Dialect::Avro)?, Location::default())?;
        for id in first..self.types.len() {
            self.link(id)?;
        }
        let root = self.target(root, Location::default())?;
        Ok(self.types[root].named.as_ref().map_or(root, |named| self.defined[named.name.full()]))
    }

    pub(super) fn next_id(&self) -> Id {
        self.types.len()
    }

    pub(super) fn finish(mut self) -> (Types, Memory) {
        self.types.shrink_to_fit();
        (self.types, self.memory)
    }

    fn any(&mut self, json: Json, place: Location<'_>) -> Result<Id, Invalid> {
        if place.depth > DEPTH_MAX {
            return Err(place.invalid(format_args!("types are nested more than {DEPTH_MAX} levels deep")));
        }
        self.memory.add(2 * size_of::<Type>())?;
        let place = Location { depth: place.depth + 1, ..place };
        match json {
            Json::String(name) => self.by_name(&name, place),
            Json::Array(branches) => self.union(branches, place),
            Json::Object(object) => self.object(object, place),
            Json::Null | Json::Bool(_) | Json::Number(_) => {
                Err(place.wrong("a type", Some(&json), "a name, an object or an array"))
            }
        }
    }

    fn by_name(&mut self, name: &str, place: Location<'_>) -> Result<Id, Invalid> {
        if let Some(primitive) = Primitive::named(name) {
            return Ok(self.push(Kind::Primitive(primitive)));
        }
        let full = if name.contains('.') { name.to_owned() } else { self.name(name, place)?.full().to_owned() };
        let known = self.defined.get(&full).or_else(|| self.defined.get(name)).copied();
        Ok(known.unwrap_or_else(|| self.push(Kind::Pending(full))))
    }

    fn union(&mut self, branches: Vec<Json>, place: Location<'_>) -> Result<Id, Invalid> {
        let mut ids = Vec::with_capacity(branches.len());
        for branch in branches {
            if matches!(branch, Json::Array(_)) {
                return Err(place.invalid("a union may not be a branch of a union"));
            }
            ids.push(self.any(branch, place)?);
        }
        Ok(self.push(Kind::Union(ids)))
    }

    fn object(&mut self, mut object: Box<Members>, place: Location<'_>) -> Result<Id, Invalid> {
        let word = place.required_text(&mut object, "type")?;
        let id = match (word.as_str(), Primitive::named(&word)) {
            (_, Some(primitive)) => self.push(Kind::Primitive(primitive)),
            ("array" | "map", _) => self.collection(&word, &mut object, place)?,
            ("record" | "error" | "enum" | "fixed", _) => self.named(&word, &mut object, place)?,
            _ => return self.by_name(&word, place),
        };
        self.complete(id, &mut object, place)
    }

    fn collection(&mut self, word: &str, object: &mut Members, place: Location<'_>) -> Result<Id, Invalid> {
        let (key, kind): (_, fn(Id) -> Kind) =
            if word == "map" { ("values", Kind::Map) } else { ("items", Kind::Array) };
        let inner = object.shift_remove(key).ok_or_else(|| place.wrong(&quoted(key), None, "a type"))?;
        let inner = self.any(inner, place)?;
        Ok(self.push(kind(inner)))
    }

    fn named(&mut self, word: &str, object: &mut Members, outer: Location<'_>) -> Result<Id, Invalid> {
        let named = self.naming(object, outer)?;
        let place = Location { owner: Some(&named.name), field: None, ..outer };
        let id = match word {
            "enum" => self.enumeration(object, place),
            "fixed" => self.fixed(object, place),
            _ => self.record(word, object, place),
        }?;
        self.types[id].named = Some(named);
        Ok(id)
    }

    fn naming(&mut self, object: &mut Members, outer: Location<'_>) -> Result<Box<Named>, Invalid> {
        let written = outer.required_text(object, "name")?;
        let name = match take_text(object, "namespace") {
            Some(namespace) => Name::new(&written, &namespace),
            None => self.name(&written, outer)?,
        };
        outer.check_name("name", name.simple())?;
        if Primitive::named(name.full()).is_some() {
            return Err(outer.invalid(format_args!("the name {} is that of a primitive type", quoted(name.full()))));
        }
        let place = Location { owner: Some(&name), field: None, ..outer };
        let mut aliases = IndexSet::new();
        for alias in place.aliases(object)? {
            let alias = self.name(&alias, place)?;
            place.check_name("alias", alias.simple())?;
            aliases.insert(alias);
        }
        Ok(Box::new(Named { name, doc: take_text(object, "doc"), aliases }))
    }

    fn record(&mut self, word: &str, object: &mut Members, record: Location<'_>) -> Result<Id, Invalid> {
        let mut fields = IndexMap::new();
        for field in record.required_array(object, "fields")? {
            let (name, type_json, mut object) = record.field_parts(field)?;
            let place = Location { field: Some(&name), ..record };
            let type_id = self.any(type_json, place)?;
            self.add_field(&mut fields, &name, type_id, &mut object, place)?;
        }
        fields.shrink_to_fit();
        Ok(self.push(Kind::Record { fields, is_error: word == "error" }))
    }

    fn add_field(
        &self,
        fields: &mut IndexMap<String, Field>,
        name: &str,
        type_id: Id,
        object: &mut Members,
        place: Location<'_>,
    ) -> Result<(), Invalid> {
        let order = object.shift_remove("order");
        let order = match order.as_ref().map(|order| order.as_str().map(str::to_ascii_lowercase)) {
            None => None,
            Some(word) => match word.as_deref() {
                Some("ascending") => None,
                Some("descending") => Some("descending"),
                Some("ignore") => Some("ignore"),
                _ => return Err(place.wrong("'order'", order.as_ref(), "ascending, descending or ignore")),
            },
        };
        let default = match (object.shift_remove("default"), &self.types[type_id].kind) {
            (Some(ref json @ Json::String(ref text)), Kind::Primitive(Primitive::Float | Primitive::Double)) => {
                Some(Json::double(java_double(text).ok_or_else(|| place.wrong("'default'", Some(json), "a number"))?))
            }
            (default, _) => default,
        };
        let doc = take_text(object, "doc");
        let aliases = place.aliases(object)?;
        let field = Field { type_id, doc, default, order, aliases, properties: object.drain(..).collect() };
        match fields.insert(name.to_owned(), field) {
            Some(_) => Err(place.invalid("the record has two fields of this name")),
            None => Ok(()),
        }
    }

    fn enumeration(&mut self, object: &mut Members, place: Location<'_>) -> Result<Id, Invalid> {
        let mut symbols = IndexSet::new();
        for json in place.required_array(object, "symbols")? {
            let symbol = json.as_str().ok_or_else(|| place.wrong("a symbol", Some(&json), "a string"))?;
            place.check_name("symbol", symbol)?;
            if !symbols.insert(symbol.to_owned()) {
                return Err(place.invalid(format_args!("the symbol {} appears twice", quoted(symbol))));
            }
        }
        let default = take_text(object, "default");
        if let Some(default) = default.as_ref().filter(|&default| !symbols.contains(default)) {
            return Err(place.invalid(format_args!("the default {} is not one of the symbols", quoted(default))));
        }
        Ok(self.push(Kind::Enum { symbols, default }))
    }

    fn fixed(&mut self, object: &Members, place: Location<'_>) -> Result<Id, Invalid> {
        let size = object.get("size");
        match size.and_then(Json::as_int) {
            Some(size @ 0..=FIXED_BYTES_MAX) => Ok(self.push(Kind::Fixed(size as usize))),
            _ => Err(place.wrong("'size'", size, &format!("an integer from 0 to {FIXED_BYTES_MAX}"))),
        }
    }

    /// Stores the remaining attributes as the type's properties, and registers its name.
    fn complete(&mut self, id: Id, object: &mut Members, place: Location<'_>) -> Result<Id, Invalid> {
        let new = &mut self.types[id];
        new.properties = object.drain(..).filter(|(key, _)| !RESERVED.contains(&key.as_str())).collect();
        new.logical = LogicalType::of(&new.kind, &new.properties);
        if let Some(named) = &self.types[id].named {
            let first = *self.defined.entry(named.name.full().to_owned()).or_insert(id);
            if first != id && !self.have_equal_definitions(id, first) {
                let name = quoted(named.name.full());
                return Err(place.invalid(format_args!("the type {name} is already defined in another way")));
            }
        }
        Ok(id)
    }

    /// Compares like Java's `Schema.equals`, which ignores docs, aliases and the default of an enum.
    fn have_equal_definitions(&self, one: Id, other: Id) -> bool {
        let one = &self.types[one];
        let other = &self.types[other];
        let are_fields_equal = |(one, other): (&Field, &Field)| {
            (&one.default, one.order, &one.properties) == (&other.default, other.order, &other.properties)
                && self.are_equal(one.type_id, other.type_id)
        };
        one.properties == other.properties
            && match (&one.kind, &other.kind) {
                (Kind::Primitive(one), Kind::Primitive(other)) => one == other,
                (Kind::Fixed(one), Kind::Fixed(other)) => one == other,
                (Kind::Array(one), Kind::Array(other)) | (Kind::Map(one), Kind::Map(other)) => {
                    self.are_equal(*one, *other)
                }
                (Kind::Union(one), Kind::Union(other)) => {
                    one.len() == other.len() && one.iter().zip(other).all(|(&one, &other)| self.are_equal(one, other))
                }
                (Kind::Enum { symbols: one, .. }, Kind::Enum { symbols: other, .. }) => one.iter().eq(other),
                (Kind::Record { fields: one, .. }, Kind::Record { fields: other, .. }) => {
                    one.keys().eq(other.keys()) && one.values().zip(other.values()).all(are_fields_equal)
                }
                _ => false,
            }
    }

    /// Compares named types by name only: their definitions were compared when the second one ended.
    fn are_equal(&self, one: Id, other: Id) -> bool {
        match (&self.types[one].named, &self.types[other].named) {
            (Some(one), Some(other)) => one.name == other.name,
            _ => self.have_equal_definitions(one, other),
        }
    }

    /// Replaces the pending names in a type by their definitions.
    fn link(&mut self, id: Id) -> Result<(), Invalid> {
        let mut kind = std::mem::replace(&mut self.types[id].kind, Kind::Fixed(0));
        let place = Location { owner: self.types[id].named.as_ref().map(|named| &named.name), ..Location::default() };
        match &mut kind {
            Kind::Array(inner) | Kind::Map(inner) => *inner = self.target(*inner, place)?,
            Kind::Record { fields, .. } => {
                for (name, field) in fields {
                    field.type_id = self.target(field.type_id, Location { field: Some(name), ..place })?;
                }
            }
            Kind::Union(branches) => {
                let mut names = HashSet::new();
                for branch in branches {
                    *branch = self.target(*branch, place)?;
                    let name = self.types[*branch].full_name();
                    if !names.insert(name) {
                        return Err(
                            place.invalid(format_args!("a union has two branches of the type {}", quoted(name)))
                        );
                    }
                }
            }
            Kind::Primitive(_) | Kind::Enum { .. } | Kind::Fixed(_) | Kind::Pending(_) => {}
        }
        self.types[id].kind = kind;
        Ok(())
    }

    fn target(&self, id: Id, place: Location<'_>) -> Result<Id, Invalid> {
        let Kind::Pending(name) = &self.types[id].kind else { return Ok(id) };
        let undefined = || format!("the type {} is defined neither in the schema nor in a reference", quoted(name));
        self.defined.get(name).copied().ok_or_else(|| place.invalid(undefined()))
    }

    fn name(&mut self, written: &str, place: Location<'_>) -> Result<Name, Invalid> {
        let name = Name::new(written, place.owner.map_or("", Name::namespace));
        self.name_bytes += name.full().len();
        if self.name_bytes > NAME_BYTES_MAX {
            return Err(Invalid(format!("with their namespaces, the names have more than {NAME_BYTES_MAX} bytes")));
        }
        // The type, the map of definitions and the printer each have a copy.
        self.memory.add(3 * name.full().len())?;
        Ok(name)
    }

    fn push(&mut self, kind: Kind) -> Id {
        self.types.push(Type::of(kind));
        self.types.len() - 1
    }
}

impl Location<'_> {
    /// Returns a field's name, its type, and its other attributes.
    fn field_parts(self, field: Json) -> Result<(String, Json, Box<Members>), Invalid> {
        let Json::Object(mut object) = field else { return Err(self.wrong("a field", Some(&field), "an object")) };
        let name = self.required_text(&mut object, "name")?;
        self.check_name("field name", &name)?;
        let missing = || Location { field: Some(&name), ..self }.wrong("'type'", None, "a type");
        let type_json = object.shift_remove("type").ok_or_else(missing)?;
        Ok((name, type_json, object))
    }

    fn aliases(self, object: &mut Members) -> Result<IndexSet<String>, Invalid> {
        if !object.contains_key("aliases") {
            return Ok(IndexSet::new());
        }
        let text = |alias| match alias {
            Json::String(text) => Ok(text),
            other => Err(self.wrong("an alias", Some(&other), "a string")),
        };
        self.required_array(object, "aliases")?.into_iter().map(text).collect()
    }

    fn required_text(self, object: &mut Members, key: &str) -> Result<String, Invalid> {
        match object.shift_remove(key) {
            Some(Json::String(text)) => Ok(text),
            other => Err(self.wrong(&quoted(key), other.as_ref(), "a string")),
        }
    }

    fn required_array(self, object: &mut Members, key: &str) -> Result<Vec<Json>, Invalid> {
        match object.shift_remove(key) {
            Some(Json::Array(items)) => Ok(items),
            other => Err(self.wrong(&quoted(key), other.as_ref(), "an array")),
        }
    }

    fn check_name(self, what: &str, name: &str) -> Result<(), Invalid> {
        // Java checks UTF-16 code units, and a surrogate is not a letter.
        let is_allowed = |c: char| c == '_' || (c.is_alphanumeric() && c.len_utf16() == 1);
        if name.starts_with(|c: char| !c.is_numeric()) && name.chars().all(is_allowed) {
            return Ok(());
        }
        let rule = "must begin with a letter or '_', and have only letters, digits and '_'";
        Err(self.invalid(format_args!("the {what} {} {rule}", quoted(name))))
    }

    fn wrong(self, what: &str, found: Option<&Json>, allowed: &str) -> Invalid {
        let found = found.map_or_else(|| "missing".to_owned(), excerpt);
        self.invalid(format_args!("{what} is {found}; it must be {allowed}"))
    }

    fn invalid(self, why: impl Display) -> Invalid {
        Invalid(match (self.owner.map(Name::full), self.field) {
            (Some(owner), Some(field)) => format!("in the field {} of {}, {why}", quoted(field), quoted(owner)),
            (Some(owner), None) => format!("in {}, {why}", quoted(owner)),
            (None, _) => why.to_string(),
        })
    }
}

/// Removes and returns an optional string attribute. As in Java, a value of another type is ignored.
fn take_text(object: &mut Members, key: &str) -> Option<String> {
    if let Json::String(text) = object.shift_remove(key)? { Some(text) } else { None }
}

/// Parses like `Double.parseDouble`, but without hexadecimal numbers.
fn java_double(text: &str) -> Option<f64> {
    let text = text.trim_matches(|c| c <= ' ');
    if matches!(text.strip_prefix(['+', '-']).unwrap_or(text), "NaN" | "Infinity") {
        return text.parse().ok();
    }
    let digits = text.strip_suffix(['f', 'F', 'd', 'D']).unwrap_or(text);
    digits.parse().ok().filter(|_| digits.ends_with(|c: char| c.is_ascii_digit() || c == '.'))
}
