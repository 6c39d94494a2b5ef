//! The edits of `onebox upgrade` to a schema and its locks. Not a public API.
//!
//! Invariant: the command checks all edits before it writes. It then replaces `schema.lock`,
//! replaces the schema, and deletes the other locks. The build rejects each state in between, and
//! the command continues from it.

mod files;
mod proto_text;
mod timers;
mod tokens;

use std::fs;
use std::path::{Path, PathBuf};

use onebox_contract::rules::findings;
use onebox_input::schema_lock::{self, EDITION, RUNTIME, number};
use protox::file::ChainFileResolver;

pub use self::files::rust_schemas;
use self::proto_text::ProtoText;
use crate::build::{LOCK_NAME, failed, read_lock};
use crate::declaration::Declaration;
use crate::legacy::{absent_times, first_format};
use crate::load::{Checked, Texts, read_model};
use crate::lock::edition::{APPLY_LOCK, RUNTIME_LOCK};
use crate::model::{Edition, Method, Model, Table, published_fields, services};
use crate::{SchemaError, SchemaErrors, options, source};

#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Language {
    Rust,
    TypeScript,
}

/// The files of one service.
pub struct SchemaFiles {
    pub language: Language,
    pub proto: PathBuf,
    /// The folders with imported files, besides that of `proto`.
    pub imports: Vec<PathBuf>,
    /// The folder with the code.
    pub sources: PathBuf,
}

pub struct Upgraded {
    /// One line for each edit.
    pub changes: Vec<String>,
    /// The first version of `apply` in the new edition.
    pub since_version: u32,
    /// The schema declares a migration, which a cluster may not have finished.
    pub has_migration: bool,
}

/// Returns the warning for the descriptors of a valid schema that names no edition.
pub fn reminder(descriptors: &[u8]) -> Option<SchemaError> {
    let service = services::of_descriptors(descriptors)?;
    let message = "the service has edition 2026; run `onebox upgrade`, or keep it with \
                   `edition: 2026`; see docs/reference/editions.md";
    (options::service(&service).edition == 0).then(|| service.error(message))
}

impl SchemaFiles {
    /// Returns the times in keys and indexes whose absence the upgrade gives another meaning.
    pub fn absent_times(&self) -> Result<Vec<SchemaError>, SchemaErrors> {
        Ok(absent_times::warnings(&self.model()?.service))
    }

    /// Moves the schema and its locks to the newest edition.
    pub fn upgrade(&self) -> Result<Upgraded, SchemaErrors> {
        let lock_path = self.proto.with_file_name(LOCK_NAME);
        let committed = read_lock(&lock_path)?.ok_or_else(|| {
            let message = "the file is missing; restore the committed file, or delete the other \
                           locks and build the project once";
            SchemaError::of_file(lock_path.display(), message)
        })?;
        let model = self.model()?;
        let is_old = model.edition < Edition::NEWEST;
        let lock = match is_old && !schema_lock::has_edition(&committed) {
            true => self.lock_with_edition(&committed)?,
            false => committed.clone(),
        };
        let since_version = number(&lock, EDITION).unwrap_or(1);

        let name = model.service.parent_file().name().to_owned();
        let path = self.find(&name);
        let mut proto = ProtoText::new(files::read(&path)?, model.service.name());
        let mut changes = Vec::new();
        if is_old {
            let mut edits = self.edit_options(&model, since_version, &mut proto);
            edits.extend(timers::declare(self, &model, &mut proto)?);
            edits.extend(name_published_fields(&model, &mut proto));
            if proto.name_person_kinds() > 0 {
                let why = "that kind keeps the ids and keys of the stored persons";
                edits.push(format!(
                    "replaced `person` by `person_kind = \"person\"`, because {why}"
                ));
            }
            if model.has_personal_fields() && model.methods.iter().any(Method::is_workflow) {
                let why = "new runs no longer seal a personal value in a field without the mark";
                edits.push(format!(
                    "check the marks in each result of `flow.transact`, because {why}"
                ));
            }
            changes.extend(edits.iter().map(|edit| format!("{name}: {edit}")));
        }
        let next = self.check(Some((&name, proto.text())), &lock)?.lock;
        self.check_runtime(&next)?;
        let next = schema_lock::with_fingerprints(&next, &self.fingerprints(&committed)?);

        files::replace(&lock_path, &next)?;
        files::replace(&path, proto.text())?;
        for name in [APPLY_LOCK, RUNTIME_LOCK] {
            let path = self.proto.with_file_name(name);
            if path.exists() {
                fs::remove_file(&path).map_err(|error| failed("delete", &path, &error))?;
                changes.push(format!("{name}: moved into {LOCK_NAME}"));
            }
        }
        let migrates =
            |it: &Table| model.filled_in(it).is_some() || it.replaced_in > Some(model.versions.0);
        Ok(Upgraded { changes, since_version, has_migration: model.tables.iter().any(migrates) })
    }

    /// Adds the lines of the edition and of the runtime to a lock of edition 2026.
    fn lock_with_edition(&self, committed: &str) -> Result<String, SchemaErrors> {
        let completed = format!("{committed}\n{}", first_format::UPGRADE);
        let Checked { model, mut locked, .. } = self.check(None, &completed)?;
        // Even an unreleased version can be deployed.
        let next = model.versions.1 + 1;
        let is_typescript = self.language == Language::TypeScript;
        let changes_apply = is_typescript || model.tables.iter().any(Table::indexes_a_time);
        locked.built.edition_since_version = Some(if changes_apply { next } else { 1 });
        let runtime = self.runtime_in_own_file()?.or(is_typescript.then_some(next));
        locked.built.runtime_since_version = runtime.filter(|since| *since > 1);
        Ok(locked.text())
    }

    fn edit_options(&self, model: &Model, since: u32, proto: &mut ProtoText) -> Vec<String> {
        let stated = options::service(&model.service);
        let mut edits = vec!["set `edition: 2027`".to_owned()];
        // A rule that only lacks the option has this remedy.
        let has_idle_rules =
            findings(&model.service).iter().any(|it| it.message.contains("`validate: true`"));
        if stated.validate.is_none() && has_idle_rules {
            proto.set(None, "validate", "false");
            let why = "the rules of the requests were not enforced; remove it to enforce them";
            edits.push(format!("set `validate: false`, because {why}"));
        }
        if stated.inline_text.is_none() && self.language == Language::Rust {
            proto.set(None, "inline_text", "false");
            let why = "the code uses `String`; remove it to get the faster `onebox::Text`";
            edits.push(format!("set `inline_text: false`, because {why}"));
        }
        if since > model.versions.1 {
            proto.set(None, "newest_version", &since.to_string());
            let why = "the earlier versions of apply keep their rules";
            edits.push(format!("set `newest_version: {since}`, because {why}"));
        }
        proto.set(None, "edition", "2027");
        for (option, value) in [("validate", stated.validate), ("inline_text", stated.inline_text)]
        {
            if value == Some(true) {
                proto.remove(option);
                edits.push(format!("removed `{option}: true`, which is now the default"));
            }
        }
        proto.import_options();
        edits
    }

    /// Returns the first version of `apply` in runtime 2, as `runtime.lock` states it.
    fn runtime_in_own_file(&self) -> Result<Option<u32>, SchemaError> {
        let text = read_lock(&self.proto.with_file_name(RUNTIME_LOCK))?;
        Ok(text.and_then(|text| number(&text, RUNTIME)))
    }

    /// A merge of two branches can bring `runtime.lock` back.
    fn check_runtime(&self, lock: &str) -> Result<(), SchemaError> {
        let locked = number(lock, RUNTIME).unwrap_or(1);
        let Some(own) = self.runtime_in_own_file()?.filter(|own| *own != locked) else {
            return Ok(());
        };
        let message = format!(
            "runtime 2 begins with version {own} of apply, but with version {locked} in \
             {LOCK_NAME}; keep only the locks of the deployed commit"
        );
        Err(SchemaError::of_file(RUNTIME_LOCK, message))
    }

    /// Returns the fingerprints of both files. The specs report a contradiction.
    fn fingerprints(&self, lock: &str) -> Result<String, SchemaError> {
        let known = schema_lock::fingerprints(lock);
        let own = read_lock(&self.proto.with_file_name(APPLY_LOCK))?.unwrap_or_default();
        let added = own.lines().filter(|line| known.lines().all(|it| it != *line));
        Ok(Vec::from_iter(known.lines().chain(added)).join("\n"))
    }

    /// Reads the schema alone, because an interrupted upgrade leaves a lock of another edition.
    fn model(&self) -> Result<Model, SchemaErrors> {
        let (resolver, main) = self.resolver(None)?;
        Ok(read_model(resolver, &main)?.2)
    }

    /// Checks the schema. `edited` has the name and the new text of one of its files.
    fn check(&self, edited: Option<(&str, &str)>, lock: &str) -> Result<Checked, SchemaErrors> {
        let (resolver, main) = self.resolver(edited)?;
        Checked::new(resolver, &main, Some(lock), crate::load::Deployment::Upgrade)
    }

    /// Returns the files, and the name of the one with the service.
    fn resolver(
        &self,
        edited: Option<(&str, &str)>,
    ) -> Result<(ChainFileResolver, String), SchemaErrors> {
        let (folder, main) = source::split(&self.proto)?;
        let edited = edited.map(|(name, text)| (name.to_owned(), text.to_owned()));
        let mut resolver = ChainFileResolver::new();
        resolver.add(Texts(edited.into_iter().collect()));
        for folder in std::iter::once(&folder).chain(&self.imports) {
            resolver.add(source::from_folders(folder.clone(), &[]));
        }
        Ok((resolver, main))
    }

    /// Returns the path of the schema, or of a file that it imports.
    fn find(&self, name: &str) -> PathBuf {
        let imports = self.imports.iter().map(PathBuf::as_path);
        let mut paths =
            self.proto.parent().into_iter().chain(imports).map(|it: &Path| it.join(name));
        paths.find(|path| path.is_file()).unwrap_or_else(|| self.proto.clone())
    }
}

/// Names the fields that each `get` and `list` publishes. Returns a line for each method.
fn name_published_fields(model: &Model, proto: &mut ProtoText) -> Vec<String> {
    let mut edits = Vec::new();
    for method in model.service.methods() {
        let Some(row) = published_fields::whole_row(&method) else { continue };
        let fields = Vec::from_iter(row.fields().map(|field| field.name().to_owned()));
        proto.add_published_fields(method.name(), &fields);
        edits.push(format!("gave {} `fields: {fields:?}`, which it publishes", method.name()));
    }
    edits
}
