//! Assigns columns to fields, and writes the request of a row.
//!
//! Invariant: each column has a field, unless the user has named it as the key or as ignored.

mod column_options;
mod members;

use self::members::{Member, insert, write_object};
use super::cells::{Conventions, Target};
use super::fields::{self, Field, Kind, Path, dotted, folded};
use super::identity::without_leading_zeros;
use super::input::{Input, Source};
use super::rejected::{self, IMPORT_COLUMN, ROW_COLUMN};
use super::rows::Row;
use super::{Options, listed, shown};

#[derive(Default)]
pub(super) struct Mapping {
    pub(super) inputs: Vec<Input>,
    members: Vec<Member>,
    /// The folded name of the key, and its column.
    key: Option<(String, usize)>,
    /// The columns without a name, which must be empty.
    pub(super) unnamed: Vec<usize>,
    import_column: Option<usize>,
    row_column: Option<usize>,
}

/// Returns true if a text can be the name of a column. The number of a column is no evidence,
/// because any row can contain it.
pub(super) fn is_known(name: &str, fields: &[Field], options: &Options) -> bool {
    let mapped = options.map.iter().map(|(column, _)| column);
    let given = mapped.chain(&options.ignore).chain(&options.key);
    given.filter(|it| it.parse::<usize>().is_err()).any(|column| folded(column) == folded(name))
        || rejected::is_own_column(name)
        || !fields::find(fields, name).is_empty()
}

impl Mapping {
    pub(super) fn new(
        columns: &[String],
        fields: &[Field],
        options: &Options,
    ) -> Result<Mapping, String> {
        let own = |name| columns.iter().position(|column| column == name);
        let (import_column, row_column) = (own(IMPORT_COLUMN), own(ROW_COLUMN));
        let mut mapping = Mapping { import_column, row_column, ..Mapping::default() };
        if let Some(key) = &options.key {
            let column = find_column(columns, "--key", key)?;
            let name = if columns[column].is_empty() { key } else { &columns[column] };
            mapping.key = Some((folded(name).replace(':', "_"), column));
        }
        let mut is_decided = Vec::from_iter(columns.iter().map(|it| rejected::is_own_column(it)));
        for name in &options.ignore {
            matching_columns(columns, name).into_iter().for_each(|it| is_decided[it] = true);
        }
        for (name, field) in &options.map {
            let column = find_column(columns, "--map", name)?;
            is_decided[column] = true;
            mapping.add_column(name, column, &find_field(fields, field)?);
        }
        let others = columns.iter().enumerate().filter(|(column, _)| !is_decided[*column]);
        mapping.add_by_name(others, fields)?;
        for (field, value) in &options.set {
            let source = Source::Constant(value.clone());
            mapping.add(format!("--set {field}"), source, &find_field(fields, field)?);
        }
        mapping.add_members(fields)?;
        for input in &mut mapping.inputs {
            input.name = input.column().map(|it| option_name(columns, it)).unwrap_or_default();
        }
        column_options::apply(&mut mapping.inputs, columns, options)?;
        Ok(mapping)
    }

    fn add_by_name<'c>(
        &mut self,
        columns: impl Iterator<Item = (usize, &'c String)>,
        fields: &[Field],
    ) -> Result<(), String> {
        let mut unknown = Vec::new();
        for (column, name) in columns {
            let is_key = self.key.as_ref().is_some_and(|(_, key)| *key == column);
            match fields::find(fields, name).is_empty() {
                false => self.add_column(name, column, &find_field(fields, name)?),
                true if is_key => {}
                // pandas gives this name to an index that it has read back.
                true if name.is_empty() || name == "Unnamed: 0" => self.unnamed.push(column),
                true => unknown.push(name.clone()),
            }
        }
        if unknown.is_empty() {
            return Ok(());
        }
        Err(format!(
            "no field has the name of the column {}; the fields are {}; use --map COLUMN=FIELD or \
             --ignore COLUMN, or --columns if the file has no header",
            listed(&unknown),
            field_names(&fields::paths(fields))
        ))
    }

    fn add_column(&mut self, name: &str, column: usize, path: &[&Field]) {
        self.add(format!("column {}", shown(name)), Source::Column(column), path);
    }

    fn add(&mut self, label: String, source: Source, path: &[&Field]) {
        let field = path[path.len() - 1];
        let Field { kind, is_repeated, .. } = field.clone();
        self.inputs.push(Input {
            label,
            name: String::new(),
            field: dotted(path),
            is_secret: field.has_secrets() || path.iter().any(|outer| outer.is_secret),
            target: Target {
                kind,
                is_repeated,
                scale: None,
                list: None,
                form: None,
                currency: None,
            },
            source,
            currency: None,
        });
    }

    /// Gives each input its place in the request. An amount of money writes its currency itself.
    fn add_members(&mut self, fields: &[Field]) -> Result<(), String> {
        for position in 0..self.inputs.len() {
            let Input { label, field, source, .. } = &self.inputs[position];
            let amount = self.inputs.iter().position(|it| {
                matches!((&it.target.kind, &it.currency), (Kind::Money(_), None))
                    && field.strip_suffix(".currency_code") == Some(&it.field)
            });
            if let Some(amount) = amount {
                self.inputs[amount].currency = Some(source.clone());
            } else if !insert(&mut self.members, &find_field(fields, field)?, position) {
                return Err(format!(
                    "{label} is the second source of the field {field}; use --ignore or --map, \
                     with the number of the column if two have one name"
                ));
            }
        }
        Ok(())
    }

    pub(super) fn check_constants(&self, conventions: &Conventions) -> Result<(), String> {
        self.write_request(&Row::default(), conventions, &mut String::new())
    }

    pub(super) fn write_request(
        &self,
        row: &Row,
        conventions: &Conventions,
        json: &mut String,
    ) -> Result<(), String> {
        let write =
            |input: usize, json: &mut String| self.inputs[input].write(row, conventions, json);
        write_object(&self.members, &write, json).map(drop)
    }

    pub(super) fn key_column(&self) -> Option<usize> {
        self.key.as_ref().map(|(_, column)| *column)
    }

    /// Returns the name of the key and its value. A number or a time has one spelling.
    pub(super) fn key_of(&self, row: &Row, conventions: &Conventions) -> Option<(&str, String)> {
        let (name, column) = self.key.as_ref()?;
        let input = self.inputs.iter().find(|input| input.source == Source::Column(*column));
        let mut value = String::new();
        match input.filter(|input| !input.target.kind.is_text()) {
            // The request of this row was written without an error.
            Some(input) => drop(input.write(row, conventions, &mut value)),
            None => {
                let source = Source::Column(*column);
                value.extend(source.cell(row, conventions).as_ref().map(|it| it.text().trim()));
            }
        }
        Some((name, value))
    }

    /// Returns a note for the user if the key of a row has leading zeros.
    pub(super) fn note_on_key(&self, row: &Row) -> Option<String> {
        let cell = row.cell(self.key.as_ref()?.1)?;
        let written = cell.text().trim();
        let key = without_leading_zeros(written);
        (key != written).then(|| {
            format!(
                "line {}: {} and {} are one key, because spreadsheets drop leading zeros; if such \
                 keys belong to different rows, put a letter before one of them",
                row.line,
                shown(written),
                shown(key)
            )
        })
    }

    /// Returns the identity that a rejected row had; empty for other rows.
    pub(super) fn former_identity(&self, row: &Row) -> String {
        text_in(row, self.row_column)
    }

    /// Returns the import of a rejected row; empty for other rows.
    pub(super) fn former_import(&self, row: &Row) -> String {
        let name = match row.damage.is_some() && row.is_json {
            true => rejected::import_in_damaged_json(row.cells.as_slice()).unwrap_or_default(),
            false => text_in(row, self.import_column),
        };
        // In a damaged row, another cell may have moved into the column.
        let without_prefix = if row.damage.is_some() { "" } else { &name };
        name.strip_prefix(rejected::IMPORT_PREFIX).unwrap_or(without_prefix).to_owned()
    }
}

fn text_in(row: &Row, column: Option<usize>) -> String {
    let cell = column.and_then(|column| row.cell(column));
    cell.map(|cell| cell.text().trim().to_owned()).unwrap_or_default()
}

/// Returns the columns with a name, or else the column with this number. The columns that a file of
/// rejected rows adds have no numbers, so the same options fit both files.
fn matching_columns(columns: &[String], name: &str) -> Vec<usize> {
    let mut all = (0..columns.len()).filter(|column| !rejected::is_own_column(&columns[*column]));
    let exact = Vec::from_iter(all.clone().filter(|it| columns[*it] == name));
    let similar = Vec::from_iter(all.clone().filter(|it| folded(&columns[*it]) == folded(name)));
    let numbered = name.parse::<usize>().ok().and_then(|number| all.nth(number.checked_sub(1)?));
    [exact, similar]
        .into_iter()
        .find(|it| !it.is_empty())
        .unwrap_or_else(|| Vec::from_iter(numbered))
}

/// Returns the number by which an option finds a column.
pub(super) fn number_of(columns: &[String], column: usize) -> usize {
    1 + columns[..column].iter().filter(|name| !rejected::is_own_column(name)).count()
}

/// Returns a word by which an option finds only this column.
fn option_name(columns: &[String], column: usize) -> String {
    let name = folded(&columns[column]);
    let is_unique = !name.is_empty() && matching_columns(columns, &name) == [column];
    if is_unique { name } else { number_of(columns, column).to_string() }
}

fn find_column(columns: &[String], option: &str, name: &str) -> Result<usize, String> {
    match matching_columns(columns, name)[..] {
        [column] => Ok(column),
        [] => Err(format!("{option}: there is no column {name:?} among {}", listed(columns))),
        _ => Err(format!("{option}: several columns have the name {name:?}; give its number")),
    }
}

fn find_field<'f>(fields: &'f [Field], name: &str) -> Result<Path<'f>, String> {
    match &fields::find(fields, name)[..] {
        [path] => Ok(path.clone()),
        [] => {
            Err(format!("there is no field {name:?} among {}", field_names(&fields::paths(fields))))
        }
        several => Err(format!(
            "{name:?} fits the fields {}; choose one with --map COLUMN=FIELD",
            field_names(several)
        )),
    }
}

fn field_names(paths: &[Path<'_>]) -> String {
    Vec::from_iter(paths.iter().map(|path| dotted(path))).join(", ")
}
