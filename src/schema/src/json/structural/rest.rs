//! What a schema allows for the properties or items that it does not name. Objects and arrays share these rules.

use super::outline::{Class, Outline};
use super::{Comparison, Flow, Side, Stop};
use crate::json_text::Json;

#[derive(Clone)]
pub(super) enum Rest<'a> {
    Open,
    Closed,
    Limited(Side<'a>),
}

/// A keyword for the rest, and the rules for closing it and for limiting it.
pub(super) struct RestRules {
    pub keyword: &'static str,
    pub closed: &'static str,
    pub limited: &'static str,
    /// Whether the policy LENIENT allows both.
    pub is_relaxed: bool,
}

impl<'a> Comparison<'a, '_> {
    /// Reads `additionalProperties` or `additionalItems`. Only `true` leaves the rest open: `{}` is a limit.
    pub(super) fn additional(&mut self, parent: &Outline<'a>, value: Option<&'a Json>) -> Result<Rest<'a>, Stop> {
        Ok(match value {
            None | Some(Json::Bool(true)) => Rest::Open,
            Some(Json::Bool(false)) => Rest::Closed,
            Some(json) => Rest::Limited(self.child(parent, json)?),
        })
    }

    /// Reads `unevaluatedProperties` or `unevaluatedItems`. Here `{}` leaves the rest open too.
    pub(super) fn unevaluated(&mut self, parent: &Outline<'a>, keyword: &str) -> Result<Rest<'a>, Stop> {
        Ok(match self.additional(parent, parent.get(keyword))? {
            Rest::Limited(schema) if schema.class == Class::Anything => Rest::Open,
            rest => rest,
        })
    }

    pub(super) fn compare_rest(&mut self, rules: &RestRules, read: &Rest<'a>, written: &Rest<'a>) -> Flow {
        let keyword = rules.keyword;
        let (rule, text) = match (read, written) {
            (Rest::Open, _) | (_, Rest::Closed) => return Ok(()),
            (Rest::Limited(read), Rest::Limited(written)) => return self.within(&format!("/{keyword}"), read, written),
            (Rest::Closed, _) => (rules.closed, "is false, and the writer's is not"),
            (Rest::Limited(_), Rest::Open) => (rules.limited, "is a schema, and the writer has none"),
        };
        if rules.is_relaxed && self.is_lenient {
            return Ok(());
        }
        self.reject(rule, &format!("/{keyword}"), || format!("the reader's `{keyword}` {text}"))
    }

    pub(super) fn compare_unevaluated(
        &mut self,
        rules: &RestRules,
        reader: &Outline<'a>,
        writer: &Outline<'a>,
    ) -> Flow {
        let read = match self.unevaluated(reader, rules.keyword)? {
            // Adding the keyword is rejected even if it allows everything.
            Rest::Open
                if writer.get(rules.keyword).is_none()
                    && let Some(json) = reader.get(rules.keyword) =>
            {
                Rest::Limited(self.child(reader, json)?)
            }
            rest => rest,
        };
        let written = self.unevaluated(writer, rules.keyword)?;
        self.compare_rest(rules, &read, &written)
    }
}
