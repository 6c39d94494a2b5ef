//! Reads numbers with a decimal point or comma, and with groups of digits.
//!
//! Invariant: digits stay text, so nothing is rounded.

/// Separates groups of digits, besides the mark that is not the decimal one.
const GROUP_MARKS: [char; 6] = [' ', '\u{a0}', '\u{202f}', '\u{2009}', '\'', '\u{2019}'];

pub(super) const LOST_DIGITS: &str =
    "may have lost digits; save the column as text, or add --read-as COLUMN=exact";

/// The decimal mark.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Mark {
    Point,
    Comma,
}

impl Mark {
    pub(super) fn named(name: &str) -> Result<Mark, String> {
        match &name.to_lowercase()[..] {
            "point" | "dot" | "." => Ok(Mark::Point),
            "comma" | "," => Ok(Mark::Comma),
            _ => Err(format!("--decimal is point or comma, and not {name:?}")),
        }
    }
}

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Number<'t> {
    sign: &'static str,
    whole: String,
    pub(super) fraction: &'t str,
    exponent: Option<i16>,
}

/// Returns true if the text is an integer in JSON.
pub(super) fn is_plain(text: &str) -> bool {
    match text.as_bytes() {
        [b'0'] => true,
        [b'1'..=b'9', rest @ ..] | [b'-', b'1'..=b'9', rest @ ..] => {
            rest.iter().all(u8::is_ascii_digit)
        }
        _ => false,
    }
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

pub(super) fn read(text: &str, mark: Option<Mark>) -> Result<Number<'_>, &'static str> {
    let with = |mark| Number::parse(text, mark);
    match mark {
        Some(Mark::Point) => with(Mark::Point).ok_or("is no number with --decimal point"),
        Some(Mark::Comma) => with(Mark::Comma).ok_or("is no number with --decimal comma"),
        None => match (with(Mark::Point), with(Mark::Comma)) {
            (Some(one), Some(other)) if one != other => Err("is ambiguous without --decimal"),
            (one, other) => one.or(other).ok_or("is no number"),
        },
    }
}

impl<'t> Number<'t> {
    pub(super) fn parse(text: &'t str, mark: Mark) -> Option<Number<'t>> {
        let (decimal, group) = if mark == Mark::Point { ('.', ',') } else { (',', '.') };
        let negated = text
            .strip_prefix(['-', '\u{2212}'])
            .or_else(|| text.strip_suffix('-').filter(|rest| !rest.ends_with(['.', ','])))
            .or_else(|| text.strip_prefix('(')?.strip_suffix(')'));
        let text = negated.or_else(|| text.strip_prefix('+')).unwrap_or(text);
        let (text, exponent) = match text.split_once(['e', 'E']) {
            Some((text, exponent)) => (text, Some(exponent.parse().ok()?)),
            None => (text, None),
        };
        let (whole, fraction) = text.split_once(decimal).unwrap_or((text, ""));
        let whole = match whole.chars().find(|letter| !letter.is_ascii_digit()) {
            None => whole.to_owned(),
            Some(found)
                if exponent.is_none() && (found == group || GROUP_MARKS.contains(&found)) =>
            {
                ungrouped(whole, found)?
            }
            Some(_) => return None,
        };
        let sign = if negated.is_some() { "-" } else { "" };
        let is_valid = is_digits(fraction) && whole.len() + fraction.len() > 0;
        is_valid.then_some(Number { sign, whole, fraction, exponent })
    }

    /// Returns the number in JSON, after its decimal mark has moved `scale` places to the right.
    pub(super) fn integer(&self, scale: usize) -> Result<String, &'static str> {
        // A spreadsheet saves 123456789012 as 1.23457E+11.
        let places = scale.checked_add_signed(self.exponent.unwrap_or(0) as isize);
        let scale = places
            .filter(|places| self.exponent.is_none() || *places <= self.fraction.len())
            .ok_or(LOST_DIGITS)?;
        let fraction = self.fraction.trim_end_matches('0');
        if fraction.len() > scale {
            return Err("has more decimal places than its field; see --scale");
        }
        Ok(match format!("{}{fraction:0<scale$}", self.whole).trim_start_matches('0') {
            "" => "0".to_owned(),
            digits => [self.sign, digits].concat(),
        })
    }

    /// Like [`Number::integer`], but an exponent may add zeros.
    pub(super) fn exact_integer(&self, scale: usize) -> Result<String, &'static str> {
        let exponent = isize::from(self.exponent.unwrap_or(0));
        let zeros = "0".repeat(exponent.unsigned_abs());
        let digits = [&zeros, &self.whole, self.fraction, &zeros].concat();
        let (whole, fraction) =
            digits.split_at((zeros.len() + self.whole.len()).saturating_add_signed(exponent));
        Number { sign: self.sign, whole: whole.to_owned(), fraction, exponent: None }.integer(scale)
    }

    pub(super) fn negate(&mut self) {
        self.sign = if self.sign.is_empty() { "-" } else { "" };
    }

    pub(super) fn divide_by_100(&mut self) {
        self.exponent = Some(self.exponent.unwrap_or(0).saturating_sub(2));
    }

    pub(super) fn has_exponent(&self) -> bool {
        self.exponent.is_some()
    }

    /// Returns the number with a point, and with the places that it was written with.
    pub(super) fn decimal(&self) -> String {
        if self.fraction.is_empty() { self.float().replace(".0", "") } else { self.float() }
    }

    /// Returns the number in JSON.
    pub(super) fn float(&self) -> String {
        let (whole, fraction) = (self.whole.trim_start_matches('0'), self.fraction);
        let exponent = self.exponent.map(|exponent| format!("e{exponent}")).unwrap_or_default();
        format!("{}{whole:0>1}.{fraction:0<1}{exponent}", self.sign)
    }
}

/// Accepts groups of three digits, and the Indian groups of two before the last one.
fn ungrouped(text: &str, mark: char) -> Option<String> {
    let groups = Vec::from_iter(text.split(mark));
    let [first, middle @ .., last] = &groups[..] else { return None };
    let has_size =
        |size| (1..=size).contains(&first.len()) && middle.iter().all(|it| it.len() == size);
    let is_valid = !first.starts_with('0') && last.len() == 3 && (has_size(3) || has_size(2));
    Some(groups.concat()).filter(|digits| is_valid && is_digits(digits))
}
