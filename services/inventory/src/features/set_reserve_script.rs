//! Installs the script that decides where stock is reserved, and whether at all.

use onebox::prelude::*;

use crate::{
    RefusedByScript, ReserveHook, ScriptFailed, SetReserveScript, SetReserveScriptRequest,
    SetReserveScriptResponse,
};

/// Tells clients whether a script has refused a request, or is wrong.
pub(super) fn refusal(error: ScriptError) -> Refusal {
    match error {
        ScriptError::Refused(reason) => RefusedByScript { reason }.into(),
        failed @ ScriptError::Failed { .. } => ScriptFailed { reason: failed.to_string() }.into(),
    }
}

impl Feature for SetReserveScript {
    fn run(tx: &mut Tx<'_>, request: SetReserveScriptRequest) -> Outcome<SetReserveScriptResponse> {
        tx.install_script::<ReserveHook>(&request.script).map_err(refusal)?;
        Ok(SetReserveScriptResponse {})
    }

    fn specs() -> Vec<Spec> {
        if !cfg!(feature = "scripts") {
            return Vec::new();
        }
        let set = |script: &str| SetReserveScriptRequest { script: script.to_owned() };
        vec![
            spec("a tenant installs a script")
                .when(set("refuse('closed')"))
                .returns(SetReserveScriptResponse {})
                .records([ScriptInstalled::new::<ReserveHook>("refuse('closed')")]),
            spec("a script with a mistake is refused")
                .about("The message names the line.")
                .when(set("local limit = 5\nif limit the end"))
                .refused(ScriptFailed {
                    reason: "the script failed in line 2: Expected 'then' when parsing if \
                             statement, got 'the'"
                        .into(),
                }),
        ]
    }
}
