//! A replica opens each value of a living person to the text that was sealed: in events, rows,
//! timers, waiting calls and messages, and journals.

use onebox_service::Sealed;
use onebox_service::personal::{Opener, Stored};

use super::TenantRows;
use super::holdings::{self, Holding};
use crate::invariants::tenants::persons::VALUES_STAY;
use crate::invariants::tenants::persons::values::Unsealer;
use crate::report::verdict::Violation;

/// The messages that the check of a state during a run opens, at most.
const SAMPLE_MAX: usize = 64;

/// Checks a tenant, unless an injected fault of the disk prevents it.
pub(super) fn check(rows: &TenantRows<'_>) -> Result<(), Violation> {
    let TenantRows { view, id, tenant, schema, keys, is_final, .. } = *rows;
    if !tenant.checks_persons {
        return Ok(());
    }
    let Ok(opener) = Opener::new(&*tenant.workload.service(), view, id) else { return Ok(()) };
    let Some(fields) = opener.fields() else { return Ok(()) };
    let Ok(mut all) = holdings::list(view, schema, (id, &tenant.history)) else { return Ok(()) };
    let model = &tenant.history.persons;
    all.extend(model.events.iter().map(|(id, bytes)| Holding {
        place: "an event",
        kind: Stored::Event(*id),
        bytes: bytes.clone(),
    }));
    let unsealer = Unsealer::new(fields, keys, &tenant.name);
    let step = if is_final { 1 } else { 1 + all.len() / SAMPLE_MAX };
    for Holding { place, kind, bytes } in all.iter().step_by(step) {
        let Ok(shown) = opener.open(*kind, Sealed::from_stored(bytes)) else { return Ok(()) };
        for value in unsealer.values(*kind, bytes) {
            let Some(owners) = model.owners.living(&value) else { continue };
            if !has_field(&shown, &value.text) {
                let what = format!(
                    "{}: {place} has lost the value {:?} of the living {owners:?}, which is sealed \
                     for {:?}",
                    tenant.name,
                    String::from_utf8_lossy(&value.text),
                    value.sealed_for
                );
                return Err((VALUES_STAY, what));
            }
        }
    }
    Ok(())
}

/// Returns true if a message has a field with this text, at any depth.
fn has_field(message: &[u8], text: &[u8]) -> bool {
    let mut field = Vec::new();
    prost::encoding::encode_varint(text.len() as u64, &mut field);
    field.extend_from_slice(text);
    message.windows(field.len()).any(|it| it == field)
}
