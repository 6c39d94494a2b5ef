//! Shows how each column is read, with samples.
//!
//! Invariant: neither a secret field nor a column without a field has samples.

use super::fields::Kind;
use super::input::Input;
use super::options::Named;
use super::rejected::is_own_column;
use super::rows::Row;
use super::{Table, listed};

/// The samples of one column.
const SAMPLES_MAX: usize = 3;
/// After this many rows, the search continues only for a column without a sample.
const SAMPLED_ROWS: u64 = 200;
/// The characters of a sample.
const SAMPLE_CHARS_MAX: usize = 60;

struct Sample {
    text: String,
    /// The kinds of punctuation in the cell.
    shape: u128,
}

/// `values` has the number of values of each input. Rewinds the rows.
pub(super) fn lines(table: &mut Table, values: &[u64]) -> Result<Vec<String>, String> {
    let samples = samples(table, values)?;
    let inputs = &table.mapping.inputs;
    let fields = Vec::from_iter(inputs.iter().map(|it| format!("{} ({})", it.field, kind_of(it))));
    let width = |texts: &mut dyn Iterator<Item = &String>| {
        texts.map(|text| text.chars().count()).max().unwrap_or(0).min(SAMPLE_CHARS_MAX)
    };
    let label_width = width(&mut inputs.iter().map(|input| &input.label));
    let field_width = width(&mut fields.iter());
    let mut lines = vec![headline(table)];
    for (position, (input, field)) in inputs.iter().zip(&fields).enumerate() {
        let mut parts = Vec::from_iter(samples[position].iter().map(|it| it.text.clone()));
        parts.extend(input.is_secret.then(|| "secret".to_owned()));
        let empty = table.row_count - values[position];
        parts.extend((empty > 0).then(|| format!("no value in {}", rows(empty))));
        lines.push(format!(
            "  {:label_width$}  {field:field_width$}  {}",
            input.label,
            parts.join(", ")
        ));
    }
    let mut unused = table.rows.columns().to_vec();
    inputs.iter().filter_map(Input::column).for_each(|column| unused[column].clear());
    if let Some(key) = table.mapping.key_column() {
        unused[key].clear();
        lines.push(format!("  key: {}", listed(&table.rows.columns()[key..=key])));
    }
    unused.retain(|name| !name.is_empty() && !is_own_column(name));
    lines.extend((!unused.is_empty()).then(|| format!("  ignored: {}", listed(&unused))));
    Ok(lines)
}

fn headline(table: &Table) -> String {
    let format = table.rows.separator().map_or("JSON Lines", |_| table.rows.dialect().name());
    let has_own_place = ["--columns", "--map", "--set", "--ignore", "--dialect", "--zeros"];
    let mut line = format!("reading {} as {format}, with", rows(table.row_count));
    for (flag, value) in table.reading.iter().filter(|it| !has_own_place.contains(&&it.0[..])) {
        let is_plain = value.chars().all(|it| it.is_alphanumeric() || "=-+/:,".contains(it));
        let quote = if is_plain && !value.is_empty() { "" } else { "'" };
        line.extend([" ", flag, " ", quote, value, quote]);
    }
    line
}

fn rows(count: u64) -> String {
    format!("{count} {}", if count == 1 { "row" } else { "rows" })
}

fn kind_of(input: &Input) -> String {
    let kind = match input.target.kind {
        Kind::Text => "text",
        Kind::Bytes => "bytes",
        Kind::Integer => "integer",
        Kind::Float => "number",
        Kind::Switch => "boolean",
        Kind::Enum(_) => "enum",
        Kind::Time => "time",
        Kind::Duration => "duration",
        Kind::Message(_) => "JSON",
        Kind::Money(_) => "money",
        Kind::Date(_) => "date",
        Kind::Decimal(_) => "decimal",
    };
    [if input.target.is_repeated { "list of " } else { "" }, kind].concat()
}

fn samples(table: &mut Table, values: &[u64]) -> Result<Vec<Vec<Sample>>, String> {
    let mut all = Vec::from_iter(values.iter().map(|_| Vec::<Sample>::new()));
    let mut open = Vec::from_iter(0..values.len());
    open.retain(|position| values[*position] > 0 && !table.mapping.inputs[*position].is_secret);
    let mut rows = 0;
    while !open.is_empty()
        && let Some(row) = table.next_row()?
    {
        if row.damage.is_some() || table.other_rows.reason(&row).is_some() {
            continue;
        }
        rows += 1;
        open.retain(|position| {
            let known = &mut all[*position];
            // The last place is for a cell with another spelling.
            let is_last = known.len() + 1 == SAMPLES_MAX;
            let is_new = |new: &Sample| {
                known.iter().all(|it| it.text != new.text && (!is_last || it.shape != new.shape))
            };
            known.extend(sample(&table.mapping.inputs[*position], &row, table).filter(is_new));
            known.len() < SAMPLES_MAX && (known.is_empty() || rows < SAMPLED_ROWS)
        });
    }
    table.rows.rewind().map(|()| all)
}

fn sample(input: &Input, row: &Row, table: &Table) -> Option<Sample> {
    let cell = input.cell(row, &table.conventions)?;
    let written = input.column().and_then(|column| row.cell(column)).unwrap_or(cell);
    let written = written.text();
    let mut json = String::new();
    let text = match input.write(row, &table.conventions, &mut json) {
        Err(_) => format!("{} is rejected", shortened(written)),
        Ok(_)
            if json == written
                || serde_json::from_str::<String>(&json).is_ok_and(|it| it == written) =>
        {
            shortened(&json)
        }
        Ok(_) => format!("{} -> {}", shortened(written), shortened(&json)),
    };
    let marks = written.bytes().filter(|byte| !byte.is_ascii_alphanumeric());
    Some(Sample { text, shape: marks.fold(0, |shape, byte| shape | 1 << byte.min(127)) })
}

fn shortened(text: &str) -> String {
    let mut letters = text.chars().map(|it| if it.is_control() { ' ' } else { it });
    let start = String::from_iter(letters.by_ref().take(SAMPLE_CHARS_MAX));
    start + if letters.next().is_some() { "..." } else { "" }
}
