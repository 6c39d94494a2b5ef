//! Compiles a proto file and its imports to descriptors and locates syntax errors.
//!
//! This crate embeds `onebox/options.proto` and `google/api/annotations.proto`, so that schemas can
//! import them without a copy.

use std::path::{Path, PathBuf};

use prost_reflect::{DescriptorPool, FileDescriptor};
use protox::Compiler;
use protox::file::{
    ChainFileResolver, File, FileResolver, GoogleFileResolver, IncludeFileResolver,
};

use crate::SchemaError;
use crate::model::type_text;

mod common_types;
pub(crate) mod own_requests;

/// The descriptors of a schema, not yet validated.
pub(crate) struct Sources {
    pub(crate) pool: DescriptorPool,
    pub(crate) main: FileDescriptor,
    pub(crate) descriptors: Vec<u8>,
    /// The names by which the files are imported.
    pub(crate) files: Vec<PathBuf>,
}

/// Splits the path of a proto file into folder and file name.
pub(crate) fn split(proto: &Path) -> Result<(PathBuf, String), SchemaError> {
    let Some(name) = proto.file_name().and_then(|name| name.to_str()) else {
        return Err(SchemaError::of_file(proto.display(), "the path has no file name"));
    };
    if !proto.is_file() {
        return Err(SchemaError::of_file(proto.display(), "file not found"));
    }
    let folder =
        proto.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    Ok((folder.to_owned(), name.to_owned()))
}

/// Resolves imports relative to `own`, and then to each of `others`.
pub(crate) fn from_folders(own: PathBuf, others: &[&str]) -> ChainFileResolver {
    let mut chain = ChainFileResolver::new();
    for folder in std::iter::once(own).chain(others.iter().map(PathBuf::from)) {
        chain.add(TextFiles(folder));
    }
    chain
}

/// Resolves the proto files in a folder. The compiler itself reads only UTF-8 without a byte order
/// mark, which editors on Windows add.
struct TextFiles(PathBuf);

impl FileResolver for TextFiles {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        let bytes = std::fs::read(self.0.join(name)).unwrap_or_default();
        let text = onebox_input::text::decode(&bytes)
            .map_err(|cause| protox::Error::new(format!("cannot read {name}: {cause}")))?;
        match bytes.is_empty() {
            // This resolver reports a missing or unreadable file.
            true => IncludeFileResolver::new(self.0.clone()).open_file(name),
            false => File::from_source(name, &text),
        }
    }
}

/// Compiles the file `name` and its imports.
pub(crate) fn read(
    resolver: impl FileResolver + 'static,
    name: &str,
) -> Result<Sources, SchemaError> {
    let mut compiler = compiler(resolver);
    compiler.include_imports(true).include_source_info(true);
    compiler.open_file(name).map_err(|error| located(&error, name))?;
    let pool = compiler.descriptor_pool();
    let main = pool.get_file_by_name(name).expect("the file that was just compiled is in the pool");
    let files = compiler.files().map(|file| PathBuf::from(file.name())).collect();
    Ok(Sources { pool, main, descriptors: compiler.encode_file_descriptor_set(), files })
}

/// Creates a compiler that resolves imports from the embedded files, Google's well-known types and
/// `resolver`, in this order.
fn compiler(resolver: impl FileResolver + 'static) -> Compiler {
    let mut chain = ChainFileResolver::new();
    chain.add(EmbeddedFiles);
    chain.add(GoogleFileResolver::new());
    chain.add(resolver);
    chain.add(common_types::CommonTypes);
    Compiler::with_file_resolver(chain)
}

/// Resolves the proto files embedded in this crate.
struct EmbeddedFiles;

const EMBEDDED: [(&str, &str); 3] = [
    ("onebox/options.proto", include_str!("../proto/onebox/options.proto")),
    ("google/api/annotations.proto", include_str!("../proto/google/api/annotations.proto")),
    ("google/api/http.proto", include_str!("../proto/google/api/http.proto")),
];

impl FileResolver for EmbeddedFiles {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        match EMBEDDED.iter().find(|(embedded, _)| *embedded == name) {
            Some((_, source)) => File::from_source(name, source),
            None => Err(protox::Error::file_not_found(name)),
        }
    }
}

/// Converts a compiler error. protox exposes the line only in the debug format
/// `file:line:column: message`.
fn located(error: &protox::Error, name: &str) -> SchemaError {
    let file = error.file().unwrap_or(name).to_owned();
    let debug = format!("{error:?}");
    let line = debug
        .strip_prefix(&file)
        .map(|rest| rest.trim_start_matches(':'))
        .and_then(|rest| rest.split(':').next()?.parse().ok());
    let advice = match error.is_file_not_found() {
        true => {
            "; in TypeScript, copy the file to the folder imports; in Rust, copy it beside the \
                 schema, or pass its folder to `onebox_schema::build_with_imports`"
                .to_owned()
        }
        false => allowed_fields(&error.to_string()),
    };
    SchemaError { file, line: line.unwrap_or(0), message: format!("{error}{advice}") }
}

/// Lists the fields of an option whose value is invalid. The compiler's message names only the type
/// of the option.
fn allowed_fields(message: &str) -> String {
    let Some((name, _)) =
        message.strip_prefix("invalid value of type '").and_then(|rest| rest.split_once('\''))
    else {
        return String::new();
    };
    let mut compiler = compiler(EmbeddedFiles);
    let opened = EMBEDDED.iter().try_for_each(|(file, _)| compiler.open_file(file).map(|_| ()));
    opened.expect("the embedded protos compile");
    let Some(message) = compiler.descriptor_pool().get_message_by_name(name) else {
        return String::new();
    };
    let package = message.package_name();
    let fields: Vec<String> = message
        .fields()
        .map(|field| format!("`{}` ({})", field.name(), type_text(package, &field.kind())))
        .collect();
    format!("; allowed fields: {}", fields.join(", "))
}
