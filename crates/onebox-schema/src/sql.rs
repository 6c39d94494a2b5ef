//! Checks the methods with the option `sql`, with the engine that will run them.
//!
//! Only a build calls this check. A node must load a stored bundle even if a later SQLite would warn.

use crate::declaration::Declaration;
use crate::model::{Method, Model};
use crate::{SchemaError, SchemaErrors, options};

/// Returns the warnings. `public` has the public names, and `descriptors` are its own.
pub(crate) fn check(public: &Model, descriptors: &[u8]) -> Result<Vec<SchemaError>, SchemaErrors> {
    let methods = Vec::from_iter(public.methods.iter().filter(|method| method.is_sql()));
    if methods.is_empty() { Ok(Vec::new()) } else { check_methods(public, descriptors, &methods) }
}

fn located(method: &Method, text: &str) -> SchemaError {
    let name = method.descriptor.name();
    method.descriptor.option_error(options::METHOD, format!("method {name}: {text}"))
}

#[cfg(not(feature = "sql"))]
fn check_methods(
    _: &Model,
    _: &[u8],
    methods: &[&Method],
) -> Result<Vec<SchemaError>, SchemaErrors> {
    let advice = "the build must check its SQL; in Cargo.toml, add `features = [\"sql\"]` to the \
                  build dependency onebox-schema";
    Err(located(methods[0], advice).into())
}

#[cfg(feature = "sql")]
fn check_methods(
    public: &Model,
    descriptors: &[u8],
    methods: &[&Method],
) -> Result<Vec<SchemaError>, SchemaErrors> {
    // Until its migration ends, a table serves only some tenants.
    let (migrating, tables): (Vec<_>, Vec<_>) = (public.tables.iter())
        .partition(|table| table.replaced_in.is_some() || public.filled_in(table).is_some());
    let tables = Vec::from_iter(tables.into_iter().map(table_info)).leak();
    let queries = onebox_sql::DeclaredQueries::new(tables, descriptors, public.service.full_name());
    let (mut warnings, mut errors) = (Vec::new(), Vec::new());
    for method in methods {
        match queries.check(method.descriptor.name()) {
            Ok(texts) => warnings.extend(texts.iter().map(|text| located(method, text))),
            Err(refusal) => {
                let is_missing = |name| {
                    refusal
                        .message
                        .split(';')
                        .next()
                        .is_some_and(|it| it.ends_with(&format!("no such table: {name}")))
                };
                let advice = migrating.iter().find(|it| is_missing(&it.name)).map(|it| {
                    format!(
                        "`{}` is part of a migration; until oldest_version is raised, write a query \
                         that chooses its table by `reader.version()`",
                        it.name
                    )
                });
                errors.push(located(method, advice.as_ref().unwrap_or(&refusal.message)));
            }
        }
    }
    if errors.is_empty() { Ok(warnings) } else { Err(SchemaErrors::new(errors)) }
}

/// Describes a table as it is once all its indexes are complete.
#[cfg(feature = "sql")]
fn table_info(table: &crate::model::Table) -> onebox_service::TableInfo {
    use onebox_service::table::Absence;
    use onebox_service::{FieldInfo, IndexInfo, Lifetime, TableInfo};

    let leak = |text: &str| &*text.to_owned().leak();
    let fields = |fields: &[crate::model::KeyField]| {
        &*Vec::from_iter(fields.iter().map(|it| FieldInfo { name: leak(&it.name) })).leak()
    };
    let indexes = table.indexes.iter().map(|index| IndexInfo {
        name: leak(&index.name),
        fields: fields(&index.fields),
        unique: index.has_unique_entries(),
        personal: index.personal_elements(),
        absence: if index.can_be_absent() { Absence::Null } else { Absence::Never },
        list: index.list(),
    });
    TableInfo {
        id: table.id,
        name: leak(&table.name),
        row: leak(table.row.full_name()),
        key: fields(&table.key),
        indexes: Vec::from_iter(indexes).leak(),
        added_indexes: &[],
        lifetime: Lifetime::UNLIMITED,
        is_canvas: table.is_canvas,
    }
}
