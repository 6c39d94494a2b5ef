//! Runs the methods with the option `get` or `list`, which have no code.

use onebox_schema::model::{self, Model};
use onebox_service::keyspace::Direction;
use onebox_service::{Code, Outcome, Reader, Refusal, untyped};

use super::method::Method;
use super::table::Table;
use crate::message::shape::{ShapeRef, Shapes};
use crate::message::{Message, Value};

pub(crate) struct Declared {
    /// A position in the tables of the schema.
    pub(crate) table: usize,
    index: u32,
    /// `None` for a `get`.
    direction: Option<Direction>,
    /// The names of fields.
    selected: Vec<String>,
    /// Those of them that a request must set.
    required: Vec<String>,
    owner: Option<String>,
    hidden: Vec<String>,
    item: ShapeRef,
    /// `None` if the response is the item.
    item_field: Option<String>,
}

impl Declared {
    pub(super) fn of(
        model: &Model,
        method: &model::Method,
        shapes: &mut Shapes,
    ) -> Option<Declared> {
        let declared = model::declared::read(model, method).expect("the model is valid")?;
        let direction =
            if declared.options.descending { Direction::Backward } else { Direction::Forward };
        Some(Declared {
            table: model.tables.iter().position(|table| table.id == declared.table.id)?,
            index: declared.index as u32,
            direction: declared.is_list.then_some(direction),
            selected: declared.selected.iter().map(|field| field.name.clone()).collect(),
            required: declared.required.iter().map(|field| field.name().to_owned()).collect(),
            owner: Some(declared.options.owner).filter(|name| !name.is_empty()),
            hidden: declared.options.hidden,
            item: shapes.of(&declared.item),
            item_field: declared.item_field.map(|field| field.name().to_owned()),
        })
    }

    /// Returns the response.
    pub(crate) fn run(
        &self,
        (method, table): (&Method, &'static Table),
        reader: &Reader<'_>,
        request: &[Value],
    ) -> Outcome<Message> {
        let (shape, name) = (table.layout.row, table.info.name);
        let caller = self.owner.as_ref().map(|_| onebox::private::owner(reader)).transpose()?;
        let caller = Value::Text(caller.unwrap_or_default().to_owned());
        for position in self.required.iter().map(|name| method.request.position(name)) {
            let value = Some(&request[position]).filter(|it| !matches!(it, Value::Absent));
            onebox::private::require_filter(&method.request.fields[position].public_name, value)?;
        }
        if !untyped::is_complete(reader, table.info, self.index) {
            let message = format!("an index of table {name} is still being filled; retry later");
            return Err(Refusal::platform(Code::Unavailable, message));
        }
        let (argument, mut key) =
            (|name: &str| &request[method.request.position(name)], Vec::new());
        for name in &self.selected {
            let value = if Some(name) == self.owner.as_ref() { &caller } else { argument(name) };
            let field = &shape.fields[shape.position(name)];
            value.pack_or_null(field, &mut key);
        }
        let item = |mut row: Message| {
            for name in &self.hidden {
                row[shape.position(name)] = Value::Absent;
            }
            Vec::from_iter(
                self.item
                    .fields
                    .iter()
                    .map(|it| std::mem::take(&mut row[shape.position(&it.name)])),
            )
        };
        let mut response = method.response.empty();
        let items = if let Some(direction) = self.direction {
            let scan = untyped::Scan::new(reader, (table, self.index), &key, &.., direction);
            let page = scan.page(
                reader,
                argument("page_size").integer() as i64,
                argument("page_token").text(),
            )?;
            response[method.response.position("next_page_token")] =
                Value::Text(page.next_page_token);
            Value::List(
                page.rows.iter().map(|row| Value::Message(item(table.decode(row)))).collect(),
            )
        } else {
            let is_own = |row: &Message| {
                self.owner.iter().all(|it| row[shape.position(it)].text() == caller.text())
            };
            let row =
                untyped::get(reader, table.info, self.index, &key).map(|it| table.decode(&it));
            let missing = || Refusal::platform(Code::NotFound, format!("{name} has no such row"));
            Value::Message(item(row.filter(is_own).ok_or_else(missing)?))
        };
        let Some(field) = &self.item_field else { return Ok(items.fields().to_vec()) };
        response[method.response.position(field)] = items;
        Ok(response)
    }
}
