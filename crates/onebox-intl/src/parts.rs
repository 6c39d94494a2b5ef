//! Collects a formatted value in the parts that `formatToParts` returns.

use std::fmt;

use serde::Serialize;
use writeable::{Part, PartsWrite, Writeable};

use crate::Result;

/// Pairs of a type and a text. Neighbors have different types.
#[derive(Default, Serialize)]
#[serde(transparent)]
pub(crate) struct Parts {
    pub(crate) list: Vec<(&'static str, String)>,
    #[serde(skip)]
    open: Option<Part>,
}

impl Parts {
    pub(crate) fn of(value: &impl Writeable) -> Result<Parts> {
        let mut parts = Parts::default();
        value.write_to_parts(&mut parts)?;
        Ok(parts)
    }
}

impl fmt::Write for Parts {
    fn write_str(&mut self, text: &str) -> fmt::Result {
        let kind = self.open.map_or("literal", |part| part.value);
        match self.list.last_mut() {
            Some((last, earlier)) if *last == kind => earlier.push_str(text),
            _ if text.is_empty() => {}
            _ => self.list.push((kind, text.to_owned())),
        }
        Ok(())
    }
}

impl PartsWrite for Parts {
    type SubPartsWrite = Parts;

    fn with_part(
        &mut self,
        part: Part,
        mut write: impl FnMut(&mut Parts) -> fmt::Result,
    ) -> fmt::Result {
        let outer = self.open;
        // The number in a field of a date has no parts of its own.
        self.open = outer.filter(|it| it.category == "datetime").or(Some(part));
        let written = write(self);
        self.open = outer;
        written
    }
}
