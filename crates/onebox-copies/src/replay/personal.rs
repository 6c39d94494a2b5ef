//! Opens the personal values of a replayed request, for its comparison and its export as a spec.

use onebox_service::personal::{Opener, Stored};
use onebox_service::spec::Then;
use onebox_service::{Fault, Keyspace, Sealed, Service, keyspace};

use super::Case;

/// Returns true if the request or its recorded response lacks values.
pub(super) fn open_case(
    service: &dyn Service,
    space: &dyn Keyspace,
    case: &mut Case,
) -> Result<bool, Fault> {
    let Some(fields) = service.personal_fields() else { return Ok(false) };
    let opener = Opener::with_fields(Some(fields), space, case.tenant).for_service();
    let info = service.schema().info(case.method);
    let mut lacks_values = false;
    let mut open = |kind: Stored<'_>, stored: &[u8]| -> Result<Vec<u8>, Fault> {
        let stored = Sealed::from_stored(stored);
        if let Stored::Body(name) = kind {
            lacks_values |= opener.lacks_values(name, stored)?;
        }
        Ok(opener.open(kind, stored)?.into_owned())
    };
    case.request = open(Stored::Body(info.request), &case.request)?;
    for result in [&mut case.recorded, &mut case.got] {
        let Then::Returns { response, events } = result else { continue };
        *response = open(Stored::Body(info.response), response)?;
        for event in events {
            event.bytes = open(Stored::Event(event.event), &event.bytes)?;
        }
    }
    for (key, row) in &mut case.rows {
        let key = keyspace::split(key).filter(|key| key.index == 0);
        if let Some(name) = key.and_then(|key| fields.row_name(key.table)) {
            *row = open(Stored::Row(name), row)?.into();
        }
    }
    Ok(lacks_values)
}
