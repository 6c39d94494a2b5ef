//! An acknowledged write is in the committed log, with the response that its client received.

use onebox_service::attempt::RequestId;
use onebox_store::LogIndex;

use crate::invariants::requests::logged_response::LoggedResponse;
use crate::report::verdict::Violation;

const INVARIANT: &str = "acknowledged writes survive";

/// Checks a response that a client received. `logged` is the entry of the request, and the hash of
/// its response.
pub(crate) fn check(
    id: RequestId,
    logged: Option<(LogIndex, LoggedResponse)>,
    response: &[u8],
    always_writes: bool,
) -> Result<(), Violation> {
    match logged {
        Some((_, logged)) if logged.matches(response) => Ok(()),
        Some(_) => Err((
            INVARIANT,
            format!("the response to request {id} differs from the one in the log"),
        )),
        None if always_writes => Err((
            INVARIANT,
            format!("request {id} was acknowledged but is not in the committed log"),
        )),
        None => Ok(()),
    }
}
