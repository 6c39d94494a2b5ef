//! Reads the lists, dictionaries and bytes that pandas writes as literals of Python.

use std::str::Chars;

use super::{is_json, write_string};

/// Also reads an array of NumPy, which has no commas.
pub(super) fn to_json(literal: &str) -> Option<String> {
    let mut json = String::new();
    let mut rest = literal.trim();
    let mut lacks_comma = false;
    while let Some(first) = rest.chars().next() {
        json.extend((lacks_comma && !"]},:".contains(first)).then_some(','));
        let later = if "[]{},:".contains(first) {
            json.push(first);
            &rest[1..]
        } else if "'\"".contains(first) {
            let (text, later) = string(rest)?;
            write_string(&text, &mut json);
            later
        } else {
            let end = rest.find(|it: char| it.is_whitespace() || "]},:".contains(it));
            let (word, later) = rest.split_at(end.unwrap_or(rest.len()));
            match word {
                "True" => json += "true",
                "False" => json += "false",
                "None" => json += "null",
                _ if word.parse::<f64>().is_err() => return None,
                // The keys of JSON are strings.
                _ if later.starts_with(':') || word.contains('n') => write_string(word, &mut json),
                _ => json += word.trim_end_matches('.'),
            }
            later
        };
        rest = later.trim_start();
        lacks_comma = !"[{,:".contains(first) && rest.len() < later.len();
    }
    is_json(&json).then_some(json)
}

pub(super) fn bytes(literal: &str) -> Option<Vec<u8>> {
    let (text, _) = string(literal.strip_prefix('b')?).filter(|(_, rest)| rest.is_empty())?;
    text.chars().map(|letter| u8::try_from(letter).ok()).collect()
}

/// Returns the string at the beginning of a literal, and the rest of the literal.
fn string(literal: &str) -> Option<(String, &str)> {
    let mut letters = literal.chars();
    let quote = letters.next().filter(|it| "'\"".contains(*it))?;
    let mut text = String::new();
    loop {
        match letters.next()? {
            '\\' => text.push(escape(&mut letters)?),
            letter if letter == quote => return Some((text, letters.as_str())),
            letter => text.push(letter),
        }
    }
}

fn escape(letters: &mut Chars<'_>) -> Option<char> {
    let digits = match letters.next()? {
        'n' => return Some('\n'),
        'r' => return Some('\r'),
        't' => return Some('\t'),
        'x' => 2,
        'u' => 4,
        'U' => 8,
        other => return "\\'\"".contains(other).then_some(other),
    };
    let add_digit = |code: u32, _| Some(code * 16 + letters.next()?.to_digit(16)?);
    char::from_u32((0..digits).try_fold(0, add_digit)?)
}
