//! Adds one file to a pool: first its names, then its fields. The file gets full names, types and JSON names as in
//! protoc.

use std::collections::{HashMap, HashSet};

use prost_types::{DescriptorProto, EnumDescriptorProto, FieldDescriptorProto, FileDescriptorProto};

use super::pool::{Enum, Field, File, Files, Kind, Label, Message, Pool, Symbol, Type, camel_case, joined};
use super::tokens::{is_identifier, is_package_part};
use super::{EDITIONS, NAME_BYTES_MAX, indexes, options, rules};
use crate::Invalid;

pub(super) fn file(
    pool: &mut Pool,
    file: &mut FileDescriptorProto,
    index: usize,
    visible: Files,
) -> Result<(), Invalid> {
    let is_proto3 = match file.syntax() {
        "" | "proto2" => false,
        "proto3" => true,
        _ => return Err(Invalid(EDITIONS.into())),
    };
    let package = file.package().to_string();
    pool.file = File { index, package: package.clone(), messages: Vec::new(), visible };
    let mut linker = Linker { pool, is_proto3 };
    linker.declare_package(&package)?;
    let messages = linker.declare_types(&package, &mut file.message_type, &file.enum_type)?;
    for (message, &index) in file.message_type.iter_mut().zip(&messages) {
        linker.link_message(message, index)?;
    }
    linker.link_extensions(&package, &mut file.extension)?;
    for service in &mut file.service {
        let scope = linker.declare(&package, service.name(), Kind::Other)?;
        for method in &mut service.method {
            let name = linker.declare(&scope, method.name(), Kind::Other)?;
            linker.resolve_message(&name, &package, &mut method.input_type)?;
            linker.resolve_message(&name, &package, &mut method.output_type)?;
        }
    }
    pool.file.messages = messages;
    Ok(())
}

struct Linker<'a> {
    pool: &'a mut Pool,
    is_proto3: bool,
}

impl Linker<'_> {
    fn declare_package(&mut self, package: &str) -> Result<(), Invalid> {
        if !package.is_empty() {
            package.split('.').try_fold(String::new(), |scope, part| self.declare(&scope, part, Kind::Package))?;
        }
        Ok(())
    }

    /// Validates a name and adds it to the symbol table. Returns the full name.
    fn declare(&mut self, scope: &str, name: &str, kind: Kind) -> Result<String, Invalid> {
        let full = joined(scope, name);
        let is_name = if kind == Kind::Package { is_package_part(name) } else { is_identifier(name) };
        if !is_name || full.len() > NAME_BYTES_MAX {
            let rule = format!("a name has letters, digits and `_`, and with its scope at most {NAME_BYTES_MAX} bytes");
            return Err(Invalid(format!("`{full:.300}` is not allowed: {rule}")));
        }
        match self.pool.symbols.insert(full.clone(), Symbol { kind, file: self.pool.file.index }) {
            Some(other) if (other.kind, kind) != (Kind::Package, Kind::Package) => {
                Err(Invalid(format!("`{full}` is declared twice")))
            }
            _ => Ok(full),
        }
    }

    fn declare_types(
        &mut self,
        scope: &str,
        messages: &mut [DescriptorProto],
        enums: &[EnumDescriptorProto],
    ) -> Result<Vec<usize>, Invalid> {
        for declared in enums {
            self.declare_enum(scope, declared)?;
        }
        let mut indexes = Vec::new();
        for message in messages {
            let index = self.pool.messages.len();
            let name = self.declare(scope, message.name(), Kind::Message(index))?;
            rename_synthetic_oneofs(message);
            self.pool.messages.push(Message {
                name: name.clone(),
                package_bytes: self.pool.file.package.len(),
                file: self.pool.file.index,
                oneofs: message.oneof_decl.iter().map(|oneof| oneof.name().into()).collect(),
                extension_ranges: rules::message(&name, message)?,
                is_map_entry: options::is_map_entry(message),
                is_implied_entry: indexes::is_implied_entry(message),
                ..Message::default()
            });
            let fields = message.field.iter().map(|field| field.name());
            for member in fields.chain(message.oneof_decl.iter().map(|oneof| oneof.name())) {
                self.declare(&name, member, Kind::Other)?;
            }
            self.pool.messages[index].nested =
                self.declare_types(&name, &mut message.nested_type, &message.enum_type)?;
            indexes.push(index);
        }
        Ok(indexes)
    }

    fn declare_enum(&mut self, scope: &str, declared: &EnumDescriptorProto) -> Result<(), Invalid> {
        let name = self.declare(scope, declared.name(), Kind::Enum(self.pool.enums.len()))?;
        let first = declared.value.first().map_or(0, |constant| constant.number());
        let mut linked = Enum { name, first, is_proto3: self.is_proto3, ..Enum::default() };
        for constant in &declared.value {
            // Java's runtime scopes a constant to its enum, so two enums may have constants of the same name.
            self.declare(&linked.name, constant.name(), Kind::Other)?;
            linked.names.entry(constant.number()).or_insert_with(|| constant.name().into());
            linked.numbers.insert(constant.name().into(), constant.number());
        }
        rules::enumeration(&linked.name, declared)?;
        self.pool.enums.push(linked);
        Ok(())
    }

    fn link_message(&mut self, message: &mut DescriptorProto, index: usize) -> Result<(), Invalid> {
        let scope = self.pool.messages[index].name.clone();
        for field in &mut message.field {
            let linked = self.link_field(&scope, field)?;
            self.add_field(index, field.number(), linked)?;
        }
        separate_json_names(&mut self.pool.messages[index]);
        for (nested, index) in message.nested_type.iter_mut().zip(self.pool.messages[index].nested.clone()) {
            self.link_message(nested, index)?;
        }
        self.link_extensions(&scope, &mut message.extension)
    }

    fn link_extensions(&mut self, scope: &str, extensions: &mut [FieldDescriptorProto]) -> Result<(), Invalid> {
        for field in extensions {
            let extended =
                self.resolve_message(field.name.as_deref().unwrap_or_default(), scope, &mut field.extendee)?;
            let name = self.declare(scope, field.name(), Kind::Extension(extended, field.number()))?;
            rules::extension(&name, field, &self.pool.messages[extended])?;
            let name = format!("[{name}]");
            let linked = self.link_field(scope, field)?;
            let linked = Field { json_name: name.clone(), name, oneof: None, has_presence: true, ..linked };
            self.add_field(extended, field.number(), linked)?;
        }
        Ok(())
    }

    fn add_field(&mut self, message: usize, number: i32, field: Field) -> Result<(), Invalid> {
        if field.kind == Type::Group {
            self.pool.messages[field.target].is_group = true;
        }
        let Message { name, fields, numbers, .. } = &mut self.pool.messages[message];
        if let Some(other) = fields.get(&number) {
            return Err(Invalid(format!(
                "`{name}`: `{}` and `{}` both have the number {number}",
                other.name, field.name
            )));
        }
        numbers.insert(field.name.clone(), number);
        fields.insert(number, field);
        Ok(())
    }

    fn link_field(&self, scope: &str, field: &mut FieldDescriptorProto) -> Result<Field, Invalid> {
        let place = joined(scope, field.name());
        let mut target = 0;
        if field.r#type.is_none() || matches!(field.r#type(), Type::Message | Type::Group | Type::Enum) {
            let is_type = |kind| matches!(kind, Kind::Message(_) | Kind::Enum(_));
            let (kind, index, name) = match self.resolve(scope, field.type_name(), is_type) {
                Some(Kind::Enum(index)) => (Type::Enum, index, &self.pool.enums[index].name),
                Some(Kind::Message(index)) => {
                    let kind = if field.r#type() == Type::Group { Type::Group } else { Type::Message };
                    (kind, index, &self.pool.messages[index].name)
                }
                _ => return Err(self.unknown(&place, "type", field.type_name())),
            };
            field.set_type(kind);
            field.type_name = Some(format!(".{name}"));
            target = index;
        } else {
            field.type_name = None;
        }
        let json_name = field.json_name.take().unwrap_or_else(|| camel_case(field.name()));
        field.json_name = Some(json_name.clone());
        let is_message = matches!(field.r#type(), Type::Message | Type::Group);
        let is_number = !is_message && !matches!(field.r#type(), Type::String | Type::Bytes);
        let linked = Field {
            name: field.name().into(),
            json_name,
            label: field.label(),
            kind: field.r#type(),
            target,
            oneof: field.oneof_index.filter(|_| !field.proto3_optional()).map(|index| index as usize),
            has_presence: field.label() != Label::Repeated
                && (!self.is_proto3 || is_message || field.oneof_index.is_some()),
            is_proto3: self.is_proto3,
            is_packed: is_number && options::is_packed(field).unwrap_or(self.is_proto3),
            default: field.default_value.clone(),
        };
        let constants = (linked.kind == Type::Enum).then(|| &self.pool.enums[target]);
        rules::field(&place, field, constants)?;
        Ok(linked)
    }

    fn resolve_message(&self, place: &str, scope: &str, name: &mut Option<String>) -> Result<usize, Invalid> {
        let written = name.as_deref().unwrap_or_default();
        let Some(Kind::Message(index)) = self.resolve(scope, written, |kind| matches!(kind, Kind::Message(_))) else {
            return Err(self.unknown(place, "message", written));
        };
        *name = Some(format!(".{}", self.pool.messages[index].name));
        Ok(index)
    }

    fn resolve(&self, scope: &str, name: &str, fits: fn(Kind) -> bool) -> Option<Kind> {
        let is_name =
            name.len() <= NAME_BYTES_MAX + 1 && name.strip_prefix('.').unwrap_or(name).split('.').all(is_package_part);
        is_name.then(|| self.pool.resolve(scope, name, fits))?
    }

    fn unknown(&self, place: &str, what: &str, name: &str) -> Invalid {
        let missing = self.pool.missing_imports.first();
        let hint = missing.map(|path| format!(", and the import \"{path:.300}\" needs a reference with that name"));
        let hint = hint.unwrap_or_default();
        Invalid(format!("`{place:.300}`: the {what} `{name:.300}` is neither declared nor imported{hint}"))
    }
}

/// Resolves collisions of JSON names, as between `user_id` and `userId`, by using the declared field names.
fn separate_json_names(message: &mut Message) {
    let mut counts: HashMap<String, usize> = HashMap::new();
    for field in message.fields.values() {
        *counts.entry(field.json_name.clone()).or_default() += 1;
    }
    for field in message.fields.values_mut().filter(|field| counts[&field.json_name] > 1) {
        field.json_name.clone_from(&field.name);
    }
}

/// Renames the oneof of a proto3 `optional` field if a declared name collides with it, as protoc does.
fn rename_synthetic_oneofs(message: &mut DescriptorProto) {
    let optional = || message.field.iter().filter(|field| field.proto3_optional());
    let synthetic: HashSet<i32> = optional().map(|field| field.oneof_index()).collect();
    let real = message.oneof_decl.iter().zip(0..).filter(|(_, index)| !synthetic.contains(index));
    let names = message.field.iter().map(|field| field.name()).chain(real.map(|(oneof, _)| oneof.name()));
    let mut taken: HashSet<String> = names.map(String::from).collect();
    for field in optional() {
        let mut name = format!("_{}", field.name().strip_prefix('_').unwrap_or(field.name()));
        while name.len() <= NAME_BYTES_MAX && !taken.insert(name.clone()) {
            name.insert(0, 'X');
        }
        if let Some(oneof) = field.oneof_index.and_then(|index| message.oneof_decl.get_mut(index as usize)) {
            oneof.name = Some(name);
        }
    }
}
