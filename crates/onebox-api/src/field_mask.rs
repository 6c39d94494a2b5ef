//! The JSON form of a `google.protobuf.FieldMask`: its paths in lowerCamelCase, with commas.

use onebox_service::BadRequest;
use serde::de::{Deserialize, Deserializer, Error};
use serde::ser::{Serialize, Serializer};

const NO_MASK: &str = "expected a field mask like `title,author.lastName`";

/// The paths of a mask, like `author.last_name`.
#[derive(Debug, Default, PartialEq)]
pub struct MaskPaths(pub Vec<String>);

impl MaskPaths {
    /// Copies the paths of a message.
    pub fn of<'p>(paths: impl Iterator<Item = &'p str>) -> MaskPaths {
        MaskPaths(paths.map(str::to_owned).collect())
    }

    /// Checks that a reader of the JSON would get the same paths.
    ///
    /// # Errors
    /// The position of the first path that would change.
    pub fn check(&self) -> Result<(), BadRequest> {
        let changes =
            |path: &String| path.is_empty() || path.contains(',') || snake(&camel(path)) != *path;
        let Some(position) = self.0.iter().position(changes) else { return Ok(()) };
        Err(BadRequest {
            problem: "has no form in JSON; use lower case, with a letter after each `_`".to_owned(),
            field: format!("paths[{position}]"),
            at: None,
        })
    }
}

impl Serialize for MaskPaths {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        out.serialize_str(&Vec::from_iter(self.0.iter().map(|path| camel(path))).join(","))
    }
}

/// Also accepts the names of the schema, as the JSON of a message does.
impl<'de> Deserialize<'de> for MaskPaths {
    fn deserialize<D: Deserializer<'de>>(json: D) -> Result<MaskPaths, D::Error> {
        let text = String::deserialize(json)?;
        let paths = text.split(',').map(str::trim).filter(|path| !path.is_empty());
        let mask = MaskPaths(paths.map(snake).collect());
        mask.check().map(|()| mask).map_err(|_| D::Error::custom(NO_MASK))
    }
}

fn camel(path: &str) -> String {
    let mut words = path.split('_').map(str::chars);
    let mut text = String::from_iter(words.next().into_iter().flatten());
    for mut word in words {
        text.extend(word.next().map(|first| first.to_ascii_uppercase()));
        text.extend(word);
    }
    text
}

fn snake(path: &str) -> String {
    let mut text = String::new();
    for letter in path.chars() {
        text.extend(letter.is_ascii_uppercase().then_some('_'));
        text.push(letter.to_ascii_lowercase());
    }
    text
}
