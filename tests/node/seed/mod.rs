//! Declared topics, schemas and records. Clusters, `ottla run` and a real kill are in the suite `seed`.

mod changes;
mod copies;
mod reading;
mod starting;

const ORDER: &str = "{type: record, name: Order, fields: [{name: item, type: string}, {name: count, type: int}]}";
