//! Loads a schema without generating code. A build and the generic server both begin here. Not a
//! public API.
//!
//! Invariant: [`Checked::of_stored`] only reads. The checks of a new schema are in `model::checks`
//! and `compatibility`, and none of them can keep a stored bundle from loading.

use std::collections::BTreeMap;

use protox::file::{File, FileResolver};

use crate::compatibility::Rules;
use crate::declaration::Declaration;
pub use crate::generate::sendable::sendable_methods;
pub use crate::generate::tables::{Lookup, lookups, ranges};
use crate::legacy::older_projects;
pub use crate::lock::TablePast;
pub use crate::lock::witness::check_lock_files;
use crate::lock::{Lock, LockFile};
use crate::model::{self, Model, Origin, Table};
use crate::source::own_requests::{self, RequestCopy};
use crate::source::{self, Sources};
use crate::{SchemaError, SchemaErrors, compatibility, next_lock, options, public_names};

/// A schema that this release or an earlier one has accepted.
pub struct Checked {
    pub(crate) sources: Sources,
    pub(crate) copies: Vec<RequestCopy>,
    pub model: Model,
    /// `model` with the public names.
    pub public: Model,
    /// The encoded descriptors of `public`.
    pub descriptors: Vec<u8>,
    pub(crate) locked: LockFile,
    /// The contents of `schema.lock` for this schema. That of a new schema lacks the fingerprints of
    /// `apply`.
    pub lock: String,
}

/// The way in which a schema reaches the nodes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Deployment {
    Build,
    Push,
}

/// A schema before its lock has assigned the ids of its tables.
struct Models {
    sources: Sources,
    copies: Vec<RequestCopy>,
    model: Model,
    public: Model,
    descriptors: Vec<u8>,
}

impl Checked {
    /// Reads and judges a new schema.
    pub(crate) fn new(
        resolver: impl FileResolver + 'static,
        name: &str,
        lock: Option<&str>,
        deployment: Deployment,
    ) -> Result<Checked, SchemaErrors> {
        older_projects::check_lock(lock)?;
        let mut sources = source::read(resolver, name)?;
        let copies = own_requests::add(&mut sources)?;
        let model = model::checks::judge(&sources).map_err(SchemaErrors::new)?;
        public_names::validation::check(&sources.pool).map_err(SchemaErrors::new)?;
        let renamed = public_names::sources(&sources)?;
        let public = model::checks::judge_public(&renamed).map_err(SchemaErrors::new)?;
        let models = Models { sources, copies, model, public, descriptors: renamed.descriptors };
        let old = lock.map(LockFile::parse).transpose()?;
        let checked = Checked::with_lock(models, old.as_ref(), deployment)?;
        checked.check_follows(old.as_ref(), Rules::of(deployment)).map(|()| checked)
    }

    /// Reads and judges the file `name` among these texts, which are its imports by name.
    pub fn of_texts(
        texts: BTreeMap<String, String>,
        name: &str,
        lock: Option<&str>,
    ) -> Result<Checked, SchemaErrors> {
        Checked::new(Texts(texts), name, lock, Deployment::Push)
    }

    /// Reads the schema and the lock of a bundle that any release has stored, and judges neither.
    /// The schema of a push must pass [`Checked::of_texts`] first.
    pub fn of_stored(
        texts: BTreeMap<String, String>,
        name: &str,
        lock: Option<&str>,
    ) -> Result<Checked, SchemaErrors> {
        let mut sources = source::read(Texts(texts), name)?;
        let copies = own_requests::add(&mut sources)?;
        let model = model::read(&sources).map_err(SchemaErrors::new)?;
        let renamed = public_names::sources(&sources)?;
        let public = model::read(&renamed).map_err(SchemaErrors::new)?;
        let models = Models { sources, copies, model, public, descriptors: renamed.descriptors };
        let old = lock.map(LockFile::parse).transpose()?;
        let stored = Checked::with_lock(models, old.as_ref(), Deployment::Push)?;
        Ok(Checked { lock: lock.unwrap_or(&stored.lock).to_owned(), ..stored })
    }

    fn with_lock(
        Models { sources, copies, mut model, mut public, descriptors }: Models,
        old: Option<&LockFile>,
        deployment: Deployment,
    ) -> Result<Checked, SchemaError> {
        model::backfills::read(&mut model);
        let locked = next_lock([&mut model, &mut public], old, deployment)?;
        model.read_absent_times(&locked.built);
        public.read_absent_times(&locked.built);
        let lock = locked.text();
        Ok(Checked { sources, copies, model, public, descriptors, locked, lock })
    }

    /// Checks a new schema against the committed lock.
    fn check_follows(&self, old: Option<&LockFile>, rules: Rules) -> Result<(), SchemaErrors> {
        let since = self.public.absent_times_since_version;
        if since > self.public.versions.1 {
            let message = format!(
                "the project was upgraded with version {since} of apply; set newest_version to \
                 {since} or more"
            );
            return Err(self.public.service.option_error(options::SERVICE, message).into());
        }
        compatibility::personal::check_rows(old.map(|it| &it.built), &self.public)?;
        let Some(old) = old else { return Ok(()) };
        let (was, now) = (old.protected(), &self.locked.built);
        if rules == Rules::Planned {
            compatibility::check_no_new_migration(&old.built, now, &self.public)?;
        }
        let errors = compatibility::check(was, was, now, &self.public, rules);
        if errors.is_empty() {
            return Ok(());
        }
        Err(SchemaErrors { is_draft_change: old.release.is_none(), ..SchemaErrors::new(errors) })
    }

    /// Checks the methods with the option `sql`, and returns their warnings.
    pub fn check_sql(&self) -> Result<Vec<SchemaError>, SchemaErrors> {
        crate::sql::check(&self.public, &self.descriptors)
    }

    pub fn draft(&self) -> u32 {
        self.locked.built.draft
    }

    pub fn is_released(&self) -> bool {
        self.locked.release.is_some()
    }

    /// Returns true if the schema differs from its release in a way that a node of format 6 accepts only
    /// with a version of `apply`.
    pub fn has_unversioned_changes(&self) -> bool {
        let (built, public) = (&self.locked.built, &self.public);
        self.locked.release.as_ref().is_some_and(|release| {
            !compatibility::check(release, release, built, public, Rules::Versioned).is_empty()
        })
    }

    pub fn past_of(&self, table: u32) -> TablePast {
        self.locked.built.tables[&table].past.clone()
    }

    /// Checks that this schema can replace one that has stored data, whether or not it was
    /// released.
    pub fn check_replaces(&self, running: &Checked) -> Result<(), SchemaErrors> {
        let stored = Lock { released: None, ..running.locked.built.clone() };
        compatibility::check_no_new_migration(&stored, &self.locked.built, &self.public)?;
        let is_skipped = |table: &&Table| {
            table.origin != Origin::Empty
                && self.model.filled_in(table).is_none()
                && stored.tables.values().all(|it| it.declared_id != table.declared_id)
        };
        if let Some(table) = self.model.tables.iter().find(is_skipped) {
            return Err(SchemaErrors::new(vec![table.row.error(format!(
                "table `{}` would stay empty; replace its `rebuilt_in_version` or `converted_from` \
                 by `from_events` or `from_rows`",
                table.name
            ))]));
        }
        compatibility::personal::check_kept_persons(&running.model, &self.model)?;
        for old in running.locked.release.iter().chain([&stored]) {
            let errors = compatibility::check(
                old,
                &stored,
                &self.locked.built,
                &self.public,
                Rules::Planned,
            );
            if !errors.is_empty() {
                return Err(SchemaErrors::new(errors));
            }
        }
        Ok(())
    }
}

struct Texts(BTreeMap<String, String>);

impl FileResolver for Texts {
    fn open_file(&self, name: &str) -> Result<File, protox::Error> {
        File::from_source(
            name,
            self.0.get(name).ok_or_else(|| protox::Error::file_not_found(name))?,
        )
    }
}
