//! Finds the mistakes in the script of a TypeScript service, and adds the calls of the runtime.
//!
//! Each function takes a text, and returns findings or another text. No function reads a file or
//! runs a script. The modules are layers:
//!
//! 1. `syntax` parses, `source_map` finds the file of a position, and `edits` changes a text.
//! 2. `script` resolves the variables of a parsed script. `values` finds the value of an
//!    expression, `changes` the code that changes it, and `phases` the time at which code runs.
//! 3. `rewrites` serves the build, and `loading` the start of an engine. `checks`, `globals` and
//!    `trials` serve the check, and `step_results` a push.

mod changes;
mod checks;
mod edits;
pub mod globals;
mod loading;
mod phases;
mod rewrites;
mod script;
mod source_map;
mod step_results;
mod syntax;
pub mod trials;
mod values;

pub use self::checks::{Finding, check_code, check_workflows};
pub use self::loading::{Loaded, load};
pub use self::rewrites::{RewriteError, Rewrites, rewrite};
pub use self::source_map::{ALLOW_COMMENT, Mapping, Place, Position, SourceMap, is_library};
pub use self::step_results::step_result_types;
pub use self::syntax::SyntaxError;
