//! Checks the rules that the schema declares for the fields of requests, such as `max_length`.
//! Generated code calls [`FieldRules::check`] for each field with rules.

use std::fmt::Display;
use std::sync::OnceLock;

use onebox_service::BadRequest;
use regex_lite::Regex;

/// A message whose fields can have rules.
pub trait Rules {
    /// Checks all rules, also those of nested messages.
    ///
    /// # Errors
    /// The first field that breaks a rule.
    fn check_rules(&self) -> Result<(), BadRequest> {
        Ok(())
    }
}

impl<M: Rules> Rules for Box<M> {
    fn check_rules(&self) -> Result<(), BadRequest> {
        (**self).check_rules()
    }
}

/// The rules of a field. `None` stands for no rule.
#[derive(Debug)]
pub struct FieldRules {
    /// The field must have a value other than the default.
    pub required: bool,
    /// The smallest number.
    pub min: Option<f64>,
    /// The largest number.
    pub max: Option<f64>,
    /// The maximum number of characters, or of bytes in a `bytes` field.
    pub max_length: Option<usize>,
    /// The maximum number of elements.
    pub max_items: Option<usize>,
    /// A part of the text must match this regular expression.
    pub pattern: Option<&'static Pattern>,
}

/// A regular expression, compiled at its first use.
#[derive(Debug)]
pub struct Pattern {
    text: &'static str,
    regex: OnceLock<Regex>,
}

impl Pattern {
    /// The build has checked the expression.
    pub const fn new(text: &'static str) -> Pattern {
        Pattern { text, regex: OnceLock::new() }
    }

    fn is_match(&self, text: &str) -> bool {
        self.regex
            .get_or_init(|| Regex::new(self.text).expect("the build checks it"))
            .is_match(text)
    }
}

/// The value of a field.
#[derive(Debug, Clone, Copy)]
pub enum Value<'v> {
    /// An optional field without a value, or an absent message.
    Absent,
    /// A message.
    Present,
    /// A string.
    Text(&'v str),
    /// Bytes.
    Bytes(&'v [u8]),
    /// An integer.
    Integer(i128),
    /// A floating point number.
    Float(f64),
    /// An optional field with a value. `required` is satisfied, even by a zero.
    Given(&'v Value<'v>),
}

impl FieldRules {
    /// No rules.
    pub const NONE: FieldRules = FieldRules {
        required: false,
        min: None,
        max: None,
        max_length: None,
        max_items: None,
        pattern: None,
    };

    /// Checks the value of a field.
    ///
    /// # Errors
    /// The broken rule.
    #[inline]
    pub fn check(&self, field: &str, value: Value<'_>) -> Result<(), BadRequest> {
        // The rules of generated code are constants, so the usual text costs one comparison.
        if let Value::Text(text) = value
            && self.pattern.is_none()
            && (usize::from(self.required)..=self.max_length.unwrap_or(usize::MAX))
                .contains(&text.len())
        {
            return Ok(());
        }
        self.problem(value).map_or(Ok(()), |problem| Err(broken(field, problem)))
    }

    /// Checks a list: its length, and each element.
    ///
    /// # Errors
    /// The broken rule.
    pub fn check_items<'v>(
        &self,
        field: &str,
        items: impl ExactSizeIterator<Item = Value<'v>>,
    ) -> Result<(), BadRequest> {
        let count = items.len();
        if self.required && count == 0 {
            return Err(broken(field, "must not be empty".to_owned()));
        }
        if let Some(max) = self.max_items.filter(|max| count > *max) {
            return Err(broken(field, format!("has {count} elements; at most {max} are allowed")));
        }
        let element = FieldRules { required: false, ..*self };
        for (position, item) in items.enumerate() {
            if let Some(problem) = element.problem(item) {
                return Err(broken(&format!("{field}[{position}]"), problem));
            }
        }
        Ok(())
    }

    fn problem(&self, value: Value<'_>) -> Option<String> {
        let is_missing = match value {
            Value::Absent => true,
            Value::Present | Value::Given(_) => false,
            Value::Text(text) => text.is_empty(),
            Value::Bytes(bytes) => bytes.is_empty(),
            Value::Integer(number) => number == 0,
            Value::Float(number) => number == 0.0,
        };
        if self.required && is_missing {
            return Some("is required".to_owned());
        }
        match value {
            Value::Absent | Value::Present => None,
            Value::Given(value) => FieldRules { required: false, ..*self }.problem(*value),
            Value::Text(text) => {
                // A text has no more characters than bytes.
                let is_short = self.max_length.is_none_or(|max| text.len() <= max);
                let characters = if is_short { 0 } else { text.chars().count() };
                self.length_problem(characters, "characters").or_else(|| {
                    let pattern = self.pattern.filter(|pattern| !pattern.is_match(text))?;
                    Some(format!("does not match the pattern {}", pattern.text))
                })
            }
            Value::Bytes(bytes) => self.length_problem(bytes.len(), "bytes"),
            // Bounds of integers are below 2^53, so that the comparison is exact.
            Value::Integer(number) => self.range_problem(number as f64, &number),
            Value::Float(number) => self.range_problem(number, &number),
        }
    }

    fn length_problem(&self, length: usize, unit: &str) -> Option<String> {
        let max = self.max_length.filter(|max| length > *max)?;
        Some(format!("has {length} {unit}; at most {max} are allowed"))
    }

    fn range_problem(&self, number: f64, shown: &dyn Display) -> Option<String> {
        // A number that cannot be compared is outside of every range.
        if let Some(min) = self.min.filter(|min| number < *min || number.is_nan()) {
            return Some(format!("is {shown}; the minimum is {min}"));
        }
        let max = self.max.filter(|max| number > *max || number.is_nan())?;
        Some(format!("is {shown}; the maximum is {max}"))
    }
}

fn broken(field: &str, problem: String) -> BadRequest {
    BadRequest { problem, field: field.to_owned(), at: None }
}

/// Checks the rules of a nested message.
///
/// # Errors
/// The broken rule, with the path of the field.
pub fn check_nested(field: &str, message: &impl Rules) -> Result<(), BadRequest> {
    message.check_rules().map_err(|error| {
        let field = format!("{field}.{}", error.field);
        BadRequest { field, ..error }
    })
}

/// Checks the rules of all messages in a list.
///
/// # Errors
/// The broken rule, with the path of the field.
pub fn check_each<'m, M: Rules + 'm>(
    field: &str,
    messages: impl IntoIterator<Item = &'m M>,
) -> Result<(), BadRequest> {
    messages.into_iter().enumerate().try_for_each(|(position, message)| {
        message.check_rules().map_err(|error| {
            let field = format!("{field}[{position}].{}", error.field);
            BadRequest { field, ..error }
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn problem(rules: &FieldRules, value: Value<'_>) -> String {
        rules.check("f", value).map_or_else(|error| error.to_string(), |()| "valid".to_owned())
    }

    #[test]
    fn each_rule_has_its_message() {
        static WORD: Pattern = Pattern::new("^[a-z]+$");
        let rules = FieldRules {
            required: true,
            max_length: Some(3),
            pattern: Some(&WORD),
            ..FieldRules::NONE
        };
        assert_eq!(problem(&rules, Value::Text("")), "field f: is required");
        assert_eq!(
            problem(&rules, Value::Text("äöüß")),
            "field f: has 4 characters; at most 3 are allowed"
        );
        assert_eq!(
            problem(&rules, Value::Text("A")),
            "field f: does not match the pattern ^[a-z]+$"
        );
        assert_eq!(problem(&rules, Value::Text("abc")), "valid");
        let rules = FieldRules { min: Some(1.0), max: Some(10.0), ..FieldRules::NONE };
        assert_eq!(problem(&rules, Value::Integer(0)), "field f: is 0; the minimum is 1");
        assert_eq!(problem(&rules, Value::Integer(11)), "field f: is 11; the maximum is 10");
        assert_eq!(problem(&rules, Value::Float(f64::NAN)), "field f: is NaN; the minimum is 1");
        assert_eq!(problem(&rules, Value::Integer(10)), "valid");
    }

    #[test]
    fn an_optional_zero_is_a_value() {
        let rules = FieldRules { required: true, ..FieldRules::NONE };
        assert_eq!(problem(&rules, Value::Integer(0)), "field f: is required");
        assert_eq!(problem(&rules, Value::Given(&Value::Integer(0))), "valid");
        assert_eq!(problem(&rules, Value::Absent), "field f: is required");
    }

    #[test]
    fn the_element_of_a_list_is_named() {
        let rules = FieldRules { max_length: Some(1), max_items: Some(2), ..FieldRules::NONE };
        let check = |items: &[&str]| {
            let checked = rules.check_items("names", items.iter().map(|item| Value::Text(item)));
            checked.map_or_else(|error| error.to_string(), |()| "valid".to_owned())
        };
        assert_eq!(check(&["a", ""]), "valid");
        assert_eq!(check(&["a", "bc"]), "field names[1]: has 2 characters; at most 1 are allowed");
        assert_eq!(check(&["a", "b", "c"]), "field names: has 3 elements; at most 2 are allowed");
    }
}
