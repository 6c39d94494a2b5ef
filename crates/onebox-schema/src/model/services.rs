//! Finds the one service of a package. A package without a service is shared: it only has types.

use prost_reflect::{DescriptorPool, ServiceDescriptor};

use super::Model;
use crate::SchemaError;
use crate::declaration::Declaration;
use crate::source::Sources;

/// Returns the service of the schema's package, or of an imported one.
pub(crate) fn of_package(
    sources: &Sources,
    package: &str,
) -> Result<ServiceDescriptor, SchemaError> {
    let mut found = match package == sources.main.package_name() {
        true => declared(&sources.pool, package),
        false => imported(&sources.pool, package),
    };
    prefer(&mut found, |service| service.parent_file() == sources.main);
    prefer(&mut found, is_marked);
    match &found[..] {
        [] => Err(sources
            .main
            .error("the schema declares no service; add `service Name { ... }` with its methods")),
        [service] => Ok(service.clone()),
        [first, second, ..] => Err(second.error(format!(
            "a schema serves one service; give only that one `option (onebox.service) = {{ edition: \
             2027 }};`, or move the methods of {} to {}",
            second.name(),
            first.name()
        ))),
    }
}

pub(super) fn check_versions(model: &Model, errors: &mut Vec<SchemaError>) {
    let (oldest, newest) = model.versions;
    if oldest > newest {
        let message = format!(
            "oldest_version {oldest} is greater than newest_version {newest}; set newest_version \
             to {oldest} or more"
        );
        errors.push(model.service.option_error(crate::options::SERVICE, message));
    }
}

pub(crate) fn is_shared(pool: &DescriptorPool, imported_package: &str) -> bool {
    imported(pool, imported_package).is_empty()
}

/// Returns the candidates for the service of an imported package. Google's files declare services
/// beside common types, and none of these services runs on onebox.
pub(super) fn imported(pool: &DescriptorPool, package: &str) -> Vec<ServiceDescriptor> {
    let mut found = declared(pool, package);
    found.retain(|service| !package.starts_with("google.") || is_marked(service));
    prefer(&mut found, is_marked);
    found
}

fn declared(pool: &DescriptorPool, package: &str) -> Vec<ServiceDescriptor> {
    pool.services().filter(|service| service.package_name() == package).collect()
}

fn is_marked(service: &ServiceDescriptor) -> bool {
    service.options().extensions().any(|(option, _)| option.full_name() == "onebox.service")
}

fn prefer(services: &mut Vec<ServiceDescriptor>, is_better: impl Fn(&ServiceDescriptor) -> bool) {
    if services.iter().any(&is_better) {
        services.retain(is_better);
    }
}
