//! The name of the program, for the commands in advice.

use onebox_service::Service;

/// A service in Rust has its own binary.
pub(crate) fn name_of(service: &dyn Service) -> &'static str {
    if service.pushed().is_some() { "onebox" } else { service.schema().name }
}
