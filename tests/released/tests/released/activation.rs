//! Continues data in the format of the previous release, or in the newest one.

use crate::machine::{Machine, eventually};

/// Whether a test activates the newest format before it continues a fixture.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    Kept,
    Activated,
}

/// Checks that the data has the format of the previous release, and activates the newest one if the test
/// needs it.
pub(crate) fn select_format(machine: &Machine, at: &str, format: Format) {
    let await_active = |active: onebox_service::Format| {
        eventually(|| match machine.try_run(&format!("cluster format status --at {at}"))? {
            status if status.starts_with(&format!("format {active} is active")) => Ok(()),
            status => Err(format!("format {active} is not active: {status}")),
        });
    };
    await_active(onebox_service::Format::OLDEST);
    if format == Format::Activated {
        eventually(|| machine.try_run(&format!("cluster format activate --at {at}")));
        await_active(onebox_service::Format::NEWEST);
    }
}

/// Activates the newest format in `./data`, which no node serves.
pub(crate) fn activate(machine: &Machine) {
    let node = machine.serve("serve");
    select_format(machine, "data", Format::Activated);
    node.stop();
}
