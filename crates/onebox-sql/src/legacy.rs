//! The JSON of rows in edition 2026.

use prost_reflect::{MessageDescriptor, ServiceDescriptor};

/// Returns true if the JSON in the cells of this row omits the fields with default values.
pub(crate) fn omits_defaults(row: &MessageDescriptor) -> bool {
    let mut own = row.parent_pool().services().filter(|it| it.package_name() == row.package_name());
    !own.any(|service| edition(&service) >= Some(2027))
}

fn edition(service: &ServiceDescriptor) -> Option<u32> {
    let options = service.options();
    let (_, option) = options.extensions().find(|(it, _)| it.full_name() == "onebox.service")?;
    option.as_message()?.get_field_by_name("edition")?.as_u32()
}
