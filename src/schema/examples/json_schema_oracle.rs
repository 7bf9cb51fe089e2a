//! For the suite `json-schema-oracle`. Each line of the input is a JSON object with a `reader` and a `writer`.
//! Each line of the output has the `rules` that the pair breaks, or why it is `invalid`.

use std::error::Error;
use std::io::{BufWriter, Write, stdin, stdout};

use ottla_schema::json::Schema;
use ottla_schema::{Invalid, Language, Work};
use serde_json::{Value, json};

fn main() -> Result<(), Box<dyn Error>> {
    let mut out = BufWriter::new(stdout().lock());
    for line in stdin().lines() {
        let response = judge(&serde_json::from_str(&line?)?).unwrap_or_else(|Invalid(why)| json!({"invalid": why}));
        writeln!(out, "{response}")?;
    }
    Ok(out.flush()?)
}

fn judge(pair: &Value) -> Result<Value, Invalid> {
    let reader = Schema::parse(&pair["reader"].to_string(), &[])?;
    let writer = Schema::parse(&pair["writer"].to_string(), &[])?;
    let differences = reader.differences(&writer, &mut Work::default())?;
    let rules: Vec<_> = differences.iter().map(|difference| difference.rule).collect();
    let stored = Schema::parse(&reader.stored(true), &[])?;
    Ok(json!({"rules": rules, "reads_itself": reader.differences(&stored, &mut Work::default())?.is_empty()}))
}
