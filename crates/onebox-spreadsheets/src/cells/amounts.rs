//! Reads numbers with the signs that banks and shops put around them.
//!
//! Invariant: a currency, a percent sign or a side of an account is dropped only by an option.

use super::forms::Form;
use super::{Conventions, Target};
use crate::fields::Kind;
use crate::numbers::{self, LOST_DIGITS, Number};
use crate::rows::Cell;

/// The codes of ISO 4217. Other words could be factors, like MIO.
const CODES: &str = "\
    AED AFN ALL AMD ANG AOA ARS AUD AWG AZN BAM BBD BDT BGN BHD BIF BMD BND BOB BOV BRL BSD BTN \
    BWP BYN BZD CAD CDF CHE CHF CHW CLF CLP CNY COP COU CRC CUC CUP CVE CZK DJF DKK DOP DZD EGP \
    ERN ETB EUR FJD FKP GBP GEL GHS GIP GMD GNF GTQ GYD HKD HNL HRK HTG HUF IDR ILS INR IQD IRR \
    ISK JMD JOD JPY KES KGS KHR KMF KPW KRW KWD KYD KZT LAK LBP LKR LRD LSL LYD MAD MDL MGA MKD \
    MMK MNT MOP MRU MUR MVR MWK MXN MXV MYR MZN NAD NGN NIO NOK NPR NZD OMR PAB PEN PGK PHP PKR \
    PLN PYG QAR RON RSD RUB RWF SAR SBD SCR SDG SEK SGD SHP SLE SLL SOS SRD SSP STN SVC SYP SZL \
    THB TJS TMT TND TOP TRY TTD TWD TZS UAH UGX USD USN UYI UYU UYW UZS VED VES VND VUV WST XAF \
    XAG XAU XBA XBB XBC XBD XCD XDR XOF XPD XPF XPT XSU XTS XUA XXX YER ZAR ZMW ZWL";

/// Signs, each with the currencies that use it. `None` stands for too many.
const SIGNS: &[(&str, Option<&str>)] = &[
    ("$", None),
    ("€", Some("EUR")),
    ("£", Some("GBP EGP GIP FKP SHP")),
    ("¥", Some("JPY CNY")),
    ("￥", Some("JPY CNY")),
    ("円", Some("JPY")),
    ("元", Some("CNY TWD")),
    ("₹", Some("INR")),
    ("₩", Some("KRW")),
    ("₽", Some("RUB")),
    ("₺", Some("TRY")),
    ("₴", Some("UAH")),
    ("₪", Some("ILS")),
    ("₫", Some("VND")),
    ("₱", Some("PHP")),
    ("₦", Some("NGN")),
    ("฿", Some("THB")),
    ("US$", Some("USD")),
    ("R$", Some("BRL")),
    ("A$", Some("AUD")),
    ("AU$", Some("AUD")),
    ("C$", Some("CAD NIO")),
    ("CA$", Some("CAD")),
    ("NZ$", Some("NZD")),
    ("HK$", Some("HKD")),
    ("S$", Some("SGD")),
    ("MX$", Some("MXN")),
    ("kr", Some("DKK ISK NOK SEK")),
    ("zł", Some("PLN")),
    ("Kč", Some("CZK")),
    ("Ft", Some("HUF")),
    ("Fr", Some("CHF")),
    ("lei", Some("RON MDL")),
    ("Rs", Some("INR LKR NPR PKR")),
    ("Rp", Some("IDR")),
    ("RM", Some("MYR")),
    ("R", Some("ZAR")),
];
/// A double holds each whole number below this one.
const EXACT_END: u64 = 1 << f64::MANTISSA_DIGITS;
const UNIT_NANOS: i128 = 1_000_000_000;

/// A number, and the signs around it.
#[derive(Default)]
pub(crate) struct Amount<'t> {
    pub(crate) digits: &'t str,
    pub(crate) currency: Option<&'t str>,
    is_percent: bool,
    pub(crate) is_negative: bool,
    /// For `DR` or `CR`, the form in which the amount is negative.
    side: Option<Form>,
}

impl<'t> Amount<'t> {
    /// Leaves all in `digits`, unless the text consists of digits and known signs.
    pub(crate) fn of(text: &'t str) -> Amount<'t> {
        let is_bare = |it: &str| it.bytes().all(|it| it.is_ascii_digit() || b".,".contains(&it));
        let has_signs = !is_bare(text.trim_start_matches('-'));
        let parsed = has_signs.then(|| Amount::parse(text)).flatten();
        parsed.unwrap_or(Amount { digits: text, ..Amount::default() })
    }

    fn parse(text: &'t str) -> Option<Amount<'t>> {
        let before = &text[..text.find(|it: char| it.is_ascii_digit())?];
        // The point of `$.50` is a mark, and that of `Fr.50` is not.
        let unmarked = before.strip_suffix(['.', ',']);
        let before = unmarked.filter(|it| !it.ends_with(char::is_alphabetic)).unwrap_or(before);
        let end = text.rfind(|it: char| it.is_ascii_digit())? + 1;
        let mut amount = Amount { digits: &text[before.len()..end], ..Amount::default() };
        // Shops write a round price as `12,-`.
        let round = [",--", ".--", ",-", ".-", ",–", ".–"];
        let after =
            round.iter().find_map(|it| text[end..].strip_prefix(it)).unwrap_or(&text[end..]);
        let is_sign = |it: char| "+-\u{2212}–()".contains(it);
        let signs =
            String::from_iter(before.chars().chain(after.chars()).filter(|it| is_sign(*it)));
        amount.is_negative = match &signs[..] {
            "" | "+" => false,
            "-" | "\u{2212}" | "–" => true,
            "()" if before.contains('(') && after.contains(')') => true,
            _ => return None,
        };
        let words = |part: &'t str| part.split(move |it: char| it.is_whitespace() || is_sign(it));
        for word in words(before).chain(words(after)).filter(|word| !word.is_empty()) {
            amount.add_word(word.strip_suffix('.').unwrap_or(word))?;
        }
        (amount.side.is_none() || signs.is_empty()).then_some(amount)
    }

    fn add_word(&mut self, word: &'t str) -> Option<()> {
        match (word, self.currency) {
            ("%", _) if !self.is_percent => self.is_percent = true,
            ("DR" | "Dr" | "D" | "S", _) if self.side.is_none() => {
                self.side = Some(Form::DebitNegative)
            }
            ("CR" | "Cr" | "C" | "H", _) if self.side.is_none() => {
                self.side = Some(Form::CreditNegative)
            }
            (_, None) if is_currency(word) => self.currency = Some(word),
            (_, Some(sign)) if is_code(word) && may_mean(sign, word) => self.currency = Some(word),
            (_, Some(code)) if may_mean(word, code) => {}
            _ => return None,
        }
        Some(())
    }
}

fn is_code(word: &str) -> bool {
    word.len() == 3 && !word.contains(' ') && CODES.contains(word)
}

pub(crate) fn is_currency(word: &str) -> bool {
    SIGNS.iter().any(|(sign, _)| *sign == word) || is_code(word)
}

/// Returns the code for a code, or for the sign of only one currency.
pub(crate) fn code_of(word: &str) -> Option<&str> {
    let sign = SIGNS.iter().find(|(sign, _)| *sign == word);
    let is_shaped = |it: &&str| it.len() == 3 && it.bytes().all(|it| it.is_ascii_uppercase());
    sign.map_or(Some(word), |(_, codes)| *codes).filter(is_shaped)
}

/// Returns true if the sign or the code in a cell can stand for a currency.
pub(crate) fn may_mean(written: &str, currency: &str) -> bool {
    // The codes of dollars end with D, and the others are pesos.
    let is_dollar =
        |code: &str| code.ends_with('D') || "ARS CLP COP CUP DOP MXN UYU".contains(code);
    written == currency
        || code_of(currency).is_some_and(|code| match SIGNS.iter().find(|it| it.0 == written) {
            Some((_, codes)) => codes.map_or_else(|| is_dollar(code), |codes| codes.contains(code)),
            None => written == code,
        })
}

/// Returns true if two signs or codes can stand for the same currency.
pub(crate) fn may_agree(one: &str, other: &str) -> bool {
    may_mean(one, other) || may_mean(other, one)
}

pub(super) fn read<'c>(
    cell: &'c Cell<'_>,
    target: &Target,
    conventions: &Conventions,
) -> Result<Number<'c>, &'static str> {
    let amount = Amount::of(cell.text().trim());
    let mut number = numbers::read(amount.digits, conventions.mark_of(cell))?;
    if let Some(written) = amount.currency {
        check_currency(written, target)?;
    }
    match target.form {
        Some(Form::Fraction) if amount.is_percent => number.divide_by_100(),
        form if amount.is_percent && form != Some(Form::Percent) => {
            return Err("has a percent sign; add --read-as COLUMN=percent or fraction");
        }
        _ => {}
    }
    let has_sides = matches!(target.form, Some(Form::DebitNegative | Form::CreditNegative));
    if amount.side.is_some() && !has_sides {
        return Err(
            "is a debit or a credit; add --read-as COLUMN=debit-negative or credit-negative",
        );
    }
    if amount.is_negative || (has_sides && amount.side == target.form) {
        number.negate();
    }
    Ok(number)
}

fn check_currency(written: &str, target: &Target) -> Result<(), &'static str> {
    match (&target.currency, &target.kind) {
        (Some(currency), _) if !may_mean(written, currency) => {
            Err("has another currency than its column; see --currency")
        }
        (_, Kind::Integer) if target.scale.is_none() => {
            Err("has a currency; add --scale COLUMN=2 for hundredths, or 0 for whole units")
        }
        (Some(_), _) | (None, Kind::Money(_)) => Ok(()),
        (None, _) => Err("has a currency; add --currency COLUMN=CODE"),
    }
}

pub(super) fn integer(
    cell: &Cell<'_>,
    target: &Target,
    conventions: &Conventions,
) -> Result<String, &'static str> {
    let number = read(cell, target, conventions)?;
    let scale = target.scale.unwrap_or(0);
    let shown = number.integer(scale);
    if shown != Err(LOST_DIGITS) {
        return shown;
    }
    let exact = number.exact_integer(scale)?;
    // The programs that round a number for display write a plus sign into its exponent.
    let is_exact = !cell.text().contains('+')
        || target.form == Some(Form::Exact)
        || (matches!(cell, Cell::Json(_)) && !exceeds_double(&exact));
    if is_exact { Ok(exact) } else { shown }
}

/// Returns true if a double may have rounded this whole number.
pub(crate) fn exceeds_double(integer: &str) -> bool {
    !integer.parse::<i64>().is_ok_and(|number| number.unsigned_abs() < EXACT_END)
}

pub(super) fn money(
    cell: &Cell<'_>,
    target: &Target,
    conventions: &Conventions,
) -> Result<String, &'static str> {
    let number = read(cell, target, conventions)?;
    if cell.text().contains("E+") && target.form != Some(Form::Exact) {
        return Err(LOST_DIGITS);
    }
    let written = Amount::of(cell.text().trim()).currency;
    let code = target.currency.as_deref().or(written).and_then(code_of).ok_or(
        "has no code of a currency; add --currency COLUMN=CODE, or --map a column to currency_code",
    )?;
    let nanos = number.exact_integer(9).map_err(|_| "has more than nine decimal places")?;
    let nanos: i128 = nanos.parse().map_err(|_| "is too large")?;
    let units = nanos / UNIT_NANOS;
    Ok(format!(r#"{{"currency_code":"{code}","units":{units},"nanos":{}}}"#, nanos % UNIT_NANOS))
}
