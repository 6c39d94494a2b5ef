//! Adds the calls of the runtime to the output of esbuild. The build stores the result in a bundle.

mod async_functions;
mod comparisons;
mod watches;

use std::fmt;

use crate::edits::Edits;
use crate::script::analyze;
use crate::source_map::SourceMap;
use crate::syntax::SyntaxError;

/// The parts of the runtime that a script must call.
#[derive(Debug, Clone, Copy)]
pub struct Rewrites {
    /// The schema has a workflow, and esbuild has written the async functions as generators.
    pub has_workflows: bool,
    /// The schema has a personal field.
    pub has_handles: bool,
}

/// The reason why a script cannot call the runtime.
#[derive(Debug)]
pub enum RewriteError {
    /// The script is invalid.
    Syntax(SyntaxError),
    /// The helper `__async` of esbuild has an unknown form.
    UnknownHelper,
}

impl fmt::Display for RewriteError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            RewriteError::Syntax(error) => error.fmt(f),
            RewriteError::UnknownHelper => f.write_str(
                "this version of esbuild writes async functions in a form that onebox cannot \
                 cancel; run `npm install --save-dev esbuild@0.28` in the project",
            ),
        }
    }
}

impl std::error::Error for RewriteError {}

/// Returns the script with the calls. All code keeps its line.
pub fn rewrite(text: &str, map: &SourceMap, rewrites: Rewrites) -> Result<String, RewriteError> {
    if !rewrites.has_workflows && !rewrites.has_handles {
        return Ok(text.to_owned());
    }
    let rewritten = analyze(text, map, |script| {
        let mut edits = Edits::of(text);
        if rewrites.has_workflows {
            watches::add(script, &mut edits);
            async_functions::connect(script, &mut edits)?;
        }
        if rewrites.has_handles {
            comparisons::guard(script, &mut edits);
        }
        Ok(edits.apply())
    });
    rewritten.map_err(RewriteError::Syntax)?
}

#[cfg(test)]
mod tests;
