//! The erasure of a [person](crate::person) by a feature or by an operator.
//!
//! An erasure only writes rows, so it can be undone until its commit. The nodes destroy the key later.

use std::fmt::Display;
use std::panic::resume_unwind;

use prost::Message;

use crate::storage::keyspace::{self, PLATFORM_TABLE};
use crate::storage::person::{self, Persons};
use crate::storage::row_numbers::UNLISTED_KEY;
use crate::values::failure::{Abort, or_abort, or_fail};
use crate::{Apply, Failure, Fault, KeyspaceMut, Read, Resource, Rows, TenantId, Time, Tx};

/// The event that erases a person.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct PersonErased {
    /// The id of the person, after its kind.
    #[prost(string, tag = "1")]
    pub person: String,
    /// The address of the key in the keyring. Absent without a keyring, and so in specs.
    #[prost(fixed64, optional, tag = "2")]
    pub address: Option<u64>,
}

impl PersonErased {
    /// Returns the event that [`Tx::erase_person`] records in a spec.
    pub fn new(person: impl Display) -> PersonErased {
        PersonErased { person: person.to_string(), address: None }
    }

    /// Like [`PersonErased::new`], in a schema with several kinds of persons.
    pub fn of_kind(kind: &str, id: impl Display) -> PersonErased {
        PersonErased::new(person::of_kind(kind, &id.to_string()))
    }

    /// Writes the rows of the erasure. A repetition keeps the first time.
    ///
    /// # Errors
    /// A row cannot be read.
    #[doc(hidden)]
    pub fn write_rows(
        &self,
        space: &mut dyn KeyspaceMut,
        tenant: TenantId,
        now: Time,
    ) -> Result<(), Fault> {
        if person::erased_at(space, tenant, &self.person)?.is_none() {
            space.put(&person::erased_key(tenant, &self.person), &now.0.to_be_bytes())?;
        }
        let Some(address) = self.address else { return Ok(()) };
        let fields = (tenant.0, address);
        space.put(&keyspace::key(TenantId::PLATFORM, PLATFORM_TABLE, UNLISTED_KEY, &fields), &[])
    }
}

impl Apply for PersonErased {
    fn apply(self, rows: &mut Rows<'_>) {
        let tenant = rows.tenant();
        let now = rows.now();
        rows.write_directly(2, |space| self.write_rows(space, tenant, now));
    }
}

impl Tx<'_> {
    /// Erases a person of this tenant for ever. All personal fields of that person are empty from now
    /// on, and accept no new values. After the commit, the nodes destroy the key of the person.
    ///
    /// A repetition records nothing. Pass an id of the type `bytes` in lowercase hexadecimal.
    ///
    /// # Panics
    /// If the schema has several kinds of persons.
    pub fn erase_person(&mut self, id: impl Display) {
        self.erase_identified(self.identify_person(None, &id));
    }

    /// Like [`Tx::erase_person`], with the `person_kind` of the id.
    ///
    /// # Panics
    /// If the schema lacks the kind.
    pub fn erase_person_of_kind(&mut self, kind: &str, id: impl Display) {
        self.erase_identified(self.identify_person(Some(kind), &id));
    }

    /// Returns true if a person of this tenant is erased.
    ///
    /// # Panics
    /// If the schema has several kinds of persons.
    pub fn is_person_erased(&self, id: impl Display) -> bool {
        self.is_identified_erased(&self.identify_person(None, &id))
    }

    /// Like [`Tx::is_person_erased`], with the `person_kind` of the id.
    ///
    /// # Panics
    /// If the schema lacks the kind.
    pub fn is_person_of_kind_erased(&self, kind: &str, id: impl Display) -> bool {
        self.is_identified_erased(&self.identify_person(Some(kind), &id))
    }

    fn identify_person(&self, kind: Option<&str>, id: &dyn Display) -> String {
        let id = id.to_string();
        let person = self.with_sealer(|sealer, _| Ok(sealer.fields.person(kind, &id)));
        let without_marks = || Ok(kind.map_or_else(|| id.clone(), |it| person::of_kind(it, &id)));
        or_fail(person.unwrap_or_else(without_marks).map_err(|it| Failure::Bug(it.message)))
    }

    fn erase_identified(&mut self, person: String) {
        let space = self.keyspace();
        if let Err(refusal) = person::check_id(&person) {
            resume_unwind(Box::new(Abort::Refused(refusal)));
        }
        self.access().charge(Resource::RowsRead, 1);
        if or_abort(person::erased_at(space, self.tenant(), &person)).is_none() {
            let address = or_abort(or_abort(Persons::of(space, self.tenant())).address(&person));
            self.record(PersonErased { person, address: address.map(|address| address.0) });
        }
    }

    fn is_identified_erased(&self, person: &str) -> bool {
        self.access().charge(Resource::RowsRead, 1);
        let persons = or_abort(Persons::of(self.keyspace(), self.tenant()));
        person::check_id(person).is_ok() && or_abort(persons.is_erased(self.keyspace(), person))
    }
}
