//! Generates `schema.ts`: the types of a schema's messages and tables, and a constant for each of
//! its messages and methods. The constants are names, so a bundle depends on no layout of the
//! server.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;

use onebox_schema::model::well_known::Form;
use onebox_schema::model::{KeyField, Method, Model, Table};
use onebox_schema::options;
use onebox_schema::public_names::PublicName;
use prost_reflect::{FieldDescriptor, FileDescriptor, Kind, MessageDescriptor};

use super::identifiers;
use crate::message::shape::camel_case;
use crate::schema::table::{Access, accessors, key_fields};

/// The functions of a transaction that a table would hide.
const FUNCTIONS: [&str; 10] =
    ["caller", "cancel", "hook", "newId", "now", "random", "record", "schedule", "send", "version"];

pub(super) fn text(model: &Model) -> Result<String, String> {
    if let Some(table) =
        model.tables.iter().find(|it| FUNCTIONS.contains(&&camel_case(&it.name)[..]))
    {
        return Err(format!(
            "the table {} has the name of a function of the transaction; rename it",
            table.name
        ));
    }
    let mut text = format!(
        "// Generated from {} by onebox. Do not edit.\n\n\
         import type * as onebox from \"./onebox.ts\";\n",
        model.package
    );
    let names = Names {
        by_full_name: identifiers::of_declarations(model),
        has_handles: model.has_personal_fields(),
    };
    let whole = stored_messages(model);
    for owner in [model].into_iter().chain(&model.imports) {
        for method in &owner.methods {
            let (descriptor, request) = (&method.descriptor, method.descriptor.input());
            let prepared = crate::schema::prepared::field_of(&request)
                .map_or_else(String::new, |it| format!(" & onebox.Prepared<{}>", names.field(&it)));
            let is_selectable = method.is_sql() && std::ptr::eq(owner, model);
            let timers =
                if is_selectable { " & onebox.Sql".to_owned() } else { timer_type(method) };
            let _ = writeln!(
                text,
                "\n{}export const {} = {:?} as onebox.Method<{}, {}>{prepared}{timers};",
                comment(&descriptor.parent_file(), descriptor.path()),
                names.of(descriptor.full_name()),
                request.full_name(),
                names.of(request.full_name()),
                names.value(&descriptor.output()),
            );
        }
        let objects = owner.messages.iter().filter(|it| Form::of(it) != Form::OnlyField);
        text.extend(objects.map(|message| names.message(owner, message, &whole)));
        for values in &owner.enums {
            let union =
                Vec::from_iter(values.values().map(|it| format!("{:?}", it.name()))).join(" | ");
            let _ = writeln!(text, "\nexport type {} = {union};", names.of(values.full_name()));
        }
    }
    text.push_str(&personal_types(model, &names));
    let reads = String::from_iter(model.tables.iter().map(|it| names.reads(it, false)));
    let writes = String::from_iter(model.tables.iter().map(|it| names.writes(it)));
    Ok(text
        + &format!(
            "\nexport interface $Reads {{\n{reads}}}\n\nexport interface $Writes {{\n{writes}}}\n\n\
             export interface $OtherNames {{\n{}}}\n",
            other_names(model)
        ))
}

/// The declaration of the type that stands for a personal value in `apply` and in workflows.
pub(super) const HANDLE: &str = "export type $Handle<T> = onebox.Handle<T>;";

fn personal_types(model: &Model, names: &Names) -> String {
    let kinds = Vec::from_iter(model.person_kinds().iter().map(|kind| format!("{kind:?}")));
    let kind = match &kinds[..] {
        [] => String::new(),
        [only] => format!("kind?: {only}"),
        all => format!("kind: {}", all.join(" | ")),
    };
    let tables = model.tables.iter().filter(|_| names.has_handles);
    format!(
        "\nexport type $HasHandles = {};\n{HANDLE}\nexport type $PersonKind = [{kind}];\n\n\
         export interface $SealedReads {{\n{}}}\n",
        names.has_handles,
        String::from_iter(tables.map(|table| names.reads(table, true)))
    )
}

/// Returns the part of a method's type with which `schedule` and `cancel` demand the whole key.
fn timer_type(method: &Method) -> String {
    if method.timer_key().is_none() {
        return " & onebox.NoTimer".to_owned();
    }
    let request = method.descriptor.input();
    let key = method.timer_key().unwrap_or_default();
    let fields = request.fields().filter(|it| key.contains(&it.number()));
    let names = Vec::from_iter(fields.map(|it| format!("{:?}", camel_case(it.name()))));
    match names.is_empty() {
        true => String::new(),
        false => format!(" & onebox.TimerKey<{}>", names.join(" | ")),
    }
}

/// Returns the messages that code passes on whole: events, rows, the requests of timers, and the
/// messages inside them.
fn stored_messages(model: &Model) -> Vec<MessageDescriptor> {
    let mut left = Vec::from_iter(model.events.iter().map(|it| it.message.clone()));
    left.extend(model.tables.iter().map(|it| it.row.clone()));
    let timed = model.methods.iter().filter(|it| it.timer_key().is_some());
    left.extend(timed.map(|it| it.descriptor.input()));
    let mut stored = Vec::new();
    while let Some(message) = left.pop() {
        if !stored.contains(&message) {
            left.extend(message.fields().filter_map(|it| it.kind().as_message().cloned()));
            stored.push(message);
        }
    }
    stored
}

/// Lists the names that stand for the same field after a rename. Code can pass one message as
/// another, and would then drop a field that only one of them has renamed.
fn other_names(model: &Model) -> String {
    let mut synonyms = BTreeMap::<String, BTreeSet<String>>::new();
    let messages = model.imports.iter().chain([model]).flat_map(|it| &it.messages);
    for field in messages.flat_map(MessageDescriptor::fields) {
        let names = [camel_case(&field.public_name()), camel_case(field.name())];
        synonyms.entry(names[0].clone()).or_default().extend(names);
    }
    let mut others = BTreeMap::<&String, BTreeSet<String>>::new();
    for names in synonyms.values().filter(|names| names.len() > 1) {
        for name in names {
            let quoted = names.iter().filter(|it| *it != name).map(|it| format!("{it:?}"));
            others.entry(name).or_default().extend(quoted);
        }
    }
    let unions = others.into_iter().map(|(name, all)| (name, Vec::from_iter(all).join(" | ")));
    String::from_iter(unions.map(|(name, union)| format!("  {name:?}: {union};\n")))
}

struct Names {
    /// The names in TypeScript, by the full names in the schema.
    by_full_name: BTreeMap<String, String>,
    has_handles: bool,
}

impl Names {
    fn of(&self, full_name: &str) -> String {
        self.by_full_name[full_name].clone()
    }

    /// Returns the type of the values that stand for a message in a script.
    fn value(&self, message: &MessageDescriptor) -> String {
        match Form::of(message) {
            Form::BuiltIn => format!("onebox.{}", message.name()),
            Form::OnlyField => message.fields().map(|only| self.field(&only)).collect(),
            Form::Object | Form::FieldMask => self.of(message.full_name()),
        }
    }

    fn message(
        &self,
        owner: &Model,
        message: &MessageDescriptor,
        whole: &[MessageDescriptor],
    ) -> String {
        let (name, file) = (self.of(message.full_name()), message.parent_file());
        let fields = String::from_iter(message.fields().map(|field| {
            // With `?`, an object that forgets the field would pass as a whole row.
            let (mark, absent) = match (field.supports_presence(), whole.contains(message)) {
                (false, _) => ("", ""),
                (true, false) => ("?", ""),
                (true, true) => ("", " | undefined"),
            };
            format!(
                "  {}{}{mark}: {}{absent};\n",
                comment(&file, field.path()),
                identifiers::property(field.name()),
                self.field(&field)
            )
        }));
        let constant = match owner.calls.iter().find(|call| call.request == *message) {
            Some(call) => format!("Endpoint<{name}, {}>", self.of(call.response.full_name())),
            None if owner.events.iter().any(|it| it.message == *message) => {
                format!("Event<{name}>")
            }
            None if owner.refusals.iter().any(|it| it.message == *message) => {
                format!("Refusal<{name}>")
            }
            None if let Some(hook) = owner.hooks.iter().find(|it| it.input == *message) => {
                format!("Hook<{name}, {}>", self.of(hook.output.full_name()))
            }
            None if owner.tables.iter().any(|it| it.row == *message && it.from_rows.is_some()) => {
                format!("FromRows<{name}>")
            }
            None => format!("Message<{name}>"),
        };
        let tables = owner.tables.iter().filter(|table| table.row == *message);
        let new_rows =
            String::from_iter(tables.flat_map(|it| owner.converted_from(it)).map(|new| {
                format!("{}?: {}; ", camel_case(&new.name), self.of(new.row.full_name()))
            }));
        let constant = if new_rows.is_empty() {
            constant
        } else {
            format!("Converted<{name}, {{ {new_rows}}}>")
        };
        format!(
            "\n{}export interface {name} {{\n{fields}}}\n\
             export const {name} = {:?} as onebox.{constant};\n",
            comment(&file, message.path()),
            message.full_name()
        )
    }

    fn field(&self, field: &FieldDescriptor) -> String {
        self.field_or_handle(field, self.has_handles && options::field(field).personal)
    }

    fn field_or_handle(&self, field: &FieldDescriptor, is_personal: bool) -> String {
        let single = match field.kind() {
            Kind::Message(entry) if field.is_map() => {
                return format!(
                    "globalThis.Map<{}, {}>",
                    self.field(&entry.map_entry_key_field()),
                    self.field_or_handle(&entry.map_entry_value_field(), is_personal)
                );
            }
            Kind::Message(message) => &self.value(&message),
            Kind::Enum(values) => &self.of(values.full_name()),
            Kind::Int64 | Kind::Uint64 | Kind::Sint64 | Kind::Fixed64 | Kind::Sfixed64 => "bigint",
            Kind::Int32
            | Kind::Uint32
            | Kind::Sint32
            | Kind::Fixed32
            | Kind::Sfixed32
            | Kind::Float
            | Kind::Double => "number",
            Kind::Bool => "boolean",
            Kind::String => "string",
            Kind::Bytes => "globalThis.Uint8Array",
        };
        let single = if is_personal { &format!("onebox.Personal<{single}>") } else { single };
        format!("{single}{}", if field.is_list() { "[]" } else { "" })
    }

    fn key_type(&self, table: &Table, field: &KeyField) -> String {
        let declared = table.row.get_field_by_name(&field.name).expect("the row has its keys");
        self.field_or_handle(&declared, false).trim_end_matches("[]").to_owned()
    }

    fn labels(&self, table: &Table, fields: &[KeyField]) -> Vec<String> {
        let label = |it: &KeyField| {
            format!("{}: {}", identifiers::argument(&it.name), self.key_type(table, it))
        };
        fields.iter().map(label).collect()
    }

    /// Returns the member of a table for reading. Code with handles cannot look up a personal value,
    /// so such a function has no result there.
    fn reads(&self, table: &Table, with_handles: bool) -> String {
        let row = self.of(table.row.full_name());
        let row = if with_handles { format!("onebox.Sealed<{row}>") } else { row };
        let reads = String::from_iter(accessors(table).iter().map(|accessor| {
            let fields = key_fields(table).nth(accessor.index).expect("the table has the index");
            let given = &fields[..accessor.arguments];
            let mut arguments = self.labels(table, given);
            if let Access::Range = accessor.kind {
                let bound = self.key_type(table, &fields[accessor.arguments]);
                arguments.push(format!("range: onebox.Range<{bound}>"));
            }
            let result = match accessor.kind {
                _ if with_handles && given.iter().any(|it| it.is_personal) => "void".to_owned(),
                Access::Get => format!("{row} | undefined"),
                Access::Scan | Access::Range => format!("onebox.Scan<{row}>"),
                Access::IsComplete => "boolean".to_owned(),
            };
            format!("    {}(...key: [{}]): {result};\n", accessor.name, arguments.join(", "))
        }));
        format!("  {}: {{\n{reads}  }};\n", camel_case(&table.name))
    }

    /// Returns the member of a table for writing.
    fn writes(&self, table: &Table) -> String {
        let (name, row) = (camel_case(&table.name), self.of(table.row.full_name()));
        let types = format!("<{row}, [{}]>", self.labels(table, &table.key).join(", "));
        if accessors(table).iter().any(|it| it.name == "update") {
            format!("  {name}: onebox.Writes{types};\n")
        } else {
            format!("  {name}: onebox.Writes{types} & onebox.Updates{types};\n")
        }
    }
}

/// Returns the comment of a declaration, for the hints of an editor.
fn comment(file: &FileDescriptor, path: &[i32]) -> String {
    let mut locations =
        file.file_descriptor_proto().source_code_info.iter().flat_map(|it| &it.location);
    let found = locations
        .find(|it| it.path == path)
        .and_then(|it| it.leading_comments.as_ref().or(it.trailing_comments.as_ref()));
    found.map_or_else(String::new, |text| {
        format!(
            "/** {} */ ",
            Vec::from_iter(text.split_whitespace()).join(" ").replace("*/", "* /")
        )
    })
}
