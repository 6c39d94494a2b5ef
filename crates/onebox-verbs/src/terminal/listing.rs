//! Prints a listing as a table for people, or as JSON for programs.
//!
//! Invariant: the fields of the JSON are public. A release may add fields, and never removes one.

use serde::Serialize;
use serde_json::json;

use super::{escaped, print};

#[derive(clap::Args, Clone, Copy)]
pub(crate) struct Form {
    /// Prints JSON
    #[arg(long)]
    pub(crate) json: bool,
}

impl Form {
    /// Prints one of the two forms.
    pub(crate) fn print(
        self,
        result: &impl Serialize,
        text: impl FnOnce() -> String,
    ) -> Result<(), String> {
        print(&if self.json { format!("{:#}\n", json!(result)) } else { text() })
    }
}

/// Returns a line, and below it each detail that is not empty.
pub(crate) fn with_details(title: String, details: &[(&str, String)]) -> String {
    let details = details.iter().filter(|(_, detail)| !detail.is_empty());
    details.fold(title + "\n", |lines, (name, detail)| format!("{lines}    {name}: {detail}\n"))
}

/// Aligns the cells of rows below a header. A table without rows is the line `none`.
pub(crate) fn table<const N: usize>(
    header: [&str; N],
    rows: impl IntoIterator<Item = [String; N]>,
) -> String {
    // A line end in a cell would look like a further row.
    let cell = |text: String| escaped(&text).replace('\n', "\\n");
    let rows = rows.into_iter().map(|row| row.map(cell));
    let rows = Vec::from_iter([header.map(str::to_owned)].into_iter().chain(rows));
    if rows.len() == 1 {
        return "none\n".to_owned();
    }
    let widths: [usize; N] = std::array::from_fn(|column| {
        rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0)
    });
    let line = |row: &[String; N]| {
        let cells = row.iter().zip(widths).map(|(cell, width)| format!("{cell:width$}  "));
        format!("{}\n", String::from_iter(cells).trim_end())
    };
    rows.iter().map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::table;

    #[test]
    fn a_column_is_as_wide_as_its_longest_cell() {
        let rows = [["größer", "1"], ["b", ""]].map(|row| row.map(str::to_owned));
        assert_eq!(table(["name", "rows"], rows), "name    rows\ngrößer  1\nb\n");
        assert_eq!(table(["name"], []), "none\n");
    }
}
