//! The modules of a partition, and the commands that change them. Every replica executes each
//! logged command with [`apply`].
//!
//! Invariant: a method is served by the module that was activated last, among the active modules
//! that export the method. One row for each such method names this module.

use std::collections::BTreeMap;

use prost::{Enumeration, Message};

use super::ModuleId;
use super::parts::{self, Upload};
use crate::author::pushed::ServiceChange;
use crate::simulation_hooks::mutant::mutant;
use crate::storage::keyspace::{self, PLATFORM_TABLE};
use crate::storage::row_numbers::{METHOD_MODULE, MODULE_REGISTRY};
use crate::{Bytes, Code, Fault, Key, Keyspace, KeyspaceMut, Outcome, Refusal, TenantId, Time};

/// The maximum size of a module.
pub const MODULE_BYTES_MAX: usize = 512 << 10;
/// The maximum size of the bundle of a TypeScript service.
pub const BUNDLE_BYTES_MAX: usize = 8 << 20;
/// The maximum number of stored modules. A further module replaces the oldest inactive module, or
/// else the oldest module that serves no method.
pub const MODULES_MAX: usize = 16;

/// The stored modules of a partition.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Registry {
    /// The number of activations and deactivations.
    #[prost(uint64, tag = "1")]
    pub revision: u64,
    /// In the order in which they were last stored or activated.
    #[prost(message, repeated, tag = "2")]
    pub modules: Vec<Module>,
    /// A part of a module. Only the response to [`Verb::Fetch`] has it.
    #[prost(bytes = "vec", tag = "3")]
    pub fetched: Vec<u8>,
    /// Further parts follow `fetched`.
    #[prost(bool, tag = "4")]
    pub has_more: bool,
    /// The unfinished bundle.
    #[prost(message, optional, tag = "5")]
    pub upload: Option<Upload>,
    /// The hash of the module whose tables are being filled. Only the response to [`Verb::List`] has
    /// it.
    #[prost(bytes = "vec", tag = "6")]
    pub filling: Vec<u8>,
}

/// The description of a stored module.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct Module {
    /// The [`ModuleId`].
    #[prost(bytes = "vec", tag = "1")]
    pub hash: Vec<u8>,
    /// The name of the pushed file.
    #[prost(string, tag = "2")]
    pub name: String,
    /// The methods that the module exports.
    #[prost(string, repeated, tag = "3")]
    pub methods: Vec<String>,
    /// The caller that has stored or last activated the module.
    #[prost(string, tag = "4")]
    pub caller: String,
    /// The log time of the activation. `None` if the module is not active.
    #[prost(uint64, optional, tag = "5")]
    pub activated_at: Option<u64>,
    /// Present if the module is [a whole service](super::services). An activation replaces it.
    #[prost(message, optional, tag = "6")]
    pub service: Option<ServiceChange>,
    /// The log time until which an export may need a table that only this module has.
    #[prost(uint64, tag = "7")]
    pub needed_until: u64,
}

/// A command of an operator. The response is the [`Registry`] after the command.
#[derive(Clone, PartialEq, Eq, Message)]
pub struct FunctionCommand {
    /// The operation.
    #[prost(enumeration = "Verb", tag = "1")]
    pub verb: i32,
    /// The module. Only [`Verb::Store`] uses its name and its methods.
    #[prost(message, required, tag = "2")]
    pub module: Module,
    /// The binary encoding of the module from `offset` on, for the verbs that store.
    #[prost(bytes = "vec", tag = "3")]
    pub code: Vec<u8>,
    /// The revision that the operator has seen. A delayed activation or deactivation thus cannot
    /// undo a later one.
    #[prost(uint64, tag = "4")]
    pub revision: u64,
    /// The revisions that the other partitions have reached before, by their numbers. A consistent
    /// cut contains the command only with these.
    #[prost(btree_map = "uint32, uint64", tag = "5")]
    pub after: BTreeMap<u32, u64>,
    /// The position of the [part](parts) to store or to fetch.
    #[prost(uint64, tag = "6")]
    pub offset: u64,
}

/// The operation of a [`FunctionCommand`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Enumeration)]
#[repr(i32)]
pub enum Verb {
    /// Changes nothing.
    List = 0,
    /// Stores a module or its last part, so that all nodes compile it.
    Store = 1,
    /// Makes a stored module serve its methods.
    Activate = 2,
    /// Returns the methods of a module to earlier modules, or to their code in Rust.
    Deactivate = 3,
    /// Changes nothing, and returns a part of a module.
    Fetch = 4,
    /// Notes that stored data depends on the module of a service.
    MarkUsed = 5,
    /// Stores a part of a bundle that is not the last.
    StorePart = 6,
}

impl Module {
    /// Returns the hash of the module.
    pub fn id(&self) -> ModuleId {
        ModuleId(self.hash[..].try_into().unwrap_or_default())
    }
}

impl FunctionCommand {
    /// Returns the command that stores a module.
    pub fn store(name: &str, methods: Vec<String>, code: Vec<u8>) -> FunctionCommand {
        let (hash, name) = (ModuleId::of(&code).0.to_vec(), name.to_owned());
        let module = Module { hash, name, methods, ..Module::default() };
        FunctionCommand { verb: Verb::Store as i32, module, code, ..FunctionCommand::default() }
    }

    /// Returns the command that activates or deactivates a module.
    pub fn change(verb: Verb, id: ModuleId, revision: u64) -> FunctionCommand {
        let module = Module { hash: id.0.to_vec(), ..Module::default() };
        FunctionCommand { verb: verb as i32, module, revision, ..FunctionCommand::default() }
    }
}

impl Registry {
    /// Reads the registry.
    ///
    /// # Errors
    /// The fault of reading a row.
    pub fn read(space: &dyn Keyspace) -> Result<Registry, Fault> {
        let row = space.get(&key(MODULE_REGISTRY, &()))?.unwrap_or_default();
        Ok(Registry::decode(&row[..]).expect("the registry of functions is valid"))
    }

    /// Returns the active modules, in the order of their activation.
    pub fn active(&self) -> impl Iterator<Item = &Module> {
        self.modules.iter().filter(|module| module.activated_at.is_some())
    }

    /// Returns the methods that have a function, and their modules.
    pub fn serving(&self) -> BTreeMap<&str, ModuleId> {
        let mut serving = BTreeMap::new();
        for module in self.active() {
            serving.extend(module.methods.iter().map(|method| (&method[..], module.id())));
        }
        serving
    }

    /// Returns the hashes of the modules that have rows.
    fn hashes(&self) -> impl Iterator<Item = &Vec<u8>> {
        self.modules.iter().map(|it| &it.hash).chain(self.upload.iter().map(|it| &it.hash))
    }

    /// Returns the registry after a command, or `None` if the command changes nothing.
    ///
    /// # Errors
    /// The refusal of the command.
    pub fn after(&self, command: &FunctionCommand, now: Time) -> Outcome<Option<Registry>> {
        let id = command.module.id();
        let position = self.modules.iter().position(|module| module.id() == id);
        let is_active = position.is_some_and(|at| self.modules[at].activated_at.is_some());
        let mut next = Registry { revision: self.revision + 1, ..self.clone() };
        let is_same =
            |it: &Module| it.id() == id && it.trial_tenants() == command.module.trial_tenants();
        match (command.verb(), position) {
            (Verb::List | Verb::Fetch, _)
            | (Verb::Store | Verb::StorePart, Some(_))
            | (Verb::Deactivate | Verb::MarkUsed, None) => return Ok(None),
            (Verb::MarkUsed, Some(position)) => {
                if let (Some(own), Some(mark)) =
                    (&mut next.modules[position].service, &command.module.service)
                {
                    own.dependent_data.clone_from(&mark.dependent_data);
                    own.has_added_values |= mark.has_added_values;
                }
                return Ok(Some(Registry { revision: self.revision, ..next }));
            }
            // The first attempt raises the revision even for an inactive module, because an
            // activation may still be on its way.
            (Verb::Deactivate, Some(_)) if !is_active && command.revision != self.revision => {
                return Ok(None);
            }
            (Verb::StorePart, None) if command.end() <= self.uploaded(id) => return Ok(None),
            (Verb::StorePart, None) => {
                self.check_code(command)?;
                let upload = Some(Upload { hash: id.0.to_vec(), bytes: command.end() });
                return Ok(Some(Registry { revision: self.revision, upload, ..next }));
            }
            (Verb::Store, None) => return self.with_stored(command, now).map(Some),
            (Verb::Activate, None) => {
                let message = format!("module {id} is not stored; push it again");
                return Err(Refusal::platform(Code::NotFound, message));
            }
            (Verb::Activate, Some(_)) if self.active().last().is_some_and(is_same) => {
                return Ok(None);
            }
            (Verb::Activate, Some(_)) if self.serving_module().is_some_and(is_same) => {
                next.end_trial()
            }
            (Verb::Activate, Some(position)) => {
                let (module, caller) =
                    (next.modules.remove(position), command.module.caller.clone());
                next.end_trial();
                let service = command.module.service.clone();
                service.iter().for_each(|change| next.note_replaced(change, now));
                // An added partition copies the times, because they order the versions of a
                // service.
                let copied = command.module.activated_at.filter(|_| service.is_some());
                next.modules.push(Module {
                    activated_at: copied.or(Some(now.0)),
                    caller,
                    service,
                    ..module
                });
            }
            (Verb::Deactivate, Some(position)) => next.modules[position].activated_at = None,
        }
        if command.revision != self.revision && !mutant("late function command takes effect") {
            let message = "another command has changed the functions; check `function list`";
            return Err(Refusal::platform(Code::Aborted, message));
        }
        next.keep_history(self, command);
        Ok(Some(next))
    }

    fn check_code(&self, command: &FunctionCommand) -> Outcome<()> {
        let (id, invalid) = (command.module.id(), Code::InvalidArgument);
        check_size(&command.code).map_err(|why| Refusal::platform(invalid, why))?;
        if command.end() > BUNDLE_BYTES_MAX as u64 {
            let message = format!("the bundle has more than {BUNDLE_BYTES_MAX} bytes");
            return Err(Refusal::platform(invalid, message));
        }
        if !command.is_part() && ModuleId::of(&command.code) != id {
            return Err(Refusal::platform(invalid, "the module has another hash"));
        }
        if !(command.offset..=command.end()).contains(&self.uploaded(id)) {
            let message = "another push has interrupted the upload; push again";
            return Err(Refusal::platform(Code::Aborted, message));
        }
        Ok(())
    }

    fn with_stored(&self, command: &FunctionCommand, now: Time) -> Outcome<Registry> {
        self.check_code(command)?;
        let (mut next, serving) = (self.clone(), self.serving());
        next.upload.take_if(|it| it.hash == command.module.hash);
        if self.modules.len() >= MODULES_MAX {
            let is_unused = |module: &Module| {
                serving.values().all(|id| *id != module.id())
                    && self.serving_module() != Some(module)
            };
            let inactive = self.modules.iter().position(|module| module.activated_at.is_none());
            let unneeded =
                self.modules.iter().position(|it| is_unused(it) && it.needed_until <= now.0);
            let unused = || self.modules.iter().position(is_unused);
            let Some(oldest) = inactive.or(unneeded).or_else(unused) else {
                let message = format!(
                    "cannot store the module: all {MODULES_MAX} stored modules serve methods; roll \
                     one back, or implement several methods in one module"
                );
                return Err(Refusal::platform(Code::ResourceExhausted, message));
            };
            next.modules.remove(oldest);
        }
        next.modules.push(Module { activated_at: None, ..command.module.clone() });
        Ok(next)
    }
}

/// Checks the size of a module.
///
/// # Errors
/// The module is too large.
pub fn check_size(code: &[u8]) -> Result<(), String> {
    match code.len() {
        ..=MODULE_BYTES_MAX => Ok(()),
        bytes => Err(format!(
            "it has {bytes} bytes, and the limit is {MODULE_BYTES_MAX}; optimize it for size, and \
             remove its debug information"
        )),
    }
}

/// Writes the rows of a command. Writes nothing if the command is refused.
///
/// # Errors
/// The fault of reading a row.
pub fn apply(
    space: &mut dyn KeyspaceMut,
    command: &FunctionCommand,
    now: Time,
) -> Result<(), Fault> {
    let old = Registry::read(space)?;
    let Ok(Some(new)) = old.after(command, now) else { return Ok(()) };
    for hash in old.hashes().filter(|old| new.hashes().all(|it| it != *old)) {
        parts::delete(space, hash)?;
    }
    if matches!(command.verb(), Verb::Store | Verb::StorePart) {
        parts::write(space, command, old.uploaded(command.module.id()))?;
    }
    if !mutant("rollback keeps the function") {
        old.serving().keys().try_for_each(|method| space.delete(&key(METHOD_MODULE, method)))?;
    }
    for (method, id) in new.serving() {
        space.put(&key(METHOD_MODULE, &method), &id.0)?;
    }
    new.write_summaries(space)?;
    space.put(&key(MODULE_REGISTRY, &()), &new.encode_to_vec())
}

/// Returns the binary encoding of a module, or no bytes if the module is not stored.
///
/// # Errors
/// The fault of reading a row.
pub fn code(space: &dyn Keyspace, id: ModuleId) -> Result<Bytes, Fault> {
    let mut code = Vec::new();
    loop {
        let (part, has_more) = parts::read(space, id, code.len() as u64)?;
        code.extend_from_slice(&part);
        if !has_more {
            return Ok(code.into());
        }
    }
}

pub(super) fn active_module(space: &dyn Keyspace, method: &str) -> Result<Option<ModuleId>, Fault> {
    let row = space.get(&key(METHOD_MODULE, &method))?;
    Ok(row.map(|row| ModuleId(row[..].try_into().expect("the hash of a module has 32 bytes"))))
}

pub(super) fn key(index: u32, fields: &impl Key) -> Vec<u8> {
    keyspace::key(TenantId::PLATFORM, PLATFORM_TABLE, index, fields)
}
