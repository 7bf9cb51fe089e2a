//! The layout of `rpk`'s output, which scripts parse.

use ottla_base::words::padded;

/// The least width of a column, without the two spaces after it.
const COLUMN_WIDTH_MIN: usize = 4;

/// Formats a header and sorted rows.
pub(super) fn table<const N: usize>(header: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let mut rows = Vec::from_iter(rows);
    rows.sort();
    rows.insert(0, header.map(str::to_owned));
    columns(&rows)
}

pub(super) fn columns<const N: usize>(rows: &[[String; N]]) -> String {
    padded(rows, COLUMN_WIDTH_MIN, str::len).iter().map(|row| row.join("  ").trim_end().to_owned() + "\n").collect()
}

pub(super) fn id_list(ids: &std::collections::BTreeSet<i32>) -> String {
    format!("[{}]", Vec::from_iter(ids.iter().map(i32::to_string)).join(" "))
}

/// Formats an error of a response as `NAME: message`.
pub(super) fn error_text(code: i16, message: Option<&str>) -> String {
    let default = ottla_client::Error::of(code).message;
    format!("{}: {}", ottla_client::error::name_of(code), message.filter(|it| !it.is_empty()).unwrap_or(&default))
}

pub(super) fn section(title: &str, body: &str) -> String {
    format!("{title}\n{}\n{body}\n", "=".repeat(title.len()))
}

pub(super) fn print(text: &str) {
    ottla_kafka_tools::output::write(text.as_bytes());
}
