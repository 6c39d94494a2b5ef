//! Writes the files with which an author builds a WebAssembly function for a service: a guest
//! library, bindings for the schema, a starter source and a build script.
//!
//! `model` reads the schema, and one module for each language turns the model into text. The guest
//! libraries are in the directory `languages`. They implement docs/reference/function-abi.md. This
//! crate touches no files and does not depend on the runtime.

/// Appends a formatted line to a `String`.
macro_rules! put {
    ($out:expr, $($format:tt)*) => {{
        $out.push_str(&format!($($format)*));
        $out.push('\n');
    }};
}

mod assemblyscript;
mod c;
mod model;
mod rust;

use model::Model;

/// The language of a function.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Language {
    /// C, compiled by clang without a libc.
    C,
    /// AssemblyScript, compiled by asc.
    AssemblyScript,
    /// Rust with `core` and `alloc`.
    Rust,
}

/// The exports of a module.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    /// The names of one or more methods that have the option `function`.
    Methods(Vec<String>),
    /// A batch function.
    Batch,
}

/// A file in the directory of a function.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct File {
    /// The path, relative to the directory. It can begin with a subdirectory.
    pub path: String,
    /// The content.
    pub text: String,
    /// The file is always rewritten. Other files belong to the author, and are written only if they
    /// are missing.
    pub is_generated: bool,
    /// The file is a script.
    pub is_executable: bool,
}

/// Returns the files of a function whose build script writes `{name}.wasm`.
///
/// `descriptors` is an encoded `FileDescriptorSet` with all imports and custom options. `service`
/// is a full name, for example `inventory.v1.Inventory`.
///
/// # Errors
///
/// Returns a text for the author if the name is not a plain file name, if the schema lacks the
/// service or a method, or if two messages would have the same name in the bindings.
pub fn files(
    descriptors: &[u8],
    service: &str,
    language: Language,
    entry: &Entry,
    name: &str,
) -> Result<Vec<File>, String> {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    if !name.starts_with(|c: char| c.is_ascii_alphabetic()) || !name.chars().all(is_plain) {
        return Err(format!(
            "cannot name a module {name:?}: begin with a letter, and use letters, digits, `-` \
             and `_`"
        ));
    }
    let model = Model::read(descriptors, service)?;
    let (methods, stack_bytes, runtime) = match entry {
        // The stack leaves three quarters of the first page to the data and the heap.
        Entry::Methods(names) => (model.methods_named(names)?, "16384", "stub"),
        Entry::Batch => (Vec::new(), "262144", "incremental"),
    };
    let (mut files, script) = match language {
        Language::C => (c::files(&model, &methods), c::BUILD),
        Language::AssemblyScript => {
            (assemblyscript::files(&model, &methods), assemblyscript::BUILD)
        }
        Language::Rust => (rust::files(&model, &methods), rust::BUILD),
    };
    let script = script
        .replace("{stack_bytes}", stack_bytes)
        .replace("{runtime}", runtime)
        .replace("{name}", name);
    files.push(File { is_executable: true, ..File::generated("build", script) });
    Ok(files)
}

impl File {
    fn generated(path: &str, text: impl Into<String>) -> File {
        File { is_generated: true, ..File::starter(path, text) }
    }

    fn starter(path: &str, text: impl Into<String>) -> File {
        File { path: path.to_owned(), text: text.into(), is_generated: false, is_executable: false }
    }
}
