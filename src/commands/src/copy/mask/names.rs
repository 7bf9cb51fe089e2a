//! Decides which names in JSON and in Protobuf's `Struct` are fields, and which are data, as in `{"ann.lee":"editor"}`.
//! Pure.
//!
//! A name stays if a schema declares it, an option spells it, or the [`Census`] of some copied topic finds it to be a
//! field. Such a name then stays in all topics, so that keys and objects still join. The spelling of a name can only
//! count against it.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use ottla_schema::json::{self, Vocabulary};
use ottla_schema::rewrite::{Rewriter, Unreadable};
use xxhash_rust::xxh3::xxh3_64;

use super::selection::Field;
use super::visitor::EMBEDDED_MAX;
use super::{HEADER, Header, KEY, Part, VALUE, all, rewrite_encoded};

/// Fewer records cannot show that a name is a field.
const RECORDS_MIN: u64 = 5;
/// The most paths that are counted in a topic. The fields of most records come long before that.
const NODES_MAX: usize = 20_000;
const NAME_BYTES_MAX: usize = 100;
/// A name with this many digits is taken for an id. Field names such as `sha256` have fewer.
const ID_DIGITS_MIN: usize = 4;

/// The names that a census has found to be fields, by their hashes. Each is flagged once it has stayed in a record.
#[derive(Default)]
pub(crate) struct Names(BTreeMap<u64, (Box<str>, AtomicBool)>);

impl Names {
    pub(super) fn add(&mut self, name: &str) {
        self.0.insert(xxh3_64(name.as_bytes()), (name.into(), AtomicBool::new(false)));
    }

    fn lets_stay(&self, name: &str) -> bool {
        let Some((_, has_stayed)) = self.0.get(&xxh3_64(name.as_bytes())).filter(|it| *it.0 == *name) else {
            return false;
        };
        // A write for each record would make the threads compete for the cache line.
        if !has_stayed.load(Ordering::Relaxed) {
            has_stayed.store(true, Ordering::Relaxed);
        }
        true
    }

    /// Returns the names that have stayed in a masked object, in order.
    pub(crate) fn stayed(&self) -> Vec<&str> {
        let mut names = Vec::from_iter(self.0.values().filter(|it| it.1.load(Ordering::Relaxed)).map(|it| &*it.0));
        names.sort_unstable();
        names
    }
}

/// What decides about the names of one key, value or header.
#[derive(Clone, Copy)]
pub(super) struct Naming<'a> {
    pub names: &'a Names,
    pub masks: &'a [Field],
    pub vocabulary: Option<&'a Vocabulary>,
}

impl Naming<'_> {
    pub(super) fn lets_stay(&self, name: &str) -> bool {
        self.vocabulary.is_some_and(|it| it.declares(name))
            || self.masks.iter().any(|it| it.spells(name))
            || self.names.lets_stay(name)
    }
}

/// Whether a name is an id or an email address, however many records have it.
pub(super) fn is_data(name: &str) -> bool {
    let digits = name.bytes().filter(u8::is_ascii_digit).count();
    digits >= ID_DIGITS_MIN || digits == name.len() || name.trim_start_matches('@').contains('@')
}

/// Counts the names at each path in a sample of one topic. Below `NODES_MAX`, the order of the records is irrelevant.
pub(crate) struct Census {
    /// The first is the record, whose children are its key, its value and its headers.
    nodes: Vec<Node>,
    /// The nodes of the current path. One is `None` if there was no space for it.
    path: Vec<Option<usize>>,
    /// Hashes of the current record's position and key, and of the key, value or header that is being walked.
    record: u64,
    key: u64,
    content: u64,
    embedded: usize,
}

#[derive(Default)]
struct Node {
    name: Box<str>,
    children: BTreeMap<u64, usize>,
    /// The records that have this as a name which no schema declares, marked with their keys.
    named: Records,
    /// The records that have such names directly below this one, marked with their contents.
    as_object: Records,
    /// A bit for each type of value that it has had.
    types: u8,
    /// The lowest hash of its strings. Names that have the same set of strings have the same one.
    lowest: Option<u64>,
    /// Whether a child is missing for lack of space.
    is_truncated: bool,
}

const STRING: u8 = 1;
const LITERAL: u8 = 2;
const OBJECT: u8 = 4;

#[derive(Clone, Copy, Default)]
struct Records {
    count: u64,
    last: u64,
    /// Equal sets of records have equal sums of their hashes.
    sum: u64,
    mark: u64,
    has_several_marks: bool,
}

impl Records {
    fn add(&mut self, record: u64, mark: u64) {
        if self.count == 0 || self.last != record {
            *self = self.and(Records { count: 1, last: record, sum: record, mark, has_several_marks: false });
        }
    }

    fn and(self, other: Records) -> Records {
        if self.count == 0 || other.count == 0 {
            return if self.count == 0 { other } else { self };
        }
        Records {
            count: self.count + other.count,
            sum: self.sum.wrapping_add(other.sum),
            has_several_marks: self.has_several_marks || other.has_several_marks || self.mark != other.mark,
            ..other
        }
    }
}

/// One name at one path. It has several nodes if the path leads through names that are data.
#[derive(Default)]
struct Member {
    nodes: Vec<usize>,
    records: Records,
    types: u8,
    lowest: Option<u64>,
}

impl Default for Census {
    fn default() -> Census {
        Census { nodes: vec![Node::default()], path: Vec::new(), record: 0, key: 0, content: 0, embedded: 0 }
    }
}

impl Census {
    /// `position` is the record's partition and offset.
    pub(crate) fn add(&mut self, position: (i32, i64), [key, value]: [Option<Part<'_>>; 2], headers: &[Header<'_>]) {
        self.record = xxh3_64([position.0.into(), position.1].map(i64::to_le_bytes).as_flattened());
        self.key = key.map_or(self.record, |key| xxh3_64(key.bytes));
        self.part(KEY, key.map(all::without_window));
        self.part(VALUE, value);
        for (name, bytes) in headers {
            let root = format!("{HEADER}{}", String::from_utf8_lossy(name));
            self.part(&root, bytes.map(|bytes| Part { bytes, encoding: None }));
        }
    }

    fn part(&mut self, root: &str, part: Option<Part<'_>>) {
        let Some(Part { bytes, encoding }) = part else { return };
        (self.path, self.content) = (vec![Some(0)], xxh3_64(bytes));
        self.enter(&[root]);
        // What cannot be read has no names. Masking deals with it.
        match encoding {
            Some(encoding) => _ = rewrite_encoded(bytes, encoding, self),
            None => _ = self.string(bytes),
        }
    }

    fn current(&self) -> Option<usize> {
        *self.path.last()?
    }

    fn child(&mut self, name: &str) -> Option<usize> {
        let (parent, hash, next) = (self.current()?, xxh3_64(name.as_bytes()), self.nodes.len());
        if let Some(child) = self.nodes[parent].children.get(&hash) {
            return Some(*child);
        }
        if next == NODES_MAX {
            self.nodes[parent].is_truncated = true;
            return None;
        }
        self.nodes[parent].children.insert(hash, next);
        self.nodes.push(Node { name: if name.len() > NAME_BYTES_MAX { "" } else { name }.into(), ..Node::default() });
        Some(next)
    }

    fn add_type(&mut self, bit: u8) {
        if let Some(node) = self.current() {
            self.nodes[node].types |= bit;
        }
    }

    /// Adds the names that are fields to `names`.
    pub(crate) fn find_fields(&self, names: &mut Names) {
        let mut open = Vec::from_iter(self.nodes[0].children.values().map(|root| (vec![*root], true)));
        while let Some((nodes, is_root)) = open.pop() {
            let (object, members) = self.object(&nodes, is_root);
            // The entries of a map have the same fields, so they count together.
            let mut entries = Vec::new();
            for member in members {
                let (name, is_declared) = (&self.nodes[member.nodes[0]].name, member.records.count == 0);
                if !is_declared {
                    if !object.has_field(&member) || is_data(name) {
                        entries.extend(member.nodes);
                        continue;
                    }
                    names.add(name);
                }
                open.push((member.nodes, false));
            }
            open.extend((!entries.is_empty()).then_some((entries, false)));
        }
    }

    fn object(&self, nodes: &[usize], is_root: bool) -> (Object, Vec<Member>) {
        let (mut object, mut members) = (Object { is_root, ..Object::default() }, BTreeMap::<u64, Member>::new());
        for node in nodes.iter().map(|index| &self.nodes[*index]) {
            object.records = object.records.and(node.as_object);
            object.is_truncated |= node.is_truncated;
            for (hash, index) in &node.children {
                let (member, child) = (members.entry(*hash).or_default(), &self.nodes[*index]);
                member.nodes.push(*index);
                (member.records, member.types) = (member.records.and(child.named), member.types | child.types);
                member.lowest = member.lowest.into_iter().chain(child.lowest).min();
            }
        }
        let undeclared = Vec::from_iter(members.values().filter(|it| it.records.count > 0));
        for member in &undeclared {
            if object.is_usual(member) {
                object.usual += 1;
            } else {
                object.others += 1;
                object.groups.entry(member.records.sum).or_default().push(member.types);
            }
        }
        object.is_map = !is_root && object.has_only_entries(&undeclared);
        (object, members.into_values().collect())
    }
}

/// What is known about the objects at one path.
#[derive(Default)]
struct Object {
    /// Whether it is an entire key, value or header.
    is_root: bool,
    is_truncated: bool,
    is_map: bool,
    records: Records,
    /// The number of names that nearly all of these records have, and that of the other names.
    usual: usize,
    others: usize,
    /// The types of the other names, for each set of records.
    groups: BTreeMap<u64, Vec<u8>>,
}

impl Object {
    fn is_usual(&self, member: &Member) -> bool {
        10 * member.records.count >= 9 * self.records.count
    }

    /// Whether even its usual names are data. The values of a map have one type, and either recur under several names,
    /// as roles do, or are under very many.
    fn has_only_entries(&self, members: &[&Member]) -> bool {
        let mut by_lowest = BTreeMap::<u64, usize>::new();
        members.iter().filter_map(|it| it.lowest).for_each(|it| *by_lowest.entry(it).or_default() += 1);
        let sharing: usize = by_lowest.into_values().filter(|count| *count > 1).sum();
        let has_one_type = |bit: u8| members.iter().all(|it| it.types == 0 || it.types & bit != 0);
        [STRING, LITERAL, OBJECT].into_iter().any(has_one_type)
            && ((sharing >= 3 && 2 * sharing >= members.len()) || self.others > 10 * self.usual)
    }

    fn has_field(&self, member: &Member) -> bool {
        let Records { count, sum, has_several_marks: has_several_keys, .. } = member.records;
        let is_usual = self.is_usual(member);
        // The versions of one document all have the same people in them, and so have its repetitions.
        let is_in_several_documents = has_several_keys && self.records.has_several_marks;
        if self.is_map || count < RECORDS_MIN || !(is_in_several_documents || (self.is_root && is_usual)) {
            return false;
        }
        // A map has few names that are always there, and many others.
        let is_optional = self.usual >= 2 && self.others <= 2 * self.usual;
        // The fields of one type of event occur together. So can the entries of a map, but those are all alike.
        let is_of_event_type = self.groups.get(&sum).is_some_and(|types| {
            let is_unlike = |other: &u8| *other != 0 && member.types != 0 && *other & member.types == 0;
            types.iter().any(is_unlike) || (types.len() > 1 && self.is_root && self.usual > 0)
        });
        is_usual || (!self.is_truncated && (is_optional || is_of_event_type))
    }
}

impl Rewriter for Census {
    fn enter(&mut self, names: &[&str]) {
        let child = self.child(names.last().copied().unwrap_or_default());
        self.path.push(child);
    }

    fn enter_entry(&mut self, _key: &str) {
        self.enter(&[]);
    }

    fn leave(&mut self) {
        self.path.pop();
    }

    fn is_exhaustive(&self) -> bool {
        true
    }

    fn only_reads(&self) -> bool {
        true
    }

    fn is_selected(&self) -> bool {
        false
    }

    fn name(&mut self, name: &str) -> Option<String> {
        self.add_type(OBJECT);
        let parent = self.current()?;
        self.nodes[parent].as_object.add(self.record, self.content);
        let child = self.child(name)?;
        self.nodes[child].named.add(self.record, self.key);
        None
    }

    fn string(&mut self, value: &[u8]) -> Result<Option<Vec<u8>>, Unreadable> {
        self.add_type(STRING);
        if let Some(node) = self.current().filter(|_| !value.is_empty()) {
            let lowest = &mut self.nodes[node].lowest;
            *lowest = lowest.iter().copied().chain([xxh3_64(value)]).min();
        }
        if self.embedded <= EMBEDDED_MAX && matches!(value.trim_ascii_start().first(), Some(b'{' | b'[' | b'"')) {
            let depth = self.path.len();
            self.embedded += 1;
            _ = json::rewrite_connect(value, self);
            self.embedded -= 1;
            self.path.truncate(depth);
        }
        Ok(None)
    }

    fn map_key(&mut self, _key: &[u8]) -> Result<Option<Vec<u8>>, Unreadable> {
        Ok(None)
    }

    fn bytes(&mut self, value: &[u8]) -> Result<Option<Vec<u8>>, Unreadable> {
        self.string(value)
    }

    fn skipped(&mut self) {
        self.add_type(LITERAL);
    }

    fn fixed(&mut self, value: &[u8]) -> Vec<u8> {
        value.to_vec()
    }

    fn number(&mut self, value: &str) -> String {
        value.to_owned()
    }

    fn time(&mut self, _nanos: i128) -> u32 {
        0
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::super::tests::plain;
    use super::*;

    /// Returns the fields of `count` records, after checking that their order is irrelevant.
    fn fields(count: i64, key: Option<&[u8]>, value: impl Fn(i64) -> Value) -> String {
        let [forward, backward] = [Vec::from_iter(0..count), Vec::from_iter((0..count).rev())].map(|offsets| {
            let (mut census, mut names) = (Census::default(), Names::default());
            for offset in offsets {
                census.add((0, offset), [key.and_then(plain), plain(value(offset).to_string().as_bytes())], &[]);
            }
            census.find_fields(&mut names);
            names.0.values().for_each(|it| it.1.store(true, Ordering::Relaxed));
            names.stayed().join(" ")
        });
        assert_eq!(forward, backward);
        forward
    }

    fn user(number: i64) -> String {
        format!("user.{}", String::from_iter(number.to_string().bytes().map(|digit| char::from(digit + b'1'))))
    }

    #[test]
    fn people_are_no_fields_although_they_recur() {
        for users in [2, 5, 30, 300] {
            assert_eq!(fields(300, None, |n| json!({"id": n, "roles": {user(n % users): "editor"}})), "id roles");
            let teams = |n| json!({"roles": {user(n % users): 1, user(1000 + n % users): 2}});
            assert_eq!(fields(300, None, teams), "roles");
        }
        assert_eq!(fields(300, None, |n| json!({"id": n, "at": 1, user(n % 30): 1})), "at id");
        let version = |n| json!({"id": n, "roles": {"ann.lee": 1}});
        assert_eq!(fields(300, Some(&b"one document"[..]), version), "id roles");
        assert_eq!(fields(300, None, |_| json!({"roles": {"ann.lee": "editor"}})), "roles");
        assert_eq!(fields(300, None, |_| json!({"ann@corp.test": 1, "12345": 1})), "");
    }

    #[test]
    fn people_in_nearly_all_records_are_no_fields_if_their_object_is_a_map() {
        for role in [json!("editor"), json!(1), json!({"since": 1})] {
            let busy = |n: i64| json!({"id": n, "roles": {user(if n % 20 == 0 { n } else { 1 }): role}});
            assert_eq!(fields(400, None, busy), if role.is_object() { "id roles since" } else { "id roles" });
        }
        let guests = |n| json!({"roles": {"ann.lee": "owner", "bob.roy": "reader", user(n % 4): "editor"}});
        assert_eq!(fields(100, None, guests), "roles");
        let team = |n| json!({"id": n, "roles": {"ann.lee": "editor", "bob.roy": "editor", "eva.kim": "editor"}});
        assert_eq!(fields(100, None, team), "id roles");
        let address = |n| json!({"to": {"street": user(n), "city": "Bern", "canton": "Bern", "c/o": "", "zip": ""}});
        assert_eq!(fields(100, None, address), "c/o canton city street to zip");
    }

    #[test]
    fn fields_are_found_whatever_their_spelling_and_depth() {
        assert_eq!(fields(5, None, |n| json!({"jméno": n, "s": r#"[{"a b":1}]"#})), "a b jméno s");
        assert_eq!(fields(30, None, |n| json!({"by": {user(n): {"since": 1}}})), "by since");
        assert_eq!(fields(4, None, |_| json!({"a": 1})), "");
    }

    #[test]
    fn optional_fields_and_those_of_event_types_are_found() {
        let optional = |n| if n % 10 == 0 { json!({"a": 1, "b": 1, "note": 1}) } else { json!({"a": 1, "b": 1}) };
        assert_eq!(fields(100, None, optional), "a b note");
        let events = |n: i64| match n % 2 {
            0 => json!({"type": "in", "ip": "", "os": "", "data": {"cents": 1, "sku": ""}}),
            _ => json!({"type": "out", "to": "", "cc": "", "data": {"code": 1, "why": ""}}),
        };
        assert_eq!(fields(100, None, events), "cc cents code data ip os sku to type why");
    }

    #[test]
    fn too_many_names_do_not_hide_the_fields() {
        let record = |n| json!({"id": n, "by": Value::from_iter((0..100).map(|it| (user(100 * n + it), 1)))});
        assert_eq!(fields(250, None, record), "by id");
    }
}
