//! Generates the key encoding of each row and a typed accessor for each table.

use std::fmt::Write;

use crate::model::{Index, KeyField, KeyKind, Model, Table, equal_indexes, names};

/// Returns the generated code of all tables.
pub(crate) fn text(model: &Model, public: &Model) -> String {
    let mut text = String::new();
    let mut methods = String::new();
    for (table, public) in model.tables.iter().zip(&public.tables) {
        if table.is_canvas {
            text.push_str(&canvas_text(model, table));
            continue;
        }
        text.push_str(&row_text(model, table, public));
        text.push_str(&accessor_text(model, table));
        text.push_str(&super::sums::text(model, table));
        let accessor = model.rust_accessor(table);
        let _ = writeln!(
            methods,
            "/// Returns the table `{name}` with rows of type [`{row}`].\nfn {name}(&self) -> \
             {accessor}<'_> {{ {accessor}::new(self.as_read()) }}",
            name = table.name,
            row = model.rust_path(table.row.full_name()),
        );
    }
    let _ = write!(
        text,
        "/// Read access to the tables of this schema. Implemented for `Tx`, `Reader`, `Rows` and \
         `dyn Read`.\n\
         pub trait Tables: onebox_private::Read {{\n\
         #[doc(hidden)]\nfn as_read(&self) -> &dyn onebox_private::Read;\n{methods}}}\n\
         impl<T: onebox_private::Read> Tables for T {{\nfn as_read(&self) -> &dyn \
         onebox_private::Read {{ self }}\n}}\n\
         impl Tables for dyn onebox_private::Read + '_ {{\nfn as_read(&self) -> &dyn \
         onebox_private::Read {{ self }}\n}}\n"
    );
    text
}

fn canvas_text(model: &Model, Table { id, public_name, row, .. }: &Table) -> String {
    format!(
        "impl onebox_private::Canvas for {} {{\n\
         const TABLE: u32 = {id};\n\
         const NAME: &'static str = {public_name:?};\n}}\n",
        model.rust_path(row.full_name())
    )
}

fn row_text(model: &Model, table: &Table, public: &Table) -> String {
    let mut indexes = String::new();
    for (position, index) in table.indexes.iter().enumerate() {
        let value = |field: &KeyField| match field.kind {
            _ if !field.is_list => indexed_value("self", field),
            KeyKind::Text => "item.as_str()".to_owned(),
            KeyKind::Bytes => "item.as_slice()".to_owned(),
            KeyKind::Decimal | KeyKind::Money => "item".to_owned(),
            _ => "*item".to_owned(),
        };
        let call = format!(
            "each({}, {}, onebox_private::packed(&{}));",
            position + 1,
            index.has_unique_entries(),
            tuple(index.fields.iter().map(value))
        );
        let _ = match index.list().map(|at| names::field(&index.fields[at].name)) {
            Some(list) => writeln!(indexes, "for item in &self.{list} {{ {call} }}"),
            None => writeln!(indexes, "{call}"),
        };
    }
    format!(
        "impl onebox_private::Row for {row} {{\n\
         const TABLE: u32 = {id};\n\
         const NAME: &'static str = {name:?};\n\
         const INDEXED: bool = {indexed};\n\
         {infos}{added}{personal_indexes}{lifetime}{codec}{absent_key}\
         fn pack_key(&self, out: &mut ::std::vec::Vec<u8>) {{ onebox_private::pack(&{key}, out); \
         }}\n\
         fn pack_indexes(&self, each: &mut dyn ::core::ops::FnMut(u32, bool, ::std::vec::Vec<u8>)) \
         {{\n{indexes}}}\n}}\n",
        row = model.rust_path(table.row.full_name()),
        id = table.id,
        name = table.public_name,
        indexed = !table.indexes.is_empty(),
        infos = super::service::index_infos(public, model.absent_times_since_version),
        absent_key = absent_key_text(model, table, public),
        added = added_indexes_text(table),
        personal_indexes = personal_indexes_text(table),
        codec = super::codecs::functions_text(model, "row", &table.row),
        lifetime = lifetime_text(model, table),
        key = field_values(&table.key),
    )
}

fn absent_key_text(model: &Model, table: &Table, public: &Table) -> String {
    let mut checks = String::new();
    for (field, public) in table.key.iter().zip(&public.key) {
        if field.kind.is_message() {
            let _ = writeln!(
                checks,
                "if self.{}.is_none() {{ return ::core::option::Option::Some(\
                 onebox_private::AbsentKey {{ field: {:?}, since_version: {} }}); }}",
                names::field(&field.name),
                public.name,
                if field.kind.is_amount() { 1 } else { model.absent_times_since_version }
            );
        }
    }
    if checks.is_empty() {
        return checks;
    }
    let amounts = match table.key.iter().any(|field| field.kind.is_amount()) {
        true => "const HAS_AMOUNT_IN_KEY: bool = true;\n",
        false => "",
    };
    format!(
        "{amounts}fn absent_key(&self) -> ::core::option::Option<onebox_private::AbsentKey> \
         {{\n{checks}::core::option::Option::None\n}}\n"
    )
}

fn lifetime_text(model: &Model, table: &Table) -> String {
    let origin = match (model.filled_in(table), model.source_of(table)) {
        (None, _) if table.replaced_in.is_none() => return String::new(),
        (None, _) => "Empty".to_owned(),
        (Some(version), None) => format!("Rebuilt({version})"),
        (Some(version), Some(source)) => format!(
            "Converted(onebox_private::Source::of::<Self>({version}, {}, &{:?}))",
            source.id,
            equal_indexes(table, source)
        ),
    };
    let conversion = match model.converted_from(table).next().is_some() {
        true => "Some(onebox_private::Conversion::of::<Self>())",
        false => "None",
    };
    format!(
        "const LIFETIME: onebox_private::Lifetime = onebox_private::Lifetime {{ origin: \
         onebox_private::Origin::{origin}, replaced_in: {:?}, conversion: {conversion}, \
         is_dropped: {} }};\n",
        table.replaced_in,
        model.is_dropped(table)
    )
}

fn added_indexes_text(table: &Table) -> String {
    let mut added = String::new();
    for (number, Index { name, since_version, unique, .. }) in added_indexes(table) {
        let unique = if *unique { ".unique()" } else { "" };
        let _ = write!(
            added,
            "onebox_private::AddedIndex::of::<Self>({number}, {name:?}, {since_version}){unique},"
        );
    }
    if added.is_empty() {
        return added;
    }
    format!("const ADDED_INDEXES: &'static [onebox_private::AddedIndex] = &[{added}];\n")
}

fn personal_indexes_text(table: &Table) -> String {
    let numbered = (1..).zip(table.indexes.iter().map(Index::personal_elements));
    let personal: Vec<(u32, u32)> = numbered.filter(|(_, elements)| *elements != 0).collect();
    if personal.is_empty() {
        return String::new();
    }
    format!("const PERSONAL_INDEXES: &'static [(u32, u32)] = &{personal:?};\n")
}

/// Returns the indexes that have a `since_version`, with their numbers.
fn added_indexes(table: &Table) -> impl Iterator<Item = (u32, &Index)> {
    (1..).zip(&table.indexes).filter(|(_, index)| index.since_version > 1)
}

/// A generated method that finds rows by field values.
#[doc(hidden)]
pub struct Lookup<'m> {
    pub name: String,
    pub index: usize,
    pub fields: &'m [KeyField],
    pub unique: bool,
}

/// Returns the lookups of a table: one for each index, and one for each proper prefix of the
/// primary key's and the indexes' fields. Skips a prefix if its name is taken, or if it ends before
/// a list, because it would return a row once for each item.
pub fn lookups<'m>(table: &'m Table) -> Vec<Lookup<'m>> {
    let declared = |(position, index): (usize, &'m Index)| Lookup {
        name: lookup_name(table, index),
        index: position + 1,
        fields: &index.fields,
        unique: index.unique,
    };
    let mut lookups: Vec<Lookup<'m>> = table.indexes.iter().enumerate().map(declared).collect();
    let keys = std::iter::once(&table.key).chain(table.indexes.iter().map(|index| &index.fields));
    for (number, fields) in keys.enumerate() {
        let first = fields.iter().position(|it| it.is_list).map_or(1, |list| list + 1);
        for length in first..fields.len() {
            let prefix = &fields[..length];
            let words: Vec<&str> = prefix.iter().map(|field| field.name.as_str()).collect();
            let name = names::snake(&format!("by_{}", words.join("_")));
            if lookups.iter().all(|lookup| lookup.name != name) {
                lookups.push(Lookup { name, index: number, fields: prefix, unique: false });
            }
        }
    }
    lookups
}

/// Returns a lookup by the range of the last field for each of [`lookups`]. Skips personal fields,
/// which have no order, and names that are taken.
pub fn ranges<'m>(lookups: &[Lookup<'m>]) -> Vec<Lookup<'m>> {
    let ranges = lookups.iter().map(|it| Lookup { name: format!("{}_range", it.name), ..*it });
    let is_free = |range: &Lookup<'_>| lookups.iter().all(|other| other.name != range.name);
    let has_order = |range: &Lookup<'_>| range.fields.last().is_some_and(|it| !it.is_personal);
    ranges.filter(is_free).filter(has_order).collect()
}

/// Returns the name of an index in lower_snake_case. It yields to the functions of every table.
fn lookup_name(table: &Table, index: &Index) -> String {
    let spelled = |index: &Index| names::snake(&names::spellable(&index.name));
    let others = || table.indexes.iter().filter(|other| other.name != index.name);
    let mut name = spelled(index);
    while ["get", "all", "new", "range"].contains(&&name[..])
        || others().any(|it| spelled(it) == name)
    {
        name.insert_str(0, "by_");
    }
    name
}

fn accessor_text(model: &Model, table: &Table) -> String {
    let row = &model.rust_path(table.row.full_name());
    let accessor = model.rust_accessor(table);
    let lookups = lookups(table);
    let key_type = tuple(table.key.iter().map(|field| argument_type(model, field.kind)));
    let key_names: Vec<&str> = table.key.iter().map(|field| field.name.as_str()).collect();
    let mut methods = String::new();
    for lookup in &lookups {
        methods.push_str(&lookup_text(model, row, lookup));
    }
    methods.push_str(&range_text(model, row, "range", 0, &table.key));
    for range in ranges(&lookups) {
        methods.push_str(&range_text(model, row, &range.name, range.index, range.fields));
    }
    for (number, _) in added_indexes(table) {
        let name = &lookups[number as usize - 1].name;
        let _ = writeln!(
            methods,
            "/// Returns true if the index `{name}` contains all rows, and can be read.\n\
             pub fn {name}_is_complete(&self) -> bool {{ self.table.is_complete({number}) }}"
        );
    }
    format!(
        "/// Read access to the table `{name}`.\n\
         pub struct {accessor}<'t> {{ table: onebox_private::Table<'t, {row}> }}\n\
         impl<'t> {accessor}<'t> {{\n\
         /// Creates an accessor that reads through `read`.\n\
         pub fn new(read: &'t dyn onebox_private::Read) -> Self {{ Self {{ table: \
         onebox_private::Table::new(read) }} }}\n\
         /// Returns the row with this primary key ({key_names}), or `None`.\n\
         pub fn get(&self, key: {key_type}) -> ::core::option::Option<{row}> {{ \
         self.table.find(&key) }}\n\
         /// Iterates over all rows, ordered by primary key.\n\
         pub fn all(&self) -> onebox_private::Scan<'t, {row}> {{ self.table.all() }}\n\
         {methods}}}\n",
        name = table.name,
        key_names = key_names.join(", "),
    )
}

fn lookup_text(model: &Model, row: &str, lookup: &Lookup<'_>) -> String {
    let argument = |field: &KeyField| {
        format!("{}: {}", names::field(&field.name), argument_type(model, field.kind))
    };
    let arguments: Vec<String> = lookup.fields.iter().map(argument).collect();
    let values = tuple(lookup.fields.iter().map(|field| names::field(&field.name)));
    let (summary, result, call) = match lookup.unique {
        true => (
            "Returns the row with these field values, or `None`.",
            format!("::core::option::Option<{row}>"),
            "unique",
        ),
        false => (
            "Iterates over the rows with these field values, in index order.",
            format!("onebox_private::Scan<'t, {row}>"),
            "starting_with",
        ),
    };
    format!(
        "/// {summary}\npub fn {name}(&self, {arguments}) -> {result} {{ \
         self.table.{call}({index}, &{values}) }}\n",
        name = names::field(&lookup.name),
        arguments = arguments.join(", "),
        index = lookup.index,
    )
}

/// Generates the method that finds rows by a range of the last field, given values of the others.
fn range_text(model: &Model, row: &str, name: &str, index: usize, fields: &[KeyField]) -> String {
    let (last, others) = fields.split_last().expect("a key has at least one field");
    let mut arguments = String::new();
    let mut prefix = String::new();
    for field in others {
        let mut argument = names::field(&field.name);
        if ["range", "out"].contains(&&argument[..]) {
            argument.push('_');
        }
        let _ = write!(arguments, "{argument}: {}, ", argument_type(model, field.kind));
        let _ = write!(prefix, "onebox_private::pack(&{argument}, out); ");
    }
    let (lifetime, kind) = match last.kind {
        KeyKind::Text => ("<'r>", "&'r str".to_owned()),
        KeyKind::Bytes => ("<'r>", "&'r [u8]".to_owned()),
        // A range of references also has the bounds of the values.
        kind => ("", argument_type(model, kind).trim_start_matches('&').to_owned()),
    };
    format!(
        "/// Iterates over the rows whose `{field}` is in the range, in index order.\n\
         pub fn {name}{lifetime}(&self, {arguments}range: impl ::core::ops::RangeBounds<{kind}>) -> \
         onebox_private::Scan<'t, {row}> {{ self.table.range({index}, &|out| {{ {prefix}}}, &range) \
         }}\n",
        field = last.name,
    )
}

/// Formats several values as a tuple, and a single value without parentheses. Both have the same
/// key encoding.
pub(super) fn tuple(values: impl ExactSizeIterator<Item = String>) -> String {
    let several = values.len() > 1;
    let values = values.collect::<Vec<_>>().join(", ");
    if several { format!("({values})") } else { values }
}

fn field_values(fields: &[KeyField]) -> String {
    tuple(fields.iter().map(|field| field_value("self", field)))
}

/// Returns the expression for a field of the variable `message`, as a part of a key.
fn field_value(message: &str, field: &KeyField) -> String {
    let member = format!("{message}.{}", names::field(&field.name));
    match field.kind {
        KeyKind::Text => format!("{member}.as_str()"),
        KeyKind::Bytes => format!("{member}.as_slice()"),
        KeyKind::U32
        | KeyKind::U64
        | KeyKind::I32
        | KeyKind::I64
        | KeyKind::Bool
        | KeyKind::Enumeration => member,
        KeyKind::Time => format!("{member}.unwrap_or_default()"),
        KeyKind::Decimal | KeyKind::Money => format!("{member}.as_ref()"),
    }
}

/// Like [`field_value`], but an `Option` if the field can be absent.
pub(super) fn indexed_value(message: &str, field: &KeyField) -> String {
    let member = format!("{message}.{}", names::field(&field.name));
    if field.is_optional && field.kind == KeyKind::Text {
        format!("{member}.as_ref().map(|text| text.as_str())")
    } else if field.is_optional && field.kind == KeyKind::Bytes {
        format!("{member}.as_ref().map(|bytes| bytes.as_slice())")
    } else if field.kind == KeyKind::Time {
        member
    } else {
        field_value(message, field)
    }
}

fn argument_type(model: &Model, kind: KeyKind) -> String {
    let name = match kind {
        KeyKind::Decimal => return format!("&{}", model.rust_path("google.type.Decimal")),
        KeyKind::Money => return format!("&{}", model.rust_path("google.type.Money")),
        KeyKind::U32 => "u32",
        KeyKind::U64 => "u64",
        KeyKind::I32 | KeyKind::Enumeration => "i32",
        KeyKind::I64 => "i64",
        KeyKind::Bool => "bool",
        KeyKind::Text => "&str",
        KeyKind::Bytes => "&[u8]",
        KeyKind::Time => "onebox_private::Timestamp",
    };
    name.to_owned()
}
