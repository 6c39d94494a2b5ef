//! Finds and deletes the rows with the retained responses of a session.

use std::ops::ControlFlow;

use onebox_service::attempt::RequestId;
use onebox_service::personal::Opener;
use onebox_service::{Fault, Keyspace, KeyspaceMut, TenantId, keyspace, row_numbers};

use crate::log::rows::{RetainedResponse, SessionRow, delete, key, unpack};

/// A row of responses of some session: its tenant and its first sequence number.
pub(super) type ResponsesKey = (TenantId, u64);

/// A [`RetainedResponse`] in clear text.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OpenedResponse {
    pub(crate) method: String,
    pub(crate) response: Vec<u8>,
}

/// Returns true if a session's row of responses in this tenant is listed under
/// [`row_numbers::OTHER_RESPONSES`].
pub(super) fn is_listed(session: &SessionRow, tenant: TenantId) -> bool {
    tenant == TenantId::PLATFORM || tenant != session.main_tenant
}

pub(super) fn find_response(
    space: &dyn Keyspace,
    id: RequestId,
    session: &SessionRow,
) -> Result<Option<OpenedResponse>, Fault> {
    // Usually a session has only one request in an entry. The key of the row then has the sequence
    // number of this request.
    let own_key = key(session.main_tenant, row_numbers::RESPONSES, &(id.session.0, id.sequence.0));
    let own_row = space.get(&own_key)?;
    if let Some(found) = own_row.and_then(|row| RetainedResponse::find(&row, id.sequence.0)) {
        return opened(space, (session.main_tenant, found)).map(Some);
    }
    let mut found = None;
    scan_response_rows(space, (id.session.0, session), u64::MAX, |(tenant, _), row| {
        found = RetainedResponse::find(row, id.sequence.0).map(|it| (tenant, it));
        if found.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    found.map(|found| opened(space, found)).transpose()
}

/// Opens the personal values of a response.
pub(super) fn opened(
    space: &dyn Keyspace,
    (tenant, RetainedResponse { method, response }): (TenantId, RetainedResponse),
) -> Result<OpenedResponse, Fault> {
    Ok(OpenedResponse { method, response: Opener::open_response(space, tenant, response)? })
}

/// Deletes a row of responses of a session.
pub(super) fn delete_responses(
    space: &mut dyn KeyspaceMut,
    (id, session): (u64, &SessionRow),
    (tenant, first): ResponsesKey,
) -> Result<(), Fault> {
    delete(space, tenant, row_numbers::RESPONSES, &(id, first))?;
    if is_listed(session, tenant) {
        delete(space, TenantId::PLATFORM, row_numbers::OTHER_RESPONSES, &(id, first, tenant.0))?;
    }
    Ok(())
}

/// Returns up to `count` rows of responses of a session, and the lowest first sequence number of
/// the other rows.
pub(super) fn first_response_rows(
    space: &dyn Keyspace,
    session: (u64, &SessionRow),
    count: usize,
) -> Result<(Vec<ResponsesKey>, Option<u64>), Fault> {
    let (mut rows, mut next) = (Vec::new(), None);
    let mut each = |row: ResponsesKey| {
        if rows.len() < count {
            rows.push(row);
            return ControlFlow::Continue(());
        }
        next = Some(next.map_or(row.1, |next: u64| next.min(row.1)));
        ControlFlow::Break(())
    };
    scan_main_responses(space, session, |row, _| each(row))?;
    scan_other_responses(space, session, each)?;
    Ok((rows, next))
}

/// Returns the rows in which all responses are acknowledged, and the lowest first sequence number
/// of the other rows up to `acknowledged_below`.
pub(super) fn acknowledged_rows(
    space: &dyn Keyspace,
    session: (u64, &SessionRow),
    acknowledged_below: u64,
) -> Result<(Vec<ResponsesKey>, Option<u64>), Fault> {
    let (mut acknowledged, mut first_kept) = (Vec::new(), None);
    scan_response_rows(space, session, acknowledged_below, |row, responses| {
        if RetainedResponse::highest_sequence(responses) < acknowledged_below {
            acknowledged.push(row);
        } else {
            first_kept = Some(first_kept.map_or(row.1, |first: u64| first.min(row.1)));
        }
        ControlFlow::Continue(())
    })?;
    Ok((acknowledged, first_kept))
}

/// Calls `each` with the key and the value of each row of responses of a session: first those of
/// its main tenant, then the others, each in the order of their first sequence numbers. Skips the
/// rows whose first sequence number exceeds `first_max`.
pub(super) fn scan_response_rows(
    space: &dyn Keyspace,
    session: (u64, &SessionRow),
    first_max: u64,
    mut each: impl FnMut(ResponsesKey, &[u8]) -> ControlFlow<()>,
) -> Result<(), Fault> {
    let mut flow = ControlFlow::Continue(());
    scan_main_responses(space, session, |row, responses| {
        if row.1 > first_max {
            return ControlFlow::Break(());
        }
        flow = each(row, responses);
        flow
    })?;
    if flow.is_break() {
        return Ok(());
    }
    let mut fault = None;
    scan_other_responses(space, session, |(tenant, first)| {
        if first > first_max {
            return ControlFlow::Break(());
        }
        match space.get(&key(tenant, row_numbers::RESPONSES, &(session.0, first))) {
            Ok(Some(responses)) => each((tenant, first), &responses),
            Ok(None) => ControlFlow::Continue(()),
            Err(error) => {
                fault = Some(error);
                ControlFlow::Break(())
            }
        }
    })?;
    fault.map_or(Ok(()), Err)
}

/// Calls `each` with the rows of responses in the session's main tenant.
fn scan_main_responses(
    space: &dyn Keyspace,
    (id, session): (u64, &SessionRow),
    mut each: impl FnMut(ResponsesKey, &[u8]) -> ControlFlow<()>,
) -> Result<(), Fault> {
    let tenant = session.main_tenant;
    if tenant == TenantId::PLATFORM {
        return Ok(());
    }
    let prefix_len = key(tenant, row_numbers::RESPONSES, &()).len();
    let from = key(tenant, row_numbers::RESPONSES, &(id, session.responses_from));
    let to = keyspace::end_of_prefix(key(tenant, row_numbers::RESPONSES, &id));
    space.scan(&from, &to, &mut |key, responses| {
        let (_, first): (u64, u64) = unpack(&key[prefix_len..]);
        each((tenant, first), responses)
    })
}

/// Calls `each` with the keys of the rows of responses in other tenants.
fn scan_other_responses(
    space: &dyn Keyspace,
    (id, session): (u64, &SessionRow),
    mut each: impl FnMut(ResponsesKey) -> ControlFlow<()>,
) -> Result<(), Fault> {
    let of = |fields| key(TenantId::PLATFORM, row_numbers::OTHER_RESPONSES, fields);
    let prefix_len = key(TenantId::PLATFORM, row_numbers::OTHER_RESPONSES, &()).len();
    let to = keyspace::end_of_prefix(key(TenantId::PLATFORM, row_numbers::OTHER_RESPONSES, &id));
    space.scan(&of(&(id, session.responses_from)), &to, &mut |key, _| {
        let (_, first, tenant): (u64, u64, u64) = unpack(&key[prefix_len..]);
        each((TenantId(tenant), first))
    })
}
