//! Ottla's side of `scripts/compat avro-oracle`. It prints one result for each input line, in that suite's format.

use std::collections::BTreeSet;
use std::error::Error;
use std::io::{BufWriter, Write};

use ottla_schema::avro::{Schema, Style};
use ottla_schema::{Invalid, Language, Referenced, Work};
use serde_json::{Value, json};

fn main() -> Result<(), Box<dyn Error>> {
    let mut out = BufWriter::new(std::io::stdout().lock());
    for line in std::io::stdin().lines() {
        let case: Value = serde_json::from_str(&line?)?;
        let (reader, writer) = (parse(&case["reader"]), parse(&case["writer"]));
        let mut response = json!({"reader": forms(&reader), "writer": forms(&writer)});
        if let (Ok(reader), Ok(writer)) = (&reader, &writer) {
            let differences = reader.differences(writer, &mut Work::default())?;
            response["rules"] = json!(differences.iter().map(|difference| difference.rule).collect::<BTreeSet<_>>());
        }
        if let (Ok(writer), Some(hex)) = (&writer, case["payload"].as_str()) {
            let bytes = (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16));
            let decoded = writer.decode_as(&bytes.collect::<Result<Vec<u8>, _>>()?, Style::Unnamed).map(|it| it.text);
            response["decoded"] = json!(decoded.unwrap_or_else(|why| json!({"refused": why.0}).to_string()));
        }
        writeln!(out, "{response}")?;
    }
    Ok(out.flush()?)
}

fn parse(given: &Value) -> Result<Schema, Invalid> {
    let texts = given["references"].as_array().into_iter().flatten().filter_map(Value::as_str);
    let references: Vec<_> = texts.map(|text| Referenced { name: "reference", text }).collect();
    Schema::parse(given["text"].as_str().unwrap_or_default(), &references)
}

fn forms(parsed: &Result<Schema, Invalid>) -> Value {
    match parsed {
        Ok(schema) => json!({"stored": schema.stored(false), "resolved": schema.formatted("resolved")}),
        Err(why) => json!({"invalid": why.0}),
    }
}
