//! The last queries of a replica, as live queries. A fresh run must return the same result as long
//! as the production index of key ranges reports no change.

use std::collections::VecDeque;

use onebox_replica::watches::{RecordingReads, Watches};
use onebox_replica::{Query, Replica};
use onebox_service::attempt::WatchId;
use onebox_service::execute::{self, Context};
use onebox_service::{Budget, Caller, Failure, Keyspace, MethodId, Outcome, Service, Time};
use onebox_store::LogIndex;

use crate::report::verdict::Violation;

const WATCHED_MAX: usize = 3;

#[derive(Default)]
pub(crate) struct Watchers {
    watches: Watches<WatchId>,
    last: VecDeque<Watched>,
}

struct Watched {
    id: WatchId,
    request: Request,
    at: LogIndex,
    result: Outcome<Vec<u8>>,
}

struct Request {
    tenant: String,
    method: MethodId,
    caller: Caller,
    body: Vec<u8>,
    now: Time,
}

impl Watchers {
    pub(crate) fn follow(&mut self, replica: &mut Replica) {
        let (last, keys) = replica.take_changed_keys(true);
        self.watches.commit(last, keys);
    }

    /// Compares the watched queries with the view of a new query, and then watches that one.
    pub(crate) fn check_and_add(
        &mut self,
        service: &dyn Service,
        budget: Budget,
        query: &Query,
    ) -> Result<(), Violation> {
        let at = query.view.position().index;
        self.last.retain(|it| self.watches.unchanged_since(it.id, it.at).is_some());
        for watched in self.last.iter().filter(|watched| watched.at < at) {
            if watched
                .request
                .run(service, budget, &query.view)
                .is_some_and(|it| it != watched.result)
            {
                let method = service.schema().info(watched.request.method).name;
                let message =
                    format!("{method} has changed between the entries {} and {at}", watched.at);
                return Err(("watches miss no change", message));
            }
        }
        let request = Request {
            tenant: query.tenant.clone(),
            method: query.method,
            caller: query.caller.clone(),
            body: query.body.clone(),
            now: query.now,
        };
        let recording = RecordingReads::of(&query.view);
        let Some(result) = request.run(service, budget, &recording) else { return Ok(()) };
        let id = WatchId(query.token.0.into());
        self.watches.add(id, at, recording.finish(), id);
        self.last.push_front(Watched { id, request, at, result });
        self.last.truncate(WATCHED_MAX);
        self.watches.retain(|id| self.last.iter().any(|watched| watched.id == *id));
        Ok(())
    }
}

impl Request {
    /// Returns `None` after a fault, or a refusal by the platform.
    fn run(
        &self,
        service: &dyn Service,
        budget: Budget,
        space: &dyn Keyspace,
    ) -> Option<Outcome<Vec<u8>>> {
        let tenant = onebox_replica::tenant(space, &self.tenant).ok()??;
        let context = Context {
            tenant,
            now: self.now,
            seed: 0,
            budget,
            caller: &self.caller,
            trigger: onebox_service::Trigger::None,
        };
        match execute::query(service, self.method, &self.body, space, &context) {
            Ok(response) => Some(Ok(response)),
            Err(Failure::Refused(refusal)) if !refusal.kind.is_empty() => Some(Err(refusal)),
            Err(_) => None,
        }
    }
}
