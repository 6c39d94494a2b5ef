//! The signs that a value has a second meaning, and the message for each.

use crate::decisions::{Doubt, Findings};

/// In the order of their questions: an answer can remove later signs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Sign {
    /// A text has quotes in a dialect that has none.
    Enclosed,
    NullMarker,
    NullOrText,
    NotANumber,
    Apostrophe,
    /// The items of a list are also the groups of digits of one number.
    JoinedNumbers,
    SeveralItems,
    /// The cell is a valid array of PostgreSQL.
    Braces,
    /// The array has not exactly one item, so it is no GUID in braces.
    Array,
    /// A whole number has decimal places.
    Decimals,
    /// The places are not all zero.
    Fraction,
    Currency,
    SecondCurrency,
    /// The number format of a workbook has a currency.
    FormatCurrency,
    /// Signs like `$` have several locales.
    SecondFormatLocale,
    SecondFormatCurrency,
    /// That currency is not the stated one.
    OtherFormatCurrency,
    /// The number format has an unknown word.
    FormatWord,
    /// The number format has `DR` or `CR`.
    FormatSide,
    Rounded,
    /// The year has two digits.
    ShortYear,
    NumberAsTime,
    UnixTime,
    OtherBytes,
    NumberOrName,
    FloatAsText,
    Garbled,
}

const SCALES: &str = "2 to import hundredths, or 0 to import whole numbers and reject the others";

impl Sign {
    /// `column` is the name of the column in options.
    pub(super) fn report(self, place: &str, column: &str, findings: &mut Findings) {
        let about = |text: &str| format!("{place} {text}");
        let general = |text, option, answers| Doubt::new(about(text), option, answers);
        let doubt = |text, option, answers| general(text, option, answers).about(column);
        let damage = |text| doubt(text, "--read-as", "exact if it is right, or export it again");
        let doubt = match self {
            Sign::Braces | Sign::Array | Sign::UnixTime => return,
            Sign::Enclosed => {
                let text = "keeps its quotes, which --dialect postgres-csv and mysql-csv remove";
                return findings.warnings.push(about(text));
            }
            Sign::NullOrText => {
                let text = "is read as no value (--null, --dialect), also where it was a text";
                return findings.notes.push(about(text));
            }
            Sign::Apostrophe => {
                let text = "loses its apostrophe (--dialect), also if the text had it";
                return findings.notes.push(about(text));
            }
            Sign::NullMarker => general(
                "is read as text, but may stand for no value",
                "--null",
                "with this text, or with '' to keep all texts",
            ),
            Sign::NotANumber => {
                let text = "is read as the number NaN; if it means no value, name it with --null";
                return findings.notes.push(about(text));
            }
            Sign::JoinedNumbers => {
                let answers = "comma or space, or none for one number";
                doubt("is one number or several", "--list", answers).required()
            }
            Sign::SeveralItems => doubt(
                "is read as one item of its list, but may be several",
                "--list",
                "comma, semicolon, bar, line or braces, or none for one item",
            ),
            Sign::Decimals => doubt(
                "has decimal places, but the field is a whole number, and 12.00 is read as 12",
                "--scale",
                SCALES,
            ),
            Sign::Fraction => {
                let text = "and other values have decimal places, but the field is a whole number";
                doubt(text, "--scale", SCALES).required()
            }
            Sign::Currency => {
                doubt("has a currency, and is rejected without a unit", "--scale", SCALES)
            }
            Sign::SecondCurrency => doubt(
                "has a second currency, so all amounts with a currency are rejected",
                "--currency",
                "CODE to import one of them",
            ),
            Sign::FormatCurrency => {
                doubt("has a currency, and is read in whole units", "--scale", SCALES)
            }
            Sign::SecondFormatCurrency => doubt(
                "has a second currency, but its field stores only the number",
                "--currency",
                "CODE to import one of them, or --formats ignore",
            ),
            Sign::OtherFormatCurrency => general(
                "is read in the stated currency, but its format may display another one",
                "--formats",
                "ignore if the stated one is right",
            ),
            Sign::SecondFormatLocale => general(
                "has the currency of another country than an earlier row",
                "--formats",
                "ignore if all rows have one currency, or split the file",
            ),
            Sign::FormatWord => general(
                "is read without a word of its format, which may be a currency or a factor",
                "--formats",
                "ignore if the stored number and the stated currency are right",
            ),
            Sign::FormatSide => doubt(
                "is a debit or a credit, but is read without its side",
                "--read-as",
                "debit-negative or credit-negative",
            ),
            Sign::ShortYear => general(
                "has no century, and is read as a year from 1969 to 2068",
                "--first-year",
                "with the earliest possible year, like 1930 for the years 1930 to 2029",
            ),
            Sign::NumberAsTime => doubt(
                "is a number, and is rejected as a time",
                "--read-as",
                "serial for the days of a spreadsheet, or seconds or milliseconds since 1970",
            ),
            Sign::OtherBytes => doubt("is read as base64", "--read-as", "hex, text or base64"),
            Sign::NumberOrName => doubt(
                "is the name of a value that has another number",
                "--read-as",
                "names or numbers",
            )
            .required(),
            Sign::Rounded => damage("may have lost digits before it was saved"),
            Sign::FloatAsText => damage("is read as text, but pandas may have added the .0"),
            Sign::Garbled => damage("looks like the result of a wrong encoding (--encoding)"),
        };
        findings.doubts.push(doubt);
    }
}
