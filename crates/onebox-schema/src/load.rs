//! Checks a schema without generating code. A build and the generic server both begin here. Not a
//! public API.

use std::collections::BTreeMap;

use protox::file::{File, FileResolver};

use crate::compatibility::Rules;
use crate::declaration::Declaration;
pub use crate::generate::sendable::sendable_methods;
pub use crate::generate::tables::{Lookup, lookups, ranges};
pub use crate::lock::TablePast;
pub use crate::lock::edition::check_lock_files;
use crate::lock::{Lock, LockFile};
use crate::model::{self, Model, Origin, Table};
use crate::source::own_requests::{self, RequestCopy};
use crate::source::{self, Sources};
use crate::{SchemaError, SchemaErrors, compatibility, next_lock, public_names};

/// A valid schema.
pub struct Checked {
    pub(crate) sources: Sources,
    pub(crate) copies: Vec<RequestCopy>,
    pub model: Model,
    /// `model` with the public names.
    pub public: Model,
    /// The encoded descriptors of `public`.
    pub descriptors: Vec<u8>,
    pub(crate) locked: LockFile,
    /// The contents of `schema.lock` for this schema, without the fingerprints of `apply`.
    pub lock: String,
    rules: Rules,
}

/// The way in which a schema reaches the nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deployment {
    Build,
    Push,
    /// `onebox upgrade`, in either language. It changes no table.
    Upgrade,
}

/// Reads a schema without the rules that depend on its lock.
pub(crate) fn read_model(
    resolver: impl FileResolver + 'static,
    name: &str,
) -> Result<(Sources, Vec<RequestCopy>, Model), SchemaErrors> {
    let mut sources = source::read(resolver, name)?;
    let copies = own_requests::add(&mut sources)?;
    let mut model = model::read(&sources).map_err(SchemaErrors::new)?;
    model::backfills::read(&mut model)?;
    model::workflows::check(&model).map_err(SchemaErrors::new)?;
    model::webhooks::check(&model).map_err(SchemaErrors::new)?;
    model::declared::check(&model).map_err(SchemaErrors::new)?;
    Ok((sources, copies, model))
}

impl Checked {
    pub(crate) fn new(
        resolver: impl FileResolver + 'static,
        name: &str,
        lock: Option<&str>,
        deployment: Deployment,
    ) -> Result<Checked, SchemaErrors> {
        let (sources, copies, mut model) = read_model(resolver, name)?;
        let (mut public, descriptors) =
            public_names::schema(&sources).map_err(SchemaErrors::new)?;
        model::contract_rules::check(&public).map_err(SchemaErrors::new)?;
        let (locked, lock) = next_lock([&mut model, &mut public], lock, deployment)?;
        let rules = Rules::of(&locked, &public, deployment);
        model.edition_since_version = locked.built.edition_since_version.unwrap_or(u32::MAX);
        public.edition_since_version = model.edition_since_version;
        Ok(Checked { sources, copies, model, public, descriptors, locked, lock, rules })
    }

    /// Checks the file `name` among these texts, which are its imports by name.
    pub fn of_texts(
        texts: BTreeMap<String, String>,
        name: &str,
        lock: Option<&str>,
    ) -> Result<Checked, SchemaErrors> {
        Checked::new(Texts(texts), name, lock, Deployment::Push)
    }

    /// Checks the methods with the option `sql`, and returns their warnings.
    pub fn check_sql(&self) -> Result<Vec<SchemaError>, SchemaErrors> {
        crate::sql::check(&self.public, &self.descriptors)
    }

    pub fn draft(&self) -> u32 {
        self.locked.built.draft
    }

    /// Returns true if a push works out the changes of the tables, without versions of `apply`.
    pub fn is_planned(&self) -> bool {
        self.rules == Rules::Planned
    }

    pub fn past_of(&self, table: u32) -> TablePast {
        self.locked.built.tables[&table].past.clone()
    }

    /// Checks that this schema can replace one that has stored data, whether or not it was
    /// released.
    pub fn check_replaces(&self, running: &Checked) -> Result<(), SchemaErrors> {
        let mut stored = Lock { released: None, ..running.locked.built.clone() };
        // Each leader checks that the migration of such a table has not begun, or is cancelled.
        let tables = &self.locked.built.tables;
        stored.tables.retain(|id, table| table.filled_in.is_none() || tables.contains_key(id));
        let is_skipped = |table: &&Table| {
            table.origin != Origin::Empty
                && self.model.filled_in(table).is_none()
                && !stored.tables.contains_key(&table.id)
        };
        if let Some(table) = self.model.tables.iter().find(is_skipped) {
            return Err(SchemaErrors::new(vec![table.row.error(format!(
                "table `{}` would stay empty; raise oldest_version only after `migrate finish`",
                table.name
            ))]));
        }
        compatibility::personal::check_kept_persons(&running.model, &self.model)?;
        let rules = if running.is_planned() { self.rules } else { Rules::Versioned };
        for old in running.locked.release.iter().chain([&stored]) {
            let errors =
                compatibility::check(old, &stored, &self.locked.built, &self.public, rules);
            if !errors.is_empty() {
                return Err(SchemaErrors::new(errors));
            }
        }
        Ok(())
    }
}

pub(crate) struct Texts(pub(crate) BTreeMap<String, String>);

impl FileResolver for Texts {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        File::from_source(
            name,
            self.0.get(name).ok_or_else(|| protox::Error::file_not_found(name))?,
        )
    }
}
