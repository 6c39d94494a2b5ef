//! A copy of the input, which is opened once for each reading. The input itself can be a pipe, or
//! can change meanwhile.

use std::borrow::Cow;
use std::fs::File;
use std::hash::{DefaultHasher, Hasher};
use std::io::{self, BufRead, BufReader, Read, Seek, Write};
use std::path::Path;

use onebox_service::{MethodId, Service};
use onebox_spec::Catalogue;
use onebox_spreadsheets::{Field, Options, Question, Table};

use super::conversion::Conversion;
use super::reading::Reading;
use super::request_fields;
use crate::develop::call::has_personal_fields;

/// The size of [`Source::head`].
const HEAD_BYTES: u64 = 64 * 1024;

pub(super) struct Source<'s> {
    /// The options of this run, as given.
    pub(super) options: Options,
    /// A hash of all bytes. It can differ between builds.
    pub(super) digest: u64,
    copy: File,
    service: &'s dyn Service,
    method: MethodId,
    fields: Vec<Field>,
}

impl<'s> Source<'s> {
    pub(super) fn copy(
        path: &Path,
        service: &'s dyn Service,
        method: MethodId,
        options: Options,
    ) -> Result<Source<'s>, String> {
        let input: Box<dyn Read> = match path.as_os_str() == "-" {
            true => Box::new(io::stdin()),
            false => Box::new(File::open(path).map_err(|error| error.to_string())?),
        };
        let (copy, digest) = copy_and_hash(input)?;
        let fields = request_fields::of(&Catalogue::new(service.schema()).request(method));
        Ok(Source { options, digest, copy, service, method, fields })
    }

    /// Returns the first lines, which are quick to open.
    pub(super) fn head(&self) -> Result<Source<'s>, String> {
        let mut head = Vec::new();
        self.start()?.take(HEAD_BYTES).read_to_end(&mut head).map_err(unusable)?;
        if head.len() as u64 == HEAD_BYTES {
            head.truncate(head.iter().rposition(|byte| *byte == b'\n').unwrap_or(0));
        }
        let (copy, digest) = copy_and_hash(&head[..])?;
        Ok(Source {
            options: self.options.clone(),
            fields: self.fields.clone(),
            digest,
            copy,
            ..*self
        })
    }

    /// Opens the file for this run. All later readings use the same sheet.
    pub(super) fn open(
        &mut self,
        ask: &mut dyn FnMut(&Question) -> Option<String>,
    ) -> Result<Conversion<'s>, String> {
        let conversion = self.open_with(&self.options, ask)?;
        let sheet = conversion.table.reading().into_iter().find(|(flag, _)| flag == "--sheet");
        self.options.sheet = sheet.map(|(_, name)| name);
        Ok(conversion)
    }

    fn open_with(
        &self,
        options: &Options,
        ask: &mut dyn FnMut(&Question) -> Option<String>,
    ) -> Result<Conversion<'s>, String> {
        let table = Table::open(&mut self.start()?, &self.fields, options, ask)?;
        let reading = Reading::of(&table, self.service.schema().info(self.method).name);
        Ok(Conversion::new(table, reading, self.service, self.method))
    }

    /// Opens the file with the options of a former run. The `current` reading answers questions,
    /// and has the encoding if the options lack one.
    pub(super) fn reopen(&self, options: &Options, current: &Reading) -> Option<Conversion<'s>> {
        // An answer to an optional question would change the reading that `options` state.
        let mut answer = |question: &Question| {
            current.value(question.option).filter(|_| !question.is_optional).map(str::to_owned)
        };
        let encoding = options.encoding.clone().or_else(|| self.options.encoding.clone());
        self.open_with(&Options { encoding, as_former_run: true, ..options.clone() }, &mut answer)
            .ok()
    }

    /// Returns `None` if the file does not fit a former reading. It may have been saved in another
    /// format since.
    pub(super) fn replay(&self, former: &Reading, current: &Reading) -> Option<Conversion<'s>> {
        self.replay_with_key(former, self.options.key.as_deref(), current)
    }

    /// Like [`Self::replay`], for the reading of an import that can have another key.
    pub(super) fn replay_with_key(
        &self,
        former: &Reading,
        key: Option<&str>,
        current: &Reading,
    ) -> Option<Conversion<'s>> {
        let given = Options { key: key.map(str::to_owned), ..self.options.clone() };
        let open = |reading: &Reading| self.reopen(&reading.options(&given)?, current);
        let opened =
            open(former).or_else(|| open(&former.without("--separator").without("--encoding")));
        // An answer such as that for `--scale` has changed the values of other rows, too.
        let is_added = |it: &Reading, flag| it.count(flag) > former.count(flag);
        opened
            .filter(|it| !is_added(&it.reading, "--scale") && !is_added(&it.reading, "--time-zone"))
    }

    /// Like [`Self::replay`], but ignores the columns that the file has gained since.
    pub(super) fn replay_former_columns(
        &self,
        former: &Reading,
        current: &Reading,
    ) -> Option<Conversion<'s>> {
        let open = |ignored: &[String]| {
            let mut reading = former.clone();
            reading.flags.extend(ignored.iter().map(|it| ("--ignore".to_owned(), it.clone())));
            self.replay(&reading, current)
        };
        let mut ignored = current.columns_beyond(former);
        let mut opened = open(&ignored)?;
        // A column that the former reading accepts can have been a part of its rows.
        for position in (0..ignored.len()).rev() {
            let column = ignored.remove(position);
            match open(&ignored) {
                Some(wider) => opened = wider,
                None => ignored.push(column),
            }
        }
        Some(opened)
    }

    /// Returns true if the request has a secret field. A service copies a request only then.
    pub(super) fn has_secrets(&self) -> bool {
        matches!(self.service.redact_request(self.method, &[]), Cow::Owned(_))
    }

    pub(super) fn has_personal_fields(&self) -> bool {
        has_personal_fields(self.service, self.method)
    }

    fn start(&self) -> Result<&File, String> {
        (&self.copy).rewind().map_err(unusable)?;
        Ok(&self.copy)
    }
}

fn copy_and_hash(input: impl Read) -> Result<(File, u64), String> {
    let mut input = BufReader::with_capacity(64 * 1024, input);
    let mut copy = tempfile::tempfile().map_err(unusable)?;
    let mut hasher = DefaultHasher::new();
    loop {
        let bytes = input.fill_buf().map_err(|error| error.to_string())?;
        let length = bytes.len();
        if length == 0 {
            return Ok((copy, hasher.finish()));
        }
        hasher.write(bytes);
        copy.write_all(bytes).map_err(unusable)?;
        input.consume(length);
    }
}

fn unusable(error: io::Error) -> String {
    format!("cannot use a temporary file: {error}; set TMPDIR to a folder with free space")
}
