//! The fields and keys of a table, as the plan of a change compares them in both languages.

/// A table, with its public names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableOutline {
    /// The id in stored keys.
    pub id: u32,
    /// The name in SQL.
    pub name: &'static str,
    /// The fields of a row.
    pub fields: Vec<FieldOutline>,
    /// The primary key, and then each index.
    pub keys: Vec<KeyOutline>,
}

/// A field of a row.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FieldOutline {
    /// The number in the encoding.
    pub number: u32,
    /// The name in SQL.
    pub name: String,
    /// For example `optional uint32`.
    pub type_name: String,
    /// True if a row can lack the field.
    pub has_presence: bool,
    /// True for the mark `personal`.
    pub is_personal: bool,
    /// The option `backfill`.
    pub backfill: Option<String>,
}

/// A primary key or an index.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeyOutline {
    /// The numbers of the fields.
    pub fields: Vec<u32>,
    /// True if no two stored rows have the same values.
    pub is_unique: bool,
}

impl TableOutline {
    /// Returns the field with a number.
    pub fn field(&self, number: u32) -> Option<&FieldOutline> {
        self.fields.iter().find(|field| field.number == number)
    }

    /// Returns the fields whose numbers another table lacks.
    pub fn fields_beyond<'t>(&'t self, other: &'t Self) -> impl Iterator<Item = &'t FieldOutline> {
        self.fields.iter().filter(|field| other.field(field.number).is_none())
    }

    /// Returns the unique keys whose uniqueness follows from none of another table.
    pub fn unique_keys_beyond<'t>(
        &'t self,
        other: &'t Self,
    ) -> impl Iterator<Item = &'t KeyOutline> {
        self.keys.iter().filter(|key| {
            let implies = |it: &KeyOutline| {
                it.is_unique && it.fields.iter().all(|it| key.fields.contains(it))
            };
            key.is_unique && !other.keys.iter().any(implies)
        })
    }

    /// Returns the names of the fields in a key, like `shelf, id`.
    pub fn names(&self, key: &KeyOutline) -> String {
        let fields = key.fields.iter().filter_map(|number| self.field(*number));
        Vec::from_iter(fields.map(|field| &field.name[..])).join(", ")
    }
}
