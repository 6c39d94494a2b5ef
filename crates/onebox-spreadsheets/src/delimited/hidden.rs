//! Decides about the rows that a sheet hides. Its author may have meant to exclude them, or may
//! have forgotten a filter.

use crate::decisions::{Doubt, Findings};
use crate::options::Hidden;

pub(super) struct HiddenRows {
    /// By the number of the row.
    is_hidden: Vec<bool>,
    choice: Option<Hidden>,
    /// The first hidden row with a value below the header.
    first: Option<u64>,
    count: u64,
}

impl HiddenRows {
    pub(super) fn new(is_hidden: &[bool], choice: Option<Hidden>) -> HiddenRows {
        HiddenRows { is_hidden: is_hidden.to_vec(), choice, first: None, count: 0 }
    }

    /// Examines a row with a value.
    pub(super) fn add(&mut self, line: u64) {
        if self.contains(line) {
            self.first.get_or_insert(line);
            self.count += 1;
        }
    }

    pub(super) fn skips(&self, line: u64) -> bool {
        self.choice == Some(Hidden::Skip) && self.contains(line)
    }

    /// Returns the number of skipped rows.
    pub(super) fn report(&self, findings: &mut Findings) -> u64 {
        let Some(line) = self.first else { return 0 };
        let text = format!("line {line} is hidden or filtered out ({} in all)", self.count);
        match self.choice {
            None => {
                let text = format!("{text}, but is read like the visible rows");
                findings.doubts.push(Doubt::new(text, "--hidden", "skip or keep"));
                0
            }
            Some(Hidden::Skip) => {
                findings.notes.push(format!("{text}, and is skipped"));
                self.count
            }
            Some(Hidden::Keep) => 0,
        }
    }

    fn contains(&self, line: u64) -> bool {
        self.is_hidden.get(line as usize) == Some(&true)
    }
}
