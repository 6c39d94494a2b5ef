//! Summarizes the data of a person: for the operator before an erasure, and for its receipt.

use std::collections::{BTreeMap, BTreeSet};

use onebox_admin::{ExportPerson, PersonDataPage, UnprotectedReason};

use super::Named;
use crate::admin_api::AdminApi;
use crate::terminal::{ProgressBar, Step, grouped};

/// The values that the operator sees.
const EXAMPLES_MAX: usize = 3;

/// The part of a tenant that a survey reads.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Extent {
    /// All rows, and the log up to the first page that has the person.
    Recent,
    /// All rows, and the whole log.
    Complete,
}

/// The sum of the pages of an export.
#[derive(Default)]
pub(super) struct Survey {
    /// The number of rows in each table.
    rows: BTreeMap<String, u64>,
    /// The other kinds of items that have the person.
    others: BTreeSet<String>,
    examples: Vec<String>,
    /// The number of values, by the end of their line in the receipt.
    unprotected: BTreeMap<String, u64>,
    unsearched_results: u64,
    lacks_older: bool,
    /// The reason why the survey is incomplete.
    failure: Option<String>,
}

impl Survey {
    pub(super) fn take(api: &AdminApi, person: &Named, extent: Extent) -> Survey {
        let mut survey = Survey::default();
        let mut bar = ProgressBar::begin();
        let mut next = Some(String::new());
        let mut searched = 0;
        while let Some(from) = next.take() {
            match api.call(ExportPerson, &person.query(from)) {
                Ok(page) => {
                    let is_in_log = page.items.iter().any(|item| item.time.is_some());
                    next = page.next.clone().filter(|_| extent == Extent::Complete || !is_in_log);
                    searched += page.searched;
                    survey.add(page);
                }
                Err(error) => survey.failure = Some(error),
            }
            let text = || format!("searched {} rows and requests", grouped(searched));
            bar.show(|| Step::without_total(text()));
        }
        survey
    }

    /// Returns a survey that has read nothing.
    pub(super) fn failed(reason: String) -> Survey {
        Survey { failure: Some(reason), ..Survey::default() }
    }

    fn add(&mut self, page: PersonDataPage) {
        for item in page.items {
            match &item.kind[..] {
                "row" => *self.rows.entry(item.name).or_default() += 1,
                _ => drop(self.others.insert(item.kind + "s")),
            }
        }
        for example in page.examples {
            if self.examples.len() < EXAMPLES_MAX && !self.examples.contains(&example) {
                self.examples.push(example);
            }
        }
        for found in page.unprotected {
            let reason = match found.reason {
                UnprotectedReason::BeforeMark => "from before the mark, in clear text",
                UnprotectedReason::BeforeKeyring => "from before the keyring, with a public key",
                UnprotectedReason::Unsearched => {
                    self.unsearched_results += found.count;
                    continue;
                }
                UnprotectedReason::WithoutPerson => {
                    "in clear text and without a person, so possibly of this one"
                }
            };
            let place = format!("of {} in {}s, {reason}", found.field, found.kind);
            *self.unprotected.entry(place).or_default() += found.count;
        }
        self.lacks_older |= page.lacks_older;
    }

    /// Lists the data that names the person, without a personal value.
    pub(super) fn describe_data(&self, person: &Named, tenant: &str) -> String {
        let person = format!("{} {:?}", person.kind.as_deref().unwrap_or("person"), person.id);
        let rows = self
            .rows
            .iter()
            .map(|(table, count)| format!("  {} in the table {table}\n", counted(*count, "row")));
        let mut found = String::from_iter(rows);
        if !self.others.is_empty() {
            found += &format!("  {}\n", Vec::from_iter(self.others.iter().cloned()).join(", "));
        }
        match &self.failure {
            Some(reason) if found.is_empty() => {
                format!("The data of the {person} was not searched: {reason}\n")
            }
            None if found.is_empty() => format!(
                "NOTHING in the tenant {tenant} names the {person}; check the id and \
                 --tenant.\n"
            ),
            Some(_) | None => format!("The {person} of the tenant {tenant} has:\n{found}"),
        }
    }

    /// Lists some personal values.
    pub(super) fn describe_values(&self) -> String {
        let quoted = Vec::from_iter(self.examples.iter().map(|it| format!("{it:?}")));
        if quoted.is_empty() {
            String::new()
        } else {
            format!("  values like {}\n", quoted.join(", "))
        }
    }

    /// Returns the lines of a receipt about the values that files still hold.
    pub(super) fn describe_files(&self) -> String {
        let mut text = String::new();
        if !self.unprotected.is_empty() {
            text += "STILL IN FILES (data directories, archive and backups):\n";
            for (place, count) in &self.unprotected {
                text += &format!("  {} {place}\n", counted(*count, "value"));
            }
            text += "  also the rows and results that these values became, in the log and in older \
                     backups\n";
        }
        if self.unsearched_results > 0 {
            let results = counted(self.unsearched_results, "result");
            text += &format!("NOT SEARCHED: {results} of calls, which a later mark leaves clear\n");
        }
        if self.lacks_older {
            text += "NOT SEARCHED: the events that `archive drop-originals` has compacted\n";
        }
        if let Some(reason) = &self.failure {
            text += &format!(
                "NOT SEARCHED: files may hold values from before their mark or the keyring ({})\n",
                reason.replace('\n', " ")
            );
        }
        if text.is_empty() {
            text += "still in files: no value of this person from before a mark or the keyring\n";
        }
        text
    }
}

fn counted(count: u64, noun: &str) -> String {
    format!("{} {noun}{}", grouped(count), if count == 1 { "" } else { "s" })
}
