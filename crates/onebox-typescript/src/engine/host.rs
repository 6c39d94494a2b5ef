//! Executes the operations of a script.
//!
//! Invariant: the scope alone decides what a script can do. A script that keeps a transaction, and
//! uses it in `apply` or in a workflow, gains nothing.

use std::rc::Rc;

use onebox::Random;
use onebox::workflow::Flow;
use onebox_quickjs::{Stopped, Value as Js};
use onebox_service::{
    Caller, Code, Compactor, Entropy, Read, Reader, Refusal, Rows, Signer, Time, Tx, untyped,
};

use super::operation::Operation;
use super::session::Session;
use crate::message::shape::ShapeRef;

/// The characters of one `console.log`.
const LOG_CHARACTERS_MAX: usize = 2_000;

/// The part of onebox that the running code may use.
pub(crate) enum Scope<'s, 't> {
    TopLevel,
    Feature(&'s mut Tx<'t>),
    Query(&'s Reader<'t>),
    Prepare(&'s Signer, &'s mut Entropy),
    Finish(&'s Signer),
    Apply(&'s mut Rows<'t>),
    Conversion,
    Compaction(&'s mut Compactor<'t>),
    Workflow(&'s Flow<'t>),
    Workload(&'s mut Random),
}

pub(super) type Arguments<'m> = [Js<'m>; 8];

impl Scope<'_, '_> {
    fn read(&self) -> Option<&dyn Read> {
        match self {
            Scope::Feature(tx) => Some(*tx),
            Scope::Query(reader) => Some(*reader),
            Scope::Prepare(..) | Scope::Finish(_) => None,
            Scope::Apply(rows) => Some(*rows),
            Scope::TopLevel
            | Scope::Conversion
            | Scope::Compaction(_)
            | Scope::Workflow(_)
            | Scope::Workload(_) => None,
        }
    }

    fn name(&self) -> &'static str {
        match self {
            Scope::TopLevel => "code outside of a request",
            Scope::Feature(_) => "a feature",
            Scope::Query(_) => "a query",
            Scope::Prepare(..) => "the step prepare",
            Scope::Finish(_) => "the step finish",
            Scope::Apply(_) => "apply",
            Scope::Conversion => "a conversion",
            Scope::Compaction(_) => "a compaction rule",
            Scope::Workflow(_) => "a workflow outside of flow.transact",
            Scope::Workload(_) => "a workload",
        }
    }
}

impl Session {
    pub(super) fn operate<'m>(
        self: &'m Rc<Self>,
        scope: &mut Scope<'_, '_>,
        number: u8,
        arguments: &Arguments<'m>,
    ) -> Result<Js<'m>, Stopped> {
        use Operation::*;
        let (machine, operation, place) =
            (self.machine(), Operation::ALL[usize::from(number)], scope.name());
        let cannot = |action: &str| self.fail(format!("{place} cannot {action}"));
        let time = |Time(micros)| machine.bigint(i128::from(micros) * 1_000);
        match (operation, scope) {
            (Get | Scan | Page | Count | Sum, Scope::Apply(_))
                if self.is_personal_lookup(operation, arguments)? =>
            {
                cannot("look up a personal value; look it up in the feature, and record the id")
            }
            (Get | Scan | Next | Page | Count | Sum | IsComplete, scope) => {
                scope.read().map_or_else(
                    || cannot("read rows"),
                    |read| self.read_table(read, operation, arguments),
                )
            }
            (Select, Scope::Feature(tx)) => self.select(*tx, arguments),
            (Select, Scope::Query(reader)) => self.select(*reader, arguments),
            (Select, _) => cannot("run SQL"),
            (Put | Update | Delete, Scope::Apply(rows)) => {
                self.write_table(rows, operation, arguments)
            }
            (Put | Update | Delete, _) => cannot("write rows; write them in the apply of an event"),
            (Load, _) => self.load_module(&arguments[0]),
            (Intl, scope) => {
                let action = "use time zones or locales, because their data changes; compute the \
                              value in a feature, and record it in the event";
                self.look_up(scope, &arguments[0])?.map_or_else(|| cannot(action), Ok)
            }
            (Compare, scope) => self.compare_texts(scope, arguments),
            (CheckDate, Scope::Apply(rows)) => self.check_date(&arguments[0], || rows.version()),
            (CheckDate, Scope::Compaction(stream)) => {
                self.check_date(&arguments[0], || stream.version())
            }
            (CheckDate, _) => Ok(machine.undefined()),
            (Calculate, _) => self.calculate(arguments),
            (ConvertText, _) => self.convert_text(arguments),
            // `crypto.js` throws an error instead, which the script can catch.
            (RandomBytes, Scope::TopLevel) => Ok(machine.undefined()),
            (RandomBytes, scope) => self
                .random_bytes(scope, &arguments[0])?
                .map_or_else(|| cannot("draw random values; draw them in a feature"), Ok),
            (Secrets, scope) => self.use_secrets(scope, arguments),
            (Now, Scope::Prepare(..) | Scope::Finish(_)) => {
                cannot("read the time; return it from the step read")
            }
            (Random, Scope::Prepare(_, entropy)) => {
                machine.bigint(u64::from_le_bytes(entropy.bytes()).into())
            }
            (EncodeToken, _) => self.encode_token(arguments),
            (DecodeToken, _) => self.decode_token(arguments),
            (DryRun, Scope::Feature(tx)) => self.dry_run(tx, &arguments[0]),
            (DryRun, _) => cannot("start a dry run"),
            (Attempt, Scope::Feature(tx)) => self.attempt(tx, &arguments[0]),
            (Attempt, _) => cannot("start an attempt"),
            (EventCount, Scope::Feature(tx)) => Ok(self.number(untyped::event_count(tx))),
            (EventCount, _) => Ok(self.number(0)),
            (KeepRefusal, _) => self.keep_refusal(arguments),
            (FindScript | RunScript | InstallScript, Scope::Feature(tx)) => {
                self.use_hook(tx, operation, arguments)
            }
            (FindScript | RunScript | InstallScript, _) => cannot("use a hook"),
            (OpenPersonal, Scope::Feature(tx)) => self.open_personal(tx, &arguments[0]),
            (OpenPersonal, _) => cannot("open a personal value"),
            (LogIn | LogOut | EndLogins, Scope::Feature(tx)) => {
                self.change_logins(tx, operation, arguments)
            }
            (LogIn | LogOut | EndLogins, _) => cannot("begin or end a login"),
            (Group, Scope::Compaction(stream)) => self.use_group(stream, arguments),
            (Group, _) => cannot("use a group"),
            (Now, Scope::Conversion | Scope::Compaction(_)) => cannot("read the time"),
            (Now, Scope::Workflow(flow)) => time(flow.now()),
            // Libraries read the clock and draw a number when they load.
            (Now, scope) => time(scope.read().map_or(Time(0), Read::now)),
            (PlannedFor, Scope::Feature(tx)) => {
                let planned = tx.planned_for().and_then(onebox::Timestamp::to_log_time);
                planned.map_or_else(|| Ok(machine.undefined()), time)
            }
            (PlannedFor, _) => cannot("read the planned time of a timer"),
            (Random, Scope::TopLevel) => machine.bigint(0),
            (Random, Scope::Feature(tx)) => machine.bigint(tx.random().into()),
            (Random, Scope::Workflow(flow)) => machine.bigint(flow.random().into()),
            (Random, Scope::Workload(random)) => machine.bigint(random.next_u64().into()),
            (Random, _) => cannot("draw random numbers"),
            (Version, scope) => {
                self.has_read_version.update(|earlier| earlier || matches!(scope, Scope::Apply(_)));
                // A rollback does not lower the active version.
                let version =
                    scope.read().map(|read| read.version().min(*self.schema.versions.end()));
                version
                    .map_or_else(|| cannot("read the version"), |it| Ok(machine.number(it.into())))
            }
            (Caller, Scope::Feature(tx)) => self.caller(tx.caller()),
            (Caller, Scope::Query(reader)) => self.caller(reader.caller()),
            (Caller, Scope::Workflow(flow)) => self.caller(flow.caller()),
            (Caller, _) => cannot("read the caller"),
            (NewId, Scope::Feature(tx)) => machine.bigint(tx.new_id().into()),
            (NewId, Scope::Workflow(flow)) => machine.bigint(flow.new_id().into()),
            (NewId, _) => cannot("create ids"),
            (Refuse, _) => {
                self.refusal.set(Some(self.refusal_of(&arguments[0], &arguments[1])?));
                Ok(machine.undefined())
            }
            (Reason, _) => machine.string(&self.refusal_of(&arguments[0], &arguments[1])?.message),
            (PublicName, _) => machine.string(&self.public_name(&arguments[0])?),
            (Log, _) => {
                let line =
                    String::from_iter(self.text(&arguments[0])?.chars().take(LOG_CHARACTERS_MAX));
                onebox::generic_server::note_spec_output(&line);
                tracing::debug!(target: "onebox::typescript", trace_of = "function", "{line}");
                Ok(machine.undefined())
            }
            (
                Record | Schedule | Cancel | Send | CallEndpoint | SignalWorkflow | CancelWorkflow
                | ErasePerson | IsPersonErased | ContinueWith,
                scope,
            ) => match scope {
                Scope::Feature(tx) => self.cause_effect(tx, operation, arguments),
                _ => cannot("record events, timers, messages or calls"),
            },
            (
                RunId | Call | Sleep | Result | Transact | ExpectSignal | TakeSignal | Compensate
                | Failure | HasChange | KeepEffects | ContinueAs | Complete | Fail | ResultArrival
                | SignalArrival | MarkDeadline | DropSleep | Rejections,
                scope,
            ) => match scope {
                Scope::Workflow(flow) => self.take_step(flow, operation, arguments),
                _ => cannot("use a flow; inside of flow.transact, use its tx"),
            },
        }
    }

    /// Stops a version of `apply` for which a function of `Date` had another result. The script
    /// cannot catch the failure.
    fn check_date<'m>(
        &'m self,
        function: &Js<'m>,
        version: impl FnOnce() -> u32,
    ) -> Result<Js<'m>, Stopped> {
        if !self.schema.ancestry.precedes_upgrade(version) {
            return Ok(self.machine().undefined());
        }
        self.fail(format!(
            "{} of Date had another result in this version of apply; compute that result for \
             the versions before {}, for example with toUTCString() in place of toString()",
            self.text(function)?,
            self.schema.ancestry.edition_since
        ))
    }

    /// Reads the arguments of `refuse`: a refusal with its fields, or a code with a text.
    pub(super) fn refusal_of<'m>(
        &'m self,
        name: &Js<'m>,
        detail: &Js<'m>,
    ) -> Result<Refusal, Stopped> {
        let name = self.text(name)?;
        if let Some(refusal) = self.schema.refusals.iter().find(|refusal| refusal.name == name) {
            return Ok(refusal.with(&self.message(&refusal.shape, detail)?));
        }
        if let Some(refusal) = self
            .schema
            .imported_refusals
            .iter()
            .find(|it| it.name == name)
            .filter(|_| self.plays_others.get())
        {
            return Ok(refusal.with(&self.message(&refusal.shape, detail)?));
        }
        match Code::ALL.into_iter().find(|code| code.name() == name) {
            Some(code) => {
                Ok(Refusal::platform(code, self.optional(detail, Self::text)?.unwrap_or_default()))
            }
            None => self.fail(format!("{name} is neither a refusal of the schema nor a code")),
        }
    }

    pub(super) fn shape<'m>(&'m self, name: &Js<'m>) -> Result<ShapeRef, Stopped> {
        let name = self.text(name)?;
        self.schema
            .shapes
            .by_name
            .get(&name)
            .map_or_else(|| self.fail(format!("{name} is no message")), |shape| Ok(*shape))
    }

    /// Returns the public name of a message. The name of a code stays as it is.
    pub(super) fn public_name<'m>(&'m self, name: &Js<'m>) -> Result<String, Stopped> {
        let name = self.text(name)?;
        Ok(self.schema.shapes.by_name.get(&name).map_or(name, |it| it.public_full_name.clone()))
    }

    pub(crate) fn optional<'m, T>(
        &'m self,
        value: &Js<'m>,
        read: impl FnOnce(&'m Self, &Js<'m>) -> Result<T, Stopped>,
    ) -> Result<Option<T>, Stopped> {
        (value.kind() != onebox_quickjs::Kind::Absent).then(|| read(self, value)).transpose()
    }

    pub(crate) fn caller(
        &self,
        caller @ Caller { name, roles, has_all_roles }: &Caller,
    ) -> Result<Js<'_>, Stopped> {
        let machine = self.machine();
        let roles = roles.iter().filter(|role| !onebox_service::login::is_own_role(role));
        let roles = machine.array(roles.map(|role| machine.string(role)));
        let address = caller.service().into_iter().flat_map(|it| [it.service, it.tenant]);
        let address = machine.array(address.map(|part| machine.string(&part)));
        machine.array([machine.string(name), roles, Ok(machine.boolean(*has_all_roles)), address])
    }
}
