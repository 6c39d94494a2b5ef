//! Turns doubts about a file into options, warnings or errors.
//!
//! Invariant: each conclusion and each answer is the value of an option, so a script can state it.

use std::collections::BTreeSet;
use std::fmt;

use super::{Options, Question};

/// A question. Without an answer, it becomes a warning, or an error if it is required.
pub(super) struct Doubt {
    question: Question,
    /// The option takes `COLUMN=VALUE` for this column.
    column: Option<String>,
    /// The value that the file proves, so that there is no question.
    proven: Option<String>,
}

/// The results of a survey, for the user.
#[derive(Default)]
pub(super) struct Findings {
    pub(super) doubts: Vec<Doubt>,
    pub(super) notes: Vec<String>,
    /// The faults that no option mends.
    pub(super) warnings: Vec<String>,
}

pub(super) struct Decisions<'a> {
    pub(super) options: Options,
    /// The options that the user did not give as flags.
    pub(super) learned: Vec<(String, String)>,
    pub(super) notes: Vec<String>,
    pub(super) warnings: Vec<String>,
    asked: BTreeSet<String>,
    ask: &'a mut dyn FnMut(&Question) -> Option<String>,
}

impl Doubt {
    pub(super) fn new(doubt: String, option: &'static str, answers: &'static str) -> Doubt {
        let question = Question { doubt, option, answers, is_optional: true };
        Doubt { question, column: None, proven: None }
    }

    pub(super) fn proven(evidence: String, option: &'static str, value: &str) -> Doubt {
        Doubt { proven: Some(value.to_owned()), ..Doubt::new(evidence, option, "") }
    }

    pub(super) fn required(self) -> Doubt {
        Doubt { question: Question { is_optional: false, ..self.question }, ..self }
    }

    pub(super) fn about(self, column: &str) -> Doubt {
        Doubt { column: Some(column.to_owned()), ..self }
    }

    fn value(&self, answer: &str) -> String {
        match &self.column {
            Some(column) if !answer.contains('=') => format!("{column}={answer}"),
            Some(_) | None => answer.to_owned(),
        }
    }
}

impl fmt::Display for Doubt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Question { doubt, option, answers, .. } = &self.question;
        write!(f, "{doubt}; add {option} {}", self.value(answers))
    }
}

impl<'a> Decisions<'a> {
    pub(super) fn new(
        options: Options,
        ask: &'a mut dyn FnMut(&Question) -> Option<String>,
    ) -> Decisions<'a> {
        let (learned, notes, warnings, asked) = Default::default();
        Decisions { options, learned, notes, warnings, asked, ask }
    }

    /// Returns the user's answer.
    pub(super) fn require(&mut self, doubt: Doubt) -> Result<String, String> {
        let doubt = doubt.required();
        (self.ask)(&doubt.question).ok_or_else(|| doubt.to_string())
    }

    pub(super) fn learn(&mut self, flag: &str, value: &str) -> Result<(), String> {
        self.learned.push((flag.to_owned(), value.to_owned()));
        self.options.add(flag, value)
    }

    /// Returns false if the options have changed, so that the survey is outdated. Each doubt
    /// changes them at most once.
    pub(super) fn accept(&mut self, findings: Findings) -> Result<bool, String> {
        if self.resolve(&findings.doubts)? {
            return Ok(false);
        }
        for doubt in findings.doubts.iter().filter(|doubt| doubt.proven.is_none()) {
            if !doubt.question.is_optional {
                return Err(doubt.to_string());
            }
            self.warnings.push(doubt.to_string());
        }
        self.notes.extend(findings.notes);
        self.warnings.extend(findings.warnings);
        Ok(true)
    }

    /// Returns true after all proofs, or else after one answer, which can end other doubts.
    fn resolve(&mut self, doubts: &[Doubt]) -> Result<bool, String> {
        let before = self.learned.len();
        for doubt in doubts {
            if let Some(value) = &doubt.proven
                && self.asked.insert(doubt.to_string())
            {
                let Question { doubt: evidence, option, .. } = &doubt.question;
                let value = doubt.value(value);
                self.notes.push(format!("{option} {value} follows from {evidence}"));
                self.learn(option, &value)?;
            }
        }
        for doubt in doubts {
            if self.learned.len() == before
                && self.asked.insert(doubt.to_string())
                && let Some(answer) = (self.ask)(&doubt.question)
            {
                self.learn(doubt.question.option, &doubt.value(answer.trim_matches('\'')))?;
            }
        }
        Ok(self.learned.len() > before)
    }
}
