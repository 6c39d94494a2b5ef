//! The module of a pushed service: its schema, its script and its pages in one file.
//!
//! FORMAT.md has the encoding. A bundle contains only source text, so it depends on no version of
//! the engine. Equal sources give equal bytes.

use std::collections::BTreeMap;
use std::io::Read;

use flate2::Compression;
use flate2::read::{ZlibDecoder, ZlibEncoder};
use onebox_schema::SchemaErrors;
use onebox_schema::load::Checked;
use onebox_service::function::registry::BUNDLE_BYTES_MAX;
use prost::Message;

use crate::limits::BUNDLE_CONTENT_BYTES_MAX;

/// The first lines of the bundles of all releases.
const MAGICS: [&[u8]; 3] = [b"onebox service 1\n", b"onebox service 2\n", MAGIC];
const MAGIC: &[u8] = b"onebox service 3\n";

/// The content of a module.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Bundle {
    /// The schema.
    #[prost(message, required, tag = "1")]
    pub schema: SchemaSource,
    /// JavaScript without imports.
    #[prost(string, tag = "2")]
    pub script: String,
    /// The source map of the script. Can be empty.
    #[prost(string, tag = "3")]
    pub source_map: String,
    /// The files below `/web/`, by their relative paths.
    #[prost(btree_map = "string, bytes", tag = "4")]
    pub web: BTreeMap<String, Vec<u8>>,
    /// The first version of `apply` in each version of the runtime. Only release 0.4.0 reads it.
    #[prost(btree_map = "uint32, uint32", tag = "5")]
    pub runtimes: BTreeMap<u32, u32>,
    /// The results that the top level of the script has received from `Intl` in its build.
    #[prost(bytes = "vec", tag = "6")]
    pub lookups: Vec<u8>,
}

/// The files of a schema.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Message)]
pub struct SchemaSource {
    /// The name of the file with the service.
    #[prost(string, tag = "1")]
    pub main: String,
    /// That file and its imports, by name.
    #[prost(btree_map = "string, string", tag = "2")]
    pub files: BTreeMap<String, String>,
    /// The text of `schema.lock`.
    #[prost(string, optional, tag = "3")]
    pub lock: Option<String>,
}

impl SchemaSource {
    /// Judges the schema of a build or a push by the rules of this release.
    pub(crate) fn check(&self) -> Result<Checked, SchemaErrors> {
        Checked::of_texts(self.files.clone(), &self.main, self.lock.as_deref())
    }

    /// Reads the schema of a stored bundle, which a stricter rule must never keep from loading.
    pub(crate) fn read(&self) -> Result<Checked, SchemaErrors> {
        Checked::of_stored(self.files.clone(), &self.main, self.lock.as_deref())
    }
}

impl Bundle {
    /// Encodes the module.
    ///
    /// # Errors
    /// It is too large, or a file cannot be served.
    pub fn to_code(&self) -> Result<Vec<u8>, String> {
        self.check_paths()?;
        let (content, mut code) = (self.encode_to_vec(), MAGIC.to_vec());
        check_size("before", content.len(), BUNDLE_CONTENT_BYTES_MAX)?;
        let compressed =
            ZlibEncoder::new(&content[..], Compression::default()).read_to_end(&mut code);
        compressed.map_err(|error| error.to_string())?;
        check_size("after", code.len(), BUNDLE_BYTES_MAX).map(|()| code)
    }

    /// Decodes a module.
    ///
    /// # Errors
    /// It is damaged, or belongs to a later release.
    pub fn from_code(code: &[u8]) -> Result<Bundle, String> {
        let compressed = MAGICS.into_iter().find_map(|magic| code.strip_prefix(magic)).ok_or(
            "it is no bundle of this release of onebox; create one with `onebox build --out FILE`",
        )?;
        let damaged = |error: String| format!("the bundle is damaged: {error}; build it again");
        check_size("after", code.len(), BUNDLE_BYTES_MAX)?;
        let mut content = Vec::new();
        let mut reader = ZlibDecoder::new(compressed).take(BUNDLE_CONTENT_BYTES_MAX as u64 + 1);
        reader.read_to_end(&mut content).map_err(|error| damaged(error.to_string()))?;
        check_size("before", content.len(), BUNDLE_CONTENT_BYTES_MAX)?;
        let bundle = Bundle::decode(&content[..]).map_err(|error| damaged(error.to_string()))?;
        bundle.check_paths().map(|()| bundle)
    }

    /// Each path becomes a route, in which other characters have a meaning.
    fn check_paths(&self) -> Result<(), String> {
        if self.web.contains_key("client.mjs") {
            return Err("web/client.mjs is the generated client; rename your file".to_owned());
        }
        let is_plain = |it: char| it.is_ascii_alphanumeric() || "/._-@".contains(it);
        match self.web.keys().find(|path| path.is_empty() || !path.chars().all(is_plain)) {
            Some(path) => Err(format!(
                "cannot serve {path:?} in web/: use only a-z, A-Z, 0-9, `.`, `_`, `-` and `@`"
            )),
            None => Ok(()),
        }
    }
}

fn check_size(when: &str, bytes: usize, max: usize) -> Result<(), String> {
    if bytes <= max {
        return Ok(());
    }
    Err(format!(
        "the bundle has {bytes} bytes {when} compression, and the limit is {max}; use smaller \
         libraries, or serve the large files of web/ from elsewhere"
    ))
}
