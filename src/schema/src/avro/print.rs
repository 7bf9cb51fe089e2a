//! Prints a schema like Java's `Schema.toString`: a named type in full where it first appears, then by its name.

use std::collections::HashSet;

use super::logical::LogicalType;
use super::types::{Field, Id, Kind, Name, Named, Primitive, Type, Types};
use crate::json_text::{self, Json, Keys, Members, java_order};
use crate::memory::Memory;
use crate::{DEPTH_MAX, Invalid, TEXT_BYTES_MAX};

/// The size limit of the output. It exceeds the input limit, because printing can add namespaces to names.
const PRINTED_BYTES_MAX: usize = 32 * TEXT_BYTES_MAX;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    AsWritten,
    /// Aliases, properties and the keys in values are sorted, a logical type stands first, and the default of a float
    /// or double has a point. Confluent parses its normalized text and prints it again, so the rest is as in Java.
    Normalized,
    /// Sorted like `Normalized`, but an empty `doc` and the numbers in defaults stay, because Java compares them.
    Sorted,
}

/// Prints a schema. The types in `by_name` are printed by name only.
pub(super) fn text(types: &Types, root: Id, by_name: HashSet<String>, form: Form) -> Result<String, Invalid> {
    let mut printer = Printer { types, by_name, form, out: String::new(), memory: Memory::default() };
    printer.any(root, "", 0)?;
    printer.out.shrink_to_fit();
    Ok(printer.out)
}

struct Printer<'a> {
    types: &'a Types,
    by_name: HashSet<String>,
    form: Form,
    out: String,
    memory: Memory,
}

impl Printer<'_> {
    fn any(&mut self, id: Id, namespace: &str, depth: usize) -> Result<(), Invalid> {
        self.check_limits(depth)?;
        let this = &self.types[id];
        match (&this.kind, &this.named) {
            (_, Some(named)) if !self.by_name.insert(named.name.full().to_owned()) => {
                json_text::quote(named.name.within(namespace), &mut self.out);
            }
            (Kind::Primitive(primitive), _) if this.properties.is_empty() => {
                json_text::quote(primitive.word(), &mut self.out)
            }
            (Kind::Union(branches), _) => {
                self.out.push('[');
                for &branch in branches {
                    json_text::separate(&mut self.out);
                    self.any(branch, namespace, depth + 1)?;
                }
                self.out.push(']');
            }
            _ => self.object(this, namespace, depth)?,
        }
        Ok(())
    }

    fn check_limits(&mut self, depth: usize) -> Result<(), Invalid> {
        let excess = match self.out.len() {
            _ if depth > DEPTH_MAX => format!("types are nested more than {DEPTH_MAX} levels deep"),
            length @ ..=PRINTED_BYTES_MAX => return self.memory.add_buffer(length),
            _ => format!("the schema has more than {PRINTED_BYTES_MAX} bytes"),
        };
        Err(Invalid(format!("with each named type written out where it is first used, {excess}")))
    }

    fn object(&mut self, this: &Type, outer_namespace: &str, depth: usize) -> Result<(), Invalid> {
        let is_error = matches!(this.kind, Kind::Record { is_error: true, .. }) && self.form == Form::AsWritten;
        self.out.push('{');
        self.member("type", Some(if is_error { "error" } else { this.kind.word() }));
        let namespace = this.named.as_ref().map_or(outer_namespace, |named| named.name.namespace());
        if let Some(named) = &this.named {
            self.member("name", Some(named.name.simple()));
            self.member("namespace", (namespace != outer_namespace).then_some(namespace));
            self.member("doc", named.doc.as_deref().filter(|doc| self.form != Form::Normalized || !doc.is_empty()));
        }
        match &this.kind {
            Kind::Array(inner) | Kind::Map(inner) => {
                json_text::key(if matches!(this.kind, Kind::Map(_)) { "values" } else { "items" }, &mut self.out);
                self.any(*inner, namespace, depth + 1)?;
            }
            Kind::Record { fields, .. } => {
                self.out.push_str(",\"fields\":[");
                for (name, field) in fields {
                    self.field(name, field, namespace, depth)?;
                }
                self.out.push(']');
            }
            Kind::Enum { symbols, default } => {
                self.list("symbols", symbols.iter().map(String::as_str));
                self.member("default", default.as_deref());
            }
            Kind::Fixed(size) => self.out.push_str(&format!(",\"size\":{size}")),
            Kind::Primitive(_) | Kind::Union(_) | Kind::Pending(_) => {}
        }
        self.properties(&this.properties, this.logical);
        if let Some(named) = this.named.as_ref().filter(|named| !named.aliases.is_empty()) {
            self.type_aliases(named);
        }
        self.out.push('}');
        Ok(())
    }

    fn field(&mut self, name: &str, field: &Field, namespace: &str, depth: usize) -> Result<(), Invalid> {
        json_text::separate(&mut self.out);
        self.out.push('{');
        self.member("name", Some(name));
        json_text::key("type", &mut self.out);
        self.any(field.type_id, namespace, depth + 1)?;
        self.member("doc", field.doc.as_deref());
        if let Some(default) = &field.default {
            self.value("default", default, Some(field.type_id));
        }
        self.member("order", field.order);
        if !field.aliases.is_empty() {
            let mut aliases: Vec<&str> = field.aliases.iter().map(String::as_str).collect();
            if self.form != Form::AsWritten {
                aliases.sort_by(|one, other| java_order(one, other));
            }
            self.list("aliases", aliases.into_iter());
        }
        self.properties(&field.properties, None);
        self.out.push('}');
        Ok(())
    }

    fn type_aliases(&mut self, named: &Named) {
        let mut aliases: Vec<&Name> = named.aliases.iter().collect();
        if self.form != Form::AsWritten {
            aliases.sort_by(|one, other| java_order(one.full(), other.full()));
        }
        self.list("aliases", aliases.iter().map(|alias| alias.within(named.name.namespace())));
    }

    fn properties(&mut self, properties: &Members, logical: Option<LogicalType>) {
        let mut properties: Vec<_> = properties.iter().collect();
        if self.form != Form::AsWritten {
            let leading: &[&str] = match logical {
                None => &[],
                Some(LogicalType::Decimal { scale: 0 }) => &["logicalType", "precision"],
                Some(LogicalType::Decimal { .. }) => &["logicalType", "precision", "scale"],
                Some(_) => &["logicalType"],
            };
            let trails = |key: &str| !leading.contains(&key);
            properties.sort_by(|(one, _), (other, _)| trails(one).cmp(&trails(other)).then(java_order(one, other)));
        }
        for (key, value) in properties {
            self.value(key, value, None);
        }
    }

    fn value(&mut self, key: &str, value: &Json, type_id: Option<Id>) {
        json_text::key(key, &mut self.out);
        if self.form == Form::AsWritten {
            return value.write(Keys::AsWritten, &mut self.out);
        }
        let mut value = value.clone();
        normalize(&mut value, type_id.filter(|_| self.form == Form::Normalized), self.types);
        value.write(Keys::AsWritten, &mut self.out);
    }

    fn member(&mut self, key: &str, text: Option<&str>) {
        if let Some(text) = text {
            json_text::key(key, &mut self.out);
            json_text::quote(text, &mut self.out);
        }
    }

    fn list<'a>(&mut self, key: &str, texts: impl Iterator<Item = &'a str>) {
        json_text::key(key, &mut self.out);
        self.out.push('[');
        for text in texts {
            json_text::separate(&mut self.out);
            json_text::quote(text, &mut self.out);
        }
        self.out.push(']');
    }
}

/// Normalizes a default. For a union it uses the first branch. A default of the wrong type is left unchanged.
fn normalize(value: &mut Json, type_id: Option<Id>, types: &Types) {
    let kind = match type_id.map(|id| &types[id].kind) {
        Some(Kind::Union(branches)) => branches.first().map(|&first| &types[first].kind),
        kind => kind,
    };
    match value {
        Json::Number(text) => match (kind, text.parse::<f64>()) {
            (Some(Kind::Primitive(Primitive::Float)), Ok(number)) => *value = Json::float(number as f32),
            (Some(Kind::Primitive(Primitive::Double)), Ok(number)) => *value = Json::double(number),
            _ => {}
        },
        Json::Null | Json::Bool(_) | Json::String(_) => {}
        Json::Array(items) => {
            let inner = if let Some(Kind::Array(inner)) = kind { Some(*inner) } else { None };
            for item in items {
                normalize(item, inner, types);
            }
        }
        Json::Object(members) => {
            members.sort_unstable_by(|one, _, other, _| java_order(one, other));
            for (key, member) in members.iter_mut() {
                let inner = match kind {
                    Some(Kind::Map(inner)) => Some(*inner),
                    Some(Kind::Record { fields, .. }) => fields.get(key).map(|field| field.type_id),
                    _ => None,
                };
                normalize(member, inner, types);
            }
        }
    }
}
