//! The flags of `import` that select how a file is read.

use onebox_spreadsheets::Options;

#[derive(clap::Args)]
pub(super) struct ReadingFlags {
    /// Reads a field from a column with another name; COLUMN can be a number
    #[arg(long, value_name = "COLUMN=FIELD", value_parser = column_and_value)]
    map: Vec<(String, String)>,
    /// Gives a field the same value in all rows
    #[arg(long, value_name = "FIELD=VALUE", value_parser = field_and_value)]
    set: Vec<(String, String)>,
    /// Columns that are not imported, separated by commas
    #[arg(long, value_name = "COLUMNS")]
    ignore: Vec<String>,
    /// Names of the columns of a file without a header, separated by commas
    #[arg(long, value_name = "NAMES", value_delimiter = ',')]
    columns: Vec<String>,
    /// Moves the decimal mark of a column: with 2 places, 12.50 becomes 1250
    #[arg(long, value_name = "COLUMN=PLACES", value_parser = column_and_value)]
    scale: Vec<(String, String)>,
    /// Decimal mark: point or comma [default: as the file proves]
    #[arg(long, value_name = "MARK")]
    decimal: Option<String>,
    /// Order of day, month and year: dmy, mdy or ymd [default: as the file proves]
    #[arg(long, value_name = "ORDER")]
    dates: Option<String>,
    /// First of the hundred years that two digits stand for, like 1930 [default: ask, or stop]
    #[arg(long, value_name = "YEAR")]
    first_year: Option<String>,
    /// Zone of the times that state none, like UTC, +01:00 or Europe/Paris
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true)]
    time_zone: Option<String>,
    /// Character between cells, or `tab` [default: comma, semicolon, tab or bar]
    #[arg(long, value_name = "CHARACTER")]
    separator: Option<String>,
    /// Encoding of the file, like windows-1252, unless it has a byte order mark [default: UTF-8]
    #[arg(long, value_name = "NAME")]
    encoding: Option<String>,
    /// Rules for quotes, escapes and missing values: csv, plain, postgres, postgres-csv, mysql,
    /// mysql-csv, mysql-batch, pandas, spreadsheet or onebox [default: CSV]
    #[arg(long, value_name = "NAME")]
    dialect: Option<String>,
    /// Text that stands for no value, also in fields of text; '' states that there is no other
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    null: Vec<String>,
    /// Splits the cells of a list: a character, comma, semicolon, bar, space, line, braces or none
    #[arg(long, value_name = "COLUMN=SEPARATOR", value_parser = column_and_value)]
    list: Vec<(String, String)>,
    /// Meaning of a column: seconds, milliseconds, microseconds, nanoseconds, serial, serial-1904,
    /// base64, hex, text, names, numbers, exact, percent, fraction, debit-negative or
    /// credit-negative
    #[arg(long, value_name = "COLUMN=FORM", value_parser = column_and_value)]
    read_as: Vec<(String, String)>,
    /// Currency of a column, like EUR; other currencies are rejected [default: its only one]
    #[arg(long, value_name = "COLUMN=CODE", value_parser = column_and_value)]
    currency: Vec<(String, String)>,
    /// Name or number of the sheet in a workbook [default: the only visible one with values]
    #[arg(long, value_name = "NAME")]
    sheet: Option<String>,
    /// Action for rows that look like totals or remarks: skip or keep [default: ask, or stop]
    #[arg(long, value_name = "ACTION")]
    totals: Option<String>,
    /// Skips this many last rows
    #[arg(long, value_name = "ROWS")]
    footer: Option<String>,
    /// For joined files: each reads rows by the header above them; one states that no other line is
    /// a header [default: stop if headers differ]
    #[arg(long, value_name = "WHICH")]
    headers: Option<String>,
    /// Action for currencies and other signs in the number formats of a workbook: read or ignore
    /// [default: read]
    #[arg(long, value_name = "ACTION")]
    formats: Option<String>,
    /// With `saved`, accepts the results in a workbook that was saved without a calculation
    #[arg(long, value_name = "RESULTS")]
    formulas: Option<String>,
    /// Action for the rows that a workbook hides or filters out: skip or keep [default: ask, or stop]
    #[arg(long, value_name = "ACTION")]
    hidden: Option<String>,
    /// Only stored readings have this flag.
    #[arg(long, hide = true)]
    zeros: Option<String>,
}

impl ReadingFlags {
    /// Pairs flags with true if they are given, but belong to the other kind of file.
    pub(super) fn of_other_files(&self, is_workbook: bool) -> [(&'static str, bool); 3] {
        [
            ("--sheet", self.sheet.is_some() && !is_workbook),
            ("--encoding", self.encoding.is_some() && is_workbook),
            ("--separator", self.separator.is_some() && is_workbook),
        ]
    }

    /// Returns the options, without a key.
    pub(super) fn options(&self) -> Options {
        // The name of a column can contain a comma itself.
        let ignored = self.ignore.iter().flat_map(|it| onebox_input::list(it).chain([&it[..]]));
        Options {
            encoding: self.encoding.clone(),
            separator: self.separator.clone(),
            columns: self.columns.clone(),
            map: self.map.clone(),
            set: self.set.clone(),
            ignore: ignored.map(str::to_owned).collect(),
            key: None,
            scale: self.scale.clone(),
            decimal: self.decimal.clone(),
            dates: self.dates.clone(),
            time_zone: self.time_zone.clone(),
            dialect: self.dialect.clone(),
            null: self.null.clone(),
            list: self.list.clone(),
            read_as: self.read_as.clone(),
            currency: self.currency.clone(),
            sheet: self.sheet.clone(),
            totals: self.totals.clone(),
            footer: self.footer.clone(),
            headers: self.headers.clone(),
            formats: self.formats.clone(),
            formulas: self.formulas.clone(),
            first_year: self.first_year.clone(),
            hidden: self.hidden.clone(),
            zeros: self.zeros.clone(),
            as_former_run: false,
        }
    }
}

fn column_and_value(text: &str) -> Result<(String, String), &'static str> {
    let (column, value) = text.rsplit_once('=').ok_or("it has no `=`")?;
    Ok((column.trim().to_owned(), value.trim().to_owned()))
}

fn field_and_value(text: &str) -> Result<(String, String), &'static str> {
    let (field, value) = text.split_once('=').ok_or("it has no `=`")?;
    Ok((field.trim().to_owned(), value.to_owned()))
}
