//! Maps the offsets of a script to the lines of its source files.

use std::fmt;

/// Ends a source line that the check of variables must accept. esbuild removes comments, so the
/// build appends a line with this comment and `FILE:LINE` to the script for each such line.
pub const ALLOW_COMMENT: &str = "// onebox-allow-change";

/// A line and a column, from 0.
pub type Position = (u32, u32);

/// A decoded source map.
#[derive(Default)]
pub struct SourceMap {
    /// The paths of the source files.
    pub files: Vec<String>,
    /// In the order of their generated positions.
    pub mappings: Vec<Mapping>,
}

/// The source of the code from one position up to the next mapping.
pub struct Mapping {
    /// The position in the script.
    pub generated: Position,
    /// A position in [`SourceMap::files`]. `None` for code without a source.
    pub file: Option<u32>,
    /// The position in that file.
    pub original: Position,
}

/// A line of a source file.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Place {
    /// The path, relative to the project.
    pub file: String,
    /// From 1.
    pub line: u32,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.line)
    }
}

/// Returns true for a file that npm has installed.
pub fn is_library(file: &str) -> bool {
    file.contains("node_modules/")
}

impl SourceMap {
    pub(crate) fn origin(&self, generated: Position) -> Option<(&str, Position)> {
        let next = self.mappings.partition_point(|it| it.generated <= generated);
        let mapping = &self.mappings[next.checked_sub(1)?];
        Some((self.files.get(mapping.file? as usize)?, mapping.original))
    }

    pub(crate) fn place(&self, generated: Position) -> Option<Place> {
        let (file, (line, _)) = self.origin(generated)?;
        Some(Place { file: file.to_owned(), line: line.saturating_add(1) })
    }

    /// Maps each line to the same one of `a.ts`, or of a library if it has the comment `library`.
    #[cfg(test)]
    pub(crate) fn of_lines(script: &str) -> SourceMap {
        let mappings = script.lines().zip(0..).map(|(text, line)| Mapping {
            generated: (line, 0),
            file: Some(text.contains("// library").into()),
            original: (line, 0),
        });
        let files = ["a.ts", "node_modules/b/c.js"].map(str::to_owned).into();
        SourceMap { files, mappings: mappings.collect() }
    }
}

/// The offsets at which the lines of a text begin.
pub(crate) struct Lines(Vec<u32>);

impl Lines {
    pub(crate) fn of(text: &str) -> Lines {
        let later = text.match_indices('\n').map(|(at, _)| at as u32 + 1);
        Lines([0].into_iter().chain(later).collect())
    }

    /// The column counts bytes, because esbuild escapes nearly all characters beyond ASCII.
    pub(crate) fn position(&self, offset: u32) -> Position {
        let line = self.0.partition_point(|start| *start <= offset) - 1;
        (line as u32, offset - self.0[line])
    }
}
