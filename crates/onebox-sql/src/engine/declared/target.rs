//! Maps the columns of a statement to the fields of a response.
//!
//! Invariant: each column has a field, and each field of an item has a column. A surplus column
//! could be a value that the author believes to return.

use onebox_service::{Code, Outcome, Refusal};
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor};

use super::fields::{convert, misfit};
use super::method::find_field;
use crate::errors::invalid;
use crate::table::TypedColumn;
use crate::types::Type;
use crate::value::Value;

type Reflected = prost_reflect::Value;

pub(super) struct Target {
    /// The field that receives the rows, or `None` for the response itself.
    field: Option<FieldDescriptor>,
    /// The type of a row, or `None` if its only column is the value.
    item: Option<MessageDescriptor>,
    /// For each column, the fields that lead from the item to its value.
    paths: Vec<Vec<FieldDescriptor>>,
    /// For each column, its type and that of its field.
    kinds: Vec<(Type, Type)>,
}

/// The rows of one execution.
pub(super) struct Rows<'t> {
    target: &'t Target,
    items: Vec<Reflected>,
    items_max: usize,
    pub(super) has_more: bool,
}

impl Target {
    pub(super) fn new(
        response: &MessageDescriptor,
        field: Option<&FieldDescriptor>,
        columns: &[TypedColumn],
    ) -> Outcome<Target> {
        if let Some(map) = field.filter(|it| it.is_map()) {
            let advice = "select it as a column, with json_group_object";
            return Err(invalid(format!("`{}` is a map; {advice}", map.name())));
        }
        let item = match field.map(FieldDescriptor::kind) {
            None => Some(response.clone()),
            Some(Kind::Message(item)) if !item.package_name().starts_with("google.") => Some(item),
            Some(_) => None,
        };
        let paths = match (&item, field, columns) {
            (Some(item), ..) => Outcome::from_iter(columns.iter().map(|it| path_of(item, it)))?,
            (None, Some(_), [_]) => Vec::new(),
            (None, ..) => return Err(invalid("the field has single values; select one column")),
        };
        let mut target = Target { field: field.cloned(), item, paths, kinds: Vec::new() };
        let kinds = columns.iter().zip(target.fields()).map(|(column, field)| {
            let kind = if target.item.is_some() {
                Type::of_field(field)
            } else {
                Type::of_kind(&field.kind())
            };
            (column.kind.clone(), kind)
        });
        target.kinds = kinds.collect();
        if let Some(item) = target.item.as_ref().filter(|_| field.is_some()) {
            check_filled(item, &Vec::from_iter(target.paths.iter().map(Vec::as_slice)), "")?;
        }
        Ok(target)
    }

    /// Returns the paths from the response to the values that the statement sets.
    pub(super) fn filled(&self) -> Vec<&[FieldDescriptor]> {
        match &self.field {
            Some(field) => vec![std::slice::from_ref(field)],
            None => self.paths.iter().map(Vec::as_slice).collect(),
        }
    }

    /// Returns the field that receives each column.
    fn fields(&self) -> impl Iterator<Item = &FieldDescriptor> {
        let only = self.field.as_ref().filter(|_| self.item.is_none());
        self.paths.iter().filter_map(|path| path.last()).chain(only)
    }

    /// Fails for a column whose type does not fit its field. A feature can return the result, so the
    /// log would keep a personal value in clear if its field had no mark.
    pub(super) fn check(&self, columns: &[TypedColumn]) -> Outcome<()> {
        let name = |it: &FieldDescriptor| {
            format!("the field `{}` of {}", it.name(), it.parent_message().name())
        };
        for ((column, field), (from, to)) in columns.iter().zip(self.fields()).zip(&self.kinds) {
            let problem = match (column.personal.find_unmarked(field), misfit(from, to, 0)) {
                (Some(field), _) => format!("is personal; mark {} as personal, too", name(&field)),
                (None, Some(reason)) => format!("does not fit {}: {reason}", name(field)),
                (None, None) => continue,
            };
            return Err(invalid(format!("column `{}` {problem}", column.name)));
        }
        Ok(())
    }

    fn convert(
        &self,
        column: usize,
        field: &FieldDescriptor,
        value: Value<'_>,
    ) -> Outcome<Reflected> {
        let (from, to) = &self.kinds[column];
        // The value may be personal.
        convert(field, value, (from, to)).ok_or_else(|| {
            let message = format!(
                "the statement has a value that does not fit the field `{}` of {}; check its range",
                field.name(),
                field.parent_message().name()
            );
            Refusal::platform(Code::Internal, message)
        })
    }

    pub(super) fn begin(&self, items_max: usize) -> Rows<'_> {
        Rows { target: self, items: Vec::new(), items_max, has_more: false }
    }
}

impl Rows<'_> {
    /// Returns false at the end of a page.
    pub(super) fn add(&mut self, row: &[Value<'_>]) -> Outcome<bool> {
        let Target { field, item, paths, .. } = self.target;
        if self.items.len() == self.items_max {
            self.has_more = true;
            return Ok(false);
        }
        if !self.items.is_empty() && !field.as_ref().is_some_and(FieldDescriptor::is_list) {
            let message = "a statement of the method has several rows for one value; add LIMIT 1";
            return Err(Refusal::platform(Code::Internal, message));
        }
        self.items.push(match (item, field) {
            (Some(item), _) => {
                let mut message = DynamicMessage::new(item.clone());
                for (at, path) in paths.iter().enumerate().filter(|it| row[it.0] != Value::Null) {
                    let last = path.last().expect("a column has a field");
                    set(&mut message, path, self.target.convert(at, last, row[at])?);
                }
                Reflected::Message(message)
            }
            (None, Some(field)) if row[0] != Value::Null => {
                self.target.convert(0, field, row[0])?
            }
            // An empty list stands for NULL, which leaves a field unset, and is no item.
            (None, _) => Reflected::List(Vec::new()),
        });
        Ok(true)
    }

    /// Moves the rows into the response.
    pub(super) fn finish(mut self, response: &mut DynamicMessage) -> Outcome<()> {
        let field = self.target.field.as_ref();
        let is_required = field.is_none_or(|it| !it.is_list() && it.containing_oneof().is_none());
        if self.items.is_empty() && is_required {
            let name = field.map_or("row".into(), |it| it.name().replace('_', " "));
            return Err(Refusal::platform(Code::NotFound, format!("there is no such {name}")));
        }
        self.items.retain(|item| item.as_list().is_none());
        match field {
            Some(list) if list.is_list() => response.set_field(list, Reflected::List(self.items)),
            Some(field) => self.items.into_iter().for_each(|it| response.set_field(field, it)),
            None => self.items.into_iter().for_each(|row| merge(row, response)),
        }
        Ok(())
    }
}

/// A nested message stays absent if all its columns are NULL, as after a `LEFT JOIN`.
fn set(message: &mut DynamicMessage, path: &[FieldDescriptor], value: Reflected) {
    match path {
        [] => {}
        [field] => message.set_field(field, value),
        [field, rest @ ..] => {
            let inner = message.get_field_mut(field).as_message_mut();
            set(inner.expect("a path leads through messages"), rest, value);
        }
    }
}

fn merge(part: Reflected, whole: &mut DynamicMessage) {
    let Reflected::Message(mut part) = part else { return };
    for (field, value) in part.take_fields() {
        match whole.has_field(&field).then(|| whole.get_field_mut(&field).as_message_mut()) {
            Some(Some(inner)) => merge(value, inner),
            Some(None) | None => whole.set_field(&field, value),
        }
    }
}

/// Resolves the name of a column, like `author.name`.
fn path_of(item: &MessageDescriptor, column: &TypedColumn) -> Outcome<Vec<FieldDescriptor>> {
    let (mut path, mut parent) = (Vec::new(), Some(item.clone()));
    let misnamed = |why: &str| invalid(format!("column `{}`: {why}", column.name));
    for name in column.name.split('.') {
        let message = parent.ok_or_else(|| misnamed("a dot must follow a single message"))?;
        let field = find_field(&message, name)
            .map_err(|it| misnamed(&format!("{}; name the column with AS", it.message)))?;
        parent = field.kind().as_message().filter(|_| !field.is_list() && !field.is_map()).cloned();
        path.push(field);
    }
    Ok(path)
}

/// Checks that each field of a message has exactly one of these paths.
pub(super) fn check_filled(
    message: &MessageDescriptor,
    paths: &[&[FieldDescriptor]],
    prefix: &str,
) -> Outcome<()> {
    for field in message.fields() {
        let own = Vec::from_iter(paths.iter().filter(|it| it[0] == field).map(|it| &it[1..]));
        let name = format!("{prefix}{}", field.name());
        match (&own[..], field.kind()) {
            ([], _) => {
                let advice = "select it, or NULL, with that name";
                return Err(invalid(format!("no column sets the field `{name}`; {advice}")));
            }
            ([[]], _) => {}
            (_, Kind::Message(inner)) if own.iter().all(|it| !it.is_empty()) => {
                check_filled(&inner, &own, &format!("{name}."))?;
            }
            _ => return Err(invalid(format!("two columns set the field `{name}`; remove one"))),
        }
    }
    Ok(())
}
