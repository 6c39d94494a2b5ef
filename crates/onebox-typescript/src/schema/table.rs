//! A table of a loaded schema: its keys, and the lookups that a script has for it.

use std::collections::BTreeMap;

use onebox_schema::load::{TablePast, lookups, ranges};
use onebox_schema::model::{self, Backfill, KeyField, Model};
use onebox_service::migration::outline::{FieldOutline, KeyOutline, TableOutline};
use onebox_service::migration::{Conversion, Origin, Source};
use onebox_service::table::{Absence, AbsentKey, add_item_entry, lacks_field};
use onebox_service::untyped::{self, RowKeys};
use onebox_service::{AddedIndex, FieldInfo, IndexInfo, Lifetime, TableInfo};

use super::leak;
use crate::legacy::Ancestry;
use crate::message::Message;
use crate::message::shape::{Field, ShapeRef, Shapes, camel_case};
use crate::message::spans::{Brief, after_tag};

pub(crate) struct Table {
    pub(crate) info: &'static TableInfo,
    /// The name in a script.
    pub(crate) name: String,
    pub(crate) layout: Layout,
    pub(crate) accessors: Vec<Accessor>,
    /// The `since_version` of each index.
    pub(crate) index_versions: Vec<u32>,
    /// The full name of the row in a script.
    pub(crate) row_name: String,
    /// The times and amounts of the primary key, with their field numbers.
    pub(crate) key_times: Vec<(u32, AbsentKey)>,
    /// The id in the schema, which stays when the rows get another one.
    pub(crate) declared_id: u32,
    /// By the number of the field.
    pub(crate) backfills: BTreeMap<u32, Backfill>,
    pub(crate) past: TablePast,
    pub(crate) is_from_events: bool,
    /// See [`model::Table::from_rows`].
    pub(crate) from_rows: Option<String>,
}

#[derive(Clone)]
pub(crate) struct Layout {
    pub(crate) row: ShapeRef,
    /// The positions of the fields of the primary key, and then those of each index.
    pub(crate) keys: Vec<Vec<usize>>,
    /// For each of these keys, the position of its list among its fields.
    lists: Vec<Option<usize>>,
}

/// A function of a table in a script.
pub(crate) struct Accessor {
    pub(crate) name: String,
    pub(crate) kind: Access,
    pub(crate) index: usize,
    /// The number of the first fields of the index whose values are arguments.
    pub(crate) arguments: usize,
}

#[derive(Debug, Clone, Copy)]
pub(crate) enum Access {
    Get,
    Scan,
    /// A last argument is a range of the next field.
    Range,
    IsComplete,
}

pub(super) fn load(
    model: &Model,
    public: &Model,
    ancestry: Ancestry,
    pasts: Vec<TablePast>,
    shapes: &mut Shapes,
) -> (&'static [TableInfo], Vec<Table>) {
    let layouts = Vec::from_iter(model.tables.iter().map(|table| {
        let row = shapes.of(&table.row);
        let positions =
            |fields: &[KeyField]| fields.iter().map(|it| row.position(&it.name)).collect();
        let lists = key_fields(table).map(|fields| fields.iter().position(|it| it.is_list));
        Layout { row, keys: key_fields(table).map(positions).collect(), lists: lists.collect() }
    }));
    let since_version = ancestry.edition_since;
    let infos = &*Vec::from_iter(
        public.tables.iter().zip(&layouts).map(|it| info(public, it, since_version)),
    )
    .leak();
    let parts = model.tables.iter().zip(infos).zip(layouts).zip(pasts);
    let tables = parts.map(|(((table, info), layout), past)| Table {
        info,
        name: camel_case(&table.name),
        layout,
        accessors: accessors(table),
        index_versions: table.indexes.iter().map(|it| it.since_version).collect(),
        row_name: table.row.full_name().to_owned(),
        key_times: key_times(table, info, since_version),
        declared_id: table.declared_id,
        backfills: table.backfills.clone(),
        past,
        is_from_events: table.is_from_events,
        from_rows: table.from_rows.clone(),
    });
    (infos, tables.collect())
}

/// Returns the fields of the primary key, and then those of each index.
pub(crate) fn key_fields(table: &model::Table) -> impl Iterator<Item = &[KeyField]> {
    [&table.key[..]].into_iter().chain(table.indexes.iter().map(|index| &index.fields[..]))
}

/// Returns the same functions that a table has in Rust.
pub(crate) fn accessors(table: &model::Table) -> Vec<Accessor> {
    let mut all: Vec<Accessor> = Vec::new();
    let mut add = |name: &str, kind, index, arguments| {
        let name = camel_case(name);
        if all.iter().all(|known| known.name != name) {
            all.push(Accessor { name, kind, index, arguments });
        }
    };
    add("get", Access::Get, 0, table.key.len());
    add("all", Access::Scan, 0, 0);
    add("range", Access::Range, 0, table.key.len() - 1);
    let lookups = lookups(table);
    for lookup in &lookups {
        let kind = if lookup.unique { Access::Get } else { Access::Scan };
        // In a script, the same object also writes the table. An index `delete` keeps its name,
        // because a lookup in a stored bundle must not become a deletion.
        let prefix = if lookup.name == "put" { "by_" } else { "" };
        add(&format!("{prefix}{}", lookup.name), kind, lookup.index, lookup.fields.len());
    }
    for (number, index) in (1..).zip(&table.indexes) {
        if index.since_version > 1 {
            add(
                &format!("{}_is_complete", lookups[number - 1].name),
                Access::IsComplete,
                number,
                0,
            );
        }
    }
    for range in ranges(&lookups) {
        add(&range.name, Access::Range, range.index, range.fields.len() - 1);
    }
    all
}

fn key_times(table: &model::Table, info: &TableInfo, since_version: u32) -> Vec<(u32, AbsentKey)> {
    let times = table.key.iter().zip(info.key).filter(|(field, _)| field.kind.is_message());
    let absent = |(own, public): (&KeyField, &FieldInfo)| {
        let since_version = if own.kind.is_amount() { 1 } else { since_version };
        (own.number, AbsentKey { field: public.name, since_version })
    };
    times.map(absent).collect()
}

fn absence(index: &model::Index, version: u32) -> Absence {
    match index.former_times() {
        times if version > 1 && !times.is_empty() => {
            Absence::NullSince { version, times: times.leak() }
        }
        _ if index.can_be_absent() => Absence::Null,
        _ => Absence::Never,
    }
}

fn info(
    model: &Model,
    (table, layout): (&model::Table, &Layout),
    edition_since_version: u32,
) -> TableInfo {
    let fields = |fields: &[KeyField]| {
        &*Vec::from_iter(fields.iter().map(|it| FieldInfo { name: leak(&it.name) })).leak()
    };
    let index = |it: &model::Index| IndexInfo {
        name: leak(&it.name),
        fields: fields(&it.fields),
        unique: it.has_unique_entries(),
        personal: it.personal_elements(),
        absence: absence(it, edition_since_version),
        list: it.list(),
    };
    let indexes = &*Vec::from_iter(table.indexes.iter().map(index)).leak();
    let (name, layout) = (leak(&table.name), layout.clone());
    let indexed = &*Box::leak(Box::new(move |row: &[u8], number: u32| {
        let key = layout.row.read(row, |spans| layout.key(|at| spans[at], number as usize));
        key.and_then(|key| key.ok_or_else(|| layout.row.problem_of(row))).map_err(|it| it.0)
    }));
    let added = (1..).zip(&table.indexes).filter(|(_, index)| index.since_version > 1);
    let added = added.map(|(number, it)| {
        let added =
            AddedIndex::new((table.id, name), (number, leak(&it.name)), it.since_version, indexed)
                .among(indexes);
        if it.unique { added.unique() } else { added }
    });
    TableInfo {
        id: table.id,
        name,
        row: leak(table.row.full_name()),
        key: fields(&table.key),
        indexes,
        added_indexes: Vec::from_iter(added).leak(),
        lifetime: lifetime(model, table),
        is_canvas: false,
    }
}

fn lifetime(model: &Model, table: &model::Table) -> Lifetime {
    let origin = match (model.filled_in(table), model.source_of(table)) {
        (None, _) => Origin::Empty,
        (Some(version), None) => Origin::Rebuilt(version),
        (Some(version), Some(source)) => {
            let indexes = model::equal_indexes(table, source).leak();
            Origin::Converted(Source::in_script(version, source.id, indexes))
        }
    };
    Lifetime {
        origin,
        replaced_in: table.replaced_in,
        conversion: model.converted_from(table).next().map(|_| Conversion::IN_SCRIPT),
        is_dropped: model.is_dropped(table),
    }
}

impl Layout {
    /// Returns `None` if a field is invalid.
    fn key<'r>(&self, span_at: impl Fn(usize) -> &'r [u8], index: usize) -> Option<Vec<u8>> {
        let mut key = Vec::new();
        self.fill_key(span_at, index, &mut key).map(|()| key)
    }

    fn fill_key<'r>(
        &self,
        span_at: impl Fn(usize) -> &'r [u8],
        index: usize,
        key: &mut Vec<u8>,
    ) -> Option<()> {
        key.clear();
        key.reserve(32);
        let positions = &self.keys[index][..];
        let Some(list) = self.lists[index] else {
            return self.add_fields(&span_at, (index, positions), key);
        };
        let field = &self.row.fields[positions[list]];
        for item in self.row.decode(span_at(positions[list])).ok()?[positions[list]].items() {
            let mut entry = Vec::new();
            self.add_fields(&span_at, (index, &positions[..list]), &mut entry)?;
            item.pack(&field.kind, &mut entry);
            self.add_fields(&span_at, (index, &positions[list + 1..]), &mut entry)?;
            add_item_entry(&entry, key);
        }
        Some(())
    }

    #[inline]
    fn add_fields<'r>(
        &self,
        span_at: &impl Fn(usize) -> &'r [u8],
        (index, positions): (usize, &[usize]),
        key: &mut Vec<u8>,
    ) -> Option<()> {
        for &at in positions {
            if self.row.briefs[at] == Brief::Number
                && let number @ ..0x8000_0000 = after_tag(span_at(at)).0
            {
                onebox::private::pack(&number, key);
                continue;
            }
            let field = &self.row.fields[at];
            let value = field.decode(span_at(at)).ok()?;
            match index {
                0 => value.pack(&field.kind, key),
                _ => value.pack_or_null(field, key),
            }
        }
        Some(())
    }
}

impl Table {
    /// Returns the numbers of the fields in the primary key (index 0) or in an index.
    pub(crate) fn numbers_of(&self, index: usize) -> Vec<u32> {
        self.layout.keys[index].iter().map(|at| self.layout.row.fields[*at].number).collect()
    }

    /// Returns the fields whose numbers the rows of another table lack.
    pub(crate) fn fields_beyond<'t>(&'t self, other: &'t Table) -> impl Iterator<Item = &'t Field> {
        self.layout.row.fields_beyond(&other.layout.row)
    }

    /// Returns true if a `backfill` or a conversion has written values that no event has.
    pub(crate) fn has_values_without_events(&self) -> bool {
        let mut fields = self.layout.row.fields.iter();
        self.past.converted_as.is_some()
            || fields.any(|it| self.past.backfilled.contains(&it.number))
    }

    pub(crate) fn outline(&self) -> TableOutline {
        let fields = self.layout.row.fields.iter().map(|field| FieldOutline {
            number: field.number,
            name: field.public_name.clone(),
            type_name: field.type_name(),
            has_presence: field.has_presence(),
            is_personal: field.is_personal,
            backfill: self.backfills.get(&field.number).map(|it| it.text.clone()),
        });
        let keys = (0..self.layout.keys.len()).map(|index| KeyOutline {
            fields: self.numbers_of(index),
            is_unique: index == 0 || self.info.indexes[index - 1].unique,
        });
        TableOutline {
            id: self.info.id,
            name: self.info.name,
            fields: fields.collect(),
            keys: keys.collect(),
        }
    }

    pub(crate) fn decode(&self, row: &[u8]) -> Message {
        self.layout.row.decode(row).unwrap_or_else(|error| self.fail_on_row(&error))
    }

    /// Passes the spans of a stored row to `read`.
    pub(crate) fn read<T>(&self, row: &[u8], read: impl FnOnce(&[&[u8]]) -> T) -> T {
        self.layout.row.read(row, read).unwrap_or_else(|error| self.fail_on_row(&error.0))
    }

    /// Replaces `keys` by those of a row, in the same buffers.
    pub(crate) fn fill_keys<'r>(&self, span_at: impl Fn(usize) -> &'r [u8], keys: &mut RowKeys) {
        keys.resize_with(self.layout.keys.len(), Vec::new);
        for (index, key) in keys.iter_mut().enumerate() {
            let filled = self.layout.fill_key(&span_at, index, key);
            filled.unwrap_or_else(|| self.fail_on_row("a key is invalid"));
        }
    }

    fn fail_on_row(&self, problem: &str) -> ! {
        panic!("cannot decode a row of table {}: {problem}", self.name)
    }
}

impl untyped::Table for Table {
    fn info(&self) -> &TableInfo {
        self.info
    }

    fn keys(&self, row: &[u8]) -> RowKeys {
        let mut keys = RowKeys::new();
        self.read(row, |spans| self.fill_keys(|position| spans[position], &mut keys));
        keys
    }

    fn absent_key(&self, row: &[u8]) -> Option<AbsentKey> {
        self.key_times.iter().find(|(number, _)| lacks_field(row, *number)).map(|it| it.1)
    }
}
