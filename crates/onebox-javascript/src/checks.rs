//! Names the lines of a script that would not behave as in Node.

mod built_ins;
mod text_order;
mod variables;
mod workflows;

use std::collections::BTreeSet;
use std::fmt;

use crate::phases::Phases;
use crate::script::{Script, analyze};
use crate::source_map::{ALLOW_COMMENT, Place, SourceMap};
use crate::syntax::{Node, SyntaxError};

/// One kind of mistake, with its lines. It prints as an error message.
#[derive(Debug)]
pub struct Finding {
    rule: &'static Rule,
    /// Each line has a variable or a function, if the rule names one.
    lines: BTreeSet<(Place, Option<String>)>,
}

#[derive(Debug)]
struct Rule {
    problem: &'static str,
    remedy: &'static str,
    names_code: bool,
    can_be_allowed: bool,
    is_warning: bool,
}

impl Rule {
    const fn error(problem: &'static str, remedy: &'static str) -> Rule {
        Rule { problem, remedy, names_code: false, can_be_allowed: false, is_warning: false }
    }

    const fn warning(problem: &'static str) -> Rule {
        Rule { is_warning: true, ..Rule::error(problem, "") }
    }

    fn at<'a>(
        &'static self,
        script: &Script<'a>,
        nodes: impl IntoIterator<Item = Node<'a>>,
    ) -> Option<Finding> {
        let refused =
            nodes.into_iter().filter(|it| !(self.can_be_allowed && script.is_allowed(*it)));
        let name = |node| self.names_code.then(|| script.text(&node).to_owned());
        let lines =
            BTreeSet::from_iter(refused.filter_map(|it| Some((script.place(it)?, name(it)))));
        (!lines.is_empty()).then_some(Finding { rule: self, lines })
    }
}

/// Applies the rules for all code.
pub fn check_code(script: &str, map: &SourceMap) -> Result<Vec<Finding>, SyntaxError> {
    analyze(script, map, |script| {
        let phases = Phases::of(script);
        let mut findings = built_ins::check(script, &phases);
        findings.extend(text_order::check(script, &phases));
        findings.extend(variables::changed_by_requests(script, &phases));
        findings
    })
}

/// Applies the rules for workflows, to a script whose async functions esbuild has converted.
pub fn check_workflows(script: &str, map: &SourceMap) -> Result<Vec<Finding>, SyntaxError> {
    analyze(script, map, |script| {
        let findings = [
            workflows::catches_with_calls(script),
            variables::changed_by_transactions(script),
            workflows::finally_blocks_of_generators(script),
        ];
        findings.into_iter().flatten().collect()
    })
}

impl Finding {
    /// Returns true if the check passes despite this finding.
    pub fn is_warning(&self) -> bool {
        self.rule.is_warning
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:", self.rule.problem)?;
        for (place, name) in &self.lines {
            write!(f, "\n  {place}")?;
            name.iter().try_for_each(|name| write!(f, ": {name}"))?;
        }
        if !self.rule.remedy.is_empty() {
            write!(f, "\n{}", self.rule.remedy)?;
        }
        if self.rule.can_be_allowed {
            write!(f, "\nIf a line is harmless, end it with `{ALLOW_COMMENT}`.")?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
