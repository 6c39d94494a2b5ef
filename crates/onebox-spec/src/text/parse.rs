//! Parses specs from text. Errors contain the line, the column, the message and the field.

mod step;

use std::collections::BTreeSet;
use std::fmt;

use miette::Diagnostic;
use onebox_service::spec::{Given, GivenRow, Spec, Then, empty_spec};
use onebox_service::{Code, Duration, EncodedEvent, EventId, MethodId, Refusal};
use prost::Message;
use prost_reflect::{DynamicMessage, MessageDescriptor};

use crate::catalogue::{Catalogue, Role, encode};
use crate::rows::given_row;

/// Maximum nesting of messages. prost has the same limit for binary messages.
const NESTING_MAX: usize = 100;

/// A syntax error in the text of a spec.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TextError {
    /// The line, starting at 1.
    pub line: usize,
    /// The column in characters, starting at 1.
    pub column: usize,
    /// The name of the message that contains the error, or empty.
    pub message: String,
    /// The name of the field that contains the error, or empty.
    pub field: String,
    /// The problem, and how to fix it.
    pub problem: String,
}

impl fmt::Display for TextError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}, column {}: ", self.line, self.column)?;
        if !self.message.is_empty() {
            write!(f, "{}: ", self.message)?;
        }
        if !self.field.is_empty() {
            write!(f, "field {}: ", self.field)?;
        }
        f.write_str(&self.problem)
    }
}

/// Parses all specs in a text.
///
/// # Errors
/// Returns the first error.
pub fn parse(catalogue: &Catalogue, text: &str) -> Result<Vec<Spec>, TextError> {
    let mut reader = Reader { catalogue, text, at: 0 };
    let mut specs = Vec::new();
    loop {
        reader.skip_blank();
        match reader.peek_line() {
            None => return Ok(specs),
            Some(line) if line.trim_end() == "---" => reader.next_line(),
            Some(_) => specs.push(reader.spec()?),
        }
    }
}

struct Reader<'t> {
    catalogue: &'t Catalogue,
    text: &'t str,
    /// The current position. Always at the start of a line.
    at: usize,
}

/// The sections of a spec that have been parsed.
#[derive(Default)]
struct Sections {
    seen: BTreeSet<String>,
    when: Option<(MethodId, Vec<u8>)>,
    response: Option<(usize, MessageDescriptor, Vec<u8>)>,
    events: Vec<EncodedEvent>,
    events_at: Option<usize>,
    refused: Option<Refusal>,
}

impl<'t> Reader<'t> {
    fn spec(&mut self) -> Result<Spec, TextError> {
        let began = self.at;
        let name = self.inline_value("SPEC")?;
        let mut spec = empty_spec(name, ("", 0));
        let mut sections = Sections::default();
        loop {
            self.skip_blank();
            let Some(line) = self.peek_line().filter(|line| line.trim_end() != "---") else {
                break;
            };
            let word = line.split_whitespace().next().unwrap_or("");
            if word == "SPEC" {
                break;
            }
            self.section(word, &mut spec, &mut sections)?;
        }
        self.finish(began, spec, sections)
    }

    fn section(
        &mut self,
        keyword: &str,
        spec: &mut Spec,
        sections: &mut Sections,
    ) -> Result<(), TextError> {
        let at = self.at;
        if ["ABOUT", "GIVEN", "ROWS", "WHEN", "THEN", "EVENTS", "REFUSED"].contains(&keyword)
            && self.peek_line().is_some_and(|line| line.trim_end() != keyword)
        {
            return Err(self.error(
                at,
                format!(
                    "unexpected text after {keyword}; write the contents \
            on the next lines, indented"
                ),
            ));
        }
        if !sections.seen.insert(keyword.to_owned()) {
            return Err(self.error(at, format!("the spec has {keyword} more than once")));
        }
        match keyword {
            "ABOUT" => spec.about = self.about(),
            "TENANT" => self.inline_value("TENANT")?.clone_into(&mut spec.tenant),
            "CALLER" => spec.set_request_caller(self.inline_value("CALLER")?),
            "AT" => {
                let text = self.inline_value("AT")?;
                let time = text.parse().ok().and_then(crate::text::log_time);
                spec.at = time.ok_or_else(|| {
                    self.error(at, "expected a time after 1970, for example 2020-01-01T00:00:00Z")
                })?;
            }
            "NEXT_ID" => {
                let id = self.inline_value("NEXT_ID")?.parse().ok().filter(|id: &u64| *id > 0);
                spec.next_id =
                    Some(id.ok_or_else(|| self.error(at, "expected an integer from 1"))?);
            }
            "GIVEN" => self.given_section(spec)?,
            "SEED" => {
                let seed = self.inline_value("SEED")?.parse();
                spec.seed = Some(seed.map_err(|_| self.error(at, "expected an integer from 0"))?);
            }
            "ROWS" => {
                for (at, message, bytes) in self.messages()? {
                    let row = self.row(&message, bytes);
                    spec.rows.push(row.map_err(|why| self.message_error(at, &message, why))?);
                }
            }
            "WHEN" => {
                let (at, message, bytes) = self.single_message("WHEN")?;
                match self.catalogue.role(&message) {
                    Role::Request(method) => sections.when = Some((method, bytes)),
                    Role::Event(_)
                    | Role::Response
                    | Role::Refusal(_)
                    | Role::Wait
                    | Role::Other => {
                        return Err(self.message_error(
                            at,
                            &message,
                            "WHEN must contain the request of a method",
                        ));
                    }
                }
            }
            "THEN" => sections.response = Some(self.single_message("THEN")?),
            "EVENTS" => {
                sections.events_at = Some(at);
                sections.events = self.events_section()?;
            }
            "REFUSED" => sections.refused = Some(self.refused()?),
            _ => {
                let problem = "expected SPEC, ABOUT, TENANT, AT, NEXT_ID, SEED, GIVEN, ROWS, \
                               WHEN, THEN, EVENTS, REFUSED or --- at the start of the line";
                return Err(self.error(at, problem));
            }
        }
        Ok(())
    }

    fn finish(&self, began: usize, mut spec: Spec, sections: Sections) -> Result<Spec, TextError> {
        let Sections { seen: _, when, response, events, events_at, refused } = sections;
        let Some((method, request)) = when else {
            return Err(self.error(began, "the spec has no WHEN section; add the request to run"));
        };
        (spec.method, spec.request) = (method, request);
        spec.then = match (response, refused) {
            (Some((at, message, bytes)), None) => {
                let expected = self.catalogue.response(method);
                if message != expected {
                    let name = self.catalogue.schema.info(method).name;
                    let problem = format!(
                        "the response of {name} is {}",
                        self.catalogue.short_name(&expected)
                    );
                    return Err(self.message_error(at, &message, problem));
                }
                Then::Returns { response: bytes, events }
            }
            (None, Some(refusal)) => match events_at {
                None => Then::Refused(refusal),
                Some(at) => {
                    return Err(self.error(
                        at,
                        "a refused request records no events; remove EVENTS or REFUSED",
                    ));
                }
            },
            (Some(_), Some(_)) => {
                return Err(
                    self.error(began, "the spec has both THEN and REFUSED; remove one of them")
                );
            }
            (None, None) => {
                return Err(
                    self.error(began, "the spec has no expected result; add THEN or REFUSED")
                );
            }
        };
        Ok(spec)
    }

    /// Reads events, and the steps of a dialogue.
    fn events_section(&mut self) -> Result<Vec<EncodedEvent>, TextError> {
        let mut events = Vec::new();
        self.next_line();
        self.skip_blank();
        while self.peek_line().is_some_and(|line| line.starts_with([' ', '\t'])) {
            if let Some(step) = self.step()? {
                events.push(step.into());
            } else {
                let (at, message, bytes) = self.message()?;
                events.push(EncodedEvent { event: self.event(at, &message)?, bytes });
            }
            self.skip_blank();
        }
        Ok(events)
    }

    /// Reads events and requests. A line `CALLER` can precede each request.
    fn given_section(&mut self, spec: &mut Spec) -> Result<(), TextError> {
        self.next_line();
        self.skip_blank();
        while let Some(line) = self.peek_line().filter(|line| line.starts_with([' ', '\t'])) {
            if let Some(step) = self.step()? {
                spec.given.push(Given::Event(step.into()));
                self.skip_blank();
                continue;
            }
            let caller = line.trim().strip_prefix("CALLER ").map(|it| it.trim().to_owned());
            if caller.is_some() {
                self.next_line();
                self.skip_blank();
            }
            let (at, message, bytes) = self.message()?;
            match (caller, self.given(at, &message, bytes)?) {
                (None, given) => spec.given.push(given),
                (Some(caller), request @ Given::Request(..)) => {
                    spec.push_given_by(&caller, request)
                }
                (Some(_), Given::Event(_) | Given::Wait(_)) => {
                    return Err(self.message_error(at, &message, "only a request has a CALLER"));
                }
            }
            self.skip_blank();
        }
        Ok(())
    }

    fn given(
        &self,
        at: usize,
        message: &MessageDescriptor,
        bytes: Vec<u8>,
    ) -> Result<Given, TextError> {
        match self.catalogue.role(message) {
            Role::Event(event) => Ok(Given::Event(EncodedEvent { event, bytes })),
            Role::Request(method) => Ok(Given::Request(method, bytes)),
            Role::Wait => match Duration::decode(&bytes[..]) {
                Ok(duration) => Ok(Given::Wait(duration)),
                Err(error) => Err(self.message_error(at, message, error.to_string())),
            },
            Role::Response | Role::Refusal(_) | Role::Other => {
                Err(self.message_error(at, message, "GIVEN can contain only events and requests"))
            }
        }
    }

    fn row(&self, message: &MessageDescriptor, bytes: Vec<u8>) -> Result<GivenRow, String> {
        let table = self.catalogue.schema.tables.iter().find(|t| t.row == message.full_name());
        given_row(self.catalogue, table.ok_or("ROWS can contain only rows of tables")?, bytes)
    }

    fn event(&self, at: usize, message: &MessageDescriptor) -> Result<EventId, TextError> {
        match self.catalogue.role(message) {
            Role::Event(event) => Ok(event),
            Role::Request(_) | Role::Response | Role::Refusal(_) | Role::Wait | Role::Other => {
                Err(self.message_error(at, message, "EVENTS can contain only events"))
            }
        }
    }

    fn refused(&mut self) -> Result<Refusal, TextError> {
        let at = self.at;
        self.next_line();
        self.skip_blank();
        let line = self.peek_line().unwrap_or("");
        let word = line.split_whitespace().next().unwrap_or("");
        if let Some(code) = Code::ALL.into_iter().find(|code| code.name() == word) {
            let (at, rest) = (self.at, line.trim().strip_prefix(word).unwrap_or("").trim());
            self.next_line();
            let message: Option<String> =
                if rest.is_empty() { Some(String::new()) } else { serde_json::from_str(rest).ok() };
            let problem = "after the code, expected a text in quotes or the end of the line";
            return Ok(Refusal::platform(code, message.ok_or_else(|| self.error(at, problem))?));
        }
        self.at = at;
        let (at, message, bytes) = self.single_message("REFUSED")?;
        match self.catalogue.role(&message) {
            Role::Refusal(info) => {
                // The text of a schema's refusal is derived from its fields.
                Ok(Refusal {
                    code: info.code,
                    kind: info.name,
                    message: String::new(),
                    detail: bytes,
                })
            }
            Role::Event(_) | Role::Request(_) | Role::Response | Role::Wait | Role::Other => {
                Err(self.message_error(
                    at,
                    &message,
                    "expected a refusal of the schema, or a \
                status code, for example RESOURCE_EXHAUSTED",
                ))
            }
        }
    }

    fn about(&mut self) -> String {
        self.next_line();
        let mut about = Vec::new();
        while let Some(line) =
            self.peek_line().filter(|line| line.starts_with("  ") || line.trim().is_empty())
        {
            about.push(line.strip_prefix("  ").unwrap_or("").trim_end());
            self.next_line();
        }
        about.join("\n").trim_end().to_owned()
    }

    /// Parses a section that must contain exactly one message.
    fn single_message(
        &mut self,
        keyword: &str,
    ) -> Result<(usize, MessageDescriptor, Vec<u8>), TextError> {
        let at = self.at;
        let mut messages = self.messages()?;
        match (messages.pop(), messages.len()) {
            (Some(message), 0) => Ok(message),
            (Some((at, message, _)), _) => Err(self.message_error(
                at,
                &message,
                format!("{keyword} can contain only one message"),
            )),
            (None, _) => Err(self.error(
                at,
                format!(
                    "{keyword} is empty; add an indented message, for example `Name {{ field: 1 }}`"
                ),
            )),
        }
    }

    /// Parses all messages of a section. Returns the position, the type and the encoding of each.
    fn messages(&mut self) -> Result<Vec<(usize, MessageDescriptor, Vec<u8>)>, TextError> {
        self.next_line();
        let mut messages = Vec::new();
        loop {
            self.skip_blank();
            match self.peek_line() {
                Some(line) if line.starts_with([' ', '\t']) => messages.push(self.message()?),
                Some(_) | None => return Ok(messages),
            }
        }
    }

    fn message(&mut self) -> Result<(usize, MessageDescriptor, Vec<u8>), TextError> {
        let rest = &self.text[self.at..];
        let begins = self.at + rest.len() - rest.trim_start().len();
        let name_len = self.text[begins..]
            .find(|c: char| !(c.is_alphanumeric() || c == '.' || c == '_'))
            .unwrap_or(self.text.len() - begins);
        let name = &self.text[begins..begins + name_len];
        let Some(message) = self.catalogue.find(name) else {
            return Err(self.error(begins, format!("the schema has no message {name:?}")));
        };
        let open = begins
            + name_len
            + (self.text[begins + name_len..].len()
                - self.text[begins + name_len..].trim_start().len());
        if !self.text[open..].starts_with('{') {
            return Err(self.message_error(
                open,
                &message,
                "expected the fields in braces, for example `{ field: 1 }` or `{}`",
            ));
        }
        let close = closing_brace(&self.text[open..]).ok_or_else(|| {
            self.message_error(
                open,
                &message,
                format!(
                    "the brace is not closed, or messages are nested more than {NESTING_MAX} \
                         levels deep"
                ),
            )
        })? + open;
        let after = self.text[close + 1..].split('\n').next().unwrap_or("");
        if !after.trim().is_empty() && !after.trim_start().starts_with('#') {
            return Err(self.message_error(
                close + 1,
                &message,
                "unexpected text after the message; start each message on a new line",
            ));
        }
        let body = &self.text[open + 1..close];
        let parsed = DynamicMessage::parse_text_format(message.clone(), body);
        let parsed = parsed.map_err(|error| self.bad_field(open + 1, body, &message, &error))?;
        self.at = close + 1;
        self.next_line();
        Ok((begins, message, encode(&parsed)))
    }

    fn bad_field(
        &self,
        from: usize,
        body: &str,
        message: &MessageDescriptor,
        error: &prost_reflect::text_format::ParseError,
    ) -> TextError {
        let offset = error
            .labels()
            .and_then(|mut labels| labels.next())
            .map_or(0, |label| label.offset().min(body.len()));
        let field = field_at(body, offset);
        TextError { field, ..self.message_error(from + offset, message, error.to_string()) }
    }

    // ---- lines ----

    /// Parses the value after a keyword on the same line.
    fn inline_value(&mut self, keyword: &str) -> Result<&'t str, TextError> {
        let (at, line) = (self.at, self.peek_line().unwrap_or(""));
        let value = line
            .strip_prefix(keyword)
            .filter(|rest| rest.is_empty() || rest.starts_with(' '))
            .map(str::trim);
        match value {
            Some("") => Err(self.error(at, format!("the value after {keyword} is missing"))),
            Some(value) => {
                self.next_line();
                Ok(value)
            }
            None => Err(self.error(at, format!("expected {keyword} and the name of the spec"))),
        }
    }

    fn peek_line(&self) -> Option<&'t str> {
        let rest = &self.text[self.at..];
        if rest.is_empty() { None } else { rest.split('\n').next() }
    }

    fn next_line(&mut self) {
        let rest = &self.text[self.at..];
        self.at += rest.find('\n').map_or(rest.len(), |end| end + 1);
    }

    fn skip_blank(&mut self) {
        while self
            .peek_line()
            .is_some_and(|line| line.trim().is_empty() || line.trim_start().starts_with('#'))
        {
            self.next_line();
        }
    }

    fn error(&self, at: usize, problem: impl Into<String>) -> TextError {
        let before = &self.text[..at];
        let line_start = before.rfind('\n').map_or(0, |end| end + 1);
        TextError {
            line: before.matches('\n').count() + 1,
            column: before[line_start..].chars().count() + 1,
            message: String::new(),
            field: String::new(),
            problem: problem.into(),
        }
    }

    fn message_error(
        &self,
        at: usize,
        message: &MessageDescriptor,
        problem: impl Into<String>,
    ) -> TextError {
        TextError {
            message: self.catalogue.short_name(message).to_owned(),
            ..self.error(at, problem)
        }
    }
}

/// Returns the position of the brace that closes the brace at the start of `text`. Ignores braces
/// in strings and comments.
fn closing_brace(text: &str) -> Option<usize> {
    let (mut depth, mut quote, mut escaped, mut comment) = (0_usize, None, false, false);
    for (at, byte) in text.bytes().enumerate() {
        match (byte, quote) {
            (b'\n', _) => (comment, escaped) = (false, false),
            _ if comment => {}
            _ if escaped => escaped = false,
            (b'\\', Some(_)) => escaped = true,
            (byte, Some(open)) if byte == open => quote = None,
            (_, Some(_)) => {}
            (b'"' | b'\'', None) => quote = Some(byte),
            (b'#', None) => comment = true,
            (b'{', None) if depth == NESTING_MAX => return None,
            (b'{', None) => depth += 1,
            (b'}', None) => {
                depth -= 1;
                if depth == 0 {
                    return Some(at);
                }
            }
            (_, None) => {}
        }
    }
    None
}

/// Returns the name of the field at `offset` in the body of a message.
fn field_at(body: &str, offset: usize) -> String {
    let word = |character: char| character.is_alphanumeric() || character == '_';
    let mut end = offset;
    while !body.is_char_boundary(end) {
        end -= 1;
    }
    let ahead = body[end..].find(|c| !word(c)).map_or(body.len(), |length| end + length);
    let after = body[ahead..].trim_start();
    if ahead > end && (after.starts_with(':') || after.starts_with('{')) {
        let start = body[..ahead]
            .rfind(|c| !word(c))
            .map_or(0, |at| at + body[at..].chars().next().map_or(1, char::len_utf8));
        return body[start..ahead].to_owned();
    }
    let before = body[..end].trim_end_matches(|c: char| c != ':' && c != '{');
    let name = before.trim_end_matches([':', '{']).trim_end();
    name[name.trim_end_matches(word).len()..].to_owned()
}
