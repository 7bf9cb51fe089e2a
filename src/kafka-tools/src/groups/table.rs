//! Formats tables with left-aligned columns that are separated by a space.

use std::fmt::Display;

/// The placeholder for a cell without a value.
pub(crate) const MISSING: &str = "-";

#[derive(Clone, Copy)]
pub(crate) enum Width {
    /// A longer cell pushes the rest of its row to the right.
    Fixed(usize),
    /// The column grows to fit its longest cell.
    AtLeast(usize),
    Hidden,
}

impl Width {
    pub(crate) fn only_if(self, shown: bool) -> Width {
        if shown { self } else { Width::Hidden }
    }
}

/// Formats the header and the rows, without a final newline. Each row must have a cell for each column.
pub(crate) fn table(columns: &[(&str, Width)], rows: &[Vec<String>]) -> String {
    let mut lines = vec![Vec::new(); rows.len() + 1];
    for (index, (title, width)) in columns.iter().enumerate() {
        let cells = rows.iter().map(|row| row[index].as_str());
        let width = match *width {
            Width::Fixed(width) => width,
            Width::AtLeast(least) => cells.clone().map(length).fold(least, usize::max),
            Width::Hidden => continue,
        };
        for (line, cell) in lines.iter_mut().zip([*title].into_iter().chain(cells)) {
            line.push(cell.to_owned() + &" ".repeat(width.saturating_sub(length(cell))));
        }
    }
    crate::jdk::join(lines.iter().map(|line| line.join(" ")), "\n")
}

/// Returns the length in UTF-16 code units, like Java's `String.length`.
pub(crate) fn length(text: &str) -> usize {
    text.encode_utf16().count()
}

pub(crate) fn cell(value: Option<impl Display>) -> String {
    value.map_or(MISSING.to_owned(), |value| value.to_string())
}
