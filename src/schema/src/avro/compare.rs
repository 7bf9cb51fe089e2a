//! Avro compatibility, with the verdicts and rules of Java's `SchemaCompatibility`.
//!
//! One walk decides each pair of types, and a second one explains the pairs that failed. Both keep their own stack:
//! two recursive schemas can have a path as long as the product of their sizes.

use std::collections::{HashMap, HashSet};

use indexmap::IndexMap;

use super::types::{Field, Id, Kind, Named, Primitive, Type, Types};
use super::{Schema, quoted};
use crate::memory::Memory;
use crate::{DEPTH_MAX, DIFFERENCES_MAX, Difference, Invalid, Work};

/// Java tries every branch of a reader's union, also records of other names, and in rare cases its verdict depends on
/// that. It takes quadratic time, so in a wider union only the named types with a fitting name are tried.
const BRANCHES_TRIED_MAX: usize = 16;
/// The cost of a cached pair, which also bounds the memory of a comparison.
const STEPS_PER_PAIR: usize = 8;
const NAME_BYTES_PER_STEP: usize = 64;

/// A type of the reader, and one of the writer.
type Pair = (Id, Id);

pub(super) fn differences(reader: &Schema, writer: &Schema, work: &mut Work) -> Result<Vec<Difference>, Invalid> {
    let root = (reader.root, writer.root);
    let mut comparison = Comparison {
        reader: &reader.types,
        writer: &writer.types,
        work,
        verdicts: HashMap::new(),
        wide_unions: HashMap::new(),
        ambiguity: None,
    };
    comparison.decide(root)?;
    match comparison.ambiguity {
        Some(difference) => Ok(vec![difference]),
        None => comparison.explain(root),
    }
}

struct Comparison<'a> {
    reader: &'a Types,
    writer: &'a Types,
    work: &'a mut Work,
    /// Whether each pair is readable. A pair still being decided counts as readable. Primitive pairs are not cached.
    verdicts: HashMap<Pair, bool>,
    /// For each wide union of the reader, the positions of its branches by name and alias. Unnamed ones are under "".
    wide_unions: HashMap<Id, HashMap<&'a str, Vec<usize>>>,
    /// The first reader's field that matches several of the writer's. Java throws in that case, so the schemas are
    /// incompatible.
    ambiguity: Option<Difference>,
}

/// The conditions under which a pair is readable.
#[derive(Default)]
struct Requirements<'a> {
    mismatches: Vec<Mismatch<'a>>,
    parts: Vec<(Pair, Step<'a>)>,
    /// Whether one readable part is enough, because the parts are branches of the reader's union.
    one_part_suffices: bool,
}

enum Mismatch<'a> {
    Type,
    Name,
    Size { read: usize, written: usize },
    Symbols(Vec<&'a str>),
    NoDefault { position: usize, name: &'a str, field: &'a Field },
    Branch,
}

/// The edge from a pair to one of its parts.
#[derive(Clone, Copy)]
enum Step<'a> {
    Items,
    Values,
    Branch(usize),
    Field { position: usize, name: &'a str, record: &'a Type },
}

impl<'a> Comparison<'a> {
    fn decide(&mut self, root: Pair) -> Result<(), Invalid> {
        struct Open<'a> {
            pair: Pair,
            parts: std::vec::IntoIter<(Pair, Step<'a>)>,
            one_part_suffices: bool,
            is_readable: bool,
        }
        let mut open: Vec<Open<'a>> = Vec::new();
        let mut pair = root;
        let mut memory = Memory::default();
        loop {
            memory.add_buffer((self.verdicts.len() + open.len()) * size_of::<Open<'_>>())?;
            let mut verdict = self.verdict(pair);
            if verdict.is_none() {
                let Requirements { mismatches, parts, one_part_suffices } = self.requirements(pair)?;
                self.verdicts.insert(pair, true);
                let is_readable = mismatches.is_empty() && !one_part_suffices;
                open.push(Open { pair, parts: parts.into_iter(), one_part_suffices, is_readable });
            }
            pair = loop {
                let Some(top) = open.last_mut() else { return Ok(()) };
                match verdict {
                    Some(true) if top.one_part_suffices => {
                        top.is_readable = true;
                        top.parts = Default::default();
                    }
                    Some(false) => top.is_readable = false,
                    _ => {}
                }
                if let Some((part, _)) = top.parts.next() {
                    break part;
                }
                self.verdicts.insert(top.pair, top.is_readable);
                verdict = open.pop().map(|done| done.is_readable);
            };
        }
    }

    fn verdict(&self, pair: Pair) -> Option<bool> {
        match (&self.reader[pair.0].kind, &self.writer[pair.1].kind) {
            (Kind::Primitive(reader), Kind::Primitive(writer)) => Some(promotes(*writer, *reader)),
            _ => self.verdicts.get(&pair).copied(),
        }
    }

    fn requirements(&mut self, pair: Pair) -> Result<Requirements<'a>, Invalid> {
        let reader = &self.reader[pair.0];
        let writer = &self.writer[pair.1];
        self.work
            .spend(STEPS_PER_PAIR + (reader.full_name().len() + writer.full_name().len()) / NAME_BYTES_PER_STEP)?;
        let mut requirements = Requirements::default();
        if reader.kind.word() == writer.kind.word() && !have_matching_names(reader, writer) {
            requirements.mismatches.push(Mismatch::Name);
        }
        match (&reader.kind, &writer.kind) {
            (_, Kind::Union(branches)) => {
                requirements
                    .parts
                    .extend(branches.iter().enumerate().map(|(at, &id)| ((pair.0, id), Step::Branch(at))));
            }
            (Kind::Union(branches), _) => {
                let positions = self.branches_to_try(pair.0, branches, writer)?;
                requirements.parts.extend(positions.into_iter().map(|at| ((branches[at], pair.1), Step::Branch(at))));
                requirements.one_part_suffices = true;
            }
            (Kind::Primitive(reader), Kind::Primitive(writer)) if promotes(*writer, *reader) => {}
            (Kind::Array(read), Kind::Array(written)) => requirements.parts.push(((*read, *written), Step::Items)),
            (Kind::Map(read), Kind::Map(written)) => requirements.parts.push(((*read, *written), Step::Values)),
            (&Kind::Fixed(read), &Kind::Fixed(written)) => {
                requirements.mismatches.extend((read != written).then_some(Mismatch::Size { read, written }));
            }
            (Kind::Enum { default: Some(_), .. }, Kind::Enum { .. }) => {}
            (Kind::Enum { symbols: read, .. }, Kind::Enum { symbols: written, .. }) => {
                self.work.spend(written.iter().map(|symbol| steps(symbol)).sum())?;
                let missing: Vec<&str> = written.difference(read).map(String::as_str).collect();
                requirements.mismatches.extend((!missing.is_empty()).then_some(Mismatch::Symbols(missing)));
            }
            (Kind::Record { fields: read, .. }, Kind::Record { fields: written, .. }) => {
                self.match_fields(reader, read, written, &mut requirements)?;
            }
            _ => requirements.mismatches.push(Mismatch::Type),
        }
        self.work.spend(requirements.parts.len())?;
        Ok(requirements)
    }

    fn match_fields(
        &mut self,
        record: &'a Type,
        read: &'a IndexMap<String, Field>,
        written: &IndexMap<String, Field>,
        requirements: &mut Requirements<'a>,
    ) -> Result<(), Invalid> {
        for (position, (name, field)) in read.iter().enumerate() {
            let names = || std::iter::once(name).chain(&field.aliases);
            self.work.spend(names().map(|name| steps(name)).sum())?;
            let mut matches = names().filter_map(|name| written.get_key_value(name));
            match (matches.next(), matches.next()) {
                (Some((_, source)), None) => {
                    requirements.parts.push(((field.type_id, source.type_id), Step::Field { position, name, record }));
                }
                (Some((one, _)), Some((other, _))) => {
                    self.ambiguity.get_or_insert_with(|| Difference {
                        rule: "READER_FIELD_MATCHES_MULTIPLE_FIELDS",
                        path: "/".to_owned(),
                        text: format!(
                            "by its name and aliases, the reader's field {} of {} matches the writer's {} and {}",
                            quoted(name),
                            quoted(record.full_name()),
                            quoted(one),
                            quoted(other)
                        ),
                    });
                }
                (None, _) if field.default.is_some() => {}
                (None, _) => requirements.mismatches.push(Mismatch::NoDefault { position, name, field }),
            }
        }
        Ok(())
    }

    fn branches_to_try(&mut self, union: Id, branches: &[Id], writer: &Type) -> Result<Vec<usize>, Invalid> {
        if branches.len() <= BRANCHES_TRIED_MAX {
            return Ok((0..branches.len()).collect());
        }
        if !self.wide_unions.contains_key(&union) {
            let mut by_name = HashMap::<_, Vec<_>>::new();
            for (position, &branch) in branches.iter().enumerate() {
                let named = self.reader[branch].named.as_deref();
                let aliases = named.iter().flat_map(|named| &named.aliases).map(|alias| alias.full());
                for name in aliases.chain([named.map_or("", |named| named.name.simple())]) {
                    self.work.spend(STEPS_PER_PAIR + steps(name))?;
                    by_name.entry(name).or_default().push(position);
                }
            }
            self.wide_unions.insert(union, by_name);
        }
        let names = writer.named.as_ref().map_or([""; 2], |named| [named.name.simple(), named.name.full()]);
        let mut positions: Vec<usize> =
            names.iter().filter_map(|name| self.wide_unions[&union].get(name)).flatten().copied().collect();
        positions.sort_unstable();
        positions.dedup();
        Ok(positions)
    }

    /// Lists the differences. Java stops at a reader's union with `MISSING_UNION_BRANCH`. This keeps that rule, but
    /// descends into the matching branch to name the field.
    fn explain(&mut self, root: Pair) -> Result<Vec<Difference>, Invalid> {
        let mut differences = Vec::new();
        let mut seen = HashSet::new();
        let mut path = Vec::new();
        let mut to_explain = vec![(root, 0, None, false)];
        while differences.len() < DIFFERENCES_MAX
            && let Some((pair, depth, step, is_in_union)) = to_explain.pop()
        {
            let reader = &self.reader[pair.0];
            let writer = &self.writer[pair.1];
            let is_in_union = is_in_union || matches!(reader.kind, Kind::Union(_));
            if self.verdict(pair) != Some(false) || !seen.insert((pair, is_in_union)) {
                continue;
            }
            path.truncate(depth);
            path.extend(step);
            let mut requirements = self.requirements(pair)?;
            if requirements.one_part_suffices {
                requirements.parts.retain(|&((branch, _), _)| {
                    let branch = &self.reader[branch];
                    branch.kind.word() == writer.kind.word() && have_matching_names(branch, writer)
                });
                requirements.mismatches.extend(requirements.parts.is_empty().then_some(Mismatch::Branch));
            }
            for mismatch in requirements.mismatches.iter().take(DIFFERENCES_MAX - differences.len()) {
                let mut difference = self.difference(mismatch, pair, &path);
                if is_in_union {
                    difference.rule = "MISSING_UNION_BRANCH";
                }
                differences.push(difference);
            }
            to_explain.extend(
                requirements.parts.iter().rev().map(|&(part, step)| (part, path.len(), Some(step), is_in_union)),
            );
        }
        Ok(differences)
    }

    fn difference(&self, mismatch: &Mismatch<'_>, pair: Pair, path: &[Step<'_>]) -> Difference {
        let reader = described(&self.reader[pair.0]);
        let writer = described(&self.writer[pair.1]);
        let (rule, last, text) = match mismatch {
            Mismatch::Type => {
                ("TYPE_MISMATCH", String::new(), format!("the reader's {reader} cannot read the writer's {writer}"))
            }
            Mismatch::Branch => (
                "MISSING_UNION_BRANCH",
                String::new(),
                format!("the reader's union has no branch for the writer's {writer}"),
            ),
            Mismatch::Name => (
                "NAME_MISMATCH",
                "/name".to_owned(),
                format!("the reader's {reader} has neither the name of the writer's {writer} nor an alias for it"),
            ),
            Mismatch::Size { read, written } => (
                "FIXED_SIZE_MISMATCH",
                "/size".to_owned(),
                format!("the reader's {reader} has {read} bytes, and the writer's has {written}"),
            ),
            Mismatch::Symbols(missing) => {
                let some: Vec<String> = missing.iter().take(10).map(|symbol| quoted(symbol)).collect();
                let more = if missing.len() > some.len() { " and more" } else { "" };
                let text = format!(
                    "the reader's {reader} has no default and is missing the writer's {}{more}",
                    some.join(", ")
                );
                ("MISSING_ENUM_SYMBOLS", "/symbols".to_owned(), text)
            }
            Mismatch::NoDefault { position, name, field } => {
                // Java reports a type mismatch for a missing field whose enum type has a default, because it compares
                // that enum with the writer's entire record.
                let rule = match self.reader[field.type_id].kind {
                    Kind::Enum { default: Some(_), .. } => "TYPE_MISMATCH",
                    _ => "READER_FIELD_MISSING_DEFAULT_VALUE",
                };
                let text = format!(
                    "the field {} of the reader's {reader} has no default, and the writer does not have it",
                    quoted(name)
                );
                (rule, format!("/fields/{position}"), text)
            }
        };
        let (skipped, path) = path.split_at(path.len().saturating_sub(2 * DEPTH_MAX));
        let field = path.iter().rev().find_map(|step| match step {
            Step::Field { name, record, .. } => {
                Some(format!("in the field {} of {}, ", quoted(name), quoted(record.full_name())))
            }
            _ => None,
        });
        let start = if skipped.is_empty() { "" } else { "..." };
        let pointer = format!("{start}{}{last}", path.iter().map(Step::pointer).collect::<String>());
        let path = if pointer.is_empty() { "/".to_owned() } else { pointer };
        Difference { rule, path, text: field.unwrap_or_default() + &text }
    }
}

impl Step<'_> {
    fn pointer(&self) -> String {
        match self {
            Step::Items => "/items".to_owned(),
            Step::Values => "/values".to_owned(),
            Step::Branch(position) => format!("/{position}"),
            Step::Field { position, .. } => format!("/fields/{position}/type"),
        }
    }
}

fn promotes(written: Primitive, read: Primitive) -> bool {
    use Primitive::{Bytes, Double, Float, Int, Long, String};
    written == read
        || matches!(
            (written, read),
            (Int, Long | Float | Double) | (Long, Float | Double) | (Float, Double) | (String, Bytes) | (Bytes, String)
        )
}

fn have_matching_names(reader: &Type, writer: &Type) -> bool {
    let (Some(reader), Some(writer)) = (&reader.named, &writer.named) else { return true };
    let Named { name, aliases, .. } = &**reader;
    name.simple() == writer.name.simple() || aliases.contains(&writer.name)
}

fn described(this: &Type) -> String {
    match &this.named {
        Some(named) => format!("{} {}", this.kind.word(), quoted(named.name.full())),
        None => this.kind.word().to_owned(),
    }
}

/// Returns the cost of looking a name up.
fn steps(name: &str) -> usize {
    1 + name.len() / NAME_BYTES_PER_STEP
}
