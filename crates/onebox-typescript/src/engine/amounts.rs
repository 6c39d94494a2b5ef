//! Calculates with decimals and money for `globals/amounts.js`.

use onebox_quickjs::{Stopped, Value as Js};
use onebox_service::decimal::{self, AmountError, Operator};
use onebox_service::money::Money;

use super::host::Arguments;
use super::session::Session;

impl Session {
    /// Takes the name of a function, and its operands as texts. Money takes three of them. Returns
    /// the texts of the result, or one text for an error that the script can catch.
    pub(super) fn calculate<'m>(
        &'m self,
        [kind, name, operands, ..]: &Arguments<'m>,
    ) -> Result<Js<'m>, Stopped> {
        let operands: Vec<String> =
            operands.items()?.map(|it| self.text(&it?)).collect::<Result<_, _>>()?;
        let operands = Vec::from_iter(operands.iter().map(String::as_str));
        let result = match &self.text(kind)?[..] {
            "money" => with_money(&self.text(name)?, &operands),
            _ => with_decimals(&self.text(name)?, &operands).map(|text| vec![text]),
        };
        let machine = self.machine();
        match result {
            Ok(texts) => machine.array(texts.iter().map(|text| machine.string(text))),
            Err(error) => machine.string(&error.to_string()),
        }
    }
}

fn with_decimals(name: &str, operands: &[&str]) -> Result<String, AmountError> {
    let number = |position: usize| decimal::parse(operands[position]);
    decimal::write(&match name {
        "of" => number(0)?,
        "round" => decimal::round(&number(0)?, places(operands[1]))?,
        "compare" => (number(0)?.cmp(&number(1)?) as i8).into(),
        _ => decimal::calculate(&number(0)?, operator(name), &number(1)?)?,
    })
}

fn with_money(name: &str, operands: &[&str]) -> Result<Vec<String>, AmountError> {
    let number = |position: usize| decimal::parse(operands[position]);
    let money = |position: usize| {
        Ok(Money {
            currency_code: operands[position].to_owned(),
            units: operands[position + 1].parse().map_err(|_| AmountError::TooMuchMoney)?,
            nanos: operands[position + 2].parse().map_err(|_| AmountError::Nanos)?,
        })
    };
    let Money { currency_code, units, nanos } = match name {
        "of" => Money::new(operands[0], &number(1)?)?,
        "amount" => return Ok(vec![decimal::write(&money(0)?.amount()?)?]),
        "compare" => return Ok(vec![(money(0)?.compare(&money(3)?)? as i8).to_string()]),
        "round" => money(0)?.round(places(operands[3]))?,
        "add" | "subtract" => money(0)?.combine(operator(name), &money(3)?)?,
        _ => money(0)?.scale(operator(name), &number(3)?)?,
    };
    Ok(vec![currency_code, units.to_string(), nanos.to_string()])
}

/// The script has checked that the text is a natural number.
fn places(text: &str) -> u32 {
    text.parse().unwrap_or(u32::MAX)
}

fn operator(name: &str) -> Operator {
    match name {
        "add" => Operator::Add,
        "subtract" => Operator::Subtract,
        "multiply" => Operator::Multiply,
        "divide" => Operator::Divide,
        other => unreachable!("{other} is no operator"),
    }
}
