//! The fields of a request, and the names under which a column finds them.

/// A field of a message.
#[derive(Debug, Clone)]
pub struct Field {
    /// The name in the schema.
    pub name: String,
    /// The type of the field, or of its items.
    pub kind: Kind,
    /// The field is a list.
    pub is_repeated: bool,
    /// Messages must not show a value of the field.
    pub is_secret: bool,
    /// A second name, under which JSON has the field.
    pub json_name: Option<String>,
}

impl Field {
    /// Returns a field that is neither a list nor secret.
    #[must_use]
    pub fn new(name: &str, kind: Kind) -> Field {
        Field { name: name.to_owned(), kind, is_repeated: false, is_secret: false, json_name: None }
    }

    pub(super) fn has_secrets(&self) -> bool {
        self.is_secret || self.kind.fields().iter().any(Field::has_secrets)
    }
}

/// The types that cells spell in different ways.
#[derive(Debug, Clone)]
pub enum Kind {
    /// A string.
    Text,
    /// Bytes, which JSON has in base64.
    Bytes,
    /// A whole number.
    Integer,
    /// A number with a fraction.
    Float,
    /// True or false.
    Switch,
    /// One of these names, each with its number.
    Enum(Vec<(String, i32)>),
    /// A point in time.
    Time,
    /// A length of time.
    Duration,
    /// A message with these fields. A map has none.
    Message(Vec<Field>),
    /// A `google.type.Money` with its fields.
    Money(Vec<Field>),
    /// A `google.type.Date` with its fields.
    Date(Vec<Field>),
    /// A `google.type.Decimal` with its field.
    Decimal(Vec<Field>),
}

impl Kind {
    /// Returns true if JSON has the value as a string that can be empty.
    pub(super) fn is_text(&self) -> bool {
        matches!(self, Kind::Text | Kind::Bytes)
    }

    pub(super) fn is_number(&self) -> bool {
        matches!(self, Kind::Integer | Kind::Float | Kind::Money(_) | Kind::Decimal(_))
    }

    fn fields(&self) -> &[Field] {
        match self {
            Kind::Message(inner)
            | Kind::Money(inner)
            | Kind::Date(inner)
            | Kind::Decimal(inner) => inner,
            _ => &[],
        }
    }
}

/// The fields from the request to a nested field.
pub(super) type Path<'f> = Vec<&'f Field>;

/// Removes the differences between `Unit Price`, `unit_price` and `unitPrice`.
pub(super) fn folded(name: &str) -> String {
    let letters = name.chars().filter(|letter| letter.is_alphanumeric());
    let folded: String = letters.flat_map(char::to_lowercase).collect();
    if folded.is_empty() { name.trim().to_owned() } else { folded }
}

pub(super) fn dotted(path: &[&Field]) -> String {
    Vec::from_iter(path.iter().map(|field| &field.name[..])).join(".")
}

pub(super) fn paths(fields: &[Field]) -> Vec<Path<'_>> {
    let mut all = Vec::new();
    for field in fields {
        all.push(vec![field]);
        all.extend(paths(field.kind.fields()).into_iter().map(|path| [vec![field], path].concat()));
    }
    all
}

/// Returns the fields that fit a name best: by their whole path, by their own name, as the
/// singular of a list, or by their name in JSON.
pub(super) fn find<'f>(fields: &'f [Field], name: &str) -> Vec<Path<'f>> {
    let wanted = folded(name);
    let rank = |path: &Path<'_>| {
        let (whole, last) = (dotted(path), path[path.len() - 1]);
        let own = folded(&last.name);
        let is_item = last.is_repeated && own.strip_suffix('s') == Some(&wanted);
        let is_json_name = last.json_name.as_deref() == Some(name);
        let fits = [whole == name, folded(&whole) == wanted, own == wanted, is_item, is_json_name];
        fits.iter().position(|fits| *fits)
    };
    let mut all = paths(fields);
    let best = all.iter().filter_map(rank).min();
    all.retain(|path| best.is_some() && rank(path) == best);
    all
}
