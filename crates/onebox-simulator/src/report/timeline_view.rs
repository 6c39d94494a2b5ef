//! Draws a run as one page of HTML: time runs from left to right, each node and client has a lane,
//! and messages are arrows between lanes.
//!
//! The page is self-contained and never requests another resource. `timeline_view.html` draws it
//! from one JSON literal, which this module writes. This module decides only the rows of
//! overlapping spans. It does not depend on the simulator's types. The caller provides all labels.

use std::collections::BTreeMap;
use std::fmt::Write;

const TEMPLATE: &str = include_str!("timeline_view.html");

/// The placeholder for the run in the template, inside `<script type="application/json">`.
const PLACEHOLDER: &str = "\"THE RUN GOES HERE\"";

/// The largest number of rows in a lane. Further overlapping spans are drawn in the row whose last
/// span ends first.
const ROWS_MAX: usize = 48;

/// The latest time that the page can draw, in microseconds: the largest integer that is exact in
/// JavaScript. Later times are drawn at this time.
const MICROS_MAX: u64 = (1 << 53) - 1;

/// The contents of the page. All times are virtual microseconds since the run began.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TimelineView {
    /// The heading.
    pub title: String,
    /// Several lines below the heading: seed, verdict, the command that replays the run. Text in
    /// `` `backticks` `` is shown as a command with a button that copies it.
    pub about: String,
    /// The length of the run. Later spans and marks are drawn too.
    pub micros: u64,
    /// From top to bottom.
    pub lanes: Vec<Lane>,
    /// The messages, in any order.
    pub arrows: Vec<Arrow>,
}

/// The events of one node or client.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Lane {
    /// The name, shown at the left of the page.
    pub name: String,
    /// In any order. Overlapping spans are drawn in separate rows.
    pub spans: Vec<Span>,
    /// In any order.
    pub marks: Vec<Mark>,
}

/// Something with a duration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Span {
    /// The beginning.
    pub from: u64,
    /// The end. A span that does not end after `from` is drawn as a point.
    pub to: u64,
    /// The kind, which determines color and pattern.
    pub kind: SpanKind,
    /// A description, for example `term 3`.
    pub label: String,
}

/// The kind of a span.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SpanKind {
    /// A node was the leader.
    Leads,
    /// A node was a follower.
    Follows,
    /// A node was down.
    Down,
    /// A node's process was paused.
    Paused,
    /// A node was cut off from others.
    Cut,
    /// A node's disk, clock or links were slow.
    Slow,
    /// An operation of a client that succeeded.
    Operation,
    /// An operation of a client with an unknown outcome.
    Unknown,
    /// An operation of a client that was refused.
    Refused,
}

impl SpanKind {
    /// All kinds. The index of a kind is its number in the page.
    const ALL: [SpanKind; 9] = [
        SpanKind::Leads,
        SpanKind::Follows,
        SpanKind::Down,
        SpanKind::Paused,
        SpanKind::Cut,
        SpanKind::Slow,
        SpanKind::Operation,
        SpanKind::Unknown,
        SpanKind::Refused,
    ];

    /// Returns the layer. The rows of lower layers come first, so that the state of a node is in
    /// the first row of its lane.
    fn layer(self) -> usize {
        match self {
            SpanKind::Leads | SpanKind::Follows | SpanKind::Down | SpanKind::Paused => 0,
            SpanKind::Cut | SpanKind::Slow => 1,
            SpanKind::Operation | SpanKind::Unknown | SpanKind::Refused => 2,
        }
    }
}

/// Something that happened at one point in time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mark {
    /// The time.
    pub at: u64,
    /// The kind, which determines color and pattern.
    pub kind: MarkKind,
    /// A description.
    pub label: String,
}

/// The kind of a mark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MarkKind {
    /// A fault was injected.
    Fault,
    /// A node started.
    Start,
    /// A node crashed or lost power.
    Crash,
    /// An invariant was violated. Drawn across all lanes.
    Violated,
    /// Anything else.
    Other,
}

impl MarkKind {
    /// All kinds. The index of a kind is its number in the page.
    const ALL: [MarkKind; 5] =
        [MarkKind::Fault, MarkKind::Start, MarkKind::Crash, MarkKind::Violated, MarkKind::Other];
}

/// A message from one lane to another. It is not drawn if one of the lanes does not exist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arrow {
    /// The index of the sender in [`TimelineView::lanes`].
    pub from: usize,
    /// The time at which it was sent.
    pub sent: u64,
    /// The index of the receiver in [`TimelineView::lanes`].
    pub to: usize,
    /// The time of arrival, or `None` if it was lost. A time before `sent` is drawn as `sent`.
    pub arrived: Option<u64>,
    /// A description.
    pub label: String,
}

impl TimelineView {
    /// Returns the page as one self-contained HTML document.
    #[must_use]
    pub fn page(&self) -> String {
        let (before, after) = TEMPLATE.split_once(PLACEHOLDER).unwrap_or((TEMPLATE, ""));
        [before, &self.json(), after].concat()
    }

    /// Returns the run as JSON. It stores lists as columns, and labels as indexes into a table: a
    /// hundred thousand arrows may have only a few dozen different labels.
    fn json(&self) -> String {
        let mut labels = Labels::default();
        let mut lanes = String::new();
        for (number, lane) in self.lanes.iter().enumerate() {
            if number > 0 {
                lanes.push_str(",\n");
            }
            write_lane(&mut lanes, lane, &mut labels);
        }
        let mut arrows = String::new();
        self.write_arrows(&mut arrows, &mut labels);

        let mut out = String::from("{\"title\":");
        write_text(&mut out, &self.title);
        out.push_str(",\n\"about\":");
        write_text(&mut out, &self.about);
        let _ = write!(out, ",\n\"micros\":{},\n\"kinds\":", time(self.micros));
        write_texts(&mut out, kinds());
        out.push_str(",\n\"labels\":");
        write_texts(&mut out, labels.texts.iter());
        let _ = write!(out, ",\n\"lanes\":[{lanes}],\n\"arrows\":{arrows}}}");
        out
    }

    fn write_arrows<'a>(&'a self, out: &mut String, labels: &mut Labels<'a>) {
        let exists = |lane: usize| lane < self.lanes.len();
        let mut arrows: Vec<&Arrow> =
            self.arrows.iter().filter(|arrow| exists(arrow.from) && exists(arrow.to)).collect();
        arrows.sort_by_key(|arrow| arrow.sent);
        out.push('{');
        write_column(out, "start", arrows.iter().map(|arrow| time(arrow.sent)));
        write_column(
            out,
            "end",
            arrows.iter().map(|arrow| time(arrow.arrived.unwrap_or(0).max(arrow.sent))),
        );
        write_column(
            out,
            "kind",
            arrows.iter().map(|arrow| if arrow.arrived.is_some() { MESSAGE } else { MESSAGE + 1 }),
        );
        write_column(out, "from", arrows.iter().map(|arrow| arrow.from as u64));
        write_column(out, "to", arrows.iter().map(|arrow| arrow.to as u64));
        write_column(out, "label", arrows.iter().map(|arrow| labels.number(&arrow.label)));
        out.push('}');
    }
}

/// The number of the kind "message" in the page. It follows the numbers of the spans and marks. The
/// next number is the kind "lost message".
const MESSAGE: u64 = (SpanKind::ALL.len() + MarkKind::ALL.len()) as u64;

/// Returns the names of all kinds, ordered by their numbers in the page.
fn kinds() -> impl Iterator<Item = String> {
    let spans = SpanKind::ALL.into_iter().map(|kind| format!("{kind:?}"));
    let marks = MarkKind::ALL.into_iter().map(|kind| format!("{kind:?}"));
    spans.chain(marks).chain(["Message".to_owned(), "Lost".to_owned()])
}

/// The table of labels, without duplicates.
#[derive(Debug, Default)]
struct Labels<'a> {
    texts: Vec<&'a str>,
    numbers: BTreeMap<&'a str, u64>,
}

impl<'a> Labels<'a> {
    fn number(&mut self, text: &'a str) -> u64 {
        *self.numbers.entry(text).or_insert_with(|| {
            self.texts.push(text);
            self.texts.len() as u64 - 1
        })
    }
}

fn write_lane<'a>(out: &mut String, lane: &'a Lane, labels: &mut Labels<'a>) {
    out.push_str("{\"name\":");
    write_text(out, &lane.name);
    out.push_str(",\"rows\":[");
    for (number, row) in rows(&lane.spans).iter().enumerate() {
        out.push_str(if number > 0 { ",{" } else { "{" });
        write_column(out, "start", row.iter().map(|span| time(span.from)));
        write_column(out, "end", row.iter().map(|span| time(span.to.max(span.from))));
        write_column(out, "kind", row.iter().map(|span| span.kind as u64));
        write_column(out, "label", row.iter().map(|span| labels.number(&span.label)));
        out.push('}');
    }
    let mut marks: Vec<&Mark> = lane.marks.iter().collect();
    marks.sort_by_key(|mark| mark.at);
    out.push_str("],\"marks\":{");
    write_column(out, "start", marks.iter().map(|mark| time(mark.at)));
    write_column(out, "end", marks.iter().map(|mark| time(mark.at)));
    write_column(
        out,
        "kind",
        marks.iter().map(|mark| SpanKind::ALL.len() as u64 + mark.kind as u64),
    );
    write_column(out, "label", marks.iter().map(|mark| labels.number(&mark.label)));
    out.push_str("}}");
}

/// Distributes the spans of a lane to rows without overlaps, each row ordered by time. A span goes
/// to the first free row of its layer.
fn rows(spans: &[Span]) -> Vec<Vec<&Span>> {
    let mut sorted: Vec<&Span> = spans.iter().collect();
    sorted.sort_by_key(|span| (span.kind.layer(), span.from, std::cmp::Reverse(span.to)));
    let mut rows: Vec<Row<'_>> = Vec::new();
    for span in sorted {
        let layer = span.kind.layer();
        // A point also takes space. Otherwise two points at the same time would hide each other.
        let until = span.to.max(span.from.saturating_add(1));
        let own = || rows.iter().enumerate().filter(|(_, row)| row.layer == layer);
        let free = own().find(|(_, row)| row.until <= span.from);
        let soonest = || own().min_by_key(|(_, row)| row.until).filter(|_| rows.len() >= ROWS_MAX);
        match free.or_else(soonest).map(|(number, _)| number) {
            Some(number) => {
                rows[number].spans.push(span);
                rows[number].until = rows[number].until.max(until);
            }
            None => rows.push(Row { layer, until, spans: vec![span] }),
        }
    }
    rows.into_iter().map(|row| row.spans).collect()
}

struct Row<'a> {
    layer: usize,
    /// The end of the last span.
    until: u64,
    spans: Vec<&'a Span>,
}

fn time(micros: u64) -> u64 {
    micros.min(MICROS_MAX)
}

/// Writes a member of a JSON object: a name and a list of numbers.
fn write_column(out: &mut String, name: &str, numbers: impl Iterator<Item = u64>) {
    let comma = if out.ends_with('{') { "" } else { "," };
    let _ = write!(out, "{comma}\"{name}\":[");
    for (at, number) in numbers.enumerate() {
        let comma = if at > 0 { "," } else { "" };
        let _ = write!(out, "{comma}{number}");
    }
    out.push(']');
}

fn write_texts(out: &mut String, texts: impl Iterator<Item = impl AsRef<str>>) {
    out.push('[');
    for (at, text) in texts.enumerate() {
        if at > 0 {
            out.push(',');
        }
        write_text(out, text.as_ref());
    }
    out.push(']');
}

/// Writes a JSON string that is also safe inside a `<script>` element: it cannot end the element or
/// begin a comment.
fn write_text(out: &mut String, text: &str) {
    out.push('"');
    for character in text.chars() {
        match character {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '<' | '>' | '&' | '\u{2028}' | '\u{2029}' | '\u{feff}' | '\0'..='\u{1f}' | '\u{7f}' => {
                let _ = write!(out, "\\u{:04x}", u32::from(character));
            }
            _ => out.push(character),
        }
    }
    out.push('"');
}

#[cfg(test)]
mod tests {
    use super::{
        Arrow, Lane, MESSAGE, MICROS_MAX, Mark, MarkKind, PLACEHOLDER, ROWS_MAX, Span, SpanKind,
        TEMPLATE, TimelineView, kinds, rows, write_text,
    };

    const NASTY: &str =
        "</script><!-- \u{2028}\u{2029} \"\\ &amp; ]]> \0\t\r\n \u{feff}\u{7f} 'é 𝄞` ${x}";

    fn span(from: u64, to: u64, kind: SpanKind) -> Span {
        Span { from, to, kind, label: format!("{from} to {to}") }
    }

    fn malformed() -> TimelineView {
        let marks = vec![
            Mark { at: 90, kind: MarkKind::Violated, label: NASTY.to_owned() },
            Mark { at: 10, kind: MarkKind::Other, label: PLACEHOLDER.to_owned() },
        ];
        let spans = vec![
            span(50, 20, SpanKind::Down),
            span(0, u64::MAX, SpanKind::Leads),
            span(u64::MAX, 0, SpanKind::Unknown),
        ];
        let arrow =
            |from, to, arrived| Arrow { from, sent: 40, to, arrived, label: NASTY.to_owned() };
        TimelineView {
            title: NASTY.to_owned(),
            about: format!("{NASTY}\n`{NASTY}`"),
            micros: 100,
            lanes: vec![Lane { name: NASTY.to_owned(), spans, marks }, Lane::default()],
            arrows: vec![
                arrow(0, 1, Some(30)),
                arrow(1, 0, None),
                arrow(1, 1, Some(u64::MAX)),
                arrow(2, 0, None),
                arrow(0, 9, None),
            ],
        }
    }

    /// Returns the JSON of the run in a page.
    fn data_of(page: &str) -> &str {
        let (before, after) =
            TEMPLATE.split_once(PLACEHOLDER).expect("the template has the placeholder");
        page.strip_prefix(before)
            .and_then(|rest| rest.strip_suffix(after))
            .expect("the page is the template with the run in place of the placeholder")
    }

    #[test]
    fn the_template_has_one_placeholder() {
        assert_eq!(TEMPLATE.matches(PLACEHOLDER).count(), 1);
        assert!(TEMPLATE.contains(&format!(
            "<script id=\"run\" type=\"application/json\">{PLACEHOLDER}</script>"
        )));
    }

    #[test]
    fn every_kind_has_its_number_and_style() {
        assert!(
            SpanKind::ALL.iter().enumerate().all(|(number, kind)| *kind as usize == number),
            "{:?}",
            SpanKind::ALL
        );
        assert!(
            MarkKind::ALL.iter().enumerate().all(|(number, kind)| *kind as usize == number),
            "{:?}",
            MarkKind::ALL
        );
        for name in kinds() {
            assert!(
                TEMPLATE.contains(&format!("\n  {name}: {{ word: ")),
                "timeline_view.html has no style for {name}"
            );
        }
        assert_eq!(kinds().position(|name| name == "Message"), Some(MESSAGE as usize));
        assert_eq!(kinds().position(|name| name == "Lost"), Some(MESSAGE as usize + 1));
    }

    #[test]
    fn a_label_cannot_end_the_script_element() {
        let page = malformed().page();
        let data = data_of(&page);
        for forbidden in ['<', '>', '&', '\u{2028}', '\u{2029}', '\0', '\r', '\t'] {
            assert!(!data.contains(forbidden), "{forbidden:?} is in the data");
        }
        let texts = json::texts(data).expect("the data is JSON");
        assert_eq!(
            texts.iter().filter(|text| *text == NASTY).count(),
            3,
            "the title, the name and the label appear once: {texts:?}"
        );
        assert!(texts.iter().any(|text| text == PLACEHOLDER), "a label may equal the placeholder");
    }

    #[test]
    fn every_text_survives_encoding() {
        let texts = [
            "",
            "plain",
            NASTY,
            "\u{1}\u{1f}\u{7f}\u{80}",
            "\\u003c",
            "</SCRIPT",
            "<!--<script>",
            "\u{10ffff}",
        ];
        for text in texts {
            let mut out = String::new();
            write_text(&mut out, text);
            assert_eq!(json::texts(&out).as_deref(), Ok([text.to_owned()].as_slice()), "{out}");
        }
    }

    #[test]
    fn empty_and_malformed_runs_are_valid_json() {
        for run in [TimelineView::default(), malformed()] {
            let page = run.page();
            assert!(json::texts(data_of(&page)).is_ok(), "{}", data_of(&page));
        }
        let page = malformed().page();
        let arrows = data_of(&page).split_once("\"arrows\":").expect("the JSON has arrows").1;
        let columns = format!(
            "\"start\":[40,40,40],\"end\":[40,40,{MICROS_MAX}],\"kind\":[14,15,14],\"from\":[0,1,1],\"to\":[1,0,1]"
        );
        let expected = format!("{{{columns},\"label\":[4,4,4]}}}}");
        assert_eq!(
            arrows, expected,
            "arrows to unknown lanes are omitted, and none arrives before it was sent"
        );
    }

    #[test]
    fn marks_and_arrows_are_ordered_by_time() {
        let mut run = malformed();
        run.arrows = [30, 10, 20]
            .map(|sent| Arrow { from: 0, sent, to: 1, arrived: None, label: String::new() })
            .into();
        let page = run.page();
        assert!(data_of(&page).contains("\"start\":[10,90],\"end\":[10,90],\"kind\":[13,12]"));
        assert!(data_of(&page).contains("\"arrows\":{\"start\":[10,20,30]"));
    }

    /// Checks the rows of spans. `expected` contains the beginnings of the spans in each row.
    #[track_caller]
    fn check_rows(spans: &[Span], expected: &[&[u64]]) {
        let found: Vec<Vec<u64>> =
            rows(spans).iter().map(|row| row.iter().map(|span| span.from).collect()).collect();
        assert_eq!(found, expected);
    }

    #[test]
    fn overlapping_spans_are_in_different_rows() {
        let operation = |from, to| span(from, to, SpanKind::Operation);
        check_rows(&[], &[]);
        check_rows(&[operation(20, 30), operation(0, 10), operation(10, 20)], &[&[0, 10, 20]]);
        check_rows(
            &[operation(0, 10), operation(5, 30), operation(10, 20), operation(25, 26)],
            &[&[0, 10, 25], &[5]],
        );
        check_rows(&[operation(7, 7), operation(7, 3), operation(8, 9)], &[&[7, 8], &[7]]);
        check_rows(
            &[
                span(0, 9, SpanKind::Cut),
                span(5, 9, SpanKind::Leads),
                span(1, 5, SpanKind::Follows),
            ],
            &[&[1, 5], &[0]],
        );
    }

    #[test]
    fn rows_are_bounded() {
        let spans: Vec<Span> =
            (0..1_000).map(|from| span(from, 5_000 - from, SpanKind::Operation)).collect();
        let rows = rows(&spans);
        assert_eq!(rows.len(), ROWS_MAX);
        assert_eq!(rows.iter().map(Vec::len).sum::<usize>(), 1_000, "no span is omitted");
        assert!(rows.iter().all(|row| row.is_sorted_by_key(|span| span.from)));
    }

    /// A minimal JSON parser that validates a text and returns its strings.
    mod json {
        /// Returns all strings of a JSON text in order, without the names of members. An error
        /// contains the rest of the text from the first invalid character on.
        pub(super) fn texts(json: &str) -> Result<Vec<String>, &str> {
            let mut texts = Vec::new();
            let rest = value(json, &mut texts)?;
            if rest.trim().is_empty() { Ok(texts) } else { Err(rest) }
        }

        fn value<'a>(json: &'a str, texts: &mut Vec<String>) -> Result<&'a str, &'a str> {
            let json = json.trim_start();
            match json.chars().next() {
                Some('{') => members(&json[1..], '}', texts),
                Some('[') => members(&json[1..], ']', texts),
                Some('"') => {
                    let (text, rest) = string(json)?;
                    texts.push(text);
                    Ok(rest)
                }
                _ => {
                    let rest = json.trim_start_matches(|c: char| c == '-' || c.is_ascii_digit());
                    let number = &json[..json.len() - rest.len()];
                    number.parse::<i64>().map(|_| rest).map_err(|_| json)
                }
            }
        }

        /// Parses the elements between brackets, after the opening one.
        fn members<'a>(
            json: &'a str,
            close: char,
            texts: &mut Vec<String>,
        ) -> Result<&'a str, &'a str> {
            if let Some(rest) = json.strip_prefix(close) {
                return Ok(rest);
            }
            let mut rest = json;
            loop {
                if close == '}' {
                    rest = string(rest.trim_start())?.1;
                    rest = rest.strip_prefix(':').ok_or(rest)?;
                }
                rest = value(rest, texts)?;
                match rest.strip_prefix(',') {
                    Some(more) => rest = more,
                    None => return rest.strip_prefix(close).ok_or(rest),
                }
            }
        }

        fn string(json: &str) -> Result<(String, &str), &str> {
            let mut text = String::new();
            let mut rest = json.strip_prefix('"').ok_or(json)?.chars();
            loop {
                let left = rest.as_str();
                match rest.next().ok_or(left)? {
                    '"' => return Ok((text, rest.as_str())),
                    '\\' => match rest.next().ok_or(left)? {
                        'u' => {
                            let digits = rest.as_str().get(..4).ok_or(left)?;
                            let code = u32::from_str_radix(digits, 16).map_err(|_| left)?;
                            text.push(char::from_u32(code).ok_or(left)?);
                            rest = rest.as_str()[4..].chars();
                        }
                        'n' => text.push('\n'),
                        escaped @ ('"' | '\\') => text.push(escaped),
                        _ => return Err(left),
                    },
                    '\0'..='\u{1f}' => return Err(left),
                    character => text.push(character),
                }
            }
        }
    }
}
