//! The functions for texts that SQLite has only for ASCII, or whose time would be the product of the
//! lengths of their arguments.

use std::collections::BTreeSet;

use onebox_service::Outcome;

use super::Call;
use crate::errors::too_large;
use crate::limits::SQL_VALUE_BYTES_MAX;
use crate::value::{Held, Value};

pub(crate) fn lower(call: &Call<'_>) -> Outcome<Held> {
    Ok(Held::Text(call.text(0)?.to_lowercase()))
}

pub(crate) fn upper(call: &Call<'_>) -> Outcome<Held> {
    Ok(Held::Text(call.text(0)?.to_uppercase()))
}

/// Counts from 1, in characters or for bytes in bytes. Returns 0 without a match.
pub(crate) fn instr(call: &Call<'_>) -> Outcome<Held> {
    let position = match (call.arguments[0], call.arguments[1]) {
        (Value::Blob(whole), Value::Blob(part)) => memchr::memmem::find(whole, part),
        _ => {
            let whole = call.text(0)?;
            whole.find(call.text(1)?).map(|at| whole[..at].chars().count())
        }
    };
    Held::integer(Some(position.map_or(0, |at| at as i128 + 1)))
}

pub(crate) fn replace(call: &Call<'_>) -> Outcome<Held> {
    let (whole, old, new) = (call.text(0)?, call.text(1)?, call.text(2)?);
    if old.is_empty() {
        return Ok(call.arguments[0].hold());
    }
    let count = whole.matches(old).count();
    (call.charge)(count)?;
    if whole.len() - count * old.len() + count * new.len() > SQL_VALUE_BYTES_MAX {
        return Err(too_large());
    }
    Ok(Held::Text(whole.replace(old, new)))
}

pub(crate) fn trim<const START: bool, const END: bool>(call: &Call<'_>) -> Outcome<Held> {
    let (mut text, set) = (call.text(0)?, BTreeSet::from_iter(call.text(1)?.chars()));
    if START {
        text = text.trim_start_matches(|it| set.contains(&it));
    }
    if END {
        text = text.trim_end_matches(|it| set.contains(&it));
    }
    (call.charge)(call.arguments[0].bytes() - text.len() + call.arguments[1].bytes())?;
    Ok(Held::Text(text.to_owned()))
}
