//! The parts of a schema that bindings need, independent of a language.
//!
//! Nested messages have flat names. An enum is an `i32` with constants, a map is a list of entries,
//! and a member of a oneof is an optional field.

use std::collections::BTreeMap;

use prost_reflect::{
    DescriptorPool, DynamicMessage, FieldDescriptor, Kind as Proto, MessageDescriptor, Value,
};

/// Type names of the guest libraries and of the languages. A message with such a name gets the
/// suffix `Message`.
const RESERVED_TYPES: &str = "Array ArrayBuffer Box Canvas Code Cursor Default Optional Option \
    Protection Reader Self String Uint8Array Vec Writer";

pub(crate) struct Model {
    pub(crate) service: String,
    pub(crate) messages: Vec<Message>,
    /// The values of all enums.
    pub(crate) constants: BTreeMap<String, i32>,
    pub(crate) tables: Vec<Table>,
    /// The ids of the canvases, by their names in upper case.
    pub(crate) canvases: BTreeMap<String, u32>,
    /// The methods that have the option `function`.
    pub(crate) methods: Vec<Method>,
}

pub(crate) struct Message {
    pub(crate) name: String,
    pub(crate) full_name: String,
    /// Sorted by number.
    pub(crate) fields: Vec<Field>,
    /// The id of the event, if a function may record the message.
    pub(crate) event: Option<u32>,
    pub(crate) is_refusal: bool,
}

#[derive(Clone)]
pub(crate) struct Field {
    pub(crate) name: String,
    pub(crate) number: u32,
    pub(crate) kind: Kind,
    pub(crate) shape: Shape,
}

#[derive(Clone)]
pub(crate) enum Kind {
    Number(Number),
    Text,
    Bytes,
    Message(String),
}

/// A field whose encoding holds up to 64 raw bits.
#[derive(Clone, Copy)]
pub(crate) struct Number {
    pub(crate) primitive: Primitive,
    /// The wire type of protobuf: 0 for a varint, 1 for 8 bytes, 5 for 4 bytes.
    pub(crate) wire: u8,
    pub(crate) is_zigzag: bool,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Primitive {
    Bool,
    I32,
    I64,
    U32,
    U64,
    F32,
    F64,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Shape {
    /// The default value is not encoded.
    Plain,
    /// The field can be absent. This includes every single message.
    Optional,
    Repeated,
}

pub(crate) struct Table {
    pub(crate) id: u32,
    pub(crate) name: String,
    pub(crate) row: String,
    pub(crate) lookups: Vec<Lookup>,
}

/// A function that finds rows by the first fields of a key or an index.
#[derive(Clone)]
pub(crate) struct Lookup {
    pub(crate) name: String,
    pub(crate) index: usize,
    /// A field that is a message has the fields `seconds` and `nanos`.
    pub(crate) fields: Vec<Field>,
    /// The lookup returns at most one row, and not a cursor.
    pub(crate) is_unique: bool,
    /// The import that opens the cursor. A module imports `scan_backward` only if it uses it.
    pub(crate) import: &'static str,
}

pub(crate) struct Method {
    pub(crate) name: String,
    pub(crate) request: String,
    pub(crate) response: String,
    pub(crate) has_builtin: bool,
}

/// The field with which a build extends the descriptors if `schema.lock` has assigned other ids.
#[derive(prost::Message)]
struct TableIds {
    /// By the stored id.
    #[prost(btree_map = "uint32, uint32", tag = "52713")]
    declared: BTreeMap<u32, u32>,
}

impl Model {
    pub(crate) fn read(descriptors: &[u8], service: &str) -> Result<Model, String> {
        let pool = DescriptorPool::decode(descriptors)
            .map_err(|error| format!("cannot read the schema of {service}: {error}"))?;
        let descriptor = pool
            .get_service_by_name(service)
            .ok_or_else(|| format!("the schema has no service {service}"))?;
        let mut model = Model {
            service: service.to_owned(),
            messages: Vec::new(),
            constants: BTreeMap::new(),
            tables: Vec::new(),
            canvases: BTreeMap::new(),
            methods: Vec::new(),
        };
        let own = descriptor.package_name();
        let mut roots: Vec<_> = pool.all_messages().filter(|it| is_root(it, own)).collect();
        let mut recorded = Vec::new();
        for method in descriptor.methods() {
            let function = Options::of(&method.options(), "onebox.method")
                .and_then(|options| options.message("function"));
            let Some(function) = function else { continue };
            recorded.extend(function.texts("records"));
            roots.extend([method.input(), method.output()]);
            model.methods.push(Method {
                name: method.name().to_owned(),
                request: type_name(&method.input(), own),
                response: type_name(&method.output(), own),
                has_builtin: function.flag("has_builtin"),
            });
        }
        for message in &roots {
            model.add_message(message, &recorded)?;
        }
        let ids = <TableIds as prost::Message>::decode(descriptors).unwrap_or_default().declared;
        for table in &mut model.tables {
            table.id = ids.iter().find(|it| *it.1 == table.id).map_or(table.id, |it| *it.0);
        }
        Ok(model)
    }

    pub(crate) fn methods_named(&self, names: &[String]) -> Result<Vec<&Method>, String> {
        let find = |name: &String| {
            let method = self.methods.iter().find(|method| method.name == *name);
            method.ok_or_else(|| format!("{} has no function method {name}", self.service))
        };
        names.iter().map(find).collect()
    }

    /// Returns true if the bindings have the type `Timestamp` of protobuf.
    pub(crate) fn has_timestamp(&self) -> bool {
        self.messages.iter().any(|message| message.full_name == "google.protobuf.Timestamp")
    }

    /// Adds a message and the types of its fields, unless the model has the message already.
    fn add_message(
        &mut self,
        descriptor: &MessageDescriptor,
        recorded: &[String],
    ) -> Result<(), String> {
        let own = self.service.rsplit_once('.').map_or("", |(package, _)| package);
        let (name, full_name) = (type_name(descriptor, own), descriptor.full_name().to_owned());
        match self.messages.iter().find(|message| message.name == name) {
            Some(other) if other.full_name == full_name => return Ok(()),
            Some(Message { full_name: other, .. }) => {
                return Err(format!(
                    "cannot generate bindings: {full_name} and {other} both get the name {name}"
                ));
            }
            None => {}
        }
        let option = |name| Options::of(&descriptor.options(), name);
        let mut fields: Vec<_> = descriptor.fields().map(|field| read_field(&field, own)).collect();
        fields.sort_by_key(|field| field.number);
        if let Some(table) = option("onebox.table") {
            // The libraries of the guests cannot encode a decimal or money for a key.
            let is_amount = |field: &Field| {
                let kind = descriptor.get_field(field.number).map(|it| it.kind());
                matches!(kind, Some(Proto::Message(it)) if it.package_name() == "google.type")
            };
            let encodable = Vec::from_iter(fields.iter().filter(|it| !is_amount(it)).cloned());
            self.add_table(&table, &name, &encodable);
        }
        let may_record =
            recorded.iter().any(|name| name == descriptor.name() || *name == full_name);
        let event = option("onebox.event").filter(|_| may_record).map(|event| event.id());
        let is_refusal = option("onebox.refusal").is_some();
        self.messages.push(Message { name, full_name, fields, event, is_refusal });
        for field in descriptor.fields() {
            if let Proto::Message(message) = field.kind() {
                self.add_message(&message, recorded)?;
            } else if let Proto::Enum(values) = field.kind() {
                for value in values.values() {
                    let name = local_name(value.full_name(), values.package_name());
                    self.constants.insert(name.replace('.', "_"), value.number());
                }
            }
        }
        Ok(())
    }

    /// Omits the lookups by a field that `fields` lacks.
    fn add_table(&mut self, table: &Options, row: &str, fields: &[Field]) {
        let (id, name) = (table.id(), table.text("name"));
        if table.flag("canvas") {
            self.canvases.insert(name.to_uppercase(), id);
            return;
        }
        let mut lookups = Vec::new();
        // `whole` names the lookup by all fields. `scan` begins the names of the prefix lookups.
        let mut add = |index, names: &[String], whole: &str, scan: &str, is_unique: bool| {
            for count in 0..=names.len() {
                let (prefix, is_whole) = (&names[..count], count == names.len());
                let name = if is_whole {
                    whole.to_owned()
                } else {
                    prefix.iter().fold(scan.to_owned(), |name, field| format!("{name}_{field}"))
                };
                let find = |name: &String| fields.iter().find(|field| field.name == *name).cloned();
                // A lookup takes one item of a list.
                let single = |field: Field| match field.shape {
                    Shape::Repeated => Field { shape: Shape::Plain, ..field },
                    _ => field,
                };
                let fields = prefix.iter().map(|name| find(name).map(single)).collect();
                let Some(fields) = fields else { break };
                let is_unique = is_unique && is_whole;
                lookups.push(Lookup { name, index, fields, is_unique, import: "scan" });
            }
        };
        add(0, &table.texts("key"), "get", "scan", true);
        for (position, index) in table.messages("index").iter().enumerate() {
            let (names, mut name) = (index.texts("fields"), index.text("name"));
            if name.is_empty() {
                name = format!("by_{}", names.join("_"));
            }
            add(position + 1, &names, &name, &format!("{name}_scan"), index.flag("unique"));
        }
        for forward in lookups.clone().into_iter().filter(|lookup| !lookup.is_unique) {
            let name = format!("{}_backward", forward.name);
            // A field or an index can have this word in its name.
            if lookups.iter().all(|lookup| lookup.name != name) {
                lookups.push(Lookup { name, import: "scan_backward", ..forward });
            }
        }
        self.tables.push(Table { id, name, row: row.to_owned(), lookups });
    }
}

impl Primitive {
    /// Returns the name of the type in Rust and in AssemblyScript.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Primitive::Bool => "bool",
            Primitive::I32 => "i32",
            Primitive::I64 => "i64",
            Primitive::U32 => "u32",
            Primitive::U64 => "u64",
            Primitive::F32 => "f32",
            Primitive::F64 => "f64",
        }
    }

    /// Returns the last word in the name of the library function that appends the type to a key.
    pub(crate) fn key_encoding(self) -> &'static str {
        match self {
            Primitive::Bool => "bool",
            Primitive::U32 | Primitive::U64 => "unsigned",
            // A schema cannot have floating-point numbers in a key.
            Primitive::I32 | Primitive::I64 | Primitive::F32 | Primitive::F64 => "signed",
        }
    }
}

/// Appends `_` to a name that is one of the words in `keywords`.
pub(crate) fn escape(name: &str, keywords: &str) -> String {
    let is_keyword = keywords.split_whitespace().any(|keyword| keyword == name);
    if is_keyword { format!("{name}_") } else { name.to_owned() }
}

fn read_field(field: &FieldDescriptor, own_package: &str) -> Field {
    let number = |primitive, wire| Kind::Number(Number { primitive, wire, is_zigzag: false });
    let zigzag = |primitive| Kind::Number(Number { primitive, wire: 0, is_zigzag: true });
    let kind = match field.kind() {
        Proto::Bool => number(Primitive::Bool, 0),
        Proto::Int32 | Proto::Enum(_) => number(Primitive::I32, 0),
        Proto::Int64 => number(Primitive::I64, 0),
        Proto::Uint32 => number(Primitive::U32, 0),
        Proto::Uint64 => number(Primitive::U64, 0),
        Proto::Sint32 => zigzag(Primitive::I32),
        Proto::Sint64 => zigzag(Primitive::I64),
        Proto::Fixed32 => number(Primitive::U32, 5),
        Proto::Fixed64 => number(Primitive::U64, 1),
        Proto::Sfixed32 => number(Primitive::I32, 5),
        Proto::Sfixed64 => number(Primitive::I64, 1),
        Proto::Float => number(Primitive::F32, 5),
        Proto::Double => number(Primitive::F64, 1),
        Proto::String => Kind::Text,
        Proto::Bytes => Kind::Bytes,
        Proto::Message(message) => Kind::Message(type_name(&message, own_package)),
    };
    let shape = if field.is_list() || field.is_map() {
        Shape::Repeated
    } else if field.supports_presence() {
        Shape::Optional
    } else {
        Shape::Plain
    };
    Field { name: field.name().to_owned(), number: field.number(), kind, shape }
}

/// Returns true if a message gets bindings even if no field has its type.
fn is_root(message: &MessageDescriptor, own_package: &str) -> bool {
    let root = message.package_name().split('.').next();
    message.package_name() == own_package || !matches!(root, Some("google" | "onebox" | "buf"))
}

/// A message of another package gets its full name if two packages have its name.
fn type_name(message: &MessageDescriptor, own_package: &str) -> String {
    let joined =
        |it: &MessageDescriptor| local_name(it.full_name(), it.package_name()).replace('.', "");
    let name = joined(message);
    let is_rival =
        |it: MessageDescriptor| it != *message && is_root(&it, own_package) && joined(&it) == name;
    if message.package_name() != own_package && message.parent_pool().all_messages().any(is_rival) {
        let words = message.full_name().split('.');
        return words.map(|word| word[..1].to_uppercase() + &word[1..]).collect();
    }
    // Keywords and the functions of the bindings begin in lower case.
    let name = name[..1].to_uppercase() + &name[1..];
    let is_reserved = RESERVED_TYPES.split_whitespace().any(|reserved| reserved == name);
    if is_reserved { format!("{name}Message") } else { name }
}

fn local_name<'a>(full_name: &'a str, package: &str) -> &'a str {
    full_name.strip_prefix(package).unwrap_or(full_name).trim_start_matches('.')
}

/// A message of onebox/options.proto. An absent field has its default value.
struct Options(DynamicMessage);

impl Options {
    fn of(options: &DynamicMessage, name: &str) -> Option<Options> {
        let (_, value) = options.extensions().find(|(field, _)| field.full_name() == name)?;
        value.as_message().cloned().map(Options)
    }

    fn value(&self, name: &str) -> Option<&Value> {
        self.0.fields().find(|(field, _)| field.name() == name).map(|(_, value)| value)
    }

    fn list(&self, name: &str) -> impl Iterator<Item = &Value> {
        self.value(name).and_then(Value::as_list).into_iter().flatten()
    }

    fn id(&self) -> u32 {
        self.value("id").and_then(Value::as_u32).unwrap_or_default()
    }

    fn flag(&self, name: &str) -> bool {
        self.value(name).and_then(Value::as_bool).unwrap_or_default()
    }

    fn text(&self, name: &str) -> String {
        self.value(name).and_then(Value::as_str).unwrap_or_default().to_owned()
    }

    fn texts(&self, name: &str) -> Vec<String> {
        self.list(name).filter_map(Value::as_str).map(str::to_owned).collect()
    }

    fn message(&self, name: &str) -> Option<Options> {
        self.value(name)?.as_message().cloned().map(Options)
    }

    fn messages(&self, name: &str) -> Vec<Options> {
        self.list(name).filter_map(Value::as_message).cloned().map(Options).collect()
    }
}
