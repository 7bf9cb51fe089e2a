//! The property names that a schema declares, and the values that its `enum` and `const` allow for each.
//!
//! A name is looked up without its path, so a result is a good guess that only validation can confirm. Every result is
//! a part of the schema.

use std::collections::{BTreeSet, HashMap};

use super::node::{Constant, Graph, Id, ROOT};
use crate::{Invalid, Work, json_text};

/// The cost of remembering one value. It bounds the memory if many properties refer to one large `enum`.
const VALUE_STEPS: usize = 10;

#[derive(Debug, Default)]
pub struct Vocabulary {
    declared: HashMap<String, Symbols>,
    /// The symbols of the root, and of the properties that have no declared name.
    others: Symbols,
}

/// Maps each allowed value to the least one of its `enum`.
#[derive(Debug, Default)]
pub struct Symbols {
    pub strings: HashMap<String, String>,
    pub integers: HashMap<String, String>,
}

impl Vocabulary {
    pub(super) fn of(graph: &Graph) -> Vocabulary {
        let (mut this, mut work) = (Vocabulary::default(), Work::default());
        // When the work is exhausted, the remaining properties only get no symbols.
        _ = this.others.add(graph, ROOT, &mut work);
        for node in &graph.nodes {
            for name in &node.limits.required {
                this.declared.entry(name.clone()).or_default();
            }
            for (name, id) in &node.properties {
                _ = this.declared.entry(name.clone()).or_default().add(graph, *id, &mut work);
            }
            for id in node.pattern_properties.values().chain(&node.additional_properties) {
                _ = this.others.add(graph, *id, &mut work);
            }
        }
        this
    }

    pub fn declares(&self, name: &str) -> bool {
        self.declared.contains_key(name)
    }

    /// Returns the symbols of a property and its items. Without a name, returns those of the root.
    pub fn symbols(&self, name: Option<&str>) -> &Symbols {
        name.and_then(|name| self.declared.get(name)).unwrap_or(&self.others)
    }
}

impl Symbols {
    /// Adds the values of all branches as one `enum`, because a `oneOf` of constants is a common way to write one.
    fn add(&mut self, graph: &Graph, id: Id, work: &mut Work) -> Result<(), Invalid> {
        let (mut open, mut seen, mut values) = (vec![id], BTreeSet::new(), BTreeSet::new());
        while let Some(id) = open.pop() {
            work.spend(1)?;
            let Some(node) = graph.nodes.get(id).filter(|_| seen.insert(id)) else { continue };
            for value in node.limits.values.iter().flatten() {
                work.spend(VALUE_STEPS * value.steps())?;
                values.insert(value);
            }
            let branches = node.union.iter().flat_map(|union| &union.branches);
            open.extend(node.parts.iter().chain(branches).chain(&node.tuple).chain(&node.items));
        }
        let (mut string, mut integer) = (None, None);
        for value in values {
            let (map, least, text) = match value {
                Constant::String(text) => (&mut self.strings, &mut string, text.clone()),
                Constant::Number(number) if let Some(number) = json_text::integer::<i64>(&number.to_string()) => {
                    (&mut self.integers, &mut integer, number.to_string())
                }
                _ => continue,
            };
            let least: &String = least.get_or_insert_with(|| text.clone());
            work.spend(least.len() / 16)?;
            map.entry(text).or_insert_with(|| least.clone());
        }
        Ok(())
    }
}
