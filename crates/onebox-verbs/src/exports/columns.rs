//! The columns of a table in a mirror or an export.
//!
//! They are those of [`Layout`], except that a `Decimal` is a number, and a `Money` is a number
//! with a second column for its currency. A malformed number is NULL.

use onebox_service::decimal;
use onebox_service::money::{self, Money};
use onebox_service::service::TableInfo;
use onebox_sql::columns::{Cell, ColumnType, Layout, free_name};
use prost_reflect::{DescriptorPool, FieldDescriptor};
use serde_json::Value;

/// The code for no currency in ISO 4217.
const NO_CURRENCY: &str = "XXX";

/// The type of an exported column.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ExportedType {
    Basic(ColumnType),
    /// An exact number. Its cell is a text without an exponent, such as `-12.50`.
    Decimal,
}

/// A column of an exported table.
pub(crate) struct ExportedColumn {
    pub(crate) field: FieldDescriptor,
    pub(crate) name: String,
    pub(crate) kind: ExportedType,
    pub(crate) part: FieldPart,
}

/// The part of its field that a column has.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FieldPart {
    Whole,
    Decimal,
    Amount,
    Currency,
}

/// The columns of an exported table.
pub(crate) struct ExportedTable {
    pub(crate) layout: Layout,
    pub(crate) columns: Vec<ExportedColumn>,
}

impl ExportedType {
    /// Returns the declared type in SQLite, whose `NUMERIC` would round a decimal to a float.
    #[cfg(feature = "sqlite")]
    pub(crate) fn sqlite_name(self) -> &'static str {
        match self {
            ExportedType::Basic(kind) => onebox_sql::columns::type_name(kind),
            ExportedType::Decimal => "TEXT",
        }
    }
}

impl ExportedTable {
    pub(crate) fn new(pool: &DescriptorPool, info: &'static TableInfo) -> ExportedTable {
        let layout = Layout::new(pool, info);
        let mut taken = Vec::from_iter(layout.columns.iter().map(|it| it.name.clone()));
        let mut columns = Vec::new();
        for column in &layout.columns {
            let field = &column.field;
            let mut add = |name, kind, part| {
                columns.push(ExportedColumn { field: field.clone(), name, kind, part });
            };
            let name = column.name.clone();
            let is_object = column.kind == ColumnType::Json && !field.is_list();
            match field.kind().as_message().filter(|_| is_object).map(|it| it.full_name()) {
                Some(decimal::NAME) => add(name, ExportedType::Decimal, FieldPart::Decimal),
                Some(money::NAME) => {
                    let currency = format!("{name}_currency");
                    let currency = free_name(&currency, field.number(), &mut taken);
                    add(name, ExportedType::Decimal, FieldPart::Amount);
                    add(currency, ExportedType::Basic(ColumnType::Text), FieldPart::Currency);
                }
                _ => add(name, ExportedType::Basic(column.kind), FieldPart::Whole),
            }
        }
        ExportedTable { layout, columns }
    }

    /// Returns the columns of the primary key, in its order.
    pub(crate) fn key(&self) -> impl Iterator<Item = &ExportedColumn> {
        self.layout.key().filter_map(|key| self.columns.iter().find(|it| it.name == key.name))
    }

    /// Converts the result of [`Layout::cells`].
    pub(crate) fn convert(&self, fields: Vec<Cell>) -> Vec<Cell> {
        let mut fields = fields.into_iter().peekable();
        let cell = |column: &ExportedColumn| match column.part {
            FieldPart::Whole => fields.next(),
            FieldPart::Decimal => decimal_cell(object(&fields.next()?)?),
            // The next column has the currency of the same field.
            FieldPart::Amount => amount_cell(object(fields.peek()?)?),
            FieldPart::Currency => {
                Some(Cell::Text(object(&fields.next()?)?["currencyCode"].as_str()?.to_owned()))
            }
        };
        self.columns.iter().map(cell).map(|cell| cell.unwrap_or(Cell::Null)).collect()
    }
}

fn object(cell: &Cell) -> Option<&Value> {
    if let Cell::Json(object) = cell { Some(object) } else { None }
}

fn decimal_cell(object: &Value) -> Option<Cell> {
    decimal::write(&decimal::parse(object["value"].as_str()?).ok()?).ok().map(Cell::Text)
}

fn amount_cell(object: &Value) -> Option<Cell> {
    let money = Money {
        // A stored amount stays visible beside a malformed currency.
        currency_code: NO_CURRENCY.to_owned(),
        units: object["units"].as_str()?.parse().ok()?,
        nanos: object["nanos"].as_i64()?.try_into().ok()?,
    };
    decimal::write(&money.amount().ok()?).ok().map(Cell::Text)
}
