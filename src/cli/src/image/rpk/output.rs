//! The layout of `rpk`'s output, which scripts parse.

const COLUMN_WIDTH_MIN: usize = 6;

/// Formats a header and sorted rows.
pub fn table<const N: usize>(header: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let mut rows = Vec::from_iter(rows);
    rows.sort();
    rows.insert(0, header.map(str::to_owned));
    columns(&rows)
}

pub fn columns<const N: usize>(rows: &[[String; N]]) -> String {
    let widths: [usize; N] =
        std::array::from_fn(|column| rows.iter().map(|row| row[column].len() + 2).fold(COLUMN_WIDTH_MIN, usize::max));
    let lines = rows.iter().map(|row| {
        let cells = row.iter().zip(widths).map(|(cell, width)| cell.clone() + &" ".repeat(width - cell.len()));
        String::from_iter(cells).trim_end().to_owned() + "\n"
    });
    lines.collect()
}

pub fn id_list(ids: &std::collections::BTreeSet<i32>) -> String {
    format!("[{}]", Vec::from_iter(ids.iter().map(i32::to_string)).join(" "))
}

/// Formats an error of a response as `NAME: message`.
pub fn error_text(code: i16, message: Option<&str>) -> String {
    let default = ottla_client::Error::of(code).message;
    format!("{}: {}", ottla_client::error::name_of(code), message.filter(|it| !it.is_empty()).unwrap_or(&default))
}

pub fn section(title: &str, body: &str) -> String {
    format!("{title}\n{}\n{body}\n", "=".repeat(title.len()))
}

pub fn print(text: &str) {
    ottla_tools::output::write(text.as_bytes());
}
