//! Turns a replayed request into a spec.
//!
//! Invariant: this build computes the same result for the text of the spec as in the replay.

use std::borrow::Cow;
use std::sync::Arc;

use onebox_copies::replay::Case;
use onebox_service::keyspace::{self, PLATFORM_TABLE};
use onebox_service::row_numbers::ID_COUNTER;
use onebox_service::spec::{Given, Spec, Then, empty_spec};
use onebox_service::timer::TimerSet;
use onebox_service::{Refusal, ScriptInstalled, Service};

use crate::rows::given_row;
use crate::{Catalogue, Difference, Modes, Runner, dialogue, difference, text};

/// Returns the differences between the recorded result and the result of this build.
#[must_use]
pub fn differences(catalogue: &Catalogue, case: &Case) -> Vec<Difference> {
    difference::between(catalogue, &without_rows(case, ""), &case.recorded, &case.got)
}

/// Returns a spec that expects the recorded result.
///
/// # Errors
/// A spec cannot reproduce the request.
pub fn spec(service: &Arc<dyn Service>, case: &Case, name: &str) -> Result<Spec, String> {
    if matches!(service.redact_response(case.method, &[]), Cow::Owned(_)) {
        return Err("the archive lacks the secret fields of the response".to_owned());
    }
    let mut runner = Runner::new(Arc::clone(service)).map_err(|fault| fault.to_string())?;
    let mut spec = without_rows(case, name);
    add_rows(runner.catalogue(), case, &mut spec)?;
    if reproduce(&mut runner, &spec).is_err() {
        spec.seed = Some(case.seed);
        reproduce(&mut runner, &spec).map_err(|why| {
            format!(
                "the spec has another result than the replay: {why} \
                 (see docs/build/replay.md#limits)"
            )
        })?;
    }
    Ok(Spec { then: without_text(&case.recorded), ..spec })
}

fn without_rows(case: &Case, name: &str) -> Spec {
    Spec {
        caller: Spec::caller_text(&case.caller),
        at: case.now,
        method: case.method,
        request: case.request.clone(),
        then: without_text(&case.got),
        ..empty_spec(name, ("", 0))
    }
}

/// Adds table rows, the id counter, scripts and timers. Index entries follow from the rows.
fn add_rows(catalogue: &Catalogue, case: &Case, spec: &mut Spec) -> Result<(), String> {
    for (key, value) in &case.rows {
        let is_in = |table, index| key.starts_with(&keyspace::key(case.tenant, table, index, &()));
        if let Some(table) = catalogue.schema.tables.iter().find(|table| is_in(table.id, 0)) {
            spec.rows.push(given_row(catalogue, table, value.to_vec())?);
        } else if is_in(PLATFORM_TABLE, ID_COUNTER) {
            spec.next_id = value.first_chunk().map(|last| u64::from_be_bytes(*last) + 1);
        } else if let Some(script) = ScriptInstalled::of_row(key, value) {
            spec.given.push(Given::Event(script.into()));
        } else if let Some(timer) = TimerSet::of_row(key, value) {
            spec.given.push(Given::Event(timer.into()));
        }
    }
    Ok(())
}

/// Prints, parses and runs a spec.
fn reproduce(runner: &mut Runner, spec: &Spec) -> Result<(), String> {
    let parsed = text::parse(runner.catalogue(), &text::print(runner.catalogue(), spec));
    let run = |spec| runner.run(&spec, Modes::PlainOnly).map_err(|failure| failure.to_string());
    parsed.map_err(|error| error.to_string())?.into_iter().try_for_each(run)
}

/// Removes the text of a refusal, so that a spec does not compare the text.
fn without_text(result: &Then) -> Then {
    match result {
        Then::Refused(refusal) => {
            Then::Refused(Refusal { message: String::new(), ..refusal.clone() })
        }
        Then::Returns { .. } => dialogue::stated(result.clone()),
    }
}
