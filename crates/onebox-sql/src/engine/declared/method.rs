//! Reads the option `sql` of a method.

use onebox_service::Outcome;
use prost_reflect::{DynamicMessage, FieldDescriptor, MessageDescriptor, MethodDescriptor};

use super::parameters::{NEXT_PAGE_TOKEN, PAGE_FIELDS, Parameter};
use super::text::{self, Text};
use crate::columns::Column;
use crate::conversion::Domain;
use crate::engine::check_text;
use crate::engine::row_decoder::Field;
use crate::rewrite;
use crate::shapes::{Form, Shape, Shapes};
use crate::sqlite::invalid;

pub(super) struct Method {
    pub(super) request: MessageDescriptor,
    /// The fields of the request, ascending by number.
    pub(super) fields: Vec<Field>,
    pub(super) response: MessageDescriptor,
    pub(super) selects: Vec<Select>,
}

/// A statement that fills a part of the response.
pub(super) struct Select {
    /// `None` if its columns are fields of the response itself.
    pub(super) field: Option<FieldDescriptor>,
    pub(super) text: Text,
    /// The types of the parameters of the text.
    pub(super) shapes: Vec<Shapes>,
    /// onebox adds the `LIMIT` of a page.
    pub(super) is_paged: bool,
    pub(super) may_scan: bool,
    pub(super) hides_comparisons: bool,
    pub(super) has_count: bool,
}

impl Method {
    /// Returns `None` for a method without the option.
    pub(super) fn of(method: &MethodDescriptor) -> Option<Outcome<Method>> {
        let options = method.options();
        let (_, own) = options.extensions().find(|(it, _)| it.full_name() == "onebox.method")?;
        let statements = own.as_message()?.get_field_by_name("sql")?;
        let statements = statements.as_list()?.iter().filter_map(|it| it.as_message());
        let statements = Vec::from_iter(statements);
        (!statements.is_empty()).then(|| Method::read(method, &statements))
    }

    fn read(method: &MethodDescriptor, statements: &[&DynamicMessage]) -> Outcome<Method> {
        let (request, response) = (method.input(), method.output());
        let mut fields = Vec::from_iter(request.fields());
        fields.sort_by_key(FieldDescriptor::number);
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
            let whole = text::with_views(&select, &views);
            let mut text = Text::parse(&whole, &fields)?;
            if is_paged {
                text.add_page([Parameter::PageLimit, Parameter::PageOffset])?;
            }
            selects.push(Select {
                field,
                hides_comparisons: rewrite::hides_comparisons(&text.variant(0)),
                shapes: text.parameters.iter().map(|it| shapes_of(*it, &fields)).collect(),
                has_count: text.has_clause("count"),
                text,
                is_paged,
                may_scan: member("full_scan").as_bool() == Some(true),
            });
        }
        let fields = fields.into_iter().map(|it| Field::new(Column::of_parameter(it))).collect();
        Ok(Method { request, fields, response, selects })
    }
}

/// A time, an amount or a list compares like a column of its type. Other values need no conversion.
fn shapes_of(parameter: Parameter, fields: &[FieldDescriptor]) -> Shapes {
    match parameter {
        Parameter::Field(at)
            if fields[at].is_list() || fields[at].kind().as_message().is_some() =>
        {
            Shapes::from(Shape::of_column(&Column::of_parameter(fields[at].clone()))).computed()
        }
        Parameter::Now => Shape::Scalar(Domain::Time, Form::Sortable).into(),
        Parameter::Field(_) | Parameter::Caller | Parameter::PageLimit | Parameter::PageOffset => {
            Shape::Other.into()
        }
    }
}

pub(super) fn find_field(message: &MessageDescriptor, name: &str) -> Outcome<FieldDescriptor> {
    message.get_field_by_name(name).ok_or_else(|| {
        let names = Vec::from_iter(message.fields().map(|it| it.name().to_owned())).join(", ");
        invalid(format!("{} has no field `{name}`; its fields are: {names}", message.name()))
    })
}
