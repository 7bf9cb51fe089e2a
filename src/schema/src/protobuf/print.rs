//! Prints a descriptor as `.proto` text in the layout of Confluent's registry. A message has first `reserved`, then
//! options, fields, oneofs, extension ranges, `extend`, messages and enums.
//!
//! protoc counts maps and groups among the nested messages. To preserve the message indexes, a nested message that was
//! declared before a map or group is also printed before it.

use std::collections::{HashMap, HashSet, VecDeque};

use prost_types::{
    DescriptorProto, EnumDescriptorProto, EnumValueDescriptorProto, FieldDescriptorProto, FileDescriptorProto,
    ServiceDescriptorProto, UninterpretedOption,
};

use super::constant::Constant;
use super::options::{is_map_entry, written};
use super::pool::{Label, Type, camel_case, capitalized, joined, keyword};
use super::rules::NUMBER_MAX;
use super::spelling::{Reserved, Spelling};
use super::tokens::{is_dotted_name, quoted, unescaped};
use super::{NESTING_MAX, text};
use crate::Invalid;

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Layout {
    AsWritten,
    /// A written-out map entry becomes `map<…>` unless another message follows it, whose index would change for Java.
    /// Default JSON names are left out.
    Canonical,
    /// Canonical, with imports, options, ranges, fields and constants sorted.
    Sorted,
    /// Like `Canonical`, but ignores what changes when Java's client reprints a schema: the positions of maps and
    /// groups, the order of imports, and the spelling of options. This layout is used only for comparisons.
    Identity,
    /// Like `Sorted`, but as Confluent normalizes: it keeps default JSON names, removes repeated imports, and also
    /// sorts the first constant and the values of options.
    ConfluentSorted,
    /// Like `AsWritten`, but ignores only what Confluent's printer changes. This layout is used only for comparisons.
    ConfluentIdentity,
}

impl Layout {
    fn is_identity(self) -> bool {
        matches!(self, Layout::Identity | Layout::ConfluentIdentity)
    }

    fn keeps_map_entries(self) -> bool {
        matches!(self, Layout::AsWritten | Layout::ConfluentIdentity)
    }

    fn keeps_json_names(self) -> bool {
        matches!(self, Layout::AsWritten | Layout::ConfluentSorted | Layout::ConfluentIdentity)
    }
}

/// Prints a file. It must have been validated by `link`, but may be a copy taken before linking.
pub(super) fn file(file: &FileDescriptorProto, layout: Layout) -> Result<String, Invalid> {
    spelled(file, layout, &Spelling::default())
}

/// Like [`file()`], with details that the descriptor does not have.
pub(super) fn spelled(file: &FileDescriptorProto, layout: Layout, spelling: &Spelling) -> Result<String, Invalid> {
    let is_proto3 = file.syntax() == "proto3";
    let mut printer = Printer { out: String::new(), indent: 0, layout, spelling, is_proto3 };
    if is_proto3 || !spelling.omits_syntax {
        printer.line(&format!("syntax = \"{}\";", if is_proto3 { "proto3" } else { "proto2" }))?;
    }
    if !file.package().is_empty() {
        printer.line(&format!("package {};", file.package()))?;
    }
    printer.section(|printer| printer.imports(file))?;
    printer.section(|printer| printer.options(written!(file)))?;
    let mut nested = printer.nested(file.package(), &file.message_type, &[], &file.extension);
    printer.section(|printer| {
        printer.messages_before_implied(&mut nested)?;
        printer.enums(file.package(), &file.enum_type)
    })?;
    printer.section(|printer| printer.extends(&file.extension, &mut nested))?;
    printer.section(|printer| printer.remaining_messages(&mut nested))?;
    printer.section(|printer| file.service.iter().try_for_each(|service| printer.service(service)))?;
    Ok(printer.out)
}

type Printed = Result<(), Invalid>;

struct Printer<'s> {
    out: String,
    indent: usize,
    layout: Layout,
    spelling: &'s Spelling,
    is_proto3: bool,
}

/// The messages of one scope that are still to be printed.
struct Nested<'a> {
    scope: &'a str,
    /// The messages in their order. `None` stands for one of `implied`.
    queue: VecDeque<Option<&'a DescriptorProto>>,
    /// The groups and the entries of maps, by the name of the field that declares them.
    implied: HashMap<&'a str, &'a DescriptorProto>,
}

impl Printer<'_> {
    fn line(&mut self, line: &str) -> Printed {
        self.out.extend([&"  ".repeat(self.indent), line, "\n"]);
        text::check_size(self.out.len()).map_err(|why| Invalid(format!("in its stored form, {why}")))
    }

    /// Sets off the output of `print` by an empty line, unless it comes first in a block.
    fn section(&mut self, print: impl FnOnce(&mut Self) -> Printed) -> Printed {
        let start = self.out.len();
        print(self)?;
        if self.out.len() > start && !self.out[..start].ends_with("{\n") {
            self.out.insert(start, '\n');
        }
        Ok(())
    }

    fn block(&mut self, head: &str, print: impl FnOnce(&mut Self) -> Printed) -> Printed {
        self.line(&format!("{head} {{"))?;
        let start = self.out.len();
        self.indent += 1;
        print(self)?;
        self.indent -= 1;
        if self.out.len() > start {
            return self.line("}");
        }
        self.out.insert(start - 1, '}');
        Ok(())
    }

    /// Returns the items in their order, or by `key` if the layout is sorted.
    fn ordered<'a, T>(&self, items: &'a [T], key: impl Fn(&'a T) -> (i64, &'a str)) -> Vec<&'a T> {
        let mut keys: Vec<_> = items.iter().map(key).zip(0..items.len()).collect();
        if matches!(self.layout, Layout::Sorted | Layout::ConfluentSorted) {
            keys.sort_unstable();
        }
        keys.into_iter().map(|(_, position)| &items[position]).collect()
    }

    fn imports(&mut self, file: &FileDescriptorProto) -> Printed {
        let mut imports: Vec<_> = file.dependency.iter().map(|path| (0, path.as_str())).collect();
        for (kind, positions) in [(1, &file.public_dependency), (2, &file.weak_dependency)] {
            for &position in positions {
                imports.get_mut(position as usize).into_iter().for_each(|import| import.0 = kind);
            }
        }
        imports.retain(|import| import.0 != 2 || !self.layout.is_identity());
        match self.layout {
            Layout::Identity => imports.sort_unstable(),
            Layout::ConfluentIdentity => imports.sort_by_key(|import| import.0),
            Layout::ConfluentSorted => {
                imports.sort_unstable();
                imports.dedup();
            }
            Layout::AsWritten | Layout::Canonical | Layout::Sorted => {}
        }
        for (kind, path) in self.ordered(&imports, |import| *import) {
            self.line(&format!("import {}{};", ["", "public ", "weak "][*kind as usize], quoted(path.as_bytes())))?;
        }
        Ok(())
    }

    fn nested<'a>(
        &self,
        scope: &'a str,
        messages: &'a [DescriptorProto],
        fields: &'a [FieldDescriptorProto],
        extensions: &'a [FieldDescriptorProto],
    ) -> Nested<'a> {
        let by_name: HashMap<&str, _> = messages.iter().enumerate().map(|it| (it.1.name(), it)).collect();
        let last_message = messages.iter().rposition(|message| !is_map_entry(message));
        let mut implied = HashMap::new();
        let mut names = HashSet::new();
        for field in fields.iter().chain(extensions) {
            let name = field.type_name().rsplit('.').next().unwrap_or_default();
            let Some(&(position, message)) = by_name.get(name) else { continue };
            let is_own = field.type_name() == name || field.type_name().strip_prefix('.') == Some(&joined(scope, name));
            let is_group = field.r#type() == Type::Group && field.name() == name.to_ascii_lowercase();
            let is_written_out = !written!(message).is_empty();
            let stays_written_out =
                is_written_out && (self.layout.keeps_map_entries() || Some(position) < last_message);
            if is_own && (is_group || !stays_written_out && is_map(field, message)) && names.insert(name) {
                implied.insert(field.name(), message);
            }
        }
        let queue = messages.iter().map(|message| (!names.contains(message.name())).then_some(message));
        let queue = queue.filter(|message| message.is_some() || !self.layout.is_identity()).collect();
        Nested { scope, queue, implied }
    }

    fn messages_before_implied(&mut self, nested: &mut Nested<'_>) -> Printed {
        while let Some(&Some(message)) = nested.queue.front() {
            nested.queue.pop_front();
            let head = format!("message {}", message.name());
            self.block(&head, |printer| printer.body(nested.scope, message))?;
        }
        Ok(())
    }

    fn remaining_messages(&mut self, nested: &mut Nested<'_>) -> Printed {
        nested.queue.retain(Option::is_some);
        self.messages_before_implied(nested)
    }

    fn messages_before_fields(&mut self, fields: &[&FieldDescriptorProto], nested: &mut Nested<'_>) -> Printed {
        if !self.layout.is_identity() && fields.iter().any(|field| nested.implied.contains_key(field.name())) {
            self.messages_before_implied(nested)?;
        }
        Ok(())
    }

    fn body(&mut self, outer: &str, message: &DescriptorProto) -> Printed {
        let scope = joined(outer, message.name());
        let nested = &mut self.nested(&scope, &message.nested_type, &message.field, &message.extension);
        let ranges: Vec<_> = message.reserved_range.iter().map(|range| (range.start(), range.end() - 1)).collect();
        self.reserved(&scope, &ranges, NUMBER_MAX, &message.reserved_name)?;
        self.section(|printer| printer.options(written!(message)))?;

        let mut plain = Vec::new();
        let mut members = vec![Vec::new(); message.oneof_decl.len()];
        let mut fields = self.ordered(&message.field, |field| (field.number().into(), ""));
        if self.layout.is_identity() {
            fields.sort_by_key(|field| field.r#type() == Type::Group);
        }
        for field in fields {
            let oneof = field.oneof_index.filter(|_| !field.proto3_optional());
            oneof.and_then(|index| members.get_mut(index as usize)).unwrap_or(&mut plain).push(field);
        }
        self.section(|printer| {
            plain.iter().try_for_each(|field| {
                printer.messages_before_fields(&[field], nested)?;
                printer.field(field, nested)
            })
        })?;
        let oneofs: Vec<_> = message.oneof_decl.iter().zip(members).filter(|(_, fields)| !fields.is_empty()).collect();
        self.section(|printer| {
            for (oneof, fields) in printer.ordered(&oneofs, |(_, fields)| (fields[0].number().into(), "")) {
                printer.messages_before_fields(fields, nested)?;
                printer.block(&format!("oneof {}", oneof.name()), |printer| {
                    printer.options(written!(oneof))?;
                    fields.iter().try_for_each(|field| printer.field(field, nested))
                })?;
            }
            Ok(())
        })?;
        self.section(|printer| printer.extension_ranges(message))?;
        self.section(|printer| printer.extends(&message.extension, nested))?;
        self.section(|printer| {
            printer.remaining_messages(nested)?;
            printer.enums(&scope, &message.enum_type)
        })
    }

    fn field(&mut self, field: &FieldDescriptorProto, nested: &mut Nested<'_>) -> Printed {
        let label = match field.label() {
            Label::Repeated => "repeated ",
            Label::Required => "required ",
            Label::Optional if field.proto3_optional() || (!self.is_proto3 && field.oneof_index.is_none()) => {
                "optional "
            }
            Label::Optional => "",
        };
        let name = field.name();
        let number = field.number();
        let options = self.field_options(field)?;
        let implied = nested.implied.get(name).copied();
        if implied.is_some() {
            nested.queue.pop_front_if(|next| next.is_none());
        }
        match (implied, field.r#type()) {
            (Some(group), Type::Group) => {
                let head = format!("{label}group {} = {number}{options}", group.name());
                self.block(&head, |printer| printer.body(nested.scope, group))
            }
            (None, Type::Group) => Err(Invalid(format!("the type of the group `{name}` is not declared beside it"))),
            (Some(entry), _) => {
                let types: Vec<_> = entry.field.iter().map(type_name).collect();
                self.line(&format!("map<{}> {name} = {number}{options};", types.join(", ")))
            }
            (None, _) => self.line(&format!("{label}{} {name} = {number}{options};", type_name(field))),
        }
    }

    fn field_options(&self, field: &FieldDescriptorProto) -> Result<String, Invalid> {
        let mut special = Vec::new();
        if let Some(default) = &field.default_value {
            special.push(match field.r#type() {
                Type::String => format!("default = {}", quoted(default.as_bytes())),
                Type::Bytes => format!("default = {}", quoted(&unescaped(default).unwrap_or_default())),
                // The parser expands 1e300 to all its digits, and cannot parse that form again.
                Type::Float | Type::Double if let Ok(number) = default.parse::<f64>() => {
                    format!("default = {}", super::options::float(&number))
                }
                _ => format!("default = {default}"),
            });
        }
        let is_printed = |name: &&String| self.layout.keeps_json_names() || **name != camel_case(field.name());
        if let Some(name) = field.json_name.as_ref().filter(is_printed) {
            special.push(format!("json_name = {}", quoted(name.as_bytes())));
        }
        self.bracketed(special, written!(field))
    }

    fn extension_ranges(&mut self, message: &DescriptorProto) -> Printed {
        for declared in self.ordered(&message.extension_range, |range| (range.start().into(), "")) {
            let options = self.bracketed(Vec::new(), written!(declared))?;
            self.line(&format!("extensions {}{options};", range(declared.start(), declared.end() - 1, NUMBER_MAX)))?;
        }
        Ok(())
    }

    fn extends(&mut self, extensions: &[FieldDescriptorProto], nested: &mut Nested<'_>) -> Printed {
        let mut fields = self.ordered(extensions, |field| (field.number().into(), field.extendee()));
        if self.layout == Layout::ConfluentSorted {
            let firsts: HashMap<&str, usize> =
                extensions.iter().enumerate().rev().map(|(position, field)| (field.extendee(), position)).collect();
            fields.sort_by_key(|field| firsts.get(field.extendee()));
        }
        // Start a new `extend` block at each group, so that messages can be printed before that group.
        for fields in fields.chunk_by(|one, next| one.extendee == next.extendee && next.r#type() != Type::Group) {
            self.messages_before_fields(fields, nested)?;
            self.block(&format!("extend {}", fields[0].extendee()), |printer| {
                fields.iter().try_for_each(|field| printer.field(field, nested))
            })?;
        }
        Ok(())
    }

    fn enums(&mut self, scope: &str, enums: &[EnumDescriptorProto]) -> Printed {
        for declared in enums {
            self.block(&format!("enum {}", declared.name()), |printer| {
                let ranges: Vec<_> = declared.reserved_range.iter().map(|range| (range.start(), range.end())).collect();
                printer.reserved(&joined(scope, declared.name()), &ranges, i32::MAX, &declared.reserved_name)?;
                printer.options(written!(declared))?;
                for constant in printer.ordered_constants(&declared.value) {
                    let options = printer.bracketed(Vec::new(), written!(constant))?;
                    printer.line(&format!("{} = {}{options};", constant.name(), constant.number()))?;
                }
                Ok(())
            })?;
        }
        Ok(())
    }

    fn ordered_constants<'a>(&self, constants: &'a [EnumValueDescriptorProto]) -> Vec<&'a EnumValueDescriptorProto> {
        if self.layout == Layout::ConfluentSorted {
            return self.ordered(constants, |constant| (constant.number().into(), constant.name()));
        }
        // The first constant is the default, and so stays first.
        let (first, rest) = constants.split_at(constants.len().min(1));
        first.iter().chain(self.ordered(rest, |constant| (constant.number().into(), ""))).collect()
    }

    fn reserved(&mut self, scope: &str, ranges: &[(i32, i32)], max: i32, names: &[String]) -> Printed {
        let ranges = self.ordered(ranges, |range| (range.0.into(), ""));
        let mut ranges = ranges.into_iter().map(|(first, last)| range(*first, *last, max));
        let mut names = self.ordered(names, |name| (0, name)).into_iter().map(|name| format!("\"{name}\""));
        for statement in self.spelling.reserved.get(scope).into_iter().flatten() {
            let values: Vec<_> = match *statement {
                Reserved::Ranges(count) => ranges.by_ref().take(count).collect(),
                Reserved::Names(count) => names.by_ref().take(count).collect(),
            };
            self.line(&format!("reserved {};", values.join(", ")))?;
        }
        ranges.chain(names).try_for_each(|value| self.line(&format!("reserved {value};")))
    }

    fn service(&mut self, service: &ServiceDescriptorProto) -> Printed {
        self.block(&format!("service {}", service.name()), |printer| {
            printer.options(written!(service))?;
            for method in &service.method {
                let stream = |streams| if streams { "stream " } else { "" };
                let input = [stream(method.client_streaming()), method.input_type()].concat();
                let output = [stream(method.server_streaming()), method.output_type()].concat();
                let head = format!("rpc {}({input}) returns ({output})", method.name());
                match written!(method) {
                    [] => printer.line(&format!("{head};"))?,
                    options => printer.block(&head, |printer| printer.options(options))?,
                }
            }
            Ok(())
        })
    }

    fn options(&mut self, options: &[UninterpretedOption]) -> Printed {
        self.assignments(options, self.indent)?.iter().try_for_each(|option| self.line(&format!("option {option};")))
    }

    fn bracketed(&self, special: Vec<String>, options: &[UninterpretedOption]) -> Result<String, Invalid> {
        let is_single = special.len() + options.len() == 1;
        let all = [special, self.assignments(options, self.indent + usize::from(!is_single))?].concat();
        let margin = "  ".repeat(self.indent);
        Ok(match &all[..] {
            [] => String::new(),
            [only] => format!(" [{only}]"),
            _ => format!(" [\n{margin}  {}\n{margin}]", all.join(&format!(",\n{margin}  "))),
        })
    }

    fn assignments(&self, options: &[UninterpretedOption], indent: usize) -> Result<Vec<String>, Invalid> {
        let mut assignments = Vec::new();
        for option in self.ordered(options, |option| (0, option.name.first().map_or("", |part| &part.name_part))) {
            let parts = option.name.iter().map(|part| match part.is_extension {
                true => format!("({})", part.name_part),
                false => part.name_part.clone(),
            });
            let name = parts.collect::<Vec<_>>().join(".");
            let is_named = option.name.iter().all(|part| is_dotted_name(part.name_part.trim_start_matches('.')));
            let Some(value) = Constant::of(option).filter(|_| is_named) else {
                let rule = format!("is malformed, or nested more than {NESTING_MAX} deep");
                return Err(Invalid(format!("the option `{name:.300}` {rule}")));
            };
            let value = match self.layout {
                Layout::Identity => value.reprinted().without_single_lists(),
                Layout::ConfluentIdentity => value.reprinted(),
                Layout::ConfluentSorted => value.sorted().without_single_lists(),
                Layout::AsWritten | Layout::Canonical | Layout::Sorted => value,
            };
            let mut assignment = name + " = ";
            value.print(&mut assignment, indent);
            assignments.push(assignment);
        }
        Ok(assignments)
    }
}

fn is_map(field: &FieldDescriptorProto, entry: &DescriptorProto) -> bool {
    is_map_entry(entry)
        && (field.label(), &field.extendee, field.oneof_index) == (Label::Repeated, &None, None)
        && entry.name() == capitalized(&camel_case(field.name())) + "Entry"
}

fn type_name(field: &FieldDescriptorProto) -> String {
    // Until it is linked, a descriptor may have a name beside a scalar type.
    let is_named = field.r#type.is_none() || matches!(field.r#type(), Type::Message | Type::Group | Type::Enum);
    field.type_name.clone().filter(|_| is_named).unwrap_or_else(|| keyword(field.r#type()))
}

fn range(first: i32, last: i32, max: i32) -> String {
    match last {
        _ if last == first => first.to_string(),
        _ if last >= max => format!("{first} to max"),
        _ => format!("{first} to {last}"),
    }
}
