//! The options of the verb `import` that select how a file is read.

/// The choices of the user, as written. The file decides a missing one.
#[derive(Debug, Default, Clone, PartialEq)]
pub struct Options {
    /// A label of the Encoding Standard, such as `windows-1250`.
    pub encoding: Option<String>,
    /// One character, or `tab`.
    pub separator: Option<String>,
    /// The names of the columns, for a file without a header.
    pub columns: Vec<String>,
    /// Columns, each with its field.
    pub map: Vec<(String, String)>,
    /// Fields, each with its value in all rows.
    pub set: Vec<(String, String)>,
    /// Columns without a field.
    pub ignore: Vec<String>,
    /// The column that identifies a row.
    pub key: Option<String>,
    /// Columns, each with the number of places by which its decimal mark moves to the right.
    pub scale: Vec<(String, String)>,
    /// `point` or `comma`.
    pub decimal: Option<String>,
    /// `dmy`, `mdy` or `ymd`.
    pub dates: Option<String>,
    /// The first of the hundred years that two digits stand for.
    pub first_year: Option<String>,
    /// The zone of times that state none.
    pub time_zone: Option<String>,
    /// The program that wrote the file, such as `postgres`.
    pub dialect: Option<String>,
    /// Texts that stand for no value. An empty one states that there are no others.
    pub null: Vec<String>,
    /// Columns, each with the separator of its items.
    pub list: Vec<(String, String)>,
    /// Columns, each with the form of its values, such as `hex`.
    pub read_as: Vec<(String, String)>,
    /// Columns, each with the sign or the code of its currency.
    pub currency: Vec<(String, String)>,
    /// The name or the number of a sheet in a workbook.
    pub sheet: Option<String>,
    /// `skip` or `keep`, for rows that summarize other rows.
    pub totals: Option<String>,
    /// The number of last rows that are no data.
    pub footer: Option<String>,
    /// `each` or `one`, for a file in which several lines look like headers.
    pub headers: Option<String>,
    /// `read` or `ignore`, for the signs in the number formats of a workbook.
    pub formats: Option<String>,
    /// `saved` accepts the results in a workbook that was saved without a calculation.
    pub formulas: Option<String>,
    /// `skip` or `keep`, for the rows that a sheet hides.
    pub hidden: Option<String>,
    /// `all` in the reading of a sheet with leading zeros that release 0.4.0 has omitted.
    pub zeros: Option<String>,
    /// Repeats the reading of an earlier run, to find its marks. A missing option then has the
    /// default of release 0.3.0, also where a new run stops.
    pub as_former_run: bool,
}

impl Options {
    /// Adds a flag with its value, like `--scale` with `amount=2`. A value that is present wins.
    ///
    /// # Errors
    /// The flag is unknown, or its value lacks `=`.
    pub fn add(&mut self, flag: &str, value: &str) -> Result<(), String> {
        let fill = |option: &mut Option<String>| _ = option.get_or_insert_with(|| value.to_owned());
        let pair = || {
            let parts =
                if flag == "--set" { value.split_once('=') } else { value.rsplit_once('=') };
            let (name, value) = parts.ok_or_else(|| format!("{flag} {value:?} has no `=`"))?;
            Ok::<_, String>((name.to_owned(), value.to_owned()))
        };
        match flag {
            "--encoding" => fill(&mut self.encoding),
            "--separator" => fill(&mut self.separator),
            "--key" => fill(&mut self.key),
            "--decimal" => fill(&mut self.decimal),
            "--dates" => fill(&mut self.dates),
            "--time-zone" => fill(&mut self.time_zone),
            "--dialect" => fill(&mut self.dialect),
            "--sheet" => fill(&mut self.sheet),
            "--totals" => fill(&mut self.totals),
            "--footer" => fill(&mut self.footer),
            "--headers" => fill(&mut self.headers),
            "--formats" => fill(&mut self.formats),
            "--formulas" => fill(&mut self.formulas),
            "--first-year" => fill(&mut self.first_year),
            "--hidden" => fill(&mut self.hidden),
            "--zeros" => fill(&mut self.zeros),
            "--columns" => self.columns.extend(value.split(',').map(str::to_owned)),
            "--ignore" => self.ignore.push(value.to_owned()),
            "--null" => self.null.push(value.to_owned()),
            "--map" => self.map.push(pair()?),
            "--set" => self.set.push(pair()?),
            // Of two values for a column, the later one applies.
            "--scale" => self.scale.insert(0, pair()?),
            "--list" => self.list.insert(0, pair()?),
            "--read-as" => self.read_as.insert(0, pair()?),
            "--currency" => self.currency.insert(0, pair()?),
            _ => return Err(format!("the option {flag:?} is unknown")),
        }
        Ok(())
    }

    #[cfg(feature = "xlsx")]
    pub(super) fn adds_all_zeros(&self) -> bool {
        self.zeros.is_some() || !self.as_former_run
    }

    pub(super) fn reads_formats(&self) -> bool {
        Formats::Read.is_in(self.formats.as_deref())
            || (self.formats.is_none() && !self.as_former_run)
    }
}

/// The value of an option that takes one of several words.
pub(super) trait Named: Copy + PartialEq + 'static {
    const FLAG: &'static str;
    const NAMES: &'static [(&'static str, Self)];

    fn named(name: &str) -> Result<Self, String> {
        let found = Self::NAMES.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
        found.map(|(_, value)| *value).ok_or_else(|| {
            let names = Vec::from_iter(Self::NAMES.iter().map(|(name, _)| *name)).join(", ");
            format!("{} is one of {names}, and not {name:?}", Self::FLAG)
        })
    }

    fn name(self) -> &'static str {
        Self::NAMES.iter().find(|(_, value)| *value == self).expect("each value has a name").0
    }

    /// Returns true if an option has this value.
    fn is_in(&self, option: Option<&str>) -> bool {
        option.is_some_and(|word| word.eq_ignore_ascii_case(self.name()))
    }
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Headers {
    Each,
    One,
}

impl Named for Headers {
    const FLAG: &'static str = "--headers";
    const NAMES: &'static [(&'static str, Headers)] =
        &[("each", Headers::Each), ("one", Headers::One)];
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Hidden {
    Skip,
    Keep,
}

impl Named for Hidden {
    const FLAG: &'static str = "--hidden";
    const NAMES: &'static [(&'static str, Hidden)] =
        &[("skip", Hidden::Skip), ("keep", Hidden::Keep)];
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Formats {
    Read,
    Ignore,
}

impl Named for Formats {
    const FLAG: &'static str = "--formats";
    const NAMES: &'static [(&'static str, Formats)] =
        &[("read", Formats::Read), ("ignore", Formats::Ignore)];
}

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Formulas {
    Saved,
}

impl Named for Formulas {
    const FLAG: &'static str = "--formulas";
    const NAMES: &'static [(&'static str, Formulas)] = &[("saved", Formulas::Saved)];
}
