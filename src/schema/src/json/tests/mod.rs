//! Tests of JSON Schema through `Language`.

mod limits;
mod reading;
mod rules;
mod structural;

use super::Schema;
use crate::{Language, Referenced, Work};

/// Expands the tests' shorthand: `'` stands for `"`, and `@4`, `@2019` and `@2020` for a `$schema`.
fn json(short: &str) -> String {
    short
        .replace("@2020", "'$schema':'https://json-schema.org/draft/2020-12/schema'")
        .replace("@2019", "'$schema':'https://json-schema.org/draft/2019-09/schema'")
        .replace("@4", "'$schema':'http://json-schema.org/draft-04/schema#'")
        .replace('\'', "\"")
}

fn parse(short: &str, references: &[(&str, &str)]) -> Result<Schema, String> {
    let texts: Vec<String> = references.iter().map(|(_, text)| json(text)).collect();
    let references: Vec<_> = references.iter().zip(&texts).map(|((name, _), text)| Referenced { name, text }).collect();
    Schema::parse(&json(short), &references).map_err(|invalid| invalid.0)
}

#[track_caller]
fn schema(short: &str) -> Schema {
    parse(short, &[]).unwrap_or_else(|why| panic!("{why}: {short}"))
}

/// The broken rules, joined by spaces.
fn rules(reader: &Schema, writer: &Schema) -> String {
    let differences = reader.differences(writer, &mut Work::default()).unwrap();
    differences.iter().map(|difference| difference.rule).collect::<Vec<_>>().join(" ")
}
