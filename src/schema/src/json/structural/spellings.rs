//! The spellings that Ottla understands and Confluent's registry rejects as an invalid schema.

use crate::Invalid;
use crate::json::compile::Draft;
use crate::json::keywords::Keywords;
use crate::json::node::{Graph, ROOT};
use crate::json_text::Json;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Unportable {
    BooleanBound,
    BooleanItems,
    TupleInItems,
}

impl Unportable {
    pub(in crate::json) fn of(keywords: Keywords<'_>) -> Option<Unportable> {
        let is_boolean = |keyword| matches!(keywords.get(keyword), Some(Json::Bool(_)));
        match keywords.draft {
            Draft::Four if is_boolean("items") => Some(Unportable::BooleanItems),
            Draft::Seven if is_boolean("exclusiveMinimum") || is_boolean("exclusiveMaximum") => {
                Some(Unportable::BooleanBound)
            }
            Draft::Year2019 if matches!(keywords.get("items"), Some(Json::Array(_))) => Some(Unportable::TupleInItems),
            _ => None,
        }
    }

    fn remedy(self) -> &'static str {
        match self {
            Unportable::BooleanBound => {
                "`exclusiveMinimum` and `exclusiveMaximum` must be numbers, unless `$schema` names draft 4"
            }
            Unportable::BooleanItems => "in draft 4, `items` must be an object or an array",
            Unportable::TupleInItems => {
                "`items` cannot be an array in draft 2019-09. Use draft 2020-12 and `prefixItems`"
            }
        }
    }
}

/// Up to draft 7, Confluent does not parse a definition that nothing refers to.
pub(in crate::json) fn check(graph: &Graph, draft: Draft) -> Result<(), Invalid> {
    let mut waiting = if draft > Draft::Seven { Vec::from_iter(ROOT..graph.nodes.len()) } else { vec![ROOT] };
    let mut is_seen = vec![false; graph.nodes.len()];
    while let Some(id) = waiting.pop() {
        if std::mem::replace(&mut is_seen[id], true) {
            continue;
        }
        let is_legal = |spelling: &Unportable| draft == Draft::Four && matches!(spelling, Unportable::BooleanBound);
        if let Some(spelling) = graph.nodes[id].unportable.filter(|it| !is_legal(it)) {
            return Err(Invalid(format!("at {}: for Confluent's registry, {}", graph.path(id), spelling.remedy())));
        }
        waiting.extend(graph.nodes[id].links().into_iter().map(|(_, _, id)| id));
    }
    Ok(())
}
