//! Reports the findings of `onebox-javascript` for a bundle.

use onebox_javascript::{Finding, SyntaxError, check_code, check_workflows};

use crate::engine::program::{Program, decode_source_map};

/// Prints the warnings, and returns the findings that fail the check.
pub(crate) fn check_built_ins(program: &Program) -> Vec<String> {
    errors_among(check_code(&program.script, &decode_source_map(&program.source_map)))
}

/// Prints the warnings, and returns the error with which the check fails, if any.
pub(crate) fn error_of_workflows(program: &Program) -> Option<String> {
    if !program.has_workflows() {
        return None;
    }
    let findings = check_workflows(&program.script, &decode_source_map(&program.source_map));
    Some(errors_among(findings).join("\n")).filter(|it| !it.is_empty())
}

fn errors_among(findings: Result<Vec<Finding>, SyntaxError>) -> Vec<String> {
    let (warnings, errors): (Vec<Finding>, Vec<Finding>) = match findings {
        Ok(findings) => findings.into_iter().partition(Finding::is_warning),
        Err(error) => return vec![error.to_string()],
    };
    warnings.iter().for_each(|it| eprintln!("warning: {it}"));
    errors.iter().map(ToString::to_string).collect()
}
