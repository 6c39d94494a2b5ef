//! Reports the rules of `buf.validate` and `google.api.field_behavior` that are wrong or have no
//! effect. The crate `onebox-contract` finds them.

use std::collections::{BTreeMap, BTreeSet};

use onebox_contract::rules::{Finding, Rules, are_enforced, findings};
use prost_reflect::DescriptorPool;

use super::{Model, services};
use crate::SchemaError;
use crate::declaration::Declaration;
use crate::source::Sources;

impl Model {
    /// Returns true if the option `validate` has an effect, or a request has a type with own rules.
    pub fn has_contract_rules(&self) -> bool {
        self.methods.iter().any(|method| Rules::of_method(&method.descriptor).is_some())
    }
}

/// Rejects the wrong rules of a schema that enforces its rules.
pub(super) fn check(public: &Model, errors: &mut Vec<SchemaError>) {
    if are_enforced(&public.service) {
        errors.extend(findings(&public.service).into_iter().filter(|it| it.is_error).map(located));
    }
}

/// Returns the warnings for the descriptors of a valid schema. Equal ones of a file are joined.
pub fn warnings(descriptors: &[u8]) -> Vec<SchemaError> {
    let pool = DescriptorPool::decode(descriptors).expect("the build has encoded the descriptors");
    let main = pool.files().last().expect("a schema follows its imports");
    let sources = Sources { pool, main, descriptors: Vec::new(), files: Vec::new() };
    let service = services::of_package(&sources, sources.main.package_name());
    let mut groups: BTreeMap<(String, String), BTreeSet<usize>> = BTreeMap::new();
    for SchemaError { file, line, message } in service.iter().flat_map(findings).map(located) {
        groups.entry((file, message)).or_default().insert(line);
    }
    let mut all = Vec::from_iter(groups.into_iter().map(|((file, mut message), mut lines)| {
        let line = lines.pop_first().unwrap_or_default();
        if !lines.is_empty() {
            let others = Vec::from_iter(lines.iter().map(usize::to_string)).join(", ");
            message = format!("{message} (further lines: {others})");
        }
        SchemaError { file, line, message }
    }));
    all.sort_by_key(|warning| (warning.file.clone(), warning.line));
    all
}

fn located(finding: Finding) -> SchemaError {
    finding.file.option_error(&finding.path, finding.message)
}
