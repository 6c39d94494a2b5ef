//! Installs and runs the scripts of tenants. The first argument of each operation is the hook.

use onebox_quickjs::{Stopped, Value as Js};
use onebox_schema::model::Hook;
use onebox_script::{ScriptError, check, run_untyped};
use onebox_service::Tx;
use onebox_service::script::{self, ScriptInstalled};
use prost::Message;
use prost_reflect::DynamicMessage;

use super::host::Arguments;
use super::operation::Operation;
use super::session::Session;
use crate::message::shape::ShapeRef;

impl Session {
    /// Returns `[result]`, or `[isRefusal, reason]` for the error of a script.
    pub(super) fn use_hook<'m>(
        &'m self,
        tx: &mut Tx<'_>,
        operation: Operation,
        arguments: &Arguments<'m>,
    ) -> Result<Js<'m>, Stopped> {
        let (machine, (hook, [input, output])) = (self.machine(), self.hook(&arguments[0])?);
        let result = match operation {
            Operation::FindScript => {
                Ok(script::source(tx, &hook.name).map(|it| machine.string(&it)))
            }
            Operation::RunScript => {
                let input = DynamicMessage::decode(
                    hook.input.clone(),
                    &self.encode(input, &arguments[2])?[..],
                );
                let input = input.or_else(|error| self.fail(error.to_string()))?;
                let ran = run_untyped(tx, &self.text(&arguments[1])?, &input, &hook.output);
                ran.map(|result| result.map(|it| self.decode(output, &it.encode_to_vec())))
            }
            Operation::InstallScript => {
                let event = self.installation(arguments)?;
                check(&event.source).map(|()| tx.record(event)).map(|()| None)
            }
            other => unreachable!("{other:?} uses no hook"),
        };
        match result {
            Ok(value) => machine.array([value.unwrap_or(Ok(machine.undefined()))]),
            Err(error) => {
                let is_refusal = machine.boolean(matches!(error, ScriptError::Refused(_)));
                machine.array([Ok(is_refusal), machine.string(&error.to_string())])
            }
        }
    }

    pub(super) fn installation<'m>(
        &'m self,
        arguments: &[Js<'m>],
    ) -> Result<ScriptInstalled, Stopped> {
        let hook = self.hook(&arguments[0])?.0.name.clone();
        Ok(ScriptInstalled { hook, source: self.text(&arguments[1])? })
    }

    fn hook<'m>(&'m self, name: &Js<'m>) -> Result<&'static (Hook, [ShapeRef; 2]), Stopped> {
        let name = self.text(name)?;
        self.schema.hooks.get(&name).map_or_else(|| self.fail(format!("{name} is no hook")), Ok)
    }
}
