//! Each holder of a keyring destroys the keys of the persons whose erasure is committed, and no other
//! key.

use std::collections::{BTreeMap, BTreeSet};

use onebox_replica::entry::{Private, Record, RecordKind};
use onebox_service::person::{self, KeyAddress};
use onebox_service::{Event, Keyspace, PersonErased, TenantId};
use prost::Message;

use crate::report::verdict::Violation;
use crate::world::keyring::Keyring;

/// The erasures in the committed log of a partition: the name and the persons of each tenant.
#[derive(Debug, Default)]
pub(crate) struct ErasedPersons(BTreeMap<TenantId, (String, BTreeSet<String>)>);

impl ErasedPersons {
    /// Reads a committed record of the tenant with this name.
    pub(crate) fn add(&mut self, name: &str, record: &Record<'_>, private: &Private<'_>) {
        for person in erased_by(record, private) {
            let tenant = self.0.entry(record.tenant);
            tenant.or_insert_with(|| (name.to_owned(), BTreeSet::new())).1.insert(person);
        }
    }

    /// Checks that a holder of this partition lacks all these keys. A restore cannot read the erasures
    /// of the tenants in `unreadable`.
    pub(crate) fn check_holder(
        &self,
        holder: &str,
        keyring: &Keyring,
        unreadable: &[TenantId],
    ) -> Result<(), Violation> {
        let Some(keys) = keyring.persons().map(|it| &it.keys) else { return Ok(()) };
        for (_, (name, persons)) in self.0.iter().filter(|(id, _)| !unreadable.contains(id)) {
            if let Some(id) = persons.iter().find(|id| !keys.is_destroyed(keys.address(name, id))) {
                return Err(violation(format!("{holder} has the key of {id} in {name}")));
            }
        }
        Ok(())
    }

    /// Checks that a tenant has kept these erasures, in the partition that serves it now.
    pub(crate) fn check_rows(
        &self,
        name: &str,
        tenant: TenantId,
        rows: &dyn Keyspace,
    ) -> Result<(), Violation> {
        let mut persons = self.0.values().filter(|it| it.0 == name).flat_map(|it| &it.1);
        let lost = persons.find(|id| person::erased_at(rows, tenant, id) == Ok(None));
        lost.map_or(Ok(()), |id| Err(violation(format!("{name} has lost the erasure of {id}"))))
    }
}

/// Returns the persons that a record erases.
pub(crate) fn erased_by(record: &Record<'_>, private: &Private<'_>) -> Vec<String> {
    let by_operator = (record.kind == RecordKind::ErasePerson).then_some(private.request);
    let by_feature = private.events().filter(|it| it.id == PersonErased::ID).map(|it| it.data);
    let decoded = by_feature.chain(by_operator).map(|it| PersonErased::decode(it.into_stored()));
    decoded.map(|it| it.expect("a replica has applied the record").person).collect()
}

/// Checks that a committed erasure explains each key that any holder has destroyed.
pub(crate) fn check_destroyed<'e>(
    keyring: &Keyring,
    partitions: impl Iterator<Item = &'e ErasedPersons>,
) -> Result<(), Violation> {
    let Some(persons) = keyring.persons() else { return Ok(()) };
    let mut destroyed = persons.destroyed_in_timeline();
    for (name, ids) in partitions.flat_map(|erased| erased.0.values()) {
        ids.iter().for_each(|id| _ = destroyed.remove(&persons.keys.address(name, id)));
    }
    destroyed.first().map_or(Ok(()), |KeyAddress(address)| {
        Err(violation(format!("the key {address:x} is destroyed without a committed erasure")))
    })
}

fn violation(what: String) -> Violation {
    ("erased persons are gone", what)
}
