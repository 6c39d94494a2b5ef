//! Searches the tables, the timers and the runs of a tenant for the data of a person.

use std::collections::BTreeSet;
use std::ops::ControlFlow;

use onebox_admin::{PersonDataItem, PersonDataPage};
use onebox_replica::capabilities::workflows::RunFilter;
use onebox_service::delivery_rows::DeliveryRow;
use onebox_service::journal::Run;
use onebox_service::personal::{Opener, Stored};
use onebox_service::row_treatment::Export;
use onebox_service::timer::{self, TimerId};
use onebox_service::workflow::Wake;
use onebox_service::{Fault, Keyspace, Outcome, Sealed, keyspace, row_numbers};
use serde_json::{Value, json};

use super::findings::{Findings, Neighbours};
use super::{Place, Section, response};
use crate::admin_api::data::{Page, head_of, parse_hex};
use crate::admin_api::{TenantRead, rejected, unreadable};

struct Search<'s> {
    read: &'s TenantRead,
    opener: Opener<'s>,
    person: String,
    page: Page<PersonDataItem>,
    findings: Findings,
}

pub(super) fn search(
    read: &TenantRead,
    (person, from): (String, Section),
) -> Outcome<PersonDataPage> {
    let (page, findings) = Default::default();
    let mut search = Search { read, opener: read.opener()?, person, page, findings };
    if search.opener.fields().is_none() {
        return Err(rejected(
            "the schema marks no field as personal; see docs/build/personal-data.md",
        ));
    }
    let next = match from {
        Section::Rows { table, key } => search.rows(table, &parse_hex(&key, "from")?),
        Section::Timers { id } => search.timers(TimerId(id)),
        Section::Runs { before } => search.runs(before),
    };
    Ok(response(search.page, search.findings, Some(next.map_err(unreadable)?)))
}

/// Returns the beginning of the next section that a kind of platform row declares, or of the log.
fn place_after(searched: Export) -> Place {
    let declared = row_numbers::ALL.iter().filter_map(|number| row_numbers::treatment(*number));
    match declared.map(|it| it.export).filter(|section| *section > searched).min() {
        Some(Export::Timers) => Place::State(Section::Timers { id: 0 }),
        Some(Export::Runs) => Place::State(Section::Runs { before: 0 }),
        Some(Export::Skipped) | None => Place::Log { stay: usize::MAX, entry: u64::MAX },
    }
}

impl Search<'_> {
    /// Searches the table with this id, or else the next one.
    fn rows(&mut self, id: u32, from: &[u8]) -> Result<Place, Fault> {
        let read = self.read;
        let later = read.schema.tables.iter().filter(|table| table.id >= id);
        let Some(table) = later.min_by_key(|table| table.id) else {
            return Ok(place_after(Export::Skipped));
        };
        let head = head_of(read, table);
        let first = [&head[..], if table.id == id { from } else { &[] }].concat();
        let end = keyspace::end_of_prefix(head.clone());
        let mut added = Ok(());
        read.view.scan(&first.min(end.clone()), &end, &mut |key, row| {
            self.page.admit(&key[head.len()..], row.len())?;
            let row = Sealed::from_stored(row);
            added = self.own("row", Neighbours::Nobody, Stored::Row(table.row), row).map(|own| {
                own.iter().for_each(|it| self.findings.add_examples(&self.opener, table.row, it));
                self.add("row", table.name, own.map(|it| (read.formats.body)(table.row, &it)));
            });
            if added.is_ok() { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        })?;
        added?;
        Ok(Place::State(match self.page.next.take() {
            Some(key) => Section::Rows { table: table.id, key },
            None => Section::Rows { table: table.id + 1, key: String::new() },
        }))
    }

    fn timers(&mut self, from: TimerId) -> Result<Place, Fault> {
        let read = self.read;
        let mut next = Ok(place_after(Export::Timers));
        timer::list(&read.view, read.tenant, from, &mut |timer| {
            let (TimerId(id), request) = (timer.id(), timer.request.unwrap_or_default());
            if self.page.admit(&[], request.value.len()).is_break() {
                next = Ok(Place::State(Section::Timers { id }));
                return ControlFlow::Break(());
            }
            let name = request.name();
            match self.own(
                "timer",
                Neighbours::Nobody,
                Stored::Body(name),
                request.value.borrowed(),
            ) {
                Ok(_) if Wake::in_request(&request).is_some() => {}
                Ok(own) => self.add("timer", name, own.map(|it| (read.formats.body)(name, &it))),
                Err(fault) => {
                    next = Err(fault);
                    return ControlFlow::Break(());
                }
            }
            ControlFlow::Continue(())
        })?;
        next
    }

    fn runs(&mut self, before: u64) -> Result<Place, Fault> {
        let read = self.read;
        let list = RunFilter { state: None, before }.list(&read.view, read.tenant, usize::MAX)?;
        for run in list.runs {
            if self.page.admit(&[], run.bytes as usize).is_break() {
                return Ok(Place::State(Section::Runs { before: run.id + 1 }));
            }
            // The list omits the response.
            let stored = Run::get(&read.view, read.tenant, &run.id)?;
            let own = self.own_journal(stored.expect("the view has listed the run"))?;
            self.add("run", &run.workflow, own);
        }
        let next = list.next.map(|before| Place::State(Section::Runs { before }));
        Ok(next.unwrap_or_else(|| place_after(Export::Runs)))
    }

    /// Returns a run with only those data of its entries that concern the person, if it has any.
    fn own_journal(&mut self, run: Run<Sealed>) -> Result<Option<Value>, Fault> {
        // Only the sealed form of an entry names the persons of its values.
        let entries = run.journal(&self.read.view, self.read.tenant)?;
        let fields = self.opener.fields().expect("the search has checked the schema");
        let names = fields.types_in_journal(&run.workflow, &entries);
        let named = names
            .iter()
            .zip(&entries)
            .flat_map(|(name, it)| fields.persons(name, it.data.as_stored()));
        let neighbours = Neighbours::of(&BTreeSet::from_iter(named), &self.person);
        let mut is_own = false;
        let mut open = |name: &str, data: Sealed<&[u8]>| -> Result<Vec<u8>, Fault> {
            let own = self.own("run", neighbours, Stored::Body(name), data)?;
            is_own |= own.is_some();
            Ok(own.unwrap_or_default())
        };
        let mut opened = Vec::new();
        for (name, entry) in names.iter().zip(entries) {
            let data = open(name, entry.data.borrowed())?;
            opened.push(entry.map(|_| data));
        }
        let response = open(fields.type_of_result(&run), run.response.borrowed())?;
        Ok(is_own.then(|| json!((self.read.formats.run)(&run.map(|_| response), &opened))))
    }

    /// Counts the unprotected values of a message, and returns the part that concerns the person.
    fn own(
        &mut self,
        kind: &'static str,
        neighbours: Neighbours,
        stored: Stored<'_>,
        sealed: Sealed<&[u8]>,
    ) -> Result<Option<Vec<u8>>, Fault> {
        self.findings.count((&self.opener, &self.person), (kind, neighbours), stored, sealed)?;
        self.opener.open_for(&self.person, stored, sealed)
    }

    fn add(&mut self, kind: &str, name: &str, data: Option<Value>) {
        let item = |data| PersonDataItem { kind: kind.into(), name: name.into(), time: None, data };
        self.page.items.extend(data.map(item));
    }
}
