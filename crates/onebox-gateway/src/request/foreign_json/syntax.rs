//! Parses the JSON of a third party, in which single values can be invalid: a text in Latin-1 or
//! with half an emoji, `NaN`, `1e999`, or very deep nesting.
//!
//! Invariant: such a value is never guessed. It becomes a placeholder, which is an error only if
//! the schema declares its field. A broken structure is always an error.

use onebox_input::text::without_mark;
use serde_json::{Map, Value};

/// The only member of a placeholder.
const UNREADABLE: &str = "\0unreadable";
/// Replaces an invalid name. Its value becomes a placeholder.
const UNREADABLE_NAME: &str = "\u{fffd}";
/// Protobuf decodes no deeper message.
const LEVELS: usize = 100;

/// Parses a response, a webhook or a record. Pass the result to
/// [`keep_declared`](super::keep_declared).
///
/// # Errors
/// The structure is not that of JSON.
pub fn parse_foreign_json(bytes: &[u8]) -> Result<Value, serde_json::Error> {
    let bytes = without_mark(bytes);
    serde_json::from_slice(bytes).or_else(|error| {
        let mut parser = Parser(bytes);
        let json = parser.value(LEVELS).filter(|json| !is_unreadable(json));
        json.filter(|_| parser.peek().is_none()).ok_or(error)
    })
}

/// Removes the values that [`parse_foreign_json`] could not read.
pub fn remove_unreadable(json: &mut Value) {
    let keep = |value: &mut Value| {
        remove_unreadable(value);
        !is_unreadable(value)
    };
    match json {
        Value::Object(members) => members.retain(|_, value| keep(value)),
        Value::Array(items) => items.retain_mut(keep),
        _ => {}
    }
}

pub(super) fn is_unreadable(json: &Value) -> bool {
    json.get(UNREADABLE).is_some()
}

/// Returns the path of the first placeholder, like `.items[2].name`.
pub(super) fn find_unreadable(json: &Value) -> Option<String> {
    match json {
        _ if is_unreadable(json) => Some(String::new()),
        Value::Object(members) => {
            members.iter().find_map(|(name, it)| Some(format!(".{name}{}", find_unreadable(it)?)))
        }
        Value::Array(items) => {
            let mut items = items.iter().enumerate();
            items.find_map(|(index, it)| Some(format!("[{index}]{}", find_unreadable(it)?)))
        }
        _ => None,
    }
}

fn placeholder() -> Value {
    Value::from_iter([(UNREADABLE, true)])
}

/// Finds the bounds of values in the remaining input. `serde_json` reads the scalars.
struct Parser<'b>(&'b [u8]);

impl<'b> Parser<'b> {
    fn value(&mut self, levels: usize) -> Option<Value> {
        match self.peek()? {
            b'{' | b'[' if levels == 0 => self.skip_nested().map(|()| placeholder()),
            b'{' => {
                let members = self.items(b'}', |parser| parser.member(levels - 1))?;
                Some(Map::from_iter(members).into())
            }
            b'[' => self.items(b']', |parser| parser.value(levels - 1)).map(Value::Array),
            _ => Some(serde_json::from_slice(self.scalar()?).unwrap_or_else(|_| placeholder())),
        }
    }

    fn member(&mut self, levels: usize) -> Option<(String, Value)> {
        self.peek().filter(|byte| *byte == b'"')?;
        let name = serde_json::from_slice(self.scalar()?);
        self.expect(b':')?;
        let value = self.value(levels)?;
        Some(name.map_or_else(|_| (UNREADABLE_NAME.to_owned(), placeholder()), |it| (it, value)))
    }

    /// Reads from an opening bracket up to `end`.
    fn items<T>(&mut self, end: u8, item: impl Fn(&mut Self) -> Option<T>) -> Option<Vec<T>> {
        self.take(1)?;
        let mut items = Vec::new();
        while self.expect(end).is_none() {
            items.push(item(self)?);
            if self.peek()? != end {
                self.expect(b',')?;
            }
        }
        Some(items)
    }

    fn skip_nested(&mut self) -> Option<()> {
        let mut open = 0_usize;
        loop {
            match self.peek()? {
                b'{' | b'[' => open += 1,
                b'}' | b']' => open -= 1,
                b',' | b':' => {}
                _ => {
                    self.scalar()?;
                    continue;
                }
            }
            self.take(1)?;
            if open == 0 {
                return Some(());
            }
        }
    }

    fn scalar(&mut self) -> Option<&'b [u8]> {
        if self.peek()? != b'"' {
            let is_word = |it: &&u8| it.is_ascii_alphanumeric() || b"+-.".contains(it);
            let length = self.0.iter().take_while(is_word).count();
            return self.take(length).filter(|word| !word.is_empty());
        }
        let mut at = 1;
        while *self.0.get(at)? != b'"' {
            at += if self.0[at] == b'\\' { 2 } else { 1 };
        }
        self.take(at + 1)
    }

    fn peek(&mut self) -> Option<u8> {
        self.0 = self.0.trim_ascii_start();
        self.0.first().copied()
    }

    fn expect(&mut self, byte: u8) -> Option<&'b [u8]> {
        self.peek().filter(|next| *next == byte)?;
        self.take(1)
    }

    fn take(&mut self, length: usize) -> Option<&'b [u8]> {
        self.0.split_off(..length)
    }
}
