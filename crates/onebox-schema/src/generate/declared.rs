//! Generates the queries of the methods with the option `get`, `list` or `sql`.

use super::tables::{indexed_value, tuple};
use crate::model::declared::{self, Declared};
use crate::model::{Model, names};
use crate::public_names::PublicName;

pub(crate) fn text(model: &Model) -> String {
    let queries = model.methods.iter().filter_map(|method| {
        let declared = declared::read(model, method).expect("the model is valid")?;
        let owner = match declared.options.owner.is_empty() {
            true => "",
            false => "let owner = onebox_private::owner(reader)?;\n",
        };
        let item = item_text(model, &declared);
        let body = if declared.is_list { list_text(&declared, &item) } else { get_text(&declared, &item) };
        Some(format!(
            "impl onebox_private::Query for {name} {{\n\
             fn run(reader: &onebox_private::Reader<'_>, request: Self::Request) -> \
             onebox_private::Outcome<Self::Response> {{\n\
             {owner}{required}let table = onebox_private::Table::<{row}>::new(reader);\n{check}{body}\n}}\n\
             fn specs() -> ::std::vec::Vec<onebox_private::Spec> {{ ::std::vec::Vec::new() }}\n}}\n",
            name = model.rust_path(method.descriptor.full_name()),
            row = model.rust_path(declared.table.row.full_name()),
            required = required_text(&declared),
            check = index_check_text(&declared),
        ))
    });
    String::from_iter(queries) + &sql_text(model)
}

fn sql_text(model: &Model) -> String {
    let methods = model.methods.iter().filter(|method| method.is_sql()).map(|method| {
        format!(
            "impl {name} {{\n\
             /// Runs the SQL of this method within a feature or a query.\n\
             pub fn select(access: &impl onebox_private::RequestAccess, request: &{request}) -> \
             onebox_private::Outcome<{response}> {{ \
             onebox_private::run_sql::<Self>(&ONEBOX_SQL, access, request) }}\n}}\n\
             impl onebox_private::Query for {name} {{\n\
             fn run(reader: &onebox_private::Reader<'_>, request: Self::Request) -> \
             onebox_private::Outcome<Self::Response> {{ Self::select(reader, &request) }}\n\
             fn specs() -> ::std::vec::Vec<onebox_private::Spec> {{ \
             <Self as onebox_private::SqlQuery>::specs() }}\n}}\n",
            name = model.rust_path(method.descriptor.full_name()),
            request = model.rust_path(method.descriptor.input().full_name()),
            response = model.rust_path(method.descriptor.output().full_name()),
        )
    });
    match String::from_iter(methods) {
        methods if methods.is_empty() => methods,
        methods => format!(
            "{methods}static ONEBOX_SQL: ::std::sync::LazyLock<onebox_private::DeclaredQueries> = \
             ::std::sync::LazyLock::new(|| onebox_private::DeclaredQueries::new(SCHEMA.tables, \
             SCHEMA.descriptors, SCHEMA.service));\n"
        ),
    }
}

fn required_text(declared: &Declared<'_>) -> String {
    String::from_iter(declared.required.iter().map(|field| {
        let (name, public) = (names::field(field.name()), field.public_name());
        format!("onebox_private::require_filter({public:?}, request.{name}.as_ref())?;\n")
    }))
}

/// Refuses requests until an added index is complete. A read before its version would panic.
fn index_check_text(Declared { table, index, .. }: &Declared<'_>) -> String {
    let secondary = index.checked_sub(1).map(|position| &table.indexes[position]);
    let Some(added) = secondary.filter(|it| it.since_version > 1) else { return String::new() };
    let message = format!(
        "index {} of table {} is not complete; retry after the activation of version {} has \
         filled it",
        added.name, table.public_name, added.since_version
    );
    format!(
        "if !table.is_complete({index}) {{ return ::core::result::Result::Err(\
         onebox_private::Refusal::platform(onebox_private::Code::Unavailable, {message:?})); }}\n"
    )
}

fn get_text(declared: &Declared<'_>, item: &str) -> String {
    let lookup = match declared.index {
        0 => format!("get(&{})", key_text(declared)),
        index => format!("unique({index}, &{})", key_text(declared)),
    };
    let filter = match &declared.options.owner[..] {
        "" => String::new(),
        owner => format!(".filter(|row| row.{} == owner)", names::field(owner)),
    };
    let response = match &declared.item_field {
        Some(field) => {
            format!("Self::Response {{ {}: {item}.into() }}", names::field(field.name()))
        }
        None => item.to_owned(),
    };
    format!("onebox_private::found(table.{lookup}{filter}).map(|row| {response})")
}

fn list_text(declared: &Declared<'_>, item: &str) -> String {
    let scan = match declared.selected {
        [] => format!("starting_with({}, &())", declared.index),
        _ => format!("starting_with({}, &{})", declared.index, key_text(declared)),
    };
    format!(
        "table.{scan}{order}.page(request.page_size, &request.page_token).map(|page| \
         Self::Response {{ {items}: page.rows.into_iter().map(|row| {item}).collect(), \
         next_page_token: page.next_page_token.into() }})",
        order = if declared.options.descending { ".rev()" } else { "" },
        items = names::field(declared.item_field.as_ref().expect("a list has items").name()),
    )
}

fn key_text(declared: &Declared<'_>) -> String {
    tuple(declared.selected.iter().map(|field| match field.name == declared.options.owner {
        true => "owner".to_owned(),
        false => indexed_value("request", field),
    }))
}

/// Returns the expression that converts `row` to an item.
fn item_text(model: &Model, Declared { item, table, options, .. }: &Declared<'_>) -> String {
    if !options.hidden.is_empty() {
        let unset = options.hidden.iter().map(|name| {
            format!("row.{} = ::core::default::Default::default(); ", names::field(name))
        });
        return format!("{{ let mut row = row; {}row }}", String::from_iter(unset));
    }
    if *item == table.row {
        return "row".to_owned();
    }
    let fields = item.fields().map(|field| format!("{0}: row.{0}, ", names::field(field.name())));
    format!("{} {{ {}}}", model.rust_path(item.full_name()), String::from_iter(fields))
}
