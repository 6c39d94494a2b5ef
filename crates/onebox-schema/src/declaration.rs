//! Source positions of proto declarations, so that every error names a file and a line.

use prost_reflect::{
    EnumDescriptor, EnumValueDescriptor, FieldDescriptor, FileDescriptor, MessageDescriptor,
    MethodDescriptor, ServiceDescriptor,
};

use crate::SchemaError;

/// A declaration in a proto file, for example a message or a field.
pub(crate) trait Declaration {
    /// Returns the file and the path of the declaration in the file's descriptor.
    fn location(&self) -> (FileDescriptor, &[i32]);

    /// Creates an error at the line of this declaration.
    fn error(&self, message: impl Into<String>) -> SchemaError {
        self.option_error(&[], message)
    }

    /// Creates an error at the line of an option of this declaration. `inner` is the path of the
    /// option in the descriptor of the declaration.
    fn option_error(&self, inner: &[i32], message: impl Into<String>) -> SchemaError {
        let (file, path) = self.location();
        let path = [path, inner].concat();
        SchemaError {
            file: file.name().to_owned(),
            line: line(&file, &path),
            message: message.into(),
        }
    }
}

/// Returns the line of the declaration at `path` or of its closest parent with a known line.
/// Returns 0 if the file has no line information.
fn line(file: &FileDescriptor, path: &[i32]) -> usize {
    let Some(info) = &file.file_descriptor_proto().source_code_info else { return 0 };
    for depth in (0..=path.len()).rev() {
        let exact = info.location.iter().find(|location| location.path == path[..depth]);
        if let Some(start) = exact.and_then(|location| location.span.first()) {
            return usize::try_from(*start).map_or(0, |line| line + 1);
        }
    }
    0
}

macro_rules! declarations {
    ($($type:ty),*) => {
        $(impl Declaration for $type {
            fn location(&self) -> (FileDescriptor, &[i32]) {
                (self.parent_file(), self.path())
            }
        })*
    };
}
declarations!(
    MessageDescriptor,
    FieldDescriptor,
    EnumDescriptor,
    EnumValueDescriptor,
    ServiceDescriptor,
    MethodDescriptor
);

impl Declaration for FileDescriptor {
    fn location(&self) -> (FileDescriptor, &[i32]) {
        (self.clone(), &[])
    }
}
