//! Runs one spec as written and then in several modes, which must all have the same result.

use std::fmt;
use std::sync::Arc;

use onebox_contract::logins::MarkedField;
use onebox_service::login::token::{Claims, TOKEN_OF_SPECS};
use onebox_service::spec::{Spec, Then};
use onebox_service::{Fault, Service};

use crate::difference::{self, Difference};
use crate::{Catalogue, InvalidSpec, Sandbox};
use crate::{modes, personal};

/// A way to run a spec. `docs/reference/testing.md` describes the errors that each mode finds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Mode {
    /// Runs the spec as written.
    Plain,
    /// Retries the request with the same request id.
    Retried,
    /// Replays the given events from the log and restarts from the checkpoint before the request.
    Restarted,
    /// Adds unknown fields to the given events, as a newer schema could.
    UnknownFields,
    /// Replays the log entries of the spec on another state and compares both states.
    Replayed,
    /// Runs the same spec in a second tenant at the same time.
    SecondTenant,
    /// Migrates the tables between the given events and the request, and back after the request.
    Migrated,
    /// Compacts the given and the recorded events, applies the result, and compares the rows.
    Compacted,
}

impl Mode {
    /// Describes the mode, for error reports.
    #[must_use]
    pub fn description(self) -> &'static str {
        match self {
            Mode::Plain => "run as written",
            Mode::Retried => "with a retry of the request",
            Mode::Restarted => "with a restart before the request",
            Mode::UnknownFields => "with unknown fields in the given events",
            Mode::Replayed => "with a replay on another state",
            Mode::SecondTenant => "with the same spec in a second tenant",
            Mode::Migrated => "with a migration before the request",
            Mode::Compacted => "with compacted events",
        }
    }

    /// Returns the name of the mode in JSON output.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Mode::Plain => "plain",
            Mode::Retried => "retried",
            Mode::Restarted => "restarted",
            Mode::UnknownFields => "unknown_fields",
            Mode::Replayed => "replayed",
            Mode::SecondTenant => "second_tenant",
            Mode::Migrated => "migrated",
            Mode::Compacted => "compacted",
        }
    }
}

/// The reason why a spec failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SpecFailure {
    /// The mode in which the spec failed.
    pub mode: Mode,
    /// A description of the failure. Empty if `got` differs from the expected result.
    pub message: String,
    /// The result of the request, if it differs from the expected result.
    pub got: Option<Then>,
    /// The differences between the expected result and `got`.
    pub differences: Vec<Difference>,
}

impl SpecFailure {
    /// Creates a failure with a description.
    pub fn new(mode: Mode, message: impl Into<String>) -> SpecFailure {
        SpecFailure { mode, message: message.into(), got: None, differences: Vec::new() }
    }

    pub(crate) fn invalid(mode: Mode) -> impl Fn(InvalidSpec) -> SpecFailure {
        move |invalid| SpecFailure::new(mode, invalid.0)
    }

    pub(crate) fn fault(mode: Mode) -> impl Fn(Fault) -> SpecFailure {
        move |fault| SpecFailure::new(mode, InvalidSpec::from(fault).0)
    }
}

impl fmt::Display for SpecFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut lines: Vec<String> = self.differences.iter().map(ToString::to_string).collect();
        if !self.message.is_empty() {
            lines.insert(0, self.message.clone());
        }
        f.write_str(&lines.join("\n"))
    }
}

/// The modes in which to run a spec.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Modes {
    /// Only [`Mode::Plain`].
    PlainOnly,
    /// All modes.
    All,
}

/// Runs the specs of a service, one after the other.
pub struct Runner {
    pub(crate) service: Arc<dyn Service>,
    pub(crate) catalogue: Catalogue,
    pub(crate) sandbox: Sandbox,
    pub(crate) replay_sandbox: Sandbox,
}

/// The result of a spec.
pub type SpecResult = Result<(), Box<SpecFailure>>;

impl Runner {
    /// Creates a runner.
    ///
    /// # Errors
    /// Returns a fault only in case of a bug in onebox.
    pub fn new(service: Arc<dyn Service>) -> Result<Runner, Fault> {
        let catalogue = Catalogue::new(service.schema());
        let sandbox = Sandbox::new(Arc::clone(&service))?;
        let replay_sandbox = Sandbox::new(Arc::clone(&service))?;
        Ok(Runner { service, catalogue, sandbox, replay_sandbox })
    }

    /// Returns the catalogue of the service's messages.
    #[must_use]
    pub fn catalogue(&self) -> &Catalogue {
        &self.catalogue
    }

    /// Returns the sandbox, to run a spec without a comparison.
    pub fn sandbox(&mut self) -> &mut Sandbox {
        &mut self.sandbox
    }

    /// Runs a spec. Stops at the first mode in which it fails.
    ///
    /// # Errors
    /// Returns the reason of the failure.
    pub fn run(&mut self, spec: &Spec, modes: Modes) -> SpecResult {
        let (got, results) =
            self.sandbox.run_with_results(spec).map_err(SpecFailure::invalid(Mode::Plain))?;
        self.compare(Mode::Plain, spec, &spec.then, got.clone())?;
        personal::check_marks(&*self.service, spec, (&got, &results))
            .map_err(|message| SpecFailure::new(Mode::Plain, message))?;
        match modes {
            Modes::PlainOnly => Ok(()),
            // Such a request is never executed.
            Modes::All if self.sandbox.broken_rule(spec).is_some() => Ok(()),
            Modes::All => modes::run(self, spec, &got),
        }
    }

    pub(crate) fn compare(
        &self,
        mode: Mode,
        spec: &Spec,
        expected: &Then,
        got: Then,
    ) -> SpecResult {
        compare(&self.catalogue, mode, spec, expected, got)
    }
}

/// Compares the result of a request with the expected one.
pub(crate) fn compare(
    catalogue: &Catalogue,
    mode: Mode,
    spec: &Spec,
    expected: &Then,
    got: Then,
) -> SpecResult {
    let (expected, got) =
        (without_ticket(catalogue, spec, expected.clone()), without_ticket(catalogue, spec, got));
    let differences = difference::between(catalogue, spec, &expected, &got);
    if differences.is_empty() {
        return Ok(());
    }
    Err(Box::new(SpecFailure { mode, message: String::new(), got: Some(got), differences }))
}

/// The ticket of a login has its number, which no author could state.
fn without_ticket(catalogue: &Catalogue, spec: &Spec, mut result: Then) -> Then {
    if let Then::Returns { response, .. } = &mut result
        && let Some(field) = MarkedField::token(&catalogue.response(spec.method))
        && Claims::of_ticket(&field.read(response)).is_some()
    {
        *response = field.replace(response, TOKEN_OF_SPECS);
    }
    result
}
