//! Judges a new schema: the lists of the checks that a build and a push run over its model.
//!
//! Invariant: no check runs on the schema of a stored bundle, so a check can become stricter in any
//! release. Code generation relies on the checks, and does not validate again.

use super::{
    Model, Packages, backfills, callers, calls, contract_rules, declared, dialect, events,
    functions, hooks, imports, key_fields, logins, messages, methods, migrations, owners, personal,
    prepared, refusals, retired, routes, rules, secrets, services, tables, timers, webhooks,
    workflows,
};
use crate::SchemaError;
use crate::legacy::older_projects;
use crate::source::Sources;

type Check = fn(&Model, &mut Vec<SchemaError>);

/// The checks of the schema and of each service that it imports.
const EACH_PACKAGE: &[Check] = &[
    messages::check,
    services::check_versions,
    methods::check,
    routes::check_distinct,
    events::check,
    refusals::check,
    hooks::check,
    calls::check,
    tables::check,
    imports::check_stored,
    migrations::check,
    secrets::check,
    personal::check,
    owners::check_events,
    prepared::check,
    functions::check,
    retired::check,
    rules::check,
    timers::check,
    dialect::check,
    logins::check,
];

/// The checks that an imported service is spared, because they concern only its own nodes.
const OWN_PACKAGE: &[Check] = &[owners::check, callers::check, logins::check_hashes];

/// The checks of each package that need valid tables.
const WITH_VALID_TABLES: &[Check] = &[key_fields::check];

/// The checks of the options that use the names in the schema.
const WITH_OWN_NAMES: &[Check] =
    &[backfills::check, workflows::check, webhooks::check, declared::check];

/// The checks that need the public names.
const WITH_PUBLIC_NAMES: &[Check] = &[contract_rules::check];

/// Reads and judges a schema as its author has written it.
pub(crate) fn judge(sources: &Sources) -> Result<Model, Vec<SchemaError>> {
    let model = judge_packages(sources)?;
    run(WITH_OWN_NAMES, &model).map(|()| model)
}

/// Reads and judges the same schema with its public names.
pub(crate) fn judge_public(sources: &Sources) -> Result<Model, Vec<SchemaError>> {
    let model = judge_packages(sources)
        .map_err(|all| Vec::from_iter(all.into_iter().map(crate::public_names::noted)))?;
    run(WITH_PUBLIC_NAMES, &model).map(|()| model)
}

fn judge_packages(sources: &Sources) -> Result<Model, Vec<SchemaError>> {
    let mut errors = Vec::new();
    let packages = Packages::read(sources, &mut errors).map_err(|error| vec![error])?;
    // An older project breaks many rules, and one command mends all of them.
    older_projects::check_editions(&packages).map_err(|error| vec![error])?;
    for model in packages.all() {
        errors.extend(run(EACH_PACKAGE, model).err().unwrap_or_default());
    }
    errors.extend(run(OWN_PACKAGE, &packages.own).err().unwrap_or_default());
    errors.extend(imports::check_names(&packages).err());
    if !errors.is_empty() {
        return Err(errors);
    }
    packages.all().try_for_each(|model| run(WITH_VALID_TABLES, model))?;
    Ok(packages.join())
}

fn run(checks: &[Check], model: &Model) -> Result<(), Vec<SchemaError>> {
    let mut errors = Vec::new();
    checks.iter().for_each(|check| check(model, &mut errors));
    if errors.is_empty() { Ok(()) } else { Err(errors) }
}
