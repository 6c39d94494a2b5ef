//! Opens the personal values of a replayed request, for its comparison and its export as a spec.

use std::borrow::Cow;

use onebox_service::personal::{Sealer, Unnamed};
use onebox_service::spec::Then;
use onebox_service::{Failure, Fault, Keyspace, Service, keyspace};

use super::Case;

/// Returns true if the request or its recorded response lacks values.
pub(super) fn open_case(
    service: &dyn Service,
    space: &dyn Keyspace,
    case: &mut Case,
) -> Result<bool, Fault> {
    let Some(fields) = service.personal_fields() else { return Ok(false) };
    let mut sealer = Sealer::new(fields, case.tenant);
    let info = service.schema().info(case.method);
    let mut open = |name: &str, stored: &[u8]| -> Result<Vec<u8>, Fault> {
        let hidden = sealer.hide_older(space, name, stored, Unnamed::Show)?;
        Ok(sealer.open(space, &hidden)?.into_owned())
    };
    case.request = open(info.request, &case.request)?;
    for result in [&mut case.recorded, &mut case.got] {
        let Then::Returns { response, events } = result else { continue };
        *response = open(info.response, response)?;
        for event in events {
            let opened = fields.open_event(space, case.tenant, event.event, &event.bytes);
            event.bytes = or_stored(opened, &event.bytes)?;
        }
    }
    for (key, row) in &mut case.rows {
        let key = keyspace::split(key).filter(|key| key.index == 0);
        if let Some(name) = key.and_then(|key| fields.row_name(key.table)) {
            *row = or_stored(fields.open(space, case.tenant, name, row), row)?.into();
        }
    }
    Ok(sealer.has_missed_values())
}

/// The comparison reports a message that this build cannot decode.
fn or_stored(opened: Result<Cow<'_, [u8]>, Failure>, stored: &[u8]) -> Result<Vec<u8>, Fault> {
    match opened {
        Ok(clear) => Ok(clear.into_owned()),
        Err(Failure::Fault(fault)) => Err(fault),
        Err(Failure::Bug(_) | Failure::Refused(_)) => Ok(stored.to_vec()),
    }
}
