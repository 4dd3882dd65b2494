//! Lays out untrusted text in lines and columns.

use crate::console::escape_controls;

/// A longer cell is truncated, so that one key cannot push the other columns off the screen.
const MAX_CELL_CHARS: usize = 64;

/// Flattens text from a member, so that it can neither break the layout nor control a terminal.
/// The report is for people, so that applies in a pipe too.
pub(super) fn one_line(text: &str) -> String {
    String::from_utf8_lossy(&escape_controls(text.replace(['\n', '\t'], " ").as_bytes())).into()
}

/// Renders a table with aligned columns. Without rows, it is empty.
pub(super) fn table<const N: usize>(
    titles: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> String {
    let mut all = vec![titles.map(str::to_owned)];
    all.extend(rows.map(|row| row.map(|text| cell(&text))));
    if all.len() == 1 {
        return String::new();
    }
    let width = |column: usize| all.iter().map(|row| row[column].chars().count()).max();
    let widths: [usize; N] = std::array::from_fn(|column| width(column).unwrap_or(0));
    let line = |row: &[String; N]| {
        let cells = row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}"));
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned() + "\n"
    };
    all.iter().map(line).collect()
}

fn cell(text: &str) -> String {
    let text = one_line(text);
    if text.chars().count() <= MAX_CELL_CHARS {
        return text;
    }
    text.chars().take(MAX_CELL_CHARS - 1).chain(['…']).collect()
}
