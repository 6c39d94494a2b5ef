//! Checks an expression in CEL against the schema, and prepares it. The library has no type checker.
//!
//! Invariant: a prepared expression reads only the listed fields, and compiles no pattern.

use cel::IdedExpr;
use cel::common::ast::{CallExpr, EntryExpr, Expr, LiteralValue, SelectExpr, operators};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use regex_lite::Regex;

/// The functions that replace `has` and `matches`. No expression can have these names.
pub(super) const HAS: &str = "#has";
pub(super) const MATCHES: &str = "#matches";

pub(super) type Problem = Box<dyn std::error::Error>;

/// The part of a value's type that the check needs.
#[derive(Clone)]
pub(super) enum Type {
    Message(MessageDescriptor),
    List(Box<Type>),
    Map(Box<Type>),
    Enum,
    Text,
    Other,
}

impl Type {
    pub(super) fn of(field: &FieldDescriptor) -> Type {
        let item = match field.kind() {
            Kind::Message(entry) if field.is_map() => {
                return Type::Map(Box::new(Type::of(&entry.map_entry_value_field())));
            }
            Kind::Message(it) if !super::expression_values::is_plain(&it) => Type::Message(it),
            Kind::Enum(_) => Type::Enum,
            Kind::String => Type::Text,
            _ => Type::Other,
        };
        if field.is_list() { Type::List(Box::new(item)) } else { item }
    }

    fn has_message(&self) -> bool {
        match self {
            Type::Message(_) => true,
            Type::List(item) | Type::Map(item) => item.has_message(),
            Type::Enum | Type::Text | Type::Other => false,
        }
    }
}

pub(super) struct Preparation<'p> {
    /// The message with the rule, in whose package the names of enums begin.
    owner: &'p MessageDescriptor,
    variables: Vec<(String, Type)>,
    pub(super) fields: Vec<FieldDescriptor>,
    pub(super) patterns: Vec<Regex>,
    /// The number of selections of a message, which bounds the depth that the expression reads.
    pub(super) depth: usize,
    pub(super) depends_on_time: bool,
}

impl Preparation<'_> {
    pub(super) fn new(owner: &MessageDescriptor, this: Type) -> Preparation<'_> {
        let (variables, fields, patterns) =
            (vec![("this".to_owned(), this)], Vec::new(), Vec::new());
        Preparation { owner, variables, fields, patterns, depth: 0, depends_on_time: false }
    }

    /// Returns the type of an expression.
    pub(super) fn prepare(&mut self, code: &mut IdedExpr) -> Result<Type, Problem> {
        if let Some(number) = self.enum_constant(&code.expr) {
            code.expr = Expr::Literal(LiteralValue::Int(i64::from(number).into()));
            return Ok(Type::Enum);
        }
        match &mut code.expr {
            Expr::Ident(name) => self.variable(name),
            Expr::Select(select) => {
                let selected = self.select(select)?;
                if !select.test {
                    return Ok(selected);
                }
                // A message is a map with its absent fields, so the library's `has` would be true.
                let name = Expr::Literal(LiteralValue::String(select.field.clone().into()));
                let args = vec![(*select.operand).clone(), IdedExpr { id: code.id, expr: name }];
                code.expr = Expr::Call(CallExpr { func_name: HAS.to_owned(), target: None, args });
                Ok(Type::Other)
            }
            Expr::Call(call) => self.call(call),
            Expr::Comprehension(it) => {
                let item = match self.prepare(&mut it.iter_range)? {
                    Type::List(item) if it.iter_var2.is_none() => *item,
                    _ => Type::Other,
                };
                let outer = self.variables.len();
                self.variables
                    .extend([(it.iter_var.clone(), item), (it.accu_var.clone(), Type::Other)]);
                self.variables.extend(it.iter_var2.clone().map(|name| (name, Type::Other)));
                self.prepare(&mut it.loop_cond)?;
                let result = self.prepare(&mut it.loop_step)?;
                self.prepare(&mut it.result)?;
                self.variables.truncate(outer);
                Ok(result)
            }
            Expr::List(list) => Ok(Type::List(Box::new(self.widest(&mut list.elements)?))),
            Expr::Map(map) => {
                let mut value = Type::Other;
                for entry in &mut map.entries {
                    if let EntryExpr::MapEntry(entry) = &mut entry.expr {
                        value = self.widest([&mut entry.key, &mut entry.value])?;
                    }
                }
                Ok(Type::Map(Box::new(value)))
            }
            Expr::Literal(LiteralValue::String(_)) => Ok(Type::Text),
            Expr::Literal(_) | Expr::Unspecified => Ok(Type::Other),
            Expr::Struct(_) => Err("it cannot create a message; compare single fields".into()),
        }
    }

    fn variable(&mut self, name: &str) -> Result<Type, Problem> {
        let found = self.variables.iter().rev().find(|(known, _)| known == name);
        self.depends_on_time |= found.is_none() && name == "now";
        let found = found.map(|(_, it)| it.clone()).or((name == "now").then_some(Type::Other));
        Ok(found.ok_or_else(|| format!("{name} is no variable"))?)
    }

    fn select(
        &mut self,
        SelectExpr { operand, field, .. }: &mut SelectExpr,
    ) -> Result<Type, Problem> {
        match self.prepare(operand)? {
            Type::Message(message) => {
                let missing = || format!("{} has no field {field}", message.name());
                let field = message.get_field_by_name(field).ok_or_else(missing)?;
                self.depth += usize::from(matches!(Type::of(&field), Type::Message(_)));
                self.fields.push(field.clone());
                Ok(Type::of(&field))
            }
            Type::Map(value) => Ok(*value),
            Type::Other => Ok(Type::Other),
            Type::List(_) | Type::Enum | Type::Text => {
                Err(format!("only a message has a field {field}").into())
            }
        }
    }

    fn call(&mut self, call: &mut CallExpr) -> Result<Type, Problem> {
        let operands = call.target.as_deref_mut().into_iter().chain(&mut call.args);
        let types = operands.map(|it| self.prepare(it)).collect::<Result<Vec<_>, _>>()?;
        match (&call.func_name[..], &types[..]) {
            ("matches", [_, _]) => {
                let Some(Expr::Literal(LiteralValue::String(pattern))) =
                    call.args.pop().map(|it| it.expr)
                else {
                    return Err("the pattern of `matches` must be a constant".into());
                };
                let position = LiteralValue::UInt((self.patterns.len() as u64).into());
                self.patterns.push(Regex::new(pattern.inner())?);
                call.args.extend(call.target.take().map(|it| *it));
                call.args.push(IdedExpr { id: 0, expr: Expr::Literal(position) });
                MATCHES.clone_into(&mut call.func_name);
                Ok(Type::Other)
            }
            ("duration" | "timestamp", [Type::Text])
                if matches!(call.args.first().map(|it| &it.expr), Some(Expr::Literal(_))) =>
            {
                let constant = IdedExpr { id: 0, expr: Expr::Call(call.clone()) };
                Ok(cel::Context::default().resolve(&constant).map(|_| Type::Other)?)
            }
            (operators::INDEX, [Type::List(item) | Type::Map(item), _]) => Ok((**item).clone()),
            (operators::CONDITIONAL, [_, one, other]) | (operators::ADD, [one, other]) => {
                Ok(if other.has_message() { other } else { one }.clone())
            }
            ("size", _) | (operators::IN, [_, Type::Map(_)]) => Ok(Type::Other),
            (_, types) if types.iter().any(Type::has_message) => {
                Err("it cannot compare or convert a whole message; use single fields".into())
            }
            (_, [Type::Enum, Type::Text] | [Type::Text, Type::Enum]) => Err(ENUM_AS_TEXT.into()),
            (operators::IN, [Type::Enum, Type::List(item)]) if matches!(**item, Type::Text) => {
                Err(ENUM_AS_TEXT.into())
            }
            _ => Ok(Type::Other),
        }
    }

    /// Prepares several expressions. Returns the last of their types, or one with a message.
    fn widest<'e>(
        &mut self,
        all: impl IntoIterator<Item = &'e mut IdedExpr>,
    ) -> Result<Type, Problem> {
        all.into_iter().try_fold(Type::Other, |widest, it| {
            self.prepare(it).map(|next| if widest.has_message() { widest } else { next })
        })
    }

    /// Resolves a name like `shop.v1.Size.LARGE`, which can omit the package.
    fn enum_constant(&self, code: &Expr) -> Option<i32> {
        fn path(code: &Expr) -> Option<String> {
            match code {
                Expr::Ident(name) => Some(name.trim_start_matches('.').to_owned()),
                Expr::Select(it) if !it.test => {
                    Some(format!("{}.{}", path(&it.operand.expr)?, it.field))
                }
                _ => None,
            }
        }
        let (path, pool) = (path(code)?, self.owner.parent_pool());
        let (name, value) = path.rsplit_once('.')?;
        let in_package = || pool.get_enum_by_name(&format!("{}.{name}", self.owner.package_name()));
        Some(pool.get_enum_by_name(name).or_else(in_package)?.get_value_by_name(value)?.number())
    }
}

const ENUM_AS_TEXT: &str =
    "an enum is a number; compare it with a name like `Size.LARGE`, without quotes";
