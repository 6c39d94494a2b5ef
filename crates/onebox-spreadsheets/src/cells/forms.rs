//! The values of `--read-as`, which select one of several meanings for the cells of a column.

use crate::fields::Kind;
use crate::options::Named;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Form {
    /// A number of units of 10 to this power nanoseconds. Times count from 1970.
    Units(usize),
    /// A number of days, as spreadsheets count them.
    Serial,
    Serial1904,
    Base64,
    Hex,
    Text,
    Names,
    Numbers,
    Exact,
    Percent,
    Fraction,
    DebitNegative,
    CreditNegative,
}

impl Named for Form {
    const FLAG: &'static str = "--read-as";
    const NAMES: &'static [(&'static str, Form)] = &[
        ("seconds", Form::Units(9)),
        ("milliseconds", Form::Units(6)),
        ("microseconds", Form::Units(3)),
        ("nanoseconds", Form::Units(0)),
        ("serial", Form::Serial),
        ("serial-1904", Form::Serial1904),
        ("base64", Form::Base64),
        ("hex", Form::Hex),
        ("text", Form::Text),
        ("names", Form::Names),
        ("numbers", Form::Numbers),
        ("exact", Form::Exact),
        ("percent", Form::Percent),
        ("fraction", Form::Fraction),
        ("debit-negative", Form::DebitNegative),
        ("credit-negative", Form::CreditNegative),
    ];
}

impl Form {
    pub(crate) fn fits(self, kind: &Kind) -> bool {
        match self {
            Form::Units(_) | Form::Serial | Form::Serial1904 => {
                matches!(kind, Kind::Time | Kind::Date(_) | Kind::Duration)
            }
            Form::Base64 | Form::Hex | Form::Text => matches!(kind, Kind::Bytes),
            Form::Names | Form::Numbers => matches!(kind, Kind::Enum(_)),
            Form::Exact => kind.is_number() || matches!(kind, Kind::Text),
            Form::Percent | Form::Fraction | Form::DebitNegative | Form::CreditNegative => {
                kind.is_number()
            }
        }
    }
}
