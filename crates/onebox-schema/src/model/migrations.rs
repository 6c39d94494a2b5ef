//! Validates the options with which a version of `apply` replaces tables.

use super::{KeyField, Model, Table};
use crate::declaration::Declaration;
use crate::{SchemaError, options};

/// The source of the first rows of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Origin {
    Empty,
    /// The events, in the migration to this version.
    Rebuilt(u32),
    /// The rows of the table with this name.
    Converted(String),
}

impl Model {
    /// Returns the table from which a table is converted.
    pub fn source_of(&self, table: &Table) -> Option<&Table> {
        self.tables.iter().find(|source| table.origin == Origin::Converted(source.name.clone()))
    }

    /// Returns the version whose migration fills a table, unless the build supports no older one.
    pub fn filled_in(&self, table: &Table) -> Option<u32> {
        let version = match table.origin {
            Origin::Empty => None,
            Origin::Rebuilt(version) => Some(version),
            Origin::Converted(_) => self.source_of(table)?.replaced_in,
        };
        version.filter(|version| *version > self.versions.0)
    }

    /// Returns the tables that the migration of this build converts from a table.
    pub fn converted_from(&self, source: &Table) -> impl Iterator<Item = &Table> {
        let origin = Origin::Converted(source.name.clone());
        self.tables.iter().filter(move |it| it.origin == origin && self.filled_in(it).is_some())
    }

    /// Returns true if the migration of this build ends a table, and fills none.
    pub fn is_dropped(&self, table: &Table) -> bool {
        table.replaced_in.is_some_and(|version| version > self.versions.0)
            && self.tables.iter().all(|other| self.filled_in(other).is_none())
    }
}

/// Returns the number of the source's index that equals each index of a converted table; 0 for none.
pub fn equal_indexes(table: &Table, source: &Table) -> Vec<u32> {
    let equal = |index: &super::Index| {
        let mut numbered = (1..).zip(&source.indexes);
        numbered.find(|(_, old)| {
            old.has_unique_entries() == index.has_unique_entries()
                && same(&old.fields, &index.fields)
        })
    };
    table.indexes.iter().map(|index| equal(index).map_or(0, |(number, _)| number)).collect()
}

fn same(one: &[KeyField], other: &[KeyField]) -> bool {
    let described = |it: &KeyField| (it.name.clone(), it.kind, it.is_optional, it.is_list);
    one.iter().map(described).eq(other.iter().map(described))
}

/// Records an error for each table whose options are invalid.
pub(crate) fn check(model: &Model, errors: &mut Vec<SchemaError>) {
    for table in &model.tables {
        let checked = check_versions(model, table).and_then(|()| check_conversion(model, table));
        if let Err(problem) = checked {
            let message = format!("table `{}` {problem}", table.name);
            errors.push(table.row.option_error(options::TABLE, message));
        }
    }
}

fn check_versions(model: &Model, table: &Table) -> Result<(), String> {
    let (oldest, newest) = model.versions;
    let rebuilt_in = if let Origin::Rebuilt(version) = table.origin { Some(version) } else { None };
    for version in [rebuilt_in, table.replaced_in].into_iter().flatten() {
        if !(2..=newest).contains(&version) {
            return Err(format!(
                "names version {version}, but a migration needs a version from 2 to newest_version, \
                 which is {newest}; raise newest_version of the service, and name that version"
            ));
        }
    }
    let first = model.tables.iter().find_map(|new| Some((new, model.filled_in(new)?)));
    let replaced_in = |table: &Table| table.replaced_in.filter(|version| *version > oldest);
    let first_replaced = model.tables.iter().filter_map(replaced_in).min();
    let Some(version) = first.map(|(_, version)| version).or(first_replaced) else { return Ok(()) };
    if let Some(own) = replaced_in(table).filter(|own| *own != version) {
        return Err(format!(
            "is replaced in version {own}, and other tables change in version {version}; finish \
             the older migration, and raise oldest_version first"
        ));
    }
    if let Some(index) = table.indexes.iter().find(|index| index.since_version == version) {
        return Err(format!(
            "gets the index `{}` in version {version}, which also replaces tables; add the index \
             in another version",
            index.name
        ));
    }
    let Some((first, _)) = first else { return Ok(()) };
    let is_source = |new: &Table| new.origin == Origin::Converted(table.name.clone());
    if table.replaced_in == Some(version)
        && matches!(first.origin, Origin::Converted(_))
        && !model.tables.iter().any(is_source)
    {
        return Err(
            "is replaced in a conversion, but no table is `converted_from` it, so `migrate \
                    back` could not restore it; convert it, or remove replaced_in_version"
                .to_owned(),
        );
    }
    match model.filled_in(table) {
        Some(own) if own != version => Err(format!(
            "is filled in version {own}, and `{}` in version {version}; finish the older migration, \
             and raise oldest_version first",
            first.name
        )),
        Some(_) if table.replaced_in.is_some() => {
            Err(format!("is new in version {version}; remove replaced_in_version"))
        }
        Some(_) if rebuilt_in.is_some() != matches!(first.origin, Origin::Rebuilt(_)) => {
            Err(format!(
                "and `{}` mix a rebuild and a conversion in version {version}; rebuild both tables",
                first.name
            ))
        }
        Some(_) | None => Ok(()),
    }
}

fn check_conversion(model: &Model, table: &Table) -> Result<(), String> {
    let Origin::Converted(name) = &table.origin else { return Ok(()) };
    let Some(source) = model.source_of(table).filter(|source| source.replaced_in.is_some()) else {
        return Err(format!(
            "is converted from `{name}`, but no such table has `replaced_in_version`; add that \
             option to the old table, or remove converted_from together with the old table"
        ));
    };
    let Some(version) = model.filled_in(table) else { return Ok(()) };
    if !same(&table.key, &source.key) {
        return Err(format!(
            "has another key than `{name}`; use the same names and types, or replace \
             converted_from by `rebuilt_in_version: {version}`"
        ));
    }
    for (index, number) in table.indexes.iter().zip(equal_indexes(table, source)) {
        let old = number.checked_sub(1).map(|at| &source.indexes[at as usize]);
        if index.since_version < version && old.is_none_or(|it| it.since_version > model.versions.0)
        {
            return Err(format!(
                "has the index `{}`, which `{name}` lacks in the oldest version; add the index in \
                 a later version, or replace converted_from by `rebuilt_in_version: {version}`",
                index.name
            ));
        }
    }
    Ok(())
}
