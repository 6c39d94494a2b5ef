//! Reads the option `sql` of a method.

use onebox_service::{Outcome, Refusal};
use prost_reflect::{DynamicMessage, FieldDescriptor, MessageDescriptor, MethodDescriptor};

use super::pages::{NEXT_PAGE_TOKEN, PAGE_FIELDS};
use super::parameters;
use super::views::with_views;
use crate::columns::Column;
use crate::compile::{Environment, Facts, Parameter, Program, compile};
use crate::engine::check_text;
use crate::engine::row_decoder::Field;
use crate::errors::invalid;
use crate::table::Definition;

pub(super) struct Method {
    pub(super) request: MessageDescriptor,
    /// The fields of the request, ascending by number.
    pub(super) fields: Vec<Field>,
    /// Begins with those fields.
    pub(super) parameters: Vec<Parameter>,
    pub(super) response: MessageDescriptor,
    pub(super) selects: Vec<Select>,
}

/// A statement that fills a part of the response.
pub(super) struct Select {
    /// `None` if its columns are fields of the response itself.
    pub(super) field: Option<FieldDescriptor>,
    text: String,
    pub(super) is_paged: bool,
    pub(super) may_scan: bool,
    /// Those of the translation with all optional filters.
    pub(super) facts: Facts,
}

impl Select {
    /// Translates the statement without the optional filters of the parameters in `absent`.
    pub(super) fn compile(
        &self,
        tables: &[&Definition],
        parameters: &[Parameter],
        absent: &[usize],
    ) -> Outcome<Program> {
        let (parameters, is_paged, check_interrupt) = (Some(parameters), self.is_paged, &|| Ok(()));
        compile(&self.text, &Environment { tables, parameters, absent, is_paged, check_interrupt })
    }

    /// Names the statement in a message.
    pub(super) fn name(&self) -> String {
        self.field.as_ref().map_or("the SQL".to_owned(), |it| format!("the SQL of `{}`", it.name()))
    }

    pub(super) fn located(&self, refusal: Refusal) -> Refusal {
        Refusal { message: format!("{}: {}", self.name(), refusal.message), ..refusal }
    }
}

impl Method {
    /// Returns `None` for a method without the option.
    pub(super) fn of(method: &MethodDescriptor, tables: &[&Definition]) -> Option<Outcome<Method>> {
        let options = method.options();
        let (_, own) = options.extensions().find(|(it, _)| it.full_name() == "onebox.method")?;
        let statements = own.as_message()?.get_field_by_name("sql")?;
        let statements = statements.as_list()?.iter().filter_map(|it| it.as_message());
        let statements = Vec::from_iter(statements);
        (!statements.is_empty()).then(|| Method::read(method, &statements, tables))
    }

    fn read(
        method: &MethodDescriptor,
        statements: &[&DynamicMessage],
        tables: &[&Definition],
    ) -> Outcome<Method> {
        let (request, response) = (method.input(), method.output());
        let mut fields = Vec::from_iter(request.fields());
        fields.sort_by_key(FieldDescriptor::number);
        let parameters = parameters::of(&fields);
        let has_pages = response.get_field_by_name(NEXT_PAGE_TOKEN).is_some()
            && PAGE_FIELDS.iter().all(|name| request.get_field_by_name(name).is_some());
        let (mut views, mut selects) = (Vec::new(), Vec::<Select>::new());
        for statement in statements {
            let member = |name| statement.get_field_by_name(name).expect("the option has it");
            let [select, field, view] =
                ["select", "field", "view"].map(|it| member(it).as_str().map(str::to_owned));
            let [select, field, view] = [select, field, view].map(Option::unwrap_or_default);
            check_text(&select)?;
            if !view.is_empty() {
                if !field.is_empty() {
                    return Err(invalid(format!("the view {view} has a `field`; keep only one")));
                }
                views.push((view, select));
                continue;
            }
            let field = (!field.is_empty()).then(|| find_field(&response, &field)).transpose()?;
            let is_paged = has_pages
                && field.as_ref().is_some_and(FieldDescriptor::is_list)
                && selects.iter().all(|it| !it.is_paged);
            let (text, may_scan) =
                (with_views(&select, &views), member("full_scan").as_bool() == Some(true));
            let select = Select { field, text, is_paged, may_scan, facts: Facts::default() };
            let program =
                select.compile(tables, &parameters, &[]).map_err(|it| select.located(it))?;
            selects.push(Select { facts: program.facts, ..select });
        }
        let fields = fields.into_iter().map(|it| Field::new(Column::of_parameter(it))).collect();
        Ok(Method { request, fields, parameters, response, selects })
    }
}

pub(super) fn find_field(message: &MessageDescriptor, name: &str) -> Outcome<FieldDescriptor> {
    message.get_field_by_name(name).ok_or_else(|| {
        let names = Vec::from_iter(message.fields().map(|it| it.name().to_owned())).join(", ");
        invalid(format!("{} has no field `{name}`; its fields are: {names}", message.name()))
    })
}
